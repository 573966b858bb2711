"""Starts a Compose cluster's containers."""

import contextlib
from collections.abc import Callable
from functools import partial

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files, provision
from minik8s.cluster.providers.compose.parts.faults import ComposeFaults
from minik8s.cluster.providers.compose.parts.stages import ComposeUp
from minik8s.cluster.providers.compose.project import variables_of
from minik8s.cluster.providers.interface import DOWN, Action, Launch, Startup
from minik8s.cluster.state import inventory
from minik8s.util import wait

#: A little more than the health checks of docker-compose.yml may take.
_START_TIMEOUT = 330.0
_POLL_SECONDS = 0.5


class ComposeStart(ComposeFaults):
    def preflight(self, startup: Startup) -> None:
        if not self.is_clone:  # whose admin container can still write a new node into the files
            self.project.require_compose()

    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        if self.is_clone:  # its user chooses which services it has
            resume = Action("processes", "start the stopped containers", self.start_containers)
            return Launch([], self._node_actions(startup) or [resume])
        progress = startup.progress
        states: dict[str, str] = {}

        def open_project() -> None:
            states.update(self.states())
            if is_running:
                extent = "partly" if DOWN in states.values() else "already"
                progress.done(f"cluster {self.home.name} is {extent} running")
                return
            verb = "resuming" if startup.stored else "creating"
            progress.done(f"{verb} cluster {self.home.name} with Docker Compose, in {self.project.directory}")
            self._reconnect_nodes()
            inventory.record(self.home)
            inventory.record_location(self.home)

        prepare = [Action("directory", f"keep the project in {self.project.directory}", open_project)]
        if not is_running:
            choose_ports = partial(provision.choose_ports, startup.options, self.home, self.spec)
            prepare.append(Action("addresses", "choose the published ports", choose_ports))
            prepare.append(Action("image", "build the image, unless it exists", partial(self.install, progress)))
        stages = self._compose_actions(startup, states, was_running=is_running)
        return Launch(prepare, [*self._node_actions(startup), *stages])

    def _node_actions(self, startup: Startup) -> list[Action]:
        """Return the action that adds the missing nodes, if there are any."""
        missing = (startup.options.nodes or 0) - len(self.spec.node_names)

        def add_nodes() -> None:
            while len(self.spec.node_names) < (startup.options.nodes or 0):  # an undo repeats the launch
                self._add_node(startup.progress)

        return [Action("nodes", "add the services of the missing nodes", add_nodes)] if missing > 0 else []

    def _compose_actions(self, startup: Startup, states: dict[str, str], *, was_running: bool) -> list[Action]:
        """Return the stages of ``docker compose up``. ``states`` will have the components' from before it."""
        progress = startup.progress
        command = ComposeUp(self.project, *(["--no-recreate"] if was_running else []))

        def end_command() -> None:
            command.close()
            startup.launched = bool(self.logged())

        def run_stage(status: str, stage: Callable[[], None]) -> None:
            try:
                progress.update(status)
                stage()
            except BaseException:
                end_command()  # before the error is explained, for which the containers' logs count
                raise

        def create() -> None:
            inventory.record_location(self.home)
            run_stage("creating the network and the containers", command.create)

        def start() -> None:
            run_stage("starting the containers", command.start)
            end_command()
            self._await_ready(startup)
            provision.write_kubeconfig(self.project, self.home)
            progress.done(f"the API server answers at {self.spec.api_url()}")
            count = len(self.spec.node_names)
            progress.done("node is Ready" if count == 1 else f"{count} nodes are Ready")
            startup.changed = self.states() != states

        issue = partial(run_stage, "issuing the certificates", command.issue_certificates)
        return [
            Action("network", "have Compose create the missing network, volumes and containers", create, command.close),
            Action("certificates", "have the service pki issue the missing certificates and kubeconfigs", issue),
            Action("processes", "start the stopped containers, and wait for their health checks", start),
        ]

    def _await_ready(self, startup: Startup) -> None:
        """Wait for the health checks. Compose's ``--wait`` would give up at once on one that failed before a repair."""
        timeout = startup.options.timeout or _START_TIMEOUT
        with contextlib.suppress(ClusterError):  # admin has crashed, which the wait reports
            provision.write_kubeconfig(self.project, self.home)  # for the looks at the start, and for a repair
        for _ in wait.attempts(timeout, _POLL_SECONDS):
            if not (unready := self.project.unready()):
                return
            startup.check_progress()
        reason = b"".join(self.log("admin", tail=1)).decode(errors="replace").strip()
        raise ClusterError(f"not ready after {timeout:g} s: {', '.join(unready)}\n{reason}".strip())

    def provision(self, options: UpOptions, progress: Progress) -> None:
        """Give a stopped cluster its directory, ports, image and files."""
        inventory.record(self.home)
        inventory.record_location(self.home)
        provision.choose_ports(options, self.home, self.spec)
        self.install(progress)

    def install(self, progress: Progress) -> None:
        self.project.require_compose("run: docker compose up --build --wait")
        if self.is_clone:
            progress.note("building the image")
            self.project.compose("build")
            return
        self.project.directory.mkdir(exist_ok=True)
        variables_of(self.spec)["MK8S_IMAGE"] = files.ensure_image(self.project, progress)
        self.spec.save(self.home)
        files.write(self.project.directory, self.spec)

    def start_containers(self) -> None:
        if self.project.is_one_off:  # it has the engine's socket, but no Compose
            self._issue_credentials()
            with self.project.engine() as api:
                for container in self._components().values():
                    api.start(container["Id"])
        else:
            self.project.compose("up", "--detach", "--no-recreate", *self.project.containers())
        if not wait.until(lambda: not self.project.unready(), _START_TIMEOUT, _POLL_SECONDS):
            raise ClusterError(f"not ready after {_START_TIMEOUT:g} s: {', '.join(self.project.unready())}")
        if not self.is_clone:
            provision.write_kubeconfig(self.project, self.home)
