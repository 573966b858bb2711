"""API calls that outlast a restart of the API server, and the default way to fail a node."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Protocol

from minik8s.api import hollow
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.scenario import ScenarioError
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

_RETRY = Backoff(0.1, cap=2.0, jitter=0.2)
_CONCURRENCY = 16


async def retried[T](call: Callable[[], Awaitable[T]], timeout: float, *, ignore: tuple[int, ...] = ()) -> T | None:
    """Make a call, and repeat it after a lost connection, a 429 or a 5xx, for up to ``timeout`` seconds.

    Raises ScenarioError after that. A status code in ``ignore`` gives None, and any other error raises ApiError.
    """
    deadline = current_world().monotonic() + timeout
    delays = _RETRY.delays()
    while True:
        try:
            return await call()
        except (ApiError, TransportError) as error:
            if isinstance(error, ApiError) and error.code in ignore:
                return None
            if isinstance(error, ApiError) and error.code < 500 and error.code != 429:
                raise
            if current_world().monotonic() > deadline:
                raise ScenarioError(f"no success in {timeout:g}s: {error_text(error)}") from None
        await asyncio.sleep(next(delays))


async def for_each[T](items: Iterable[T], call: Callable[[T], Awaitable[object]], rate: float | None = None) -> None:
    """Call ``call(item)`` for a few items at a time, at most ``rate`` a second. The first error ends all calls."""
    queue = enumerate(items)
    began = current_world().monotonic()

    async def work() -> None:
        for index, item in queue:
            if rate:
                await asyncio.sleep(max(0.0, began + index / rate - current_world().monotonic()))
            await call(item)

    tasks = [asyncio.create_task(work()) for _ in range(_CONCURRENCY)]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class NodeFailer(Protocol):
    """Fails and recovers nodes for a ``fail`` step. Both calls must be idempotent."""

    async def fail(self, node: str) -> None:
        """Make a node stop talking to the API server."""

    async def recover(self, node: str) -> None:
        """Undo :meth:`fail`."""


class AnnotationFailer:
    """A :class:`NodeFailer` that sets the Node annotation which hollow kubelets obey."""

    def __init__(self, client: Client) -> None:
        self._nodes = client.resource("v1", "nodes")

    async def fail(self, node: str) -> None:
        """Set the annotation."""
        await self._nodes.patch(node, {"metadata": {"annotations": {hollow.FAILED: "true"}}})

    async def recover(self, node: str) -> None:
        """Remove the annotation."""
        await self._nodes.patch(node, {"metadata": {"annotations": {hollow.FAILED: None}}})
