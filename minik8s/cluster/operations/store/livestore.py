"""A client of a running store member that turns a failed request into an error for the user."""

from base64 import b64encode
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError

if TYPE_CHECKING:
    from minik8s.kubeclient import Client


@asynccontextmanager
async def client(home: Home, member: str, consequence: str) -> AsyncIterator[Client]:
    """Yield a client of ``member``. A request that fails raises a ClusterError that names the ``consequence``."""
    try:
        async with snapshots.store(home, member) as opened:
            yield opened
    except (ApiError, TransportError) as error:
        message = f"the store failed ({error}), so {consequence}: run the command again{disk.hint(home)}"
        raise ClusterError(message) from None


async def write(home: Home, member: str, changes: Mapping[str, bytes | None]) -> None:
    """Set keys, whatever they hold. None deletes one."""
    async with client(home, member, "some objects may be unchanged") as opened:
        await apply(opened, changes)


async def apply(store: Client, changes: Mapping[str, bytes | None]) -> None:
    for key, value in changes.items():
        body = {"key": b64encode(key.encode(errors="surrogateescape")).decode()}
        if value is None:
            await store.json("POST", "/v3/kv/deleterange", body=body)
        else:
            await store.json("POST", "/v3/kv/put", body={**body, "value": b64encode(value).decode()})
