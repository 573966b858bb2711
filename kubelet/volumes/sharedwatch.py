"""An informer that runs only while some pod needs it."""

import asyncio
from collections.abc import Callable

from minik8s.kubeclient import Informer
from minik8s.kubelet.volumes.payload import VolumeError

_SYNC_SECONDS = 30.0


class SharedWatch:
    """Runs the informer that ``new_informer()`` returns, from the first pod's ``join`` to the last one's ``leave``."""

    def __init__(self, new_informer: Callable[[], Informer]) -> None:
        self._new_informer = new_informer
        self._running: tuple[Informer, asyncio.Task[None]] | None = None
        self.uids: set[str] = set()

    async def join(self, uid: str) -> Informer:
        """Return the informer once it has synced. Raises VolumeError if that takes too long."""
        self.uids.add(uid)
        if self._running is None:
            informer = self._new_informer()
            self._running = informer, asyncio.create_task(informer.run(), name=f"watch {informer.resource.plural}")
        informer, _task = self._running
        try:
            async with asyncio.timeout(_SYNC_SECONDS):
                await informer.wait_synced()
        except TimeoutError:
            raise VolumeError(f"the watch of {informer.resource.plural} has not yet synced") from None
        return informer

    def leave(self, uid: str) -> None:
        """Record that a pod no longer needs the informer, and stop it if no other does."""
        self.uids.discard(uid)
        if not self.uids and self._running is not None:
            _informer, task = self._running
            task.cancel()
            self._running = None

    async def close(self) -> None:
        if self._running is not None:
            _informer, task = self._running
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            self._running = None
