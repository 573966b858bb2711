"""An RBAC-enforcing API server for controllers that run in the test process under their real identities."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Iterator
from pathlib import Path
from typing import Any

from minik8s.kubeclient import ApiError, Client, Config
from tests.apiserver.harness import ApiServer, Pki, Store

#: Errors that mean, in a polled condition, that an object or a field does not exist yet.
NOT_YET = (ApiError, KeyError, IndexError)


@contextlib.contextmanager
def api_server(folder: Path) -> Iterator[ApiServer]:
    store = Store(folder / "store", "etcd_raft")
    flags = "--authorization-mode=RBAC", "--default-ingress-class=standard"
    server = ApiServer(folder, store, Pki(folder / "pki"), *flags)
    try:
        store.start()
        server.start()
        yield server
    finally:
        server.stop()
        store.stop()


def client_of(server: ApiServer, user: str) -> Client:
    file = user.replace(":", "-")
    return Client(Config.load(str(server.write_kubeconfig(server.folder / file, file, user))))


@contextlib.asynccontextmanager
async def running(*work: Awaitable[Any]) -> AsyncIterator[None]:
    tasks = [asyncio.ensure_future(one) for one in work]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            assert isinstance(outcome, asyncio.CancelledError), outcome


async def events_of(client: Client, name: str) -> dict[str, str]:
    """Reason -> message of the events about objects of that name."""
    listed = await client.resource("v1", "events").list("default", field_selector=f"involvedObject.name={name}")
    return {event["reason"]: event["message"] for event in listed["items"]}
