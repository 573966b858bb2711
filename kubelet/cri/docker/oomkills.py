"""Recognizes the OOM kills that Docker reports only as an event.

containerd sends a container's OOM event and its exit separately. If the exit wins, Docker's ``OOMKilled`` stays false.
"""

import asyncio
import signal
import time
from collections import defaultdict

from minik8s.kubelet.criapi import ContainerStatus
from minik8s.util import wait

#: The engine's events that explain a SIGKILL. ``kill`` means that a client of the engine has sent a signal.
CAUSES = ("oom", "kill")
#: How long after an unexplained SIGKILL its cause may still arrive.
_LATE_SECONDS = 2.0
_KILLED = 128 + signal.SIGKILL


class OomKills:
    """The containers for which the engine has sent an ``oom`` event since this kubelet started."""

    def __init__(self) -> None:
        self._killed: set[str] = set()
        self._explained: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    def record(self, cause: str, container_id: str) -> None:
        if cause == "oom":
            self._killed.add(container_id)
        self._explained[container_id].set()

    def forget(self, container_id: str) -> None:
        self._killed.discard(container_id)
        self._explained.pop(container_id, None)

    async def set_reason(self, status: ContainerStatus) -> None:
        """Set the reason of an exited container that was OOM-killed. Waits briefly if nothing explains its SIGKILL."""
        if status.exit_code != _KILLED or status.reason != "Error":
            return
        age = time.time() - status.finished_at / 1e9
        if abs(age) < _LATE_SECONDS:  # negative if the clock was set back
            await wait.for_event(self._explained[status.id], _LATE_SECONDS)
        if status.id in self._killed:
            status.reason = "OOMKilled"
