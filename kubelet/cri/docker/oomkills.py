"""Recognizes the OOM kills that Docker reports only as an event.

containerd sends a container's OOM event and its exit separately. If the exit wins, Docker's ``OOMKilled`` stays false.
So each such event is kept as a file, for the next kubelet.
"""

import asyncio
import logging
import signal
import time
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path

from minik8s.kubelet.criapi import ContainerStatus
from minik8s.util import wait

logger = logging.getLogger(__name__)

#: The engine's events that explain a SIGKILL. ``kill`` means that a client of the engine has sent a signal.
CAUSES = ("oom", "kill")
#: How long after an unexplained SIGKILL its cause may still arrive.
_LATE_SECONDS = 2.0
_KILLED = 128 + signal.SIGKILL


class OomKills:
    """The containers for which the engine has sent an ``oom`` event. ``directory`` has an empty file for each."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._killed: set[str] = set()
        self._explained: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    def restore(self, containers: Collection[str]) -> None:
        """Read what earlier kubelets have recorded of these containers, and forget all others."""
        for file in self._directory.glob("*"):
            if file.name in containers:
                self._killed.add(file.name)
            else:
                file.unlink()

    def record(self, cause: str, container_id: str) -> None:
        if cause == "oom":
            self._killed.add(container_id)
            try:
                self._directory.mkdir(exist_ok=True)
                (self._directory / container_id).touch()
            except OSError as error:
                logger.warning("the OOM kill of container %s is not saved: %s", container_id[:12], error)
        self._explained[container_id].set()

    def forget(self, container_id: str) -> None:
        if container_id in self._killed:
            self._killed.remove(container_id)
            (self._directory / container_id).unlink(missing_ok=True)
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
