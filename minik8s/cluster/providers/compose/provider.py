"""The provider whose components are the services of ``docker-compose.yml``.

It needs only the engine's socket and the published ports, so it works on a Mac and in the ``admin`` container. What
takes the engine's kernel is done through ``admin``, which sees the processes of the engine's host.
"""

import asyncio
import contextlib
import re
import shlex
import signal
from functools import cached_property, partial
from pathlib import Path
from typing import Any, override

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.processes import releases
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import rollout
from minik8s.cluster.providers.compose import disk, files, kubeconfig, parts, provision, start, toolbox
from minik8s.cluster.providers.compose.containers import SERVICE
from minik8s.cluster.providers.compose.edits import CommandEdits
from minik8s.cluster.providers.compose.project import Project, environment_of, variables_of
from minik8s.cluster.providers.compose.stack import KILL_TIMEOUT, Stack
from minik8s.cluster.providers.interface import DOWN, Action, Launch, Provider, Startup
from minik8s.cluster.providers.orchestration import Edits
from minik8s.cluster.state import inventory, origin, selection, target
from minik8s.cluster.state.clone import clone
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import ComposeNetwork
from minik8s.util import wait
from minik8s.util.host import statefile


class ComposeProvider(Provider):
    """Runs the project that ``mk8s up`` writes in the cluster's directory or, without a ``spec``, that of the clone."""

    nodes: parts.ComposeNodes
    faults: parts.ComposeFaults

    def __init__(self, home: Home, spec: Spec | None) -> None:
        if original := origin.original(home.path):
            raise ClusterError(
                f"{home.path} is a copy of {original}, whose data is in Docker's volumes: "
                "copy that cluster with mk8s backup save and restore"
            )
        self.home = home
        self._spec = spec
        self.is_clone = spec is None
        if spec is None:
            endpoint, _ = dockerhost.configured()
            self.project = Project(endpoint, Path(clone()), {})
        else:
            self.project = Project(spec.endpoint or dockerhost.DEFAULT, home.path / "compose", variables_of(spec))
        self.stack = Stack(self.project, self.start_command, is_clone=self.is_clone)
        self.components = parts.ComposeComponents(self.stack)
        self.nodes = parts.ComposeNodes(self, self.stack)
        self.faults = parts.ComposeFaults(self, self.stack)
        self.logs = parts.ComposeLogs(self.stack)
        self.advice = parts.ComposeAdvice(self, self.stack)
        self.data = parts.ComposeData(self, self.stack, self.advice)

    @cached_property
    @override
    def spec(self) -> Spec:
        if self._spec:
            return self._spec
        services = sorted(self.project.containers())

        def named(kind: str) -> list[str]:
            return [service for service in services if re.fullmatch(rf"{kind}-\d+", service)]

        config = ClusterConfig()
        config.compose = {"COMPOSE_PROJECT_NAME": self.project.name}
        spec = Spec(
            self.home.name, network=ComposeNetwork(), config=config, runtime="docker", endpoint=self.project.endpoint
        )
        spec.etcd = 3 if len(named("etcd")) > 1 else 1
        spec.apiservers = len(named("apiserver")) or 1
        for container in self.project.containers().values():
            if service_cidr := environment_of(container).get("SERVICE_CIDR"):
                spec.config.service_subnet = service_cidr
        return plan.with_nodes(spec, named("node"))

    @property
    @override
    def kubeconfig(self) -> Path:
        if not self.is_clone:
            return self.home.own_kubeconfig
        if self.project.is_one_off:  # no service keeps this container's copy up to date
            kubeconfig.write_own_kubeconfig((toolbox.PKI / "kubeconfig").read_bytes(), toolbox.API_SERVER)
        exported = Path(selection.clone_kubeconfig() or self.project.directory / "kubeconfig")
        if context := target.resolve(self.home.name, str(exported)).context:  # the user may edit this file
            raise ClusterError(
                f"the current context of {exported} is another cluster's; select this one first: "
                f"mk8s config use-context {shlex.quote(context)} --kubeconfig {shlex.quote(str(exported))}"
            )
        return exported

    @property
    @override
    def user_kubeconfig(self) -> Path:
        return self.kubeconfig if self.is_clone else super().user_kubeconfig

    @property
    @override
    def cluster_flag(self) -> str:
        return "" if self.is_clone else super().cluster_flag

    @property
    @override
    def start_command(self) -> str:
        return "docker compose up -d" if self.is_clone else super().start_command

    @property
    @override
    def stop_command(self) -> str:
        return "docker compose stop" if toolbox.serves_admin() else super().stop_command

    @property
    @override
    def restart_command(self) -> str:
        return "docker compose up --build --wait" if self.is_clone else super().restart_command

    @override
    def is_running(self) -> bool:
        return self.stack.is_running()

    @override
    def running_releases(self) -> list[str]:
        return releases.in_order(self.stack.running_releases())

    @override
    def size_on_disk(self) -> int:
        return disk.volumes_size(self.project) + inventory.Inventory(self.home).size()

    def answers_at(self, address: str, port: int) -> bool:
        """Return whether a running container on the cluster's network has this address, or publishes the port there."""
        with self.project.engine() as api:
            containers = api.containers(filters={"network": f"{self.project.name}_cluster"})
        for container in containers:
            published = [(entry.get("IP"), entry.get("PublicPort")) for entry in container["Ports"] or ()]
            addresses = [entry["IPAddress"] for entry in container["NetworkSettings"]["Networks"].values()]
            if (address, port) in published or address in addresses:
                return True
        return False

    @override
    def has_image(self, name: str) -> bool:
        return self.project.has_image(name)

    # -- starting --

    @override
    def preflight(self, startup: Startup) -> None:
        if not self.is_clone:  # whose admin container can still write a new node into the files
            self.project.require_compose()
            provision.require_open_registry(self.spec)
        before = startup.stored.registry_address if startup.stored else ""
        has_other_port = startup.options.registry_port not in (None, self.spec.ports.get(REGISTRY))
        if (self.spec.config.registry != bool(before) or has_other_port) and self.is_running():
            raise ClusterError(f"to change the registry of a cluster under Compose, first run: {self.stop_command}")

    @override
    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        actions = start.Actions(self, self.stack, self.nodes, self.faults, self.logs)
        if not self.is_clone:
            return actions.listed(startup, is_running=is_running)
        # Its user chooses which services it has.
        resume = Action("processes", "start the stopped containers", self.start_containers)
        return Launch([], actions.node_actions(startup) or [resume])

    def provision(self, options: UpOptions, progress: Progress) -> None:
        """Give a stopped cluster its directory, ports, image and files."""
        inventory.record(self.home)
        inventory.record_location(self.home)
        provision.choose_ports(options, self.home, self.spec)
        self.install(progress)

    @override
    def install(self, progress: Progress) -> None:
        self.project.require_compose("run: docker compose up --build --wait")
        if self.is_clone:
            progress.note("building the image")
            self.project.compose("build")
            return
        provision.require_open_registry(self.spec)
        self.project.directory.mkdir(exist_ok=True)
        variables_of(self.spec)["MK8S_IMAGE"] = files.ensure_image(self.project, progress)
        self.spec.save(self.home)
        files.write(self.project.directory, self.spec)
        if REGISTRY in self.spec.ports and not self.spec.config.registry:  # its volume stays
            self.project.compose(f"--profile={REGISTRY}", "rm", "--force", REGISTRY)

    def current_image(self, progress: Progress) -> str:
        """Return the image of this code, which is built if need be; empty for a clone, whose user builds it."""
        return "" if self.is_clone else files.ensure_image(self.project, progress)

    @override
    def start_containers(self) -> None:
        if self.project.is_one_off:  # it has the engine's socket, but no Compose
            self.stack.issue_credentials()
            with self.project.engine() as api:
                for container in self.stack.containers().values():
                    api.start(container["Id"])
        else:
            self.project.compose("up", "--detach", "--no-recreate", *self.project.containers())
        if not wait.until(lambda: not self.project.unready(), start.TIMEOUT, start.POLL_SECONDS):
            raise ClusterError(f"not ready after {start.TIMEOUT:g} s: {', '.join(self.project.unready())}")
        if not self.is_clone:
            provision.write_kubeconfig(self.project, self.home)

    # -- changing --

    @override
    def upgrade(self, progress: Progress, timeout: float) -> None:
        self.install(progress)
        components = self.stack.containers()
        self.stack.issue_credentials()
        for name, container in components.items():
            service = container["Config"]["Labels"][SERVICE]
            services = plan.services_of(service) if name.startswith("kubelet-") else [service]
            self.project.compose("up", "--detach", "--no-deps", *services)
            probe = partial(asyncio.to_thread, self.stack.health_of, name)
            asyncio.run(rollout.await_healthy(name, probe, f"mk8s logs {name}", progress, timeout))
            progress.done(f"{name} runs {self.project.variables['MK8S_IMAGE']}")
        self.project.compose("up", "--detach", "--no-recreate", "--wait")
        if not self.is_clone:
            inventory.record(self.home)

    @override
    def edits(self, facts: dict[str, Any], progress: Progress) -> Edits:
        return CommandEdits(self.project, facts, progress, is_clone=self.is_clone)

    @override
    def write_flags(self) -> contextlib.ExitStack:
        undo = contextlib.ExitStack()
        if self.spec.config.gives_flags:
            file = self.project.directory / files.CONTROL_PLANE
            undo.callback(statefile.write, file, file.read_bytes())
            files.write_control_plane(self.project.directory, self.spec)
        return undo

    @override
    def distribute_credentials(self) -> None:
        """In the toolbox, hand the CAs to the service ``pki``, which issues the certificates at the next start."""
        if self.data.is_beside_data:
            toolbox.copy_authorities(self.home.pki, toolbox.PKI)

    # -- stopping --

    @override
    def require_restartable(self, command: str) -> None:
        if not self.project.is_inside:
            return
        if not self.project.is_one_off:
            raise ClusterError(f"this container would have to stop; run instead: {self.outliving(command)}")
        if not self.project.containers().keys() >= {"pki", "admin"}:
            raise ClusterError("the cluster lacks containers: run docker compose create first")

    @override
    def outliving(self, command: str) -> str:
        is_for_admin = self.project.is_inside or toolbox.serves_admin()
        return f"docker compose run --rm admin {command}" if is_for_admin else super().outliving(command)

    @override
    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        was_running = self.is_running()
        if not self.project.name:  # Compose would go by the directory's name, which another clone may have too
            raise ClusterError("this clone's cluster has no containers; docker compose down --volumes removes its data")
        if (self.project.directory / "docker-compose.yml").exists():
            needs_compose = purge or not self.project.is_one_off
            if needs_compose:
                self.project.require_compose(f"run: docker compose {'down --volumes' if purge else 'stop'}")
            self.faults.reconnect_nodes()
            try:
                self._recover_from_kill(progress)
            except ClusterError as error:
                progress.note(f"pods or load balancers may be left: {error}")
            if was_running:
                progress.update("stopping the containers")
            if needs_compose:  # with all profiles, the volumes of the services that were left out go too
                self.project.compose("--profile=*", *(("down", "--volumes") if purge else ("stop",)))
            else:
                self.stack.stop(list(self.stack.states()))
        if purge and self.is_clone:  # another cluster's go with its directory
            for file in (*self.home.journals().values(), self.home.unverified_workloads):
                file.unlink(missing_ok=True)
        if was_running:
            progress.done("stopped the containers")
        return was_running

    def _recover_from_kill(self, progress: Progress) -> None:
        """Start ``admin`` and ``cloud`` if either was killed: only they can remove the pods and load balancers."""
        cleaners = {name: each for name, each in self.stack.containers().items() if name in ("admin", "cloud")}
        if all(container["State"]["ExitCode"] != 128 + signal.SIGKILL for container in cleaners.values()):
            return
        progress.update("cleaning up after the containers that were killed")
        with self.project.engine() as api:
            for container in cleaners.values():
                api.start(container["Id"])
        for node in self.spec.node_names:
            if self.stack.states().get(f"kubelet-{node}") == DOWN:
                self.stack.remove_pods(node)
        # Once it listens, it handles SIGTERM.
        health = partial(self.stack.health_of, "cloud")
        if "cloud" in cleaners and not wait.until(lambda: health() != "refused", KILL_TIMEOUT, 0.2):
            raise ClusterError("cloud does not start")
