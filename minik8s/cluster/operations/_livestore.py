"""A client of a running store member that turns a failed request into an error for the user."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.operations import snapshots
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.kubeclient import Client


@asynccontextmanager
async def client(home: Home, member: str, consequence: str) -> AsyncIterator["Client"]:
    """Yield a client of ``member``. A request that fails raises a ClusterError that names the ``consequence``."""
    from minik8s.kubeclient import ApiError, TransportError

    try:
        async with snapshots.store(home, member) as opened:
            yield opened
    except (ApiError, TransportError) as error:
        message = f"the store failed ({error}), so {consequence}: run the command again{disk.hint(home)}"
        raise ClusterError(message) from None
