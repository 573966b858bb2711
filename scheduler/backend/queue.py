"""The scheduling queue of pending pods. Upstream: ``pkg/scheduler/backend/queue``.

*Active*: ready to be tried, by priority and then by age. *Backoff*: failed recently and delayed for one to ten
seconds, so that it does not starve others. *Unschedulable*: waits for an event that the rejecting plugins care
about, or five minutes at most. A gated pod waits until its scheduling gates are removed.

The queue has no timers: ``flush`` does what is due and ``next_deadline`` says when to call it again.

A ``PodInfo`` is a pod with its scheduling fields parsed. A ``ClusterEvent`` is a set of flags that say what changed.
"""

import heapq
import itertools
from collections.abc import Callable
from typing import Any

from minik8s.componentbase.tracing import tracehooks
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import Plugin
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.util.backoff import Backoff

#: Initial and maximum back-off in seconds; each failed attempt doubles it.
BACKOFF_SECONDS = 1.0, 10.0
#: Seconds after which an unschedulable pod is retried even without an event.
UNSCHEDULABLE_LIMIT = 300.0

ACTIVE = "active"
BACKOFF = "backoff"
UNSCHEDULABLE = "unschedulable"
GATED = "gated"
IN_FLIGHT = "in flight"


class QueuedPodInfo:
    """A pending pod with its attempt count and timestamps. ``subqueue`` names the sub-queue that holds it."""

    __slots__ = ("added", "attempts", "info", "rejected_by", "subqueue", "ticket", "timestamp")

    def __init__(self, info: PodInfo, now: float) -> None:
        self.info = info
        self.attempts = 0
        self.rejected_by: frozenset[str] = frozenset()
        self.added = now
        self.timestamp = now
        self.subqueue = ACTIVE
        self.ticket = 0


class SchedulingQueue:
    """The priority queue of pending pods.

    ``on_change`` is called when a pod becomes active or a deadline changes. ``on_move`` is called whenever a pod
    enters a sub-queue, with the names of that sub-queue and of the event that caused it.
    """

    def __init__(
        self,
        plugins: list[Plugin],
        clock: Callable[[], float],
        *,
        backoff: tuple[float, float] = BACKOFF_SECONDS,
        on_change: Callable[[], None] = lambda: None,
        on_move: Callable[[str, str], None] = lambda subqueue, event: None,
    ) -> None:
        self._plugins = {plugin.name: plugin for plugin in plugins}
        self._delays = Backoff(*backoff)
        self._clock = clock
        self._on_change = on_change
        self._on_move = on_move
        self._pods: dict[str, QueuedPodInfo] = {}
        # Heap entries are (order ..., ticket, pod). A heap cannot remove from its middle, so a pod that moves gets a
        # new ticket, and an entry with an older one is skipped when it comes to the top.
        self._active: list[tuple[int, float, int, QueuedPodInfo]] = []
        self._backoff: list[tuple[float, int, QueuedPodInfo]] = []
        # Oldest first, since pods enter in the order of time.
        self._unschedulable: dict[str, QueuedPodInfo] = {}
        self._awaited_events = ClusterEvent(0)  # includes every event that could help an unschedulable pod
        self._tickets = itertools.count(1)
        self.causes = tracehooks.Causes()
        """The spans that queued each pod, by UID."""

    def __contains__(self, uid: str) -> bool:
        return uid in self._pods

    def get(self, uid: str) -> QueuedPodInfo | None:
        return self._pods.get(uid)

    def sizes(self) -> dict[str, int]:
        sizes = dict.fromkeys((ACTIVE, BACKOFF, UNSCHEDULABLE, GATED), 0)
        for pod in self._pods.values():
            if pod.subqueue != IN_FLIGHT:
                sizes[pod.subqueue] += 1
        return sizes

    # --- add, update, delete

    def add(self, info: PodInfo) -> None:
        if info.uid in self._pods:
            self.update(info)
            return
        pod = QueuedPodInfo(info, self._clock())
        self._pods[info.uid] = pod
        if info.gates:
            self._move_to(pod, GATED)
        else:
            self._move_to(pod, ACTIVE, "PodAdd")

    def update(self, info: PodInfo) -> None:
        """Update a pending pod, and requeue it if the change may make it schedulable."""
        pod = self._pods.get(info.uid)
        if pod is None:
            self.add(info)
            return
        old = pod.info
        pod.info = info
        self.causes.interrupt(info.uid)
        if pod.subqueue == GATED:
            if not info.gates:
                self._move_to(pod, ACTIVE, "PodUpdate")
        elif pod.subqueue == ACTIVE and info.priority != old.priority:
            self._move_to(pod, ACTIVE, "PodUpdate")
        elif pod.subqueue == UNSCHEDULABLE and _is_updated(old, info):
            self._reconsider(pod, ClusterEvent.OWN_CHANGE, old, info)

    def delete(self, uid: str) -> None:
        pod = self._pods.pop(uid, None)
        self.causes.forget(uid)
        if pod is not None:
            pod.ticket = 0
            self._unschedulable.pop(uid, None)

    # --- scheduling attempts

    def pop(self) -> QueuedPodInfo | None:
        """Return the next active pod and mark it in flight, or None.

        Report the outcome with ``done``, ``reject`` or ``retry``.
        """
        while self._active:
            *_, ticket, pod = heapq.heappop(self._active)
            if pod.ticket == ticket:
                pod.subqueue = IN_FLIGHT
                pod.ticket = 0
                pod.attempts += 1
                return pod
        return None

    def done(self, pod: QueuedPodInfo) -> None:
        """Remove a pod from the queue after it has been bound."""
        if self._pods.get(pod.info.uid) is pod:
            del self._pods[pod.info.uid]

    def reject(self, pod: QueuedPodInfo, plugins: frozenset[str]) -> None:
        """Move a pod to the unschedulable set, recording the plugins that rejected it."""
        if self._pods.get(pod.info.uid) is not pod:
            return  # deleted meanwhile
        pod.rejected_by = plugins
        for events in [self._plugins[name].events for name in plugins] or list(ClusterEvent):
            self._awaited_events |= events
        pod.timestamp = self._clock()
        self._move_to(pod, UNSCHEDULABLE)

    def retry(self, pod: QueuedPodInfo) -> None:
        """Requeue a pod with back-off after an error, such as a failed binding."""
        if self._pods.get(pod.info.uid) is not pod:
            return
        pod.rejected_by = frozenset()
        pod.timestamp = self._clock()
        self._move_to(pod, BACKOFF, "ScheduleAttemptFailure")

    # --- cluster events

    def move(self, event: ClusterEvent, old: Any = None, new: Any = None) -> None:
        """Reconsider the unschedulable pods after an event about a node or another pod."""
        if not self._unschedulable:
            self._awaited_events = ClusterEvent(0)
        elif event & self._awaited_events:
            for pod in list(self._unschedulable.values()):
                self._reconsider(pod, event, old, new)

    def activate(self, uids: set[str]) -> None:
        """Requeue these unschedulable pods regardless of queueing hints."""
        for uid in uids:
            pod = self._unschedulable.get(uid)
            if pod is not None:
                self._requeue(pod, "ForceActivate")

    def _reconsider(self, pod: QueuedPodInfo, event: ClusterEvent, old: Any, new: Any) -> None:
        # Only the plugins that rejected the pod are asked. If it lacked CPU, a deleted pod may help; a new volume not.
        # A pod that no plugin rejected (there were no nodes at all) is interested in everything.
        names = pod.rejected_by
        if names and not any(self._may_help(self._plugins[name], event, pod.info, old, new) for name in names):
            return
        self._requeue(pod, event.label)

    @staticmethod
    def _may_help(plugin: Plugin, event: ClusterEvent, info: PodInfo, old: Any, new: Any) -> bool:
        relevant = event & plugin.events
        return bool(relevant) and plugin.hint(relevant, info, old, new)

    def _requeue(self, pod: QueuedPodInfo, event: str) -> None:
        if self._backoff_expiry(pod) > self._clock():
            self._move_to(pod, BACKOFF, event)
        else:
            self._move_to(pod, ACTIVE, event)

    # --- deadlines

    def next_deadline(self) -> float | None:
        """Return when, on the queue's clock, the next back-off or unschedulable wait ends; None if no pod waits."""
        expiry = self._next_backoff_expiry()
        deadlines = [] if expiry is None else [expiry]
        for pod in self._unschedulable.values():
            deadlines.append(pod.timestamp + UNSCHEDULABLE_LIMIT)
            break
        return min(deadlines, default=None)

    def flush(self) -> None:
        now = self._clock()
        while (expiry := self._next_backoff_expiry()) is not None and expiry <= now:
            _, _, pod = heapq.heappop(self._backoff)
            self._move_to(pod, ACTIVE, "BackoffComplete")
        overdue = itertools.takewhile(lambda p: p.timestamp + UNSCHEDULABLE_LIMIT <= now, self._unschedulable.values())
        for pod in list(overdue):
            self._requeue(pod, "UnschedulableTimeout")

    def _next_backoff_expiry(self) -> float | None:
        """Drop the void entries from the top of the back-off heap, and return the expiry of the first valid one."""
        while self._backoff:
            expiry, ticket, pod = self._backoff[0]
            if pod.ticket == ticket:
                return expiry
            heapq.heappop(self._backoff)
        return None

    def _backoff_expiry(self, pod: QueuedPodInfo) -> float:
        return pod.timestamp + self._delays.delay(max(pod.attempts - 1, 0))

    def _move_to(self, pod: QueuedPodInfo, subqueue: str, event: str = "ScheduleAttemptFailure") -> None:
        uid = pod.info.uid
        self._unschedulable.pop(uid, None)
        pod.subqueue = subqueue
        pod.ticket = next(self._tickets)
        self._on_move(subqueue, event)
        self.causes.defer(uid)
        if subqueue == ACTIVE:
            heapq.heappush(self._active, (-pod.info.priority, pod.timestamp, pod.ticket, pod))
            self._on_change()
        elif subqueue == BACKOFF:
            heapq.heappush(self._backoff, (self._backoff_expiry(pod), pod.ticket, pod))
            self._on_change()
        elif subqueue == UNSCHEDULABLE:
            self._unschedulable[uid] = pod


def _is_updated(old: PodInfo, new: PodInfo) -> bool:
    """Return whether a pod's spec, labels or annotations differ. Its status changes with each failed attempt."""
    same_annotations = old.pod["metadata"].get("annotations") == new.pod["metadata"].get("annotations")
    return old.spec != new.spec or old.labels != new.labels or not same_annotations
