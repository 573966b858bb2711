"""The parts of a provider whose components are the supervisor's processes."""

import contextlib
import signal
from collections.abc import Iterator
from functools import partial
from typing import override

from minik8s.cluster import ClusterError
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.host.networking import network, overlaps
from minik8s.cluster.planning import joined
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes import control
from minik8s.cluster.providers import teardown
from minik8s.cluster.providers.foreground import supervised
from minik8s.cluster.providers.interface import (
    DOWN,
    PAUSED,
    RUNNING,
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
from minik8s.cluster.providers.supervisor import logfile, processtable
from minik8s.cluster.state import disk, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, Joined
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.util import wait
from minik8s.util.host import system

#: Seconds that a signal may take to have its effect; a process in a disk wait takes it late.
_SIGNAL_TIMEOUT = 30.0


class SupervisedComponents(Components):
    """Finds the processes by their pid files."""

    def __init__(self, home: Home, spec: Spec) -> None:
        self._home = home
        self._spec = spec

    @override
    def states(self) -> dict[str, str]:
        return {name: _state(record) for name, record in self.records().items()}

    def records(self) -> dict[str, pidfile.Record]:
        names = [name for name in self._home.processes_recorded() if name not in ("guard", "supervisor")]
        return {name: record for name in names if (record := pidfile.load(self._home.run / f"{name}.pid"))}

    def processes(self) -> list[Process]:
        plan = full_plan(self._spec, self._home)
        return plan.processes + [process for process in plan.on_demand if pidfile.running(self._home, process.name)]

    @override
    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        return await processtable.rows(self._home, self._spec, self.processes(), silent, problems)

    @contextlib.contextmanager
    @override
    def stopped(self, components: list[str]) -> Iterator[bool]:
        home = self._home
        if not control.supervisor_alive(home):
            if any(pidfile.running(home, name) for name in components):
                raise ClusterError(f"the store runs without a supervisor; stop it first: mk8s down --name {home.name}")
            yield False
            return
        control.ask_once(home, {"do": "remove", "names": components})
        try:
            pidfile.await_killed({name: record for name, record in self.records().items() if name in components})
            yield True
        finally:
            control.ask_once(home, {"do": "reload", "as_it_is": True})

    @override
    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        return supervised(self._home, component, debug_port)


class SupervisedNodes(Nodes):
    def __init__(self, cluster: Handle) -> None:
        self._cluster = cluster

    @override
    def require_resizable(self) -> None:
        if isinstance(self._cluster.spec.role, Joined):
            raise ClusterError("a machine that joined has one node: to add another, join another machine")
        if not pidfile.running(self._cluster.home, "supervisor"):
            raise ClusterError(f"cluster {self._cluster.home.name} does not run: {self._cluster.start_command}")

    @override
    def require_removable(self, node: str) -> None:
        """The control plane needs no node."""

    @override
    def remove_node(self, node: str) -> None:
        self._cluster.in_network(partial(teardown.remove_node, self._cluster.home, self._cluster.spec, node))

    @override
    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        from minik8s.cluster.providers.supervisor import hostpaths  # noqa: PLC0415

        return hostpaths.copy(self._cluster.spec, self._cluster.home, source, node, destination)

    @override
    def network(self, node: str) -> InCluster:
        spec = self._cluster.spec
        if isinstance(spec.role, Joined):
            spec = joined.local_view(spec)
        server = Config.from_kubeconfig(str(self._cluster.home.kubeconfigs / f"proxy-{node}")).server
        nameserver = spec.dns_address if spec.has_addon("dns") else ""
        ranges = [spec.subnet, *spec.cluster_cidrs.split(","), *spec.service_cidrs.split(",")]
        return InCluster(server, spec.node_address(node), nameserver, ranges)

    @override
    def namespaces(self, node: str) -> dict[str, str]:
        from minik8s.cluster.providers.supervisor import shell  # noqa: PLC0415

        return shell.namespaces_of(self._cluster.home, node)

    @override
    def enter(self, node: str, command: list[str], config: InCluster) -> int:
        from minik8s.cluster.providers.supervisor import shell  # noqa: PLC0415

        return shell.run(self._cluster.spec, self._cluster.home, node, command, self.namespaces(node), config)


class SupervisedFaults(Faults):
    """A paused component is a stopped process, and a partitioned node's link to the bridge is down."""

    def __init__(self, cluster: Handle, components: SupervisedComponents) -> None:
        self._cluster = cluster
        self._components = components

    @override
    def signal(self, component: str, number: int) -> int:
        record = self._components.records().get(component)
        if record is None or not record.kill(number):
            raise ClusterError(f"{component} is down; mk8s status shows when it restarts")
        before: dict[int, tuple[str, ...]] = {signal.SIGKILL: (RUNNING, PAUSED), signal.SIGSTOP: (RUNNING,)}
        if not wait.until(lambda: _state(record) not in before.get(number, ()), _SIGNAL_TIMEOUT, 0.005):
            name = signal.Signals(number).name
            raise ClusterError(f"{component} (pid {record.pid}) has not reacted to {name} in {_SIGNAL_TIMEOUT:g} s")
        return record.pid

    @override
    def restarter(self, component: str) -> str:
        return "the supervisor"

    @override
    def reboot(self, node: str) -> None:
        self._cluster.in_network(partial(teardown.reboot, self._cluster.home, self._cluster.spec, node))

    @override
    def set_connected(self, node: str, *, connected: bool) -> bool:
        spec = self._cluster.spec
        if not isinstance(spec.network, Bridged):
            raise ClusterError(
                f"{node} shares this machine's network, so it cannot be cut off (mk8s doctor says why); "
                f"to make it fall silent, use: mk8s pause kubelet-{node}"
            )

        def change() -> bool:
            # The link stays on the bridge: one that loses a port may change its MAC address, and disturb other nodes.
            with network.configuring() as netlink:
                if (link := netlink.link(spec.link(node))) is None:
                    raise ClusterError(f"the network link of {node} is gone: mk8s up creates it again")
                if connected:
                    netlink.set_up(link.index)
                else:
                    netlink.set_down(link.index)
                return link.up != connected

        return self._cluster.in_network(change)

    @override
    def partitioned(self) -> list[str]:
        spec = self._cluster.spec
        if not isinstance(spec.network, Bridged) or not self._cluster.is_running():
            return []
        links = self._cluster.in_network(network.all_links)
        down = {name for name, link in links.items() if "UP" not in link["flags"]}
        return [node for node in spec.node_names if spec.link(node) in down]


class SupervisedLogs(Logs):
    def __init__(self, home: Home) -> None:
        self._home = home

    @override
    def logged(self) -> list[str]:
        return sorted(path.stem for path in self._home.logs.glob("*.log"))

    @override
    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        return logfile.read(self._home.log(component), tail=tail, follow=follow)


class SupervisedData(Data):
    def __init__(self, home: Home, spec: Spec) -> None:
        self._home = home
        self._spec = spec

    @override
    def make_room(self) -> None:
        """No container is needed to reach the data."""

    @override
    def members(self) -> dict[str, Member]:
        spec = self._spec
        members = {}
        for name in spec.store.members:
            client_url = f"https://127.0.0.1:{spec.port(f'{name}/client')}"
            peer_url = f"https://{spec.role.peer_host}:{spec.port(f'{name}/peer')}"
            members[name] = Member(name, client_url, peer_url, self._home.etcd(name))
        return members


class SupervisedAdvice(Advice):
    def __init__(self, cluster: Handle) -> None:
        self._cluster = cluster

    @property
    @override
    def limitations(self) -> str:
        return self._cluster.spec.limitations

    @property
    @override
    def data_place(self) -> str:
        return str(self._cluster.home.path)

    @override
    def editable_flags(self, component: str) -> list[str]:
        return [flag for flags in self._cluster.spec.config.flags.values() for flag in flags]

    @override
    def flag_advice(self, component: str) -> str:
        command = f"{self._cluster.start_command} --config FILE"
        return f"if a flag is wrong, correct it in the cluster's file, and run: {command}"

    @override
    def network_overlaps(self) -> list[str]:
        return overlaps.problems(self._cluster.spec)

    @override
    def disk_problem(self) -> str:
        return disk.problem(self._cluster.home)


def _state(record: pidfile.Record) -> str:
    if not record.alive:
        return DOWN
    return PAUSED if system.is_stopped(record.pid) else RUNNING
