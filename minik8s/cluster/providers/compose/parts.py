"""The parts of the provider whose components are Compose's services."""

import contextlib
import os
import re
import signal
import time
from collections.abc import Iterator
from ipaddress import ip_network
from pathlib import Path
from typing import override
from urllib.parse import urlsplit

from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import disk, files, foreground, terminal, toolbox
from minik8s.cluster.providers.compose.containers import SERVICE, STAND_IN_SUFFIX
from minik8s.cluster.providers.compose.project import OVERRIDE, Container, environment_of
from minik8s.cluster.providers.compose.stack import KILL_TIMEOUT, Stack, readyz, state_of
from minik8s.cluster.providers.interface import (
    DOWN,
    PAUSED,
    Advice,
    Components,
    Data,
    Faults,
    Foreground,
    Handle,
    Logs,
    Member,
    Nodes,
    Row,
)
from minik8s.cluster.providers.usage import Usage
from minik8s.cluster.state import disk as diskstate
from minik8s.cluster.state.selection import TOOLBOX_VARIABLE
from minik8s.cluster.state.spec import KIND_POD_CIDR, SERVICE_CIDR
from minik8s.util import wait

_FULL_BELOW_KIBIBYTES = 1024


class ComposeComponents(Components):
    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._project = stack.project

    @override
    def states(self) -> dict[str, str]:
        return self._stack.states()

    @override
    def start_counts(self) -> dict[str, int]:
        return {name: container["RestartCount"] for name, container in self._stack.containers().items()}

    @override
    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        rows = [_row(name, container) for name, container in self._stack.containers().items()]
        alive = [row for row in rows if row.pid]
        try:
            results = self._stack.probe({row.pid: "" if row.name in silent else readyz(row.name) for row in alive})
        except ClusterError as error:
            problems.append(f"the components cannot be probed: {error}")
            results = [("unknown", 0)] * len(alive)
        for row, (health, memory) in zip(alive, results, strict=True):
            row.health = silent.get(row.name, health)
            row.memory = memory
        return rows

    @contextlib.contextmanager
    @override
    def stopped(self, components: list[str]) -> Iterator[bool]:
        was_running = self._stack.is_running()
        try:
            self._stack.stop(components)
            yield was_running
        finally:
            with self._project.engine() as api:
                for name in components if was_running else ():
                    if container := self._stack.containers().get(name):  # unless the cluster was removed meanwhile
                        api.start(container["Id"])

    @override
    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        self._project.require_compose("run your edits with: docker compose -f docker-compose.yml -f source.yml up -d")
        return self._lent(component, debug_port)

    @contextlib.contextmanager
    def _lent(self, component: str, debug_port: int) -> Iterator[Foreground]:
        containers = self._stack.containers()
        if component == "admin":
            raise ClusterError("admin is no part of Kubernetes: choose another component")
        if containers[component]["Name"].endswith(STAND_IN_SUFFIX):
            start = self._stack.start_command
            raise ClusterError(f"{component} already runs in another terminal; if not, run: {start}")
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
            foreground.service(
                self._project, containers[component], proxy, is_elected=is_elected, debug_port=debug_port
            ) as attached,
        ):
            yield attached


class ComposeNodes(Nodes):
    def __init__(self, cluster: Handle, stack: Stack) -> None:
        self._cluster = cluster
        self._stack = stack
        self._project = stack.project

    @override
    def require_resizable(self) -> None:
        self._cluster.require_running()

    @override
    def require_joinable(self) -> None:
        raise ClusterError(
            f"cluster {self._cluster.home.name} runs under Compose, whose network no other machine reaches; "
            "for another node, use: mk8s node add"
        )

    @override
    def require_removable(self, node: str) -> None:
        services = " ".join(plan.services_of(node))
        self._project.require_compose(f"drain the node, and turn it off with: docker compose stop {services}")
        if len(self._cluster.spec.node_names) == 1:
            raise ClusterError("a Compose cluster needs one node: add another first, with mk8s node add")

    @override
    def remove_node(self, node: str) -> None:
        self.set_nodes([name for name in self._cluster.spec.node_names if name != node])
        containers = self._project.containers()
        self._stack.stop([f"kubelet-{node}", f"proxy-{node}"])
        self._stack.remove_pods(node)
        self._stack.on_host("rm", "-rf", "--one-file-system", f"/pods/{node}", f"/pods/{node}.lock")
        with self._project.engine() as api:
            for service in containers.keys() & plan.services_of(node):  # an earlier attempt may have removed some
                api.remove_container(containers[service]["Id"])
            if node not in plan.DECLARED_NODES:
                self._stack.issue_credentials()  # in a container that no longer mounts the node's
                for service in plan.services_of(node):
                    api.remove_volume(f"{self._project.name}_pki-{service}", force=True)

    def set_nodes(self, nodes: list[str]) -> None:
        """Write these nodes into the project's files, without starting or stopping any."""
        files.write_nodes(self._project.directory, sorted(nodes))
        plan.with_nodes(self._cluster.spec, nodes)
        if not self._stack.is_clone:
            self._cluster.spec.save(self._cluster.home)

    def add_node(self, progress: Progress) -> None:
        """Add a node. In a running cluster, wait until it is Ready."""
        nodes = self._cluster.spec.node_names
        free = [name for number in range(1, plan.MAX_NODES + 1) if (name := f"node-{number}") not in nodes]
        if not free:
            raise ClusterError(f"a Compose cluster has at most {plan.MAX_NODES} nodes")
        node = free[0]
        self.set_nodes([*nodes, node])
        if self._project.is_inside:
            progress.note(f"{node} is in {OVERRIDE}; to start it, run outside this container: docker compose up -d")
            return
        if self._stack.is_clone:
            progress.note(f"{node} is in {OVERRIDE}; if you give docker compose files with -f, add that one")
        if self._stack.is_running():
            self._stack.issue_credentials()
            self._project.compose("up", "--detach", "--no-deps", "--wait", *plan.services_of(node))
            progress.done(f"{node} is Ready")

    @override
    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        raise ClusterError(
            "under Compose a hostPath is a path of Docker's machine, for all nodes: copy the files there"
        )

    @override
    def network(self, node: str) -> InCluster:
        variables = environment_of(self._stack.alive(f"kubelet-{node}"))
        address = variables["ADDRESS"]
        services = ip_network(variables.get("SERVICE_CIDR", SERVICE_CIDR))
        ranges = [str(ip_network(f"{address}/24", strict=False)), KIND_POD_CIDR, str(services)]
        return InCluster(toolbox.API_SERVER, address, str(services[10]), ranges)

    @override
    def namespaces(self, node: str) -> dict[str, str]:
        return {}

    @override
    def enter(self, node: str, command: list[str], config: InCluster) -> int:
        with self._project.engine() as api:
            return terminal.run_on_node(api, self._stack.alive(f"kubelet-{node}")["Id"], node, command, config)


class ComposeFaults(Faults):
    def __init__(self, cluster: Handle, stack: Stack) -> None:
        self._cluster = cluster
        self._stack = stack
        self._project = stack.project

    @override
    def signal(self, component: str, number: int) -> int:
        container = self._stack.alive(component)
        pid = int(container["State"]["Pid"])
        is_paused = state_of(container) == PAUSED
        if component == "admin" and number != signal.SIGCONT:
            raise ClusterError("admin is no part of Kubernetes, and these commands need it: choose another component")
        with self._project.engine() as api:
            if is_paused and number in (signal.SIGCONT, signal.SIGKILL):
                api.unpause(container["Id"])
            if not is_paused and number == signal.SIGSTOP:
                api.pause(container["Id"])
            if number not in (signal.SIGSTOP, signal.SIGCONT):
                # The engine does not restart a container that it was asked to kill. A Mac numbers signals differently.
                self._stack.on_host("sh", "-c", f"kill -s {signal.Signals(number).name.removeprefix('SIG')} {pid}")
            for _ in wait.attempts(KILL_TIMEOUT):
                if number != signal.SIGKILL or api.inspect_container(container["Id"])["State"]["Pid"] != pid:
                    return pid
        raise ClusterError(f"{component} (pid {pid}) has not reacted to SIGKILL in {KILL_TIMEOUT:g} s")

    @override
    def restarter(self, component: str) -> str:
        return "the Docker engine"

    @override
    def reboot(self, node: str) -> None:
        with self._project.engine() as api:
            kubelet = self._stack.alive(f"kubelet-{node}")["Id"]
            api.kill(kubelet)
            try:
                self._stack.remove_pods(node)
            finally:
                api.start(kubelet)

    @override
    def set_connected(self, node: str, *, connected: bool) -> bool:
        if connected != (node in self.partitioned()):
            return False
        container = self._project.containers()[node]
        network = container["HostConfig"]["NetworkMode"]
        with self._project.engine() as api:
            if connected:
                address = environment_of(container)["ADDRESS"]
                api.connect_container_to_network(container["Id"], network, ipv4_address=address, aliases=[node])
            else:
                api.disconnect_container_from_network(container["Id"], network)
        return True

    @override
    def partitioned(self) -> list[str]:
        detached = [
            name for name, each in self._project.containers().items() if not each["NetworkSettings"]["Networks"]
        ]
        return [node for node in self._cluster.spec.node_names if node in detached]

    def reconnect_nodes(self) -> None:
        for node in self.partitioned():
            self.set_connected(node, connected=True)


class ComposeLogs(Logs):
    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._project = stack.project

    @override
    def logged(self) -> list[str]:
        return sorted(self._stack.containers())

    @override
    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        container = self._stack.containers()[component]["Id"]
        with self._project.engine() as api:
            yield from api.logs(container, stream=True, follow=follow, tail="all" if tail < 0 else tail)


class ComposeData(Data):
    def __init__(self, cluster: Handle, stack: Stack, advice: Advice) -> None:
        self._cluster = cluster
        self._stack = stack
        self._project = stack.project
        self._advice = advice

    @property
    @override
    def is_beside_data(self) -> bool:
        return TOOLBOX_VARIABLE in os.environ

    @override
    def run_beside_data(self, arguments: list[str], *, output: Path | None = None) -> int | None:
        if self.is_beside_data:
            return None
        code = toolbox.run(self._project, self._cluster.spec, ["mk8s", *arguments], output=output)
        if output and code == 0 and self._project.is_inside:  # or only root could read it in the clone
            os.chown(output, output.parent.stat().st_uid, output.parent.stat().st_gid, follow_symlinks=False)
        return code

    @override
    def take_file(self, path: Path, target: Path) -> bool:
        if (
            target.is_relative_to(self._cluster.home.path) and not self._cluster.home.has_directory()
        ):  # it stays in the volume
            return False
        inner = f'"$MK8S_HOME"/{path.relative_to(self._cluster.home.path.parent)}'
        command = ["sh", "-c", f'test -e {inner} && mv {inner} "$0"']
        target.parent.mkdir(mode=0o700, exist_ok=True)
        return toolbox.run(self._project, self._cluster.spec, command, output=target) == 0

    @override
    def make_room(self) -> None:
        if not self.is_beside_data and self._advice.disk_problem():
            disk.release_ballast(self._project, self._stack.alive("admin"), self._member_containers())

    @override
    def usage_elsewhere(self) -> Usage:
        return disk.usage(
            self._project, self._stack.alive("admin"), self._member_containers(), self._cluster.spec.node_names
        )

    def _member_containers(self) -> list[Container]:
        return [container for name, container in self._stack.containers().items() if name in self._cluster.spec.members]

    @override
    def members(self) -> dict[str, Member]:
        if not self.is_beside_data:
            raise ClusterError("under Compose the store is not published: use mk8s snapshot and mk8s store")
        names = self._cluster.spec.members
        return {
            name: Member(name, f"https://{name}:2379", f"https://{name}:2380", self._cluster.home.etcd(name))
            for name in names
        }


class ComposeAdvice(Advice):
    def __init__(self, cluster: Handle, stack: Stack) -> None:
        self._cluster = cluster
        self._stack = stack
        self._project = stack.project

    @property
    @override
    def data_place(self) -> str:
        return "Docker: see mk8s logs COMPONENT"

    @override
    def repair_advice(self) -> str:
        if not self._stack.is_running():
            return ""
        return f"\nthe containers keep running, so that you can repair them; then run: {self._cluster.start_command}"

    @override
    def editable_flags(self, component: str) -> list[str]:
        container = self._stack.containers().get(component)
        return list(container["Args"]) if container else []

    @override
    def flag_advice(self, component: str) -> str:
        directory = "the clone" if self._project.is_inside else self._project.directory
        return f"if a flag is wrong, correct it in the Compose files in {directory}, and run: docker compose up -d"

    @override
    def network_overlaps(self) -> list[str]:
        if self._project.is_inside:
            return overlaps.from_admin(self._cluster.spec.cluster_cidr)
        if self._stack.is_clone:
            return overlaps.of_clone(self._cluster.spec.service_cidr, self._cluster.spec.cluster_cidr)
        return overlaps.problems(self._cluster.spec)

    @override
    def disk_problem(self) -> str:
        try:
            free_kibibytes = int(self._stack.on_host("df", "-Pk", "/pods").split()[-3])
        except ClusterError:  # admin does not run, which the callers report
            return diskstate.problem(self._cluster.home)
        if free_kibibytes < _FULL_BELOW_KIBIBYTES:
            return "no space left on the disk of Docker's volumes: free some (docker system df shows what takes it)"
        return diskstate.problem(self._cluster.home)


def _row(name: str, container: Container) -> Row:
    state = container["State"]
    port = 2379 if name.startswith("etcd") else urlsplit(readyz(name)).port
    host = container["Config"]["Labels"][SERVICE].removesuffix("-proxy")
    age = time.time() - meta.parse_time(state["StartedAt"]) if state["Pid"] else 0.0
    return Row(name, state["Pid"], f"{host}:{port}" if port else "", DOWN, 0, container["RestartCount"], age)
