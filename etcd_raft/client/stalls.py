"""Detects a member that has gone silent, such as a paused process or a host without power.

Keepalive pings take 15 s for that, because etcd disconnects clients that ping more often. A member counts as stalled
only while another answers, so a client that is itself slow, or cut off from all, keeps its connection.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence

from minik8s.etcd_raft.client.connection import Connection
from minik8s.etcd_raft.client.errors import EtcdError

log = logging.getLogger(__name__)

#: A little longer than the pause between a load balancer's health checks, whose answers then make probes needless.
_INTERVAL_SECONDS = 1.1
_PROBE_SECONDS = 1.4
_TIMER_SLACK_SECONDS = 0.01


class StallDetector:
    """Probes the ``current`` connection when it falls silent during calls, and aborts it if it is stalled."""

    def __init__(self, connections: Sequence[Connection], current: Callable[[], Connection]) -> None:
        self._connections = connections
        self._current = current
        self._pending = 0
        self._task: asyncio.Task[None] | None = None

    def call_began(self) -> None:
        self._pending += 1
        if self._task is None and len(self._connections) > 1:
            self._task = asyncio.create_task(self._run(), name="etcd-stalls")

    def call_ended(self) -> None:
        self._pending -= 1

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _run(self) -> None:
        await asyncio.sleep(_INTERVAL_SECONDS)
        while self._pending:
            connection = self._current()
            silence = asyncio.get_running_loop().time() - connection.last_received
            if (rest := _INTERVAL_SECONDS - silence) > _TIMER_SLACK_SECONDS:
                await asyncio.sleep(rest)
                continue
            if await self._is_stalled(connection):
                log.warning("%s does not answer: moving to another member", connection.endpoint)
                connection.abort()
            await asyncio.sleep(_INTERVAL_SECONDS)
        self._task = None

    async def _is_stalled(self, connection: Connection) -> bool:
        probe = asyncio.create_task(_answers(connection, _PROBE_SECONDS * 2 * len(self._connections)))
        try:
            await asyncio.wait([probe], timeout=_PROBE_SECONDS)
            for other in self._connections:
                if other is not connection and not probe.done() and await _answers(other, _PROBE_SECONDS):
                    return not probe.done()
            return False
        finally:
            probe.cancel()


async def _answers(connection: Connection, timeout: float) -> bool:
    try:
        await connection.unary("/etcdserverpb.Cluster/MemberList", b"", timeout)
    except EtcdError:
        return False
    return True
