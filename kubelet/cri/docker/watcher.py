"""Follows the containers: copies their logs, and publishes the engine's events, an exit after the last log line."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from minik8s.kubelet import criapi
from minik8s.kubelet.cri.docker import events, objects, oomkills
from minik8s.kubelet.cri.docker.containers import Containers
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.logs import LogPump
from minik8s.kubelet.cri.events import EventHub

_LOG_SECONDS = 2.0  # how long an exit is held back for the rest of its log
_EVENTS = {
    "create": "CONTAINER_CREATED_EVENT",
    "start": "CONTAINER_STARTED_EVENT",
    "die": "CONTAINER_STOPPED_EVENT",
    "destroy": "CONTAINER_DELETED_EVENT",
    # Podman's names for the last two
    "died": "CONTAINER_STOPPED_EVENT",
    "remove": "CONTAINER_DELETED_EVENT",
}


class Watcher:
    """Publishes to ``hub`` from :meth:`start` until :meth:`close`."""

    def __init__(
        self, engine: Engine, containers: Containers, hub: EventHub, log_limits: criapi.LogLimits, state_dir: Path
    ) -> None:
        self._engine = engine
        self._containers = containers
        self._events = hub
        self._log_limits = log_limits
        self.oom_kills = oomkills.OomKills(state_dir / "oom-kills")
        self._pumps: dict[str, LogPump] = {}
        self._starting: dict[str, asyncio.Event] = {}
        self._task: asyncio.Task[None] | None = None
        self._delayed_exit_events: set[asyncio.Task[None]] = set()

    async def start(self) -> None:
        if self._task is not None:  # a later step of the runtime's start has failed
            return
        listed = await self._containers.of_type("container")
        for entry in listed:
            if entry["State"] != "created":
                await self.start_log_pump(entry["Id"])
        self.oom_kills.restore({entry["Id"] for entry in listed})
        # Podman takes a moment to subscribe us. With Docker, the watch goes on where the replay ends.
        since = int(time.time()) if self._engine.is_podman or listed else 0
        if listed and not self._engine.is_podman:
            await events.replay(self._engine.endpoint, self._containers.node_labels, ["oom"], self._on_event)
        actions = [*_EVENTS] if self._engine.is_podman else [*_EVENTS, *oomkills.CAUSES]
        watching = events.watch(
            self._engine.endpoint, self._containers.node_labels, actions, self._on_event, since=since
        )
        self._task = asyncio.create_task(watching, name="docker events")

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait({self._task})
        for task in self._delayed_exit_events:
            task.cancel()
        for pump in self._pumps.values():
            await pump.close()
        self._pumps.clear()

    @contextmanager
    def starting(self, container_id: str) -> Iterator[None]:
        """Hold the container's exit back during the block, which starts it and its log pump."""
        self._starting[container_id] = asyncio.Event()
        try:
            yield
        finally:
            self._starting.pop(container_id).set()

    def _on_event(self, action: str, container_id: str, labels: dict[str, str]) -> None:
        """Publish an engine event as a CRI event. An exit is held back until the container's log is complete."""
        if labels.get(objects.TYPE) == "trial":  # neither a sandbox nor a pod's container
            return
        is_of_other_node = any(labels.get(name, value) != value for name, value in self._containers.node_labels.items())
        if is_of_other_node:  # Podman sends an event if any one label matches
            return
        if action in oomkills.CAUSES:
            self.oom_kills.record(action, container_id)
            return
        sandbox = labels.get(objects.SANDBOX_ID, container_id)
        kind = _EVENTS[action]
        if kind == _EVENTS["destroy"]:
            self.oom_kills.forget(container_id)
        has_log = container_id in self._pumps or container_id in self._starting
        if kind != _EVENTS["die"] or not has_log:
            self._events.publish(sandbox, container_id, kind)
            return

        async def publish_after_log() -> None:
            if container_id in self._starting:  # it exited before the start call returned
                await self._starting[container_id].wait()
            await self.await_log(container_id)
            self._events.publish(sandbox, container_id, kind)

        task = asyncio.create_task(publish_after_log())
        self._delayed_exit_events.add(task)
        task.add_done_callback(self._delayed_exit_events.discard)

    async def await_log(self, container_id: str) -> None:
        """Wait a moment for the rest of an exited container's log."""
        if pump := self._pumps.get(container_id):
            if self._engine.is_podman:
                pump.stop_following()
            await pump.finished(_LOG_SECONDS)

    async def start_log_pump(self, container_id: str, details: dict[str, Any] | None = None) -> None:
        if container_id in self._pumps:
            return
        config = (details or await self._engine.inspect(container_id))["Config"]
        log = config["Labels"].get(objects.LOG_PATH, "")
        if log:
            self._pumps[container_id] = LogPump(
                self._engine.endpoint,
                container_id,
                log,
                self._log_limits,
                tty=config["Tty"],
                follows_to_end=self._engine.follows_logs_to_end,
            )

    async def stop_log_pump(self, container_id: str) -> None:
        if pump := self._pumps.pop(container_id, None):
            await pump.close()
