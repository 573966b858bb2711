"""Times a transaction's steps through Raft, for the API server's traces. etcd has no counterpart.

``/minik8s.Timed/Txn`` is ``KV/Txn`` with a line of JSON before the response. This module is imported by the first such
call, and the Raft loop is observed only while one is in flight.
"""

import asyncio
import json
import time
from collections import deque
from collections.abc import Awaitable, Sequence
from typing import Any

from minik8s.etcd_raft.raft.messages import Entry
from minik8s.etcd_raft.server.node import Node


def _now() -> int:
    return time.time_ns() // 1000


class _Timeline:
    """Observes the Raft loop on behalf of the timed calls in flight. Times are microseconds since the epoch."""

    def __init__(self) -> None:
        self.calls: dict[Any, dict[str, Any]] = {}  # by task
        self._proposals: dict[int, dict[str, Any]] = {}
        self._writes: deque[tuple[int, int, int, int]] = deque(maxlen=256)  # first and last index, start, end
        self._mark = _now()

    def proposed(self, id: int) -> None:
        times = self.calls.get(asyncio.current_task())
        if times is not None:
            times.update(id=id, proposed=_now())
            self._proposals[id] = times

    def round_started(self) -> None:
        self._mark = _now()

    def persisted(self, entries: Sequence[Entry]) -> None:
        start = self._mark
        self._mark = _now()
        if entries:
            self._writes.append((entries[0].index, entries[-1].index, start, self._mark))

    def applied(self, id: int, entry: Entry) -> None:
        start = self._mark
        self._mark = _now()
        times = self._proposals.get(id)
        if times is None:
            return
        times.update(index=entry.index, term=entry.term, apply=[start, self._mark])
        for first, last, *written in self._writes:
            if first <= entry.index <= last:
                times.update(wal=written, batch=last - first + 1)

    def finish(self, task: Any) -> None:
        times = self.calls.pop(task)
        self._proposals.pop(times.pop("id", 0), None)


async def timed(node: Node, call: Awaitable[bytes]) -> bytes:
    """Await a call that may propose an entry, and return its reply after a line of JSON with the entry's times."""
    timeline = node.observer if isinstance(node.observer, _Timeline) else _Timeline()
    node.observer = timeline
    task = asyncio.current_task()
    times: dict[str, Any] = {}
    timeline.calls[task] = times
    try:
        reply = await call
    finally:
        timeline.finish(task)
        if not timeline.calls:
            node.observer = None
    times.update(member=f"{node.id:x}", leader=f"{node.leader:x}", voters=len(node.raft.conf_state().voters))
    return json.dumps(times).encode() + b"\n" + reply
