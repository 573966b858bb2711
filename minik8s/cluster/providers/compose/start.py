"""The actions that start a Compose cluster. The last three are the stages of one ``docker compose up``.

Compose first creates the network, volumes and containers. It then runs the service ``pki``, which issues the
certificates, and once that has succeeded starts the others. A command for each stage would load the project three
times, and the last would run ``pki`` again.
"""

import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any

from docker.errors import APIError

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.compose import provision
from minik8s.cluster.providers.compose.command import Command
from minik8s.cluster.providers.compose.parts import ComposeFaults, ComposeNodes
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.providers.compose.stack import Stack
from minik8s.cluster.providers.interface import DOWN, Action, Launch, Lifecycle, Logs, Startup
from minik8s.cluster.state import inventory
from minik8s.util import wait

#: A little more than the health checks of docker-compose.yml may take.
TIMEOUT = 330.0
POLL_SECONDS = 0.5
_STAGE_POLL_SECONDS = 0.25

#: The field ``State`` of a container; empty if there is none.
type _State = dict[str, Any]


class Actions:
    def __init__(
        self, cluster: Lifecycle, stack: Stack, nodes: ComposeNodes, faults: ComposeFaults, logs: Logs
    ) -> None:
        self._cluster = cluster
        self._stack = stack
        self._project = stack.project
        self._nodes = nodes
        self._faults = faults
        self._logs = logs

    def listed(self, startup: Startup, *, is_running: bool) -> Launch:
        """Return the start of a project that ``mk8s up`` writes."""
        progress = startup.progress
        home = self._cluster.home
        states: dict[str, str] = {}

        def open_project() -> None:
            states.update(self._stack.states())
            if is_running:
                extent = "partly" if DOWN in states.values() else "already"
                progress.done(f"cluster {home.name} is {extent} running")
                return
            verb = "resuming" if startup.stored else "creating"
            progress.done(f"{verb} cluster {home.name} with Docker Compose, in {self._project.directory}")
            self._faults.reconnect_nodes()
            inventory.record(home)
            inventory.record_location(home)

        prepare = [Action("directory", f"keep the project in {self._project.directory}", open_project)]
        if not is_running:
            choose_ports = partial(provision.choose_ports, startup.options, home, self._cluster.spec)
            prepare.append(Action("addresses", "choose the published ports", choose_ports))
            install = partial(self._cluster.install, progress)
            prepare.append(Action("image", "build the image, unless it exists", install))
        stages = self._compose_actions(startup, states, was_running=is_running)
        return Launch(prepare, [*self.node_actions(startup), *stages])

    def node_actions(self, startup: Startup) -> list[Action]:
        """Return the action that adds the missing nodes, if there are any."""
        missing = (startup.options.nodes or 0) - len(self._cluster.spec.node_names)

        def add_nodes() -> None:
            while len(self._cluster.spec.node_names) < (startup.options.nodes or 0):  # an undo repeats the launch
                self._nodes.add_node(startup.progress)

        return [Action("nodes", "add the services of the missing nodes", add_nodes)] if missing > 0 else []

    def _compose_actions(self, startup: Startup, states: dict[str, str], *, was_running: bool) -> list[Action]:
        """Return the stages of ``docker compose up``. ``states`` will have the components' from before it."""
        progress = startup.progress
        command = ComposeUp(self._project, *(["--no-recreate"] if was_running else []))

        def end_command() -> None:
            command.close()
            startup.launched = bool(self._logs.logged())

        def run_stage(status: str, stage: Callable[[], None]) -> None:
            try:
                progress.update(status)
                stage()
            except BaseException:
                end_command()  # before the error is explained, for which the containers' logs count
                raise

        def create() -> None:
            inventory.record_location(self._cluster.home)
            run_stage("creating the network and the containers", command.create)

        def start() -> None:
            run_stage("starting the containers", command.start)
            end_command()
            self._await_ready(startup)
            provision.write_kubeconfig(self._project, self._cluster.home)
            progress.done(f"the API server answers at {self._cluster.spec.api_url()}")
            count = len(self._cluster.spec.node_names)
            progress.done("node is Ready" if count == 1 else f"{count} nodes are Ready")
            startup.changed = self._stack.states() != states

        issue = partial(run_stage, "issuing the certificates", command.issue_certificates)
        return [
            Action("network", "have Compose create the missing network, volumes and containers", create, command.close),
            Action("certificates", "have the service pki issue the missing certificates and kubeconfigs", issue),
            Action("processes", "start the stopped containers, and wait for their health checks", start),
        ]

    def _await_ready(self, startup: Startup) -> None:
        """Wait for the health checks. Compose's ``--wait`` would give up at once on one that failed before a repair."""
        timeout = startup.options.timeout or TIMEOUT
        with contextlib.suppress(ClusterError):  # admin has crashed, which the wait reports
            provision.write_kubeconfig(self._project, self._cluster.home)  # for the start's watch, and for a repair
        for _ in wait.attempts(timeout, POLL_SECONDS):
            if not (unready := self._project.unready()):
                return
            startup.check_progress()
        reason = b"".join(self._logs.log("admin", tail=1)).decode(errors="replace").strip()
        raise ClusterError(f"not ready after {timeout:g} s: {', '.join(unready)}\n{reason}".strip())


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
            while not self._command.wait(_STAGE_POLL_SECONDS):
                if (state := self._state_of_pki(api)) and is_reached(state):
                    return

    def _state_of_pki(self, api: Any) -> _State:
        """Ask by name, since listing containers takes the engine much longer."""
        with contextlib.suppress(APIError):  # Compose has yet to create it, or is replacing it
            return dict(api.inspect_container(f"{self._project.name}-pki-1")["State"])
        return {}
