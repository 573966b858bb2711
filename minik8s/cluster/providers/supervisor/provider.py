"""Starts, upgrades and stops a cluster whose components are the supervisor's processes."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import override

from minik8s.apimachinery.release import BUILD
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.processes import control, releases
from minik8s.cluster.processes.health import HealthClient
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import teardown
from minik8s.cluster.providers.interface import Launch, Provider, Startup
from minik8s.cluster.providers.rollout import await_healthy
from minik8s.cluster.providers.supervisor import parts, provision
from minik8s.cluster.state import inventory, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.componentbase import clock


class SupervisedProvider(Provider):
    components: parts.SupervisedComponents

    def __init__(self, home: Home, spec: Spec) -> None:
        self.home = home
        self._spec = spec
        self.components = parts.SupervisedComponents(home, spec)
        self.nodes = parts.SupervisedNodes(self)
        self.faults = parts.SupervisedFaults(self, self.components)
        self.logs = parts.SupervisedLogs(home)
        self.data = parts.SupervisedData(home, spec)
        self.advice = parts.SupervisedAdvice(self)

    @property
    @override
    def spec(self) -> Spec:
        return self._spec

    @property
    @override
    def shares_host_network(self) -> bool:
        return not self.spec.network.has_pod_network

    @override
    def is_running(self) -> bool:
        return any(pidfile.running(self.home, name) for name in self.home.processes_recorded())

    @override
    def running_releases(self) -> list[str]:
        return releases.running(self.home)

    @override
    def size_on_disk(self) -> int:
        return inventory.Inventory(self.home).size()

    @override
    def in_network[T](self, work: Callable[[], T]) -> T:
        if not isinstance(self.spec.network, Rootless) or not self.is_running():
            return work()
        return rootless.inside_host_network(self.home, work)

    @override
    def complete_spec(self) -> None:
        provision.complete_spec(self.spec, self.home)

    @override
    def preflight(self, startup: Startup) -> None:
        provision.preflight(startup)

    @override
    def launch(self, startup: Startup, *, is_running: bool) -> Launch:
        return provision.Actions(startup, self.provision_nodes).listed()

    def provision_nodes(self, startup: Startup) -> None:
        if startup.options.parent:
            clock.make(self.home.clock)
        for node in self.spec.node_names:
            self.home.manifests(node).mkdir(mode=0o750, parents=True, exist_ok=True)

    @override
    def upgrade(self, progress: Progress, timeout: float) -> None:
        client = HealthClient(self.home)
        for process in sorted(self.components.processes(), key=lambda process: process.tier):
            control.ask_once(self.home, {"do": "replace", "name": process.name})
            log = str(self.home.log(process.name))
            asyncio.run(await_healthy(process.name, partial(client.ask, process), log, progress, timeout))
            progress.done(f"{process.name} runs {process.program or BUILD}")

    @override
    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        return teardown.shut_down(self.home, self.spec, self.shutdown_order(), progress, grace_period, purge=purge)

    def shutdown_order(self) -> list[list[str]]:
        return [self.spec.node_names]
