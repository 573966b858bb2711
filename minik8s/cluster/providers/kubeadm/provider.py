"""The provider of the kubeadm layout: the supervisor's processes, and the components that run in pods."""

import asyncio
import signal
from functools import partial

from minik8s.apimachinery.release import BUILD
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.planning.kubeadm import control_plane
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import probe, rollout
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.providers.kubeadm import checks, parts, programs, provision
from minik8s.cluster.providers.kubeadm.addonprovider import AddonPodsProvider
from minik8s.cluster.providers.kubeadm.addons import KubeadmAddons
from minik8s.cluster.providers.kubeadm.pods import STATIC_PODS, Pods
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

_FORMER_KUBELET = "minik8s.cluster.providers._kubeadm.kubelet"  # stored by <= 0.7.0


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

    def preflight(self, startup: Startup) -> None:
        checks.check(self.spec, startup.stored, startup.netns_error, is_running=self.is_running())
        stored = startup.stored
        is_changed = stored and (stored.config != self.spec.config or stored.node_names != self.spec.node_names)
        if is_changed and self._has_previous_supervisor(startup):
            raise ClusterError(
                f"cluster {self.home.name} runs an earlier release, which cannot restart this one's kubelets: "
                f"first run mk8s upgrade --name {self.home.name}"
            )
        super().preflight(startup)

    def _has_previous_supervisor(self, startup: Startup) -> bool:
        """Return whether the supervisor starts the kubelets by a module's former name. An upgrade replaces it."""
        if startup.options.adopt_running or not control.supervisor_alive(self.home):
            return False
        records = (pidfile.load(self.home.run / f"kubelet-{node}.pid") for node in self.spec.node_names)
        return any(record and _FORMER_KUBELET in record.command for record in records)

    def provision_nodes(self, startup: Startup) -> None:
        restarts_kubelets = not self._has_previous_supervisor(startup)
        provision.provision(self.spec, self.home, startup.progress, restarts_kubelets=restarts_kubelets)

    def distribute_credentials(self) -> None:
        provision.refresh(self.spec, self.home)
        if (self.home.run / credentials.OUTDATED).exists():  # the supervisor replaces only its own processes
            for name, record in self._pods.records().items():
                if name in STATIC_PODS:
                    record.kill(signal.SIGTERM)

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

    def shutdown_order(self) -> list[list[str]]:
        """Pods may need the control plane until they have stopped."""
        last = control_plane(self.spec)
        return [[node for node in self.spec.node_names if node != last], [last]]
