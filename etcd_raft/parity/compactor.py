"""Auto-compaction by age or revision count (``--auto-compaction-mode``, ``--auto-compaction-retention``). Upstream:
``v3compactor``.

``Periodic`` and ``Revisions`` are policies without I/O, and ``compact_automatically`` drives them. Every member
samples revisions, so that a new leader can continue; only the leader compacts.
"""

import asyncio
import logging
import time
from collections import deque
from typing import Any, Protocol

from minik8s.etcd_raft.mvcc.errors import COMPACTED, StoreError
from minik8s.etcd_raft.proto import rpc_pb2 as pb

log = logging.getLogger(__name__)

_HOUR = 3600.0
_REVISIONS_EVERY = 300.0


class CompactionPolicy(Protocol):
    """Decides when to auto-compact, and up to which revision.

    ``look`` is called every ``pause`` seconds with the time, the store's revision and whether this member is the
    leader. It returns the revision to compact at, or 0 if no compaction is due.
    """

    pause: float

    def look(self, now: float, revision: int, leading: bool) -> int: ...

    def done(self, now: float, at: int) -> None:
        """Record that the store has been compacted at revision ``at``, by any member."""


class Periodic:
    """The compaction policy that keeps the last ``retention`` seconds of history.

    It first compacts ``retention`` seconds after start. From then on it compacts hourly, or every ``retention``
    seconds if that is shorter.
    """

    def __init__(self, retention: float, now: float) -> None:
        self._interval = min(retention, _HOUR)
        self.pause = self._interval / 10
        self._seen: deque[int] = deque(maxlen=int(retention / self.pause) + 1)
        self._next = now + retention
        self._last = 0

    def look(self, now: float, revision: int, leading: bool) -> int:
        self._seen.append(revision)
        oldest = self._seen[0]
        if not leading or now < self._next or oldest == self._last:
            return 0
        return oldest

    def done(self, now: float, at: int) -> None:
        self._next = now + self._interval
        self._last = at


class Revisions:
    """Keeps the latest ``retention`` revisions, compacting every five minutes."""

    pause = _REVISIONS_EVERY

    def __init__(self, retention: int) -> None:
        self._retention = retention
        self._last = 0

    def look(self, now: float, revision: int, leading: bool) -> int:
        at = revision - self._retention
        return at if leading and at > 0 and at != self._last else 0

    def done(self, now: float, at: int) -> None:
        self._last = at


async def compact_automatically(kv: Any, plan: CompactionPolicy) -> None:
    """Compact through the KV service ``kv`` whenever the auto-compaction policy is due, until cancelled."""
    node = kv.node
    store = kv.state.store
    while True:
        await asyncio.sleep(plan.pause)
        at = plan.look(time.monotonic(), store.revision, node.is_leader)
        if not at:
            continue
        try:
            await kv.compact(pb.CompactionRequest(revision=at))
        except COMPACTED:
            log.debug("revision %d had been compacted already", at)
        except StoreError as error:
            log.warning("automatic compaction at revision %d failed and will be retried: %s", at, error)
            continue
        else:
            log.info("compacted automatically at revision %d", at)
        plan.done(time.monotonic(), at)
