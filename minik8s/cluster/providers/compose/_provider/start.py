"""Starts a Compose cluster's containers."""

import contextlib
from functools import partial

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import _files, provision
from minik8s.cluster.providers.compose._project import variables_of
from minik8s.cluster.providers.compose._provider.faults import ComposeFaults
from minik8s.cluster.providers.interface import DOWN, Action, Launch, Startup
from minik8s.cluster.state import inventory
from minik8s.componentbase import wait

#: A little more than the health checks of docker-compose.yml may take.
_START_TIMEOUT = 330.0
_POLL_SECONDS = 0.5


class ComposeStart(ComposeFaults):
    def preflight(self, startup: Startup) -> None:
        if not self.is_clone:  # whose admin container can still write a new node into the files
            self.project.require_compose()

    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        """One command of Compose makes the network, and starts the service ``pki`` before the others."""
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
        description = "have Compose create the network, issue the certificates and start the missing containers"
        start = partial(self._start_services, startup, states, was_running=is_running)
        return Launch(prepare, [Action("processes", description, start)])

    def _start_services(self, startup: Startup, states: dict[str, str], *, was_running: bool) -> None:
        progress = startup.progress
        if self.is_clone and not startup.options.nodes:  # an interrupted `node add` is repeated
            self.start_containers()
        while len(self.spec.node_names) < (startup.options.nodes or 0):
            self._add_node(progress)
        if self.is_clone:  # the user starts its other services
            return
        inventory.record_location(self.home)
        progress.update("starting the containers")
        try:
            self.project.compose("up", "--detach", *(["--no-recreate"] if was_running else []))
        finally:
            startup.launched = bool(self.logged())
        self._await_ready(startup)
        provision.write_kubeconfig(self.project, self.home)
        progress.done(f"the API server answers at {self.spec.api_url()}")
        count = len(self.spec.node_names)
        progress.done("node is Ready" if count == 1 else f"{count} nodes are Ready")
        startup.changed = self.states() != states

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
        variables_of(self.spec)["MK8S_IMAGE"] = _files.ensure_image(self.project, progress)
        self.spec.save(self.home)
        _files.write(self.project.directory, self.spec)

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
