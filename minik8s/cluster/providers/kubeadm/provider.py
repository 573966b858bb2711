"""The provider of the kubeadm layout: the supervisor's processes, and the components that run in pods."""

import asyncio
import signal
from functools import partial
from typing import override

from minik8s.apimachinery.release import BUILD
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.planning.kubeadm import control_plane
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import probe, rollout
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.providers.kubeadm import checks, parts, programs, provision
from minik8s.cluster.providers.kubeadm.addonprovider import AddonPodsProvider
from minik8s.cluster.providers.kubeadm.addons import KubeadmAddons
from minik8s.cluster.providers.kubeadm.pods import STATIC_PODS, Pods
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


class KubeadmProvider(AddonPodsProvider):
    def __init__(self, home: Home, spec: Spec) -> None:
        super().__init__(home, spec)
        self._pods = Pods(self)
        self.addons = KubeadmAddons(spec, home)
        self.components = parts.KubeadmComponents(self, self._pods)
        self.nodes = parts.KubeadmNodes(self, self._pods)
        self.faults = parts.KubeadmFaults(self, self.components, self._pods)
        self.logs = parts.KubeadmLogs(home, self._pods)
        self.data = parts.KubeadmData(home, spec)
        self.advice = parts.KubeadmAdvice(self)

    @override
    def preflight(self, startup: Startup) -> None:
        checks.check(self.spec, startup.stored, startup.netns_error, is_running=self.is_running())
        super().preflight(startup)

    @override
    def provision_nodes(self, startup: Startup) -> None:
        provision.provision(self.spec, self.home, startup.progress)

    @override
    def distribute_credentials(self) -> None:
        provision.refresh(self.spec, self.home)
        if (self.home.run / credentials.OUTDATED).exists():  # the supervisor replaces only its own processes
            for name, record in self._pods.records().items():
                if name in STATIC_PODS:
                    record.kill(signal.SIGTERM)

    @override
    def upgrade_components(self, progress: Progress, timeout: float) -> None:
        installation = programs.find(self.spec)
        for node in self.spec.node_names:
            try:
                programs.reinstall(installation, self.spec.namespace(node))
            except OSError as error:
                raise ClusterError(f"cannot install this version on {node} ({error}): use mk8s down and up") from None
        super().upgrade_components(progress, timeout)
        for name in self._pods.by_component():
            previous = self.faults.signal(name, signal.SIGTERM) if name in self._pods.records() else 0
            health = partial(asyncio.to_thread, self._health_of_successor, name, previous)
            asyncio.run(rollout.await_healthy(name, health, f"mk8s logs {name}", progress, timeout))
            progress.done(f"{name} runs {selection.program_of(self.spec, name) or BUILD}")

    def _health_of_successor(self, name: str, previous: int) -> str:
        record = self._pods.records().get(name)
        return probe.health(record.pid, self._pods.readyz(name)) if record and record.pid != previous else "down"

    @override
    def shutdown_order(self) -> list[list[str]]:
        """Pods may need the control plane until they have stopped."""
        last = control_plane(self.spec)
        return [[node for node in self.spec.node_names if node != last], [last]]
