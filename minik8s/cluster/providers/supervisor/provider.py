"""Operates the supervisor's processes.

``up`` imports this module before it starts anything, so slow imports are in the methods.
"""

import contextlib
import signal
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from minik8s.apimachinery.release import BUILD
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.foreground import supervised
from minik8s.cluster.providers.interface import (
    DOWN,
    PAUSED,
    RUNNING,
    Foreground,
    Launch,
    Member,
    Provider,
    Row,
    Startup,
)
from minik8s.cluster.providers.supervisor import logfile
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, Joined, Rootless
from minik8s.componentbase import clock
from minik8s.util import wait
from minik8s.util.host import system

if TYPE_CHECKING:
    from minik8s.cluster.planning.parts import Process

_T = TypeVar("_T")

#: Seconds that a signal may take to have its effect; a process in a disk wait takes it late.
_SIGNAL_TIMEOUT = 30.0


class SupervisedProvider(Provider):
    """A paused component is a stopped process, and a partitioned node's link to the bridge is down."""

    def __init__(self, home: Home, spec: Spec) -> None:
        self.home = home
        self._spec = spec

    @property
    def spec(self) -> Spec:
        return self._spec

    def is_running(self) -> bool:
        return any(pidfile.running(self.home, name) for name in self.home.processes_recorded())

    def in_network(self, work: Callable[[], _T]) -> _T:
        if not isinstance(self.spec.network, Rootless) or not self.is_running():
            return work()
        from minik8s.cluster.host.networking import rootless

        return rootless.inside_host_network(self.home, work)

    # -- Lifecycle --

    def complete_spec(self) -> None:
        from minik8s.cluster.providers.supervisor import provision

        provision.complete_spec(self.spec, self.home)

    def preflight(self, startup: Startup) -> None:
        from minik8s.cluster.providers.supervisor import provision

        provision.preflight(startup)

    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        from minik8s.cluster.providers.supervisor import provision

        return provision.Actions(startup, self.provision_nodes).listed()

    def provision_nodes(self, startup: Startup) -> None:
        if startup.options.parent:
            clock.make(self.home.clock)
        for node in self.spec.node_names:
            self.home.manifests(node).mkdir(mode=0o750, parents=True, exist_ok=True)

    def upgrade(self, progress: Progress, timeout: float) -> None:
        import asyncio

        from minik8s.cluster.processes import control
        from minik8s.cluster.processes.health import HealthClient
        from minik8s.cluster.providers.rollout import await_healthy

        client = HealthClient(self.home)
        for process in sorted(self._processes(), key=lambda process: process.tier):
            control.ask_once(self.home, {"do": "replace", "name": process.name})
            log = str(self.home.log(process.name))
            asyncio.run(await_healthy(process.name, partial(client.ask, process), log, progress, timeout))
            progress.done(f"{process.name} runs {process.program or BUILD}")

    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        from minik8s.cluster.providers import teardown

        return teardown.shut_down(self.home, self.spec, self.shutdown_order(), progress, grace_period, purge=purge)

    def shutdown_order(self) -> list[list[str]]:
        return [self.spec.node_names]

    # -- Components --

    def states(self) -> dict[str, str]:
        return {name: _state(record) for name, record in self.records().items()}

    def records(self) -> dict[str, pidfile.Record]:
        names = [name for name in self.home.processes_recorded() if name not in ("guard", "supervisor")]
        return {name: record for name in names if (record := pidfile.load(self.home.run / f"{name}.pid"))}

    def _processes(self) -> "list[Process]":
        plan = full_plan(self.spec, self.home)
        return plan.processes + [process for process in plan.on_demand if pidfile.running(self.home, process.name)]

    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        from minik8s.cluster.providers.supervisor import processtable

        return await processtable.rows(self.home, self.spec, self._processes(), silent, problems)

    @contextlib.contextmanager
    def stopped(self, components: list[str]) -> Iterator[bool]:
        from minik8s.cluster.processes import control

        home = self.home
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

    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        return supervised(self.home, component, debug_port)

    # -- Nodes --

    @property
    def shares_host_network(self) -> bool:
        return not self.spec.network.has_pod_network

    def require_resizable(self) -> None:
        if isinstance(self.spec.role, Joined):
            raise ClusterError("a machine that joined has one node: to add another, join another machine")
        if not pidfile.running(self.home, "supervisor"):
            raise ClusterError(f"cluster {self.home.name} does not run: {self.start_command}")

    def require_removable(self, node: str) -> None:
        """The control plane needs no node."""

    def remove_node(self, node: str) -> None:
        from minik8s.cluster.providers import teardown

        self.in_network(partial(teardown.remove_node, self.home, self.spec, node))

    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        from minik8s.cluster.providers.supervisor import hostpaths

        return hostpaths.copy(self.spec, self.home, source, node, destination)

    def enter(self, node: str, command: list[str]) -> int:
        from minik8s.cluster.providers.supervisor import nsenter

        return nsenter.run(self.spec, self.home, node, command, {})

    # -- Faults --

    def signal(self, component: str, number: int) -> int:
        record = self.records().get(component)
        if record is None or not record.kill(number):
            raise ClusterError(f"{component} is down; mk8s status shows when it restarts")
        before: dict[int, tuple[str, ...]] = {signal.SIGKILL: (RUNNING, PAUSED), signal.SIGSTOP: (RUNNING,)}
        if not wait.until(lambda: _state(record) not in before.get(number, ()), _SIGNAL_TIMEOUT, 0.005):
            name = signal.Signals(number).name
            raise ClusterError(f"{component} (pid {record.pid}) has not reacted to {name} in {_SIGNAL_TIMEOUT:g} s")
        return record.pid

    def restarter(self, component: str) -> str:
        return "the supervisor"

    def reboot(self, node: str) -> None:
        from minik8s.cluster.providers import teardown

        self.in_network(partial(teardown.reboot, self.home, self.spec, node))

    def set_connected(self, node: str, *, connected: bool) -> bool:
        from minik8s.cluster.host.networking import network

        if not isinstance(self.spec.network, Bridged):
            raise ClusterError(
                f"{node} shares this machine's network, so it cannot be cut off (mk8s doctor says why); "
                f"to make it fall silent, use: mk8s pause kubelet-{node}"
            )

        def change() -> bool:
            # The link stays on the bridge: one that loses a port may change its MAC address, and disturb other nodes.
            with network.configuring() as netlink:
                if (link := netlink.link(self.spec.link(node))) is None:
                    raise ClusterError(f"the network link of {node} is gone: mk8s up creates it again")
                if connected:
                    netlink.set_up(link.index)
                else:
                    netlink.set_down(link.index)
                return link.up != connected

        return self.in_network(change)

    def partitioned(self) -> list[str]:
        from minik8s.cluster.host.networking import network

        if not isinstance(self.spec.network, Bridged) or not self.is_running():
            return []
        down = {name for name, link in self.in_network(network.all_links).items() if "UP" not in link["flags"]}
        return [node for node in self.spec.node_names if self.spec.link(node) in down]

    # -- Logs --

    def logged(self) -> list[str]:
        return sorted(path.stem for path in self.home.logs.glob("*.log"))

    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        return logfile.read(self.home.log(component), tail=tail, follow=follow)

    # -- Data --

    def members(self) -> dict[str, Member]:
        spec = self.spec
        members = {}
        for name in spec.store.members:
            client_url = f"https://127.0.0.1:{spec.port(f'{name}/client')}"
            peer_url = f"https://{spec.role.peer_host}:{spec.port(f'{name}/peer')}"
            members[name] = Member(name, client_url, peer_url, self.home.etcd(name))
        return members

    # -- Advice --

    @property
    def limitations(self) -> str:
        return self.spec.limitations


def _state(record: pidfile.Record) -> str:
    if not record.alive:
        return DOWN
    return PAUSED if system.is_stopped(record.pid) else RUNNING
