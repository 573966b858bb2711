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
_REVISIONS_INTERVAL = 300.0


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
        self._samples: deque[int] = deque(maxlen=int(retention / self.pause) + 1)
        self._next_due = now + retention
        self._last_compacted = 0

    def look(self, now: float, revision: int, leading: bool) -> int:
        self._samples.append(revision)
        oldest = self._samples[0]
        if not leading or now < self._next_due or oldest == self._last_compacted:
            return 0
        return oldest

    def done(self, now: float, at: int) -> None:
        self._next_due = now + self._interval
        self._last_compacted = at


class Revisions:
    """Keeps the latest ``retention`` revisions, compacting every five minutes."""

    pause = _REVISIONS_INTERVAL

    def __init__(self, retention: int) -> None:
        self._retention = retention
        self._last_compacted = 0

    def look(self, now: float, revision: int, leading: bool) -> int:
        target = revision - self._retention
        return target if leading and target > 0 and target != self._last_compacted else 0

    def done(self, now: float, at: int) -> None:
        self._last_compacted = at


async def compact_automatically(kv: Any, plan: CompactionPolicy) -> None:
    """Compact through the KV service ``kv`` whenever the auto-compaction policy is due, until cancelled."""
    node = kv.node
    store = kv.state.store
    while True:
        await asyncio.sleep(plan.pause)
        revision = plan.look(time.monotonic(), store.revision, node.is_leader)
        if not revision:
            continue
        try:
            await kv.compact(pb.CompactionRequest(revision=revision))
        except COMPACTED:
            log.debug("revision %d had been compacted already", revision)
        except StoreError as error:
            log.warning("automatic compaction at revision %d failed and will be retried: %s", revision, error)
            continue
        else:
            log.info("compacted automatically at revision %d", revision)
        plan.done(time.monotonic(), revision)
