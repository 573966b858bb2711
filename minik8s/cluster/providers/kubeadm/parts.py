"""The parts of the kubeadm layout's provider. Each adds the components in pods to the supervisor's."""

import asyncio
import contextlib
import os
from collections.abc import Iterator
from dataclasses import replace
from typing import override
from urllib.parse import urlsplit

from minik8s.cluster import ClusterError
from minik8s.cluster.host import filesystem
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.planning.kubeadm import control_plane
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.providers import probe
from minik8s.cluster.providers.interface import DOWN, Foreground, Handle, Member, Row
from minik8s.cluster.providers.kubeadm import checks, staticpods
from minik8s.cluster.providers.kubeadm.foreground import static_pod
from minik8s.cluster.providers.kubeadm.pods import STATIC_PODS, Pod, Pods
from minik8s.cluster.providers.supervisor import logfile, parts, processtable, shell
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Rootless

#: A directory creates the destination as its copy, and a file goes into one that ends with a slash. ``dirname``
#: ignores such a slash unless a name, here ``x``, follows it.
_COPY = """
if [ -d "$1" ]; then parent=$(dirname "$2"); else parent=$(dirname "$2x"); fi
umask 022 && mkdir -p "$parent" && exec cp -RP --remove-destination --preserve=mode,timestamps "$1" "$2"
"""


class KubeadmComponents(parts.SupervisedComponents):
    def __init__(self, cluster: Handle, pods: Pods) -> None:
        super().__init__(cluster.home, cluster.spec)
        self._cluster = cluster
        self._pods = pods

    @override
    def states(self) -> dict[str, str]:
        states = super().states()
        return dict.fromkeys(self.start_counts(), DOWN) | states if self._cluster.is_running() else states

    @override
    def records(self) -> dict[str, pidfile.Record]:
        return super().records() | self._pods.records()

    @override
    def start_counts(self) -> dict[str, int]:
        """A container's log is named by the number of its restarts."""
        return {
            name: int(log.stem) + 1 for name, pod in self._pods.by_component().items() if (log := self._pods.log(pod))
        }

    @override
    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        records = self.records()

        async def row_of(name: str, pod: Pod) -> Row:
            address = f"{pod.node}:{urlsplit(self._pods.readyz(name)).port}"
            log = self._pods.log(pod)
            restarts = int(log.stem) if log else 0
            if not (record := records.get(name)):
                return replace(processtable.down_row(name, address, {}), restarts=restarts)
            record.restarts = restarts
            health = silent.get(name) or await asyncio.to_thread(probe.health, record.pid, self._pods.readyz(name))
            return processtable.row(name, record, address, health)

        in_pods = await asyncio.gather(*(row_of(name, pod) for name, pod in self._pods.by_component().items()))
        return await super().health(silent, problems) + in_pods

    @contextlib.contextmanager
    @override
    def stopped(self, components: list[str]) -> Iterator[bool]:
        if self._cluster.is_running():
            raise ClusterError(
                f"its kubelet would restart {components[0]} meanwhile; stop the cluster first: "
                f"mk8s down --name {self._home.name}"
            )
        yield False

    @override
    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        pod = self._pods.by_component().get(component)
        if pod is None:
            return super().foreground(component, debug_port)
        if component not in STATIC_PODS:
            raise ClusterError(f"a DaemonSet runs {component}; to restart it from your source: mk8s kill {component}")
        if selection.program_of(self._spec, component):
            raise ClusterError(f"{component} is upstream's, and mk8s dev runs only minik8s's own components")
        if debug_port and isinstance(self._spec.network, Rootless):
            raise ClusterError("an editor cannot reach a rootless node: leave out --debug-port for pdb")
        address = f"{self._spec.node_address(pod.node)}:{debug_port}" if debug_port else ""
        return static_pod(self._home, pod.node, pod.program, self.records().get(component), address)


class KubeadmNodes(parts.SupervisedNodes):
    def __init__(self, cluster: Handle, pods: Pods) -> None:
        super().__init__(cluster)
        self._pods = pods

    @override
    def require_removable(self, node: str) -> None:
        if node == control_plane(self._cluster.spec):
            raise ClusterError(f"{node} runs the control plane and holds the store, so it cannot be removed")

    @override
    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        """Run ``cp`` among the node's own files. It reaches the source through a descriptor."""
        self._cluster.require_running()
        directory, name = os.path.split(source.rstrip("/"))
        descriptor = os.open(directory or ".", os.O_PATH)
        os.set_inheritable(descriptor, True)
        command = ["sh", "-c", _COPY, "cp", f"/proc/self/fd/{descriptor}/{name}", destination]
        return shell.run_among_own_files(node, command, self._pods.namespaces(node), None)

    @override
    def namespaces(self, node: str) -> dict[str, str]:
        return {kind: path for kind, path in self._pods.namespaces(node).items() if kind != "mnt"}

    @override
    def enter(self, node: str, command: list[str], config: InCluster) -> int:
        """Log in to the node. A program with a service account is the user's own, and keeps the machine's files."""
        if config.account:
            return super().enter(node, command, config)
        return shell.run_among_own_files(node, command, self._pods.namespaces(node), config)


class KubeadmFaults(parts.SupervisedFaults):
    def __init__(self, cluster: Handle, components: KubeadmComponents, pods: Pods) -> None:
        super().__init__(cluster, components)
        self._pods = pods

    @override
    def restarter(self, component: str) -> str:
        return "its kubelet" if component in self._pods.by_component() else super().restarter(component)


class KubeadmLogs(parts.SupervisedLogs):
    def __init__(self, home: Home, pods: Pods) -> None:
        super().__init__(home)
        self._pods = pods

    @override
    def logged(self) -> list[str]:
        return sorted(
            [*super().logged(), *(name for name, pod in self._pods.by_component().items() if self._pods.log(pod))]
        )

    @override
    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        pod = self._pods.by_component().get(component)
        if pod and (log := self._pods.log(pod)):
            # In CRI's format, a time, a stream and a tag precede each line.
            return (line.split(b" ", 3)[-1] for line in logfile.read(log, tail=tail, follow=follow))
        return super().log(component, tail=tail, follow=follow)


class KubeadmData(parts.SupervisedData):
    @override
    def members(self) -> dict[str, Member]:
        node = control_plane(self._spec)
        address = self._spec.node_address(node)
        port = self._spec.ports.get("etcd-0/client")
        client_url = f"https://127.0.0.1:{port}" if port else f"https://{address}:2379"
        directory = staticpods.store_directory(filesystem.directory_of(self._home, node))
        return {"etcd-0": Member(node, client_url, f"https://{address}:2380", directory)}


class KubeadmAdvice(parts.SupervisedAdvice):
    @override
    def repair_advice(self) -> str:
        """Only a running node has a shell, from which to undo the change that keeps it from starting."""
        return checks.advice(self._cluster.spec)

    @override
    def editable_flags(self, component: str) -> list[str]:
        if component not in STATIC_PODS:
            return super().editable_flags(component)
        node_files = filesystem.directory_of(self._cluster.home, control_plane(self._cluster.spec))
        return staticpods.arguments(node_files, STATIC_PODS[component])

    @override
    def flag_advice(self, component: str) -> str:
        if component not in STATIC_PODS:
            return super().flag_advice(component)
        manifest = f"/etc/kubernetes/manifests/{STATIC_PODS[component]}.yaml"
        command = f"mk8s node shell {control_plane(self._cluster.spec)} --name {self._cluster.home.name}"
        return f"if a flag is wrong, correct it in {manifest}, from: {command}"
