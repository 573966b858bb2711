"""The provider whose components are the services of ``docker-compose.yml``.

It needs only the engine's socket and the published ports, so it works on a Mac and in the ``admin`` container. What
takes the engine's kernel is done through ``admin``, which sees the processes of the engine's host.
"""

import asyncio
import contextlib
import os
import re
import shlex
import signal
import time
from collections.abc import Iterator
from datetime import datetime
from functools import cached_property, partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import _rollout
from minik8s.cluster.providers.compose import _disk, _files, _kubeconfig, provision, toolbox
from minik8s.cluster.providers.compose._containers import SERVICE, STAND_IN_SUFFIX
from minik8s.cluster.providers.compose._project import (
    OVERRIDE,
    Container,
    Project,
    environment_of,
    mount_at,
    variables_of,
)
from minik8s.cluster.providers.interface import (
    DOWN,
    PAUSED,
    RUNNING,
    Action,
    Foreground,
    Launch,
    Member,
    Provider,
    Row,
    Startup,
)
from minik8s.cluster.providers.orchestration import Edits
from minik8s.cluster.providers.usage import Usage
from minik8s.cluster.state import inventory, origin, selection, target
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.selection import TOOLBOX_VARIABLE
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import ComposeNetwork
from minik8s.componentbase import wait
from minik8s.componentbase.host import statefile

_KILL_TIMEOUT = 30.0
#: A little more than the health checks of docker-compose.yml may take.
_START_TIMEOUT = 330.0
_POLL_SECONDS = 0.5
_FULL_BELOW_KIBIBYTES = 1024


class ComposeProvider(Provider):
    """Runs the project that ``mk8s up`` writes in the cluster's directory or, without a ``spec``, that of the clone."""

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
            self.project = Project(endpoint, Path(selection.clone()), {})
        else:
            self.project = Project(spec.endpoint or dockerhost.DEFAULT, home.path / "compose", variables_of(spec))

    @cached_property
    def spec(self) -> Spec:
        if self._spec:
            return self._spec
        services = sorted(self.project.containers())

        def named(kind: str) -> list[str]:
            return [service for service in services if re.fullmatch(rf"{kind}-\d+", service)]

        config = ClusterConfig()
        config.compose = {"COMPOSE_PROJECT_NAME": self.project.name}
        spec = Spec.create(self.home.name, ComposeNetwork(), config, runtime="docker", endpoint=self.project.endpoint)
        spec.etcd = 3 if len(named("etcd")) > 1 else 1
        spec.apiservers = len(named("apiserver")) or 1
        for container in self.project.containers().values():
            if service_cidr := environment_of(container).get("SERVICE_CIDR"):
                spec.config.service_subnet = service_cidr
        return plan.with_nodes(spec, named("node"))

    @property
    def kubeconfig(self) -> Path:
        if not self.is_clone:
            return self.home.own_kubeconfig
        if self.project.is_one_off:  # no service keeps this container's copy up to date
            _kubeconfig.write_own_kubeconfig((toolbox.PKI / "kubeconfig").read_bytes(), toolbox.API_SERVER)
        exported = Path(selection.clone_kubeconfig() or self.project.directory / "kubeconfig")
        if context := target.resolve(self.home.name, str(exported)).context:  # the user may edit this file
            raise ClusterError(
                f"the current context of {exported} is another cluster's; select this one first: "
                f"mk8s config use-context {shlex.quote(context)} --kubeconfig {shlex.quote(str(exported))}"
            )
        return exported

    @property
    def user_kubeconfig(self) -> Path:
        return self.kubeconfig if self.is_clone else super().user_kubeconfig

    @property
    def cluster_flag(self) -> str:
        return "" if self.is_clone else super().cluster_flag

    @property
    def start_command(self) -> str:
        return "docker compose up -d" if self.is_clone else super().start_command

    @property
    def stop_command(self) -> str:
        return "docker compose stop" if toolbox.serves_admin() else super().stop_command

    def is_running(self) -> bool:
        return any(state != DOWN for state in self.states().values())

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

    # -- Lifecycle --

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

    def require_restartable(self, command: str) -> None:
        if not self.project.is_inside:
            return
        if not self.project.is_one_off:
            raise ClusterError(f"this container would have to stop; run instead: {self.outliving(command)}")
        if not self.project.containers().keys() >= {"pki", "admin"}:
            raise ClusterError("the cluster lacks containers: run docker compose create first")

    def outliving(self, command: str) -> str:
        is_for_admin = self.project.is_inside or toolbox.serves_admin()
        return f"docker compose run --rm admin {command}" if is_for_admin else super().outliving(command)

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

    def distribute_credentials(self) -> None:
        """In the toolbox, hand the CAs to the service ``pki``, which issues the certificates at the next start."""
        if self.is_beside_data:
            toolbox.copy_authorities(self.home.pki, toolbox.PKI)

    def upgrade(self, progress: Progress, timeout: float) -> None:
        self.install(progress)
        components = self._components()
        if "apiserver-lb" not in components:  # its published ports move to other services
            raise ClusterError("this version's services differ, and are replaced together: run docker compose up -d")
        self._issue_credentials()
        for name, container in components.items():
            service = container["Config"]["Labels"][SERVICE]
            services = plan.services_of(service) if name.startswith("kubelet-") else [service]
            self.project.compose("up", "--detach", "--no-deps", *services)
            probe = partial(asyncio.to_thread, self._health_of, name)
            asyncio.run(_rollout.await_healthy(name, probe, f"mk8s logs {name}", progress, timeout))
            progress.done(f"{name} runs {self.project.variables['MK8S_IMAGE']}")
        self.project.compose("up", "--detach", "--no-recreate", "--wait")

    def edits(self, facts: dict[str, Any], progress: Progress) -> Edits:
        from minik8s.cluster.providers.compose._edits import CommandEdits

        return CommandEdits(self.project, facts, progress, is_clone=self.is_clone)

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

    def write_flags(self) -> contextlib.ExitStack:
        undo = contextlib.ExitStack()
        if self.spec.config.gives_flags:
            file = self.project.directory / _files.CONTROL_PLANE
            undo.callback(statefile.write, file, file.read_bytes())
            _files.write_control_plane(self.project.directory, self.spec)
        return undo

    def _issue_credentials(self) -> None:
        if not self.project.is_one_off:
            self.project.compose("up", "--detach", "--no-deps", "pki")
        with self.project.engine() as api:
            pki = self.project.containers()["pki"]["Id"]
            if self.project.is_one_off:
                api.start(pki)
            if api.wait(pki)["StatusCode"]:
                raise ClusterError(f"no certificates were issued: {api.logs(pki, tail=5).decode(errors='replace')}")

    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        was_running = self.is_running()
        if not self.project.name:  # Compose would go by the directory's name, which another clone may have too
            raise ClusterError("this clone's cluster has no containers; docker compose down --volumes removes its data")
        if (self.project.directory / "docker-compose.yml").exists():
            needs_compose = purge or not self.project.is_one_off
            if needs_compose:
                self.project.require_compose(f"run: docker compose {'down --volumes' if purge else 'stop'}")
            self._reconnect_nodes()
            try:
                self._recover_from_kill(progress)
            except ClusterError as error:
                progress.note(f"pods or load balancers may be left: {error}")
            if was_running:
                progress.update("stopping the containers")
            if needs_compose:  # with all profiles, the volumes of the services that were left out go too
                self.project.compose("--profile=*", *(("down", "--volumes") if purge else ("stop",)))
            else:
                self.stop(list(self.states()))
        if purge and self.is_clone:  # another cluster's go with its directory
            for file in (*self.home.journals().values(), self.home.unverified_workloads):
                file.unlink(missing_ok=True)
        if was_running:
            progress.done("stopped the containers")
        return was_running

    def _reconnect_nodes(self) -> None:
        for node in self.partitioned():
            self.set_connected(node, connected=True)

    def _recover_from_kill(self, progress: Progress) -> None:
        """Start ``admin`` and ``cloud`` if either was killed: only they can remove the pods and load balancers."""
        cleaners = {name: each for name, each in self._components().items() if name in ("admin", "cloud")}
        if all(container["State"]["ExitCode"] != 128 + signal.SIGKILL for container in cleaners.values()):
            return
        progress.update("cleaning up after the containers that were killed")
        with self.project.engine() as api:
            for container in cleaners.values():
                api.start(container["Id"])
        for node in self.spec.node_names:
            if self.states().get(f"kubelet-{node}") == DOWN:
                self._remove_pods(node)
        # Once it listens, it handles SIGTERM.
        if "cloud" in cleaners and not wait.until(lambda: self._health_of("cloud") != "refused", _KILL_TIMEOUT, 0.2):
            raise ClusterError("cloud does not start")

    # -- Components --

    def states(self) -> dict[str, str]:
        return {name: _state(container) for name, container in self._components().items()}

    def _components(self) -> dict[str, Container]:
        """Return the containers by component, in start order."""
        containers = {plan.component_of(name): each for name, each in self.project.containers().items()}
        containers.pop("pki", None)
        for name in ("scheduler", "controllers"):  # the plan numbers only replicas
            if f"{name}-0" in containers and f"{name}-1" not in containers:
                containers[name] = containers.pop(f"{name}-0")
        return {name: containers[name] for name in sorted(containers, key=plan.start_order)}

    def _alive(self, component: str) -> Container:
        container = self._components().get(component)
        if container is None or _state(container) == DOWN:
            raise ClusterError(f"{component} is down; start it with: {self.start_command}")
        return container

    def start_counts(self) -> dict[str, int]:
        return {name: container["RestartCount"] for name, container in self._components().items()}

    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        rows = [_row(name, container) for name, container in self._components().items()]
        alive = [row for row in rows if row.pid]
        try:
            results = self._probe({row.pid: "" if row.name in silent else _readyz(row.name) for row in alive})
        except ClusterError as error:
            problems.append(f"the components cannot be probed: {error}")
            results = [("unknown", 0)] * len(alive)
        for row, (health, memory) in zip(alive, results, strict=True):
            row.health = silent.get(row.name, health)
            row.memory = memory
        return rows

    def _probe(self, urls: dict[int, str]) -> list[tuple[str, int]]:
        arguments = (f"{pid}={url}" for pid, url in urls.items())
        return list(orjson.loads(self._on_host("python", "-m", "minik8s.cluster.providers._probe", *arguments)))

    def _on_host(self, *command: str) -> bytes:
        admin = self._alive("admin")
        if admin["HostConfig"]["PidMode"] != "host":
            raise ClusterError("the cluster runs an older version: run docker compose up --build --wait first")
        return self.project.execute(admin, *command)

    def _health_of(self, component: str) -> str:
        pid = self._components()[component]["State"]["Pid"]
        return self._probe({pid: _readyz(component)})[0][0] if pid else DOWN

    @contextlib.contextmanager
    def stopped(self, components: list[str]) -> Iterator[bool]:
        was_running = self.is_running()
        try:
            self.stop(components)
            yield was_running
        finally:
            with self.project.engine() as api:
                for name in components if was_running else ():
                    if container := self._components().get(name):  # unless the cluster was removed meanwhile
                        api.start(container["Id"])

    def stop(self, components: list[str]) -> None:
        """Stop components, the last to start first."""
        with self.project.engine() as api:
            for name, container in reversed(self._components().items()):
                if name in components:
                    api.stop(container["Id"])

    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        self.project.require_compose("run your edits with: docker compose -f docker-compose.yml -f source.yml up -d")
        return self._lent(component, debug_port)

    @contextlib.contextmanager
    def _lent(self, component: str, debug_port: int) -> Iterator[Foreground]:
        from minik8s.cluster.providers.compose import _foreground

        containers = self._components()
        if component == "admin":
            raise ClusterError("admin is no part of Kubernetes: choose another component")
        if containers[component]["Name"].endswith(STAND_IN_SUFFIX):
            raise ClusterError(f"{component} already runs in another terminal; if not, run: {self.start_command}")
        kind, _, instance = component.partition("-")
        is_elected = kind in ("scheduler", "controllers")
        names = [component]
        proxy = None
        if kind == "kubelet":
            names.append(f"proxy-{instance}")
            proxy = containers[names[-1]]
        elif instance.isdecimal() and kind != "etcd":  # another replica would get the work
            names = [name for name in containers if re.fullmatch(rf"{kind}-\d+", name)]
        with (
            self.stopped(names),
            _foreground.service(
                self.project, containers[component], proxy, is_elected=is_elected, debug_port=debug_port
            ) as attached,
        ):
            yield attached

    # -- Nodes --

    def require_resizable(self) -> None:
        self.require_running()

    def require_joinable(self) -> None:
        raise ClusterError(
            f"cluster {self.home.name} runs under Compose, whose network no other machine reaches; "
            "for another node, use: mk8s node add"
        )

    def require_removable(self, node: str) -> None:
        services = " ".join(plan.services_of(node))
        self.project.require_compose(f"drain the node, and turn it off with: docker compose stop {services}")
        if len(self.spec.node_names) == 1:
            raise ClusterError("a Compose cluster needs one node: add another first, with mk8s node add")

    def remove_node(self, node: str) -> None:
        self.set_nodes([name for name in self.spec.node_names if name != node])
        containers = self.project.containers()
        self.stop([f"kubelet-{node}", f"proxy-{node}"])
        self._remove_pods(node)
        self._on_host("rm", "-rf", "--one-file-system", f"/pods/{node}", f"/pods/{node}.lock")
        with self.project.engine() as api:
            for service in containers.keys() & plan.services_of(node):  # an earlier attempt may have removed some
                api.remove_container(containers[service]["Id"])
            if node not in plan.DECLARED_NODES:
                self._issue_credentials()  # in a container that no longer mounts the node's
                for service in plan.services_of(node):
                    api.remove_volume(f"{self.project.name}_pki-{service}", force=True)

    def set_nodes(self, nodes: list[str]) -> None:
        """Write these nodes into the project's files, without starting or stopping any."""
        _files.write_nodes(self.project.directory, sorted(nodes))
        plan.with_nodes(self.spec, nodes)
        if not self.is_clone:
            self.spec.save(self.home)

    def _add_node(self, progress: Progress) -> None:
        """Add a node. In a running cluster, wait until it is Ready."""
        nodes = self.spec.node_names
        free = [name for number in range(1, plan.MAX_NODES + 1) if (name := f"node-{number}") not in nodes]
        if not free:
            raise ClusterError(f"a Compose cluster has at most {plan.MAX_NODES} nodes")
        node = free[0]
        self.set_nodes([*nodes, node])
        if self.project.is_inside:
            progress.note(f"{node} is in {OVERRIDE}; to start it, run outside this container: docker compose up -d")
            return
        if self.is_clone:
            progress.note(f"{node} is in {OVERRIDE}; if you give docker compose files with -f, add that one")
        if self.is_running():
            self._issue_credentials()
            self.project.compose("up", "--detach", "--no-deps", "--wait", *plan.services_of(node))
            progress.done(f"{node} is Ready")

    def _remove_pods(self, node: str) -> None:
        pods = mount_at(self._alive("admin"), "/pods")["Source"]
        purge = ("-m", "minik8s.kubelet._containerized", "--purge", f"--endpoint={dockerhost.DEFAULT}")
        self._on_host("env", "MK8S_CONTAINERIZED=1", "python", *purge, f"--root-dir={pods}/{node}")

    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        raise ClusterError(
            "under Compose a hostPath is a path of Docker's machine, for all nodes: copy the files there"
        )

    def enter(self, node: str, command: list[str]) -> int:
        from minik8s.cluster.providers.compose import _terminal

        with self.project.engine() as api:
            # env reports a missing command as a shell does.
            return _terminal.run(api, self._alive(f"kubelet-{node}")["Id"], ["env", "--", *(command or ["bash"])])

    # -- Faults --

    def signal(self, component: str, number: int) -> int:
        container = self._alive(component)
        pid = int(container["State"]["Pid"])
        is_paused = _state(container) == PAUSED
        if component == "admin" and number != signal.SIGCONT:
            raise ClusterError("admin is no part of Kubernetes, and these commands need it: choose another component")
        with self.project.engine() as api:
            if is_paused and number in (signal.SIGCONT, signal.SIGKILL):
                api.unpause(container["Id"])
            if not is_paused and number == signal.SIGSTOP:
                api.pause(container["Id"])
            if number not in (signal.SIGSTOP, signal.SIGCONT):
                # The engine does not restart a container that it was asked to kill. A Mac numbers signals differently.
                self._on_host("sh", "-c", f"kill -s {signal.Signals(number).name.removeprefix('SIG')} {pid}")
            for _ in wait.attempts(_KILL_TIMEOUT):
                if number != signal.SIGKILL or api.inspect_container(container["Id"])["State"]["Pid"] != pid:
                    return pid
        raise ClusterError(f"{component} (pid {pid}) has not reacted to SIGKILL in {_KILL_TIMEOUT:g} s")

    def restarter(self, component: str) -> str:
        return "the Docker engine"

    def reboot(self, node: str) -> None:
        with self.project.engine() as api:
            kubelet = self._alive(f"kubelet-{node}")["Id"]
            api.kill(kubelet)
            try:
                self._remove_pods(node)
            finally:
                api.start(kubelet)

    def set_connected(self, node: str, *, connected: bool) -> bool:
        if connected != (node in self.partitioned()):
            return False
        container = self.project.containers()[node]
        network = container["HostConfig"]["NetworkMode"]
        with self.project.engine() as api:
            if connected:
                address = environment_of(container)["ADDRESS"]
                api.connect_container_to_network(container["Id"], network, ipv4_address=address, aliases=[node])
            else:
                api.disconnect_container_from_network(container["Id"], network)
        return True

    def partitioned(self) -> list[str]:
        detached = [name for name, each in self.project.containers().items() if not each["NetworkSettings"]["Networks"]]
        return [node for node in self.spec.node_names if node in detached]

    # -- Logs --

    def logged(self) -> list[str]:
        return sorted(self._components())

    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        container = self._components()[component]["Id"]
        with self.project.engine() as api:
            yield from api.logs(container, stream=True, follow=follow, tail="all" if tail < 0 else tail)

    # -- Images --

    def has_image(self, name: str) -> bool:
        return self.project.has_image(name)

    # -- Data --

    @property
    def is_beside_data(self) -> bool:
        return TOOLBOX_VARIABLE in os.environ

    def run_beside_data(self, arguments: list[str], *, output: Path | None = None) -> int | None:
        if self.is_beside_data:
            return None
        code = toolbox.run(self.project, self.spec, ["mk8s", *arguments], output=output)
        if output and code == 0 and self.project.is_inside:  # or only root could read it in the clone
            os.chown(output, output.parent.stat().st_uid, output.parent.stat().st_gid, follow_symlinks=False)
        return code

    def take_file(self, path: Path, target: Path) -> bool:
        if target.is_relative_to(self.home.path) and not self.home.has_directory():  # it stays in the volume
            return False
        inner = f'"$MK8S_HOME"/{path.relative_to(self.home.path.parent)}'
        command = ["sh", "-c", f'test -e {inner} && mv {inner} "$0"']
        target.parent.mkdir(mode=0o700, exist_ok=True)
        return toolbox.run(self.project, self.spec, command, output=target) == 0

    def make_room(self) -> None:
        if not self.is_beside_data and self.disk_problem():
            _disk.release_ballast(self.project, self._alive("admin"), self._member_containers())

    def usage_elsewhere(self) -> Usage:
        return _disk.usage(self.project, self._alive("admin"), self._member_containers(), self.spec.node_names)

    def _member_containers(self) -> list[Container]:
        return [container for name, container in self._components().items() if name in self.spec.members]

    def current_image(self, progress: Progress) -> str:
        """Return the image of this code, which is built if need be; empty for a clone, whose user builds it."""
        return "" if self.is_clone else _files.ensure_image(self.project, progress)

    def members(self) -> dict[str, Member]:
        if not self.is_beside_data:
            raise ClusterError("under Compose the store is not published: use mk8s snapshot and mk8s store")
        names = self.spec.members
        return {
            name: Member(name, f"https://{name}:2379", f"https://{name}:2380", self.home.etcd(name)) for name in names
        }

    # -- Advice --

    @property
    def data_place(self) -> str:
        return "Docker: see mk8s logs COMPONENT"

    def repair_advice(self) -> str:
        if not self.is_running():
            return ""
        return f"\nthe containers keep running, so that you can repair them; then run: {self.start_command}"

    def editable_flags(self, component: str) -> list[str]:
        container = self._components().get(component)
        return list(container["Args"]) if container else []

    def flag_advice(self, component: str) -> str:
        directory = "the clone" if self.project.is_inside else self.project.directory
        return f"if a flag is wrong, correct it in the Compose files in {directory}, and run: docker compose up -d"

    def network_overlaps(self) -> list[str]:
        if self.project.is_inside:
            return overlaps.from_admin(self.spec.cluster_cidr)
        if self.is_clone:
            return overlaps.of_clone(self.spec.service_cidr, self.spec.cluster_cidr)
        return super().network_overlaps()

    def disk_problem(self) -> str:
        try:
            free_kibibytes = int(self._on_host("df", "-Pk", "/pods").split()[-3])
        except ClusterError:  # admin does not run, which the callers report
            return super().disk_problem()
        if free_kibibytes < _FULL_BELOW_KIBIBYTES:
            return "no space left on the disk of Docker's volumes: free some (docker system df shows what takes it)"
        return super().disk_problem()


def _state(container: Container) -> str:
    return {"running": RUNNING, "paused": PAUSED}.get(container["State"]["Status"], DOWN)


def _readyz(component: str) -> str:
    return STANDARD_READYZ.get(component.partition("-")[0], "")


def _row(name: str, container: Container) -> Row:
    state = container["State"]
    port = 2379 if name.startswith("etcd") else urlsplit(_readyz(name)).port
    host = container["Config"]["Labels"][SERVICE].removesuffix("-proxy")
    age = time.time() - datetime.fromisoformat(state["StartedAt"]).timestamp() if state["Pid"] else 0.0
    return Row(name, state["Pid"], f"{host}:{port}" if port else "", DOWN, 0, container["RestartCount"], age)
