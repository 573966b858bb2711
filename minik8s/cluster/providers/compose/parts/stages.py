"""Runs one ``docker compose up``, and waits for each of its stages.

Compose first creates the network, volumes and containers. It then runs the service ``pki``, which issues the
certificates, and once that has succeeded starts the others. A command for each stage would load the project three
times, and the last would run ``pki`` again.
"""

import contextlib
from collections.abc import Callable
from typing import Any

from minik8s.cluster.providers.compose.command import Command
from minik8s.cluster.providers.compose.project import Project

_POLL_SECONDS = 0.25

#: The field ``State`` of a container; empty if there is none.
_State = dict[str, Any]


class ComposeUp:
    """Call the stages in order, and :meth:`close` if one fails. Each raises ClusterError if the command fails in it."""

    def __init__(self, project: Project, *flags: str) -> None:
        self._project = project
        self._flags = flags
        self._running = contextlib.ExitStack()
        self._command: Command | None = None

    def create(self) -> None:
        """Start the command, and wait until it has created all, and so started ``pki``."""
        with self._project.engine() as api:
            earlier_start = self._state_of_pki(api).get("StartedAt")
        self._command = self._running.enter_context(self._project.composing("up", "--detach", *self._flags))
        self._await(lambda pki: pki["Status"] != "created" and pki["StartedAt"] != earlier_start)

    def issue_certificates(self) -> None:
        self._await(lambda pki: pki["Status"] == "exited" and pki["ExitCode"] == 0)

    def start(self) -> None:
        assert self._command
        self._command.wait()
        self.close()

    def close(self) -> None:
        self._running.close()

    def _await(self, is_reached: Callable[[_State], bool]) -> None:
        """Wait until the state of ``pki`` shows that a stage is over, or until the whole command is."""
        assert self._command
        with self._project.engine() as api:
            while not self._command.wait(_POLL_SECONDS):
                if (state := self._state_of_pki(api)) and is_reached(state):
                    return

    def _state_of_pki(self, api: Any) -> _State:
        """Ask by name, since listing containers takes the engine much longer."""
        from docker.errors import APIError

        with contextlib.suppress(APIError):  # Compose has yet to create it, or is replacing it
            return dict(api.inspect_container(f"{self._project.name}-pki-1")["State"])
        return {}
