"""Turns time into Raft's ticks, and sleeps through those that can change nothing.

- A follower that has a leader sleeps for up to half an election timeout, and counts the ticks since the leader's last
  message. So it campaigns when it would have if it had woken for each.
- A leader whose followers have its whole log sends about three heartbeats in an election timeout.
- The only member of a cluster wakes for its leases.

A late timer never counts for more ticks than it was set for: after a pause of the process, the queued messages must be
read before an election timeout fires.
"""

import asyncio
import math
from collections.abc import Callable

from minik8s.etcd_raft.raft.core import Raft, Role
from minik8s.etcd_raft.raft.progress import ProgressState

_HEARTBEATS_PER_TIMEOUT = 3
_TICKS_ALONE = 600


class Ticker:
    """Sets ``is_due`` and calls ``wake`` when it is time for :meth:`tick`. A tick lasts ``seconds``."""

    def __init__(self, raft: Raft, seconds: float, wake: Callable[[], None]) -> None:
        self._raft = raft
        self._seconds = seconds
        self._wake = wake
        self.is_due = False
        self._timer: asyncio.TimerHandle | None = None
        self._ticks = 1  # how many the timer stands for
        self._set_at = 0.0
        self._set_for: tuple[float, ...] = ()
        self._heard_at = -math.inf

    def heard_leader(self) -> None:
        """Note that a message has just reset the election timeout."""
        self._heard_at = asyncio.get_running_loop().time()

    def tick(self) -> None:
        """Give Raft the ticks that have passed."""
        self.is_due = False
        self._timer = None
        raft = self._raft
        ticks = self._ticks
        if self._set_for[:2] != (raft.term, raft.leader) or len(raft.progress) == 1:
            ticks = 1
        elif raft.role == Role.LEADER:
            raft.heartbeat_elapsed -= ticks - 1  # one heartbeat for all of them
        elif self._heard_at > self._set_at:
            ticks -= int((self._heard_at - self._set_at) / self._seconds)
        for _ in range(ticks):
            raft.tick()

    def schedule(self, now: float, lease_expiry: float) -> None:
        """Set the timer, or bring it forward if the situation has changed. Call after each round of the Raft loop.

        ``lease_expiry`` is when the next lease may expire, on the clock of ``now``.
        """
        raft = self._raft
        situation = (raft.term, raft.leader, raft.transferee, len(raft.progress), lease_expiry)
        if self.is_due or (self._timer is not None and (self._ticks == 1 or situation == self._set_for)):
            return
        loop = asyncio.get_running_loop()
        if self._timer is None:
            self._ticks = max(1, math.ceil(min(self._quiet_ticks(), (lease_expiry - now) / self._seconds)))
            delay = self._ticks * self._seconds
        else:
            self._timer.cancel()
            self._ticks = 1
            # Keep the phase: followers that lose their leader together would otherwise split the vote.
            delay = self._seconds - (loop.time() - self._set_at) % self._seconds
        self._set_at = loop.time()
        self._set_for = situation
        self._timer = loop.call_later(delay, self._on_timer)

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _on_timer(self) -> None:
        self.is_due = True
        self._wake()

    def _quiet_ticks(self) -> int:
        """Return how many ticks Raft can take together."""
        raft = self._raft
        timeout = raft.config.election_tick
        if not raft.leader or raft.transferee:
            return 1
        if raft.role != Role.LEADER:
            return min(timeout // 2, timeout - 1 - raft.election_elapsed)
        if len(raft.progress) == 1:
            return _TICKS_ALONE
        is_replicated = all(
            progress.state == ProgressState.REPLICATE and progress.match == raft.log.last_index
            for progress in raft.progress.values()
        )
        return timeout // _HEARTBEATS_PER_TIMEOUT if is_replicated else 1
