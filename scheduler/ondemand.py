"""Informers that the scheduler starts only when the first pod needs them, which in most clusters is never."""

import asyncio
from collections.abc import Callable
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Informer, ResourceClient
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.pod import PodInfo

type EventHandler = Callable[[ClusterEvent, Any, Any], None]


class LazyInformers:
    """Base class for a group of informers that are started only when a pod first needs them.

    A subclass implements ``needed`` to say whether a pod does. It may override ``seen`` to process each watch event
    before the scheduling queue is notified.
    """

    def __init__(self) -> None:
        self._informers: dict[ClusterEvent, Informer] = {}
        self._held: dict[str, PodInfo] = {}
        self._tasks: list[asyncio.Task[None]] = []

    def needed(self, pod: PodInfo) -> bool:
        raise NotImplementedError

    def seen(self, event: ClusterEvent, old: Object | None, new: Object | None) -> None:
        """Handle a change to a watched object. ``old`` is None for a creation, ``new`` for a deletion."""

    def informer(self, event: ClusterEvent, resource: ResourceClient) -> Informer:
        """Create an informer in this group, whose changes are reported to the queue as ``event``."""
        informer = Informer(resource, transform=without_managed_fields)
        self._informers[event] = informer
        return informer

    @property
    def known(self) -> bool:
        """Whether all informers of the group have synced."""
        return all(informer.has_synced for informer in self._informers.values())

    def holds(self, pod: PodInfo, queue: Callable[[PodInfo], None], news: EventHandler) -> bool:
        """Return whether the pod must be kept out of the scheduling queue until these informers have synced.

        If so, start them if necessary, and call ``queue`` with the pod once they have synced. From their start,
        ``news`` is called with each of their watch events.
        """
        if self.known or not self.needed(pod):
            return False
        self._held[pod.uid] = pod
        if not self._tasks:
            for event, informer in self._informers.items():
                self._add_handlers(event, informer, news)
                self._tasks.append(asyncio.create_task(informer.run(), name=f"informer {informer.resource.plural}"))
            self._tasks.append(asyncio.create_task(self._release_held(queue), name="first pods"))
        return True

    def stop(self) -> None:
        for task in self._tasks:
            task.cancel()

    def forget(self, uid: str) -> None:
        self._held.pop(uid, None)

    async def _release_held(self, queue: Callable[[PodInfo], None]) -> None:
        await asyncio.gather(*(informer.wait_synced() for informer in self._informers.values()))
        held = self._held
        self._held = {}
        for pod in held.values():
            queue(pod)

    def _add_handlers(self, event: ClusterEvent, informer: Informer, news: EventHandler) -> None:
        def changed(old: Object | None, new: Object | None) -> None:
            self.seen(event, old, new)
            news(event, old, new or old)

        informer.on(lambda new: changed(None, new), changed, lambda old: changed(old, None))
