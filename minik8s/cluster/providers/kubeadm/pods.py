"""Finds the components that run in pods among the host's processes and the nodes' files: the API may be broken."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.addons import NETNS
from minik8s.cluster.planning.kubeadm import control_plane
from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.providers.interface import Handle
from minik8s.cluster.providers.kubeadm import programs
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.spec import MOUNT_NAMESPACES
from minik8s.cluster.state.variants import Rootless
from minik8s.util.host import system

#: Component -> the name of its static pod and of its program.
STATIC_PODS = {
    "etcd-0": "etcd",
    "apiserver-0": "kube-apiserver",
    "scheduler": "kube-scheduler",
    "controllers": "kube-controller-manager",
}


class Pod(NamedTuple):
    node: str
    program: str


class Pods:
    def __init__(self, cluster: Handle) -> None:
        self._cluster = cluster
        self._home = cluster.home
        self._spec = cluster.spec

    def by_component(self) -> dict[str, Pod]:
        """Return the components that run in pods, in start order."""
        pods = {name: Pod(control_plane(self._spec), program) for name, program in STATIC_PODS.items()}
        if not isinstance(self._spec.network, Rootless):
            pods |= {f"proxy-{node}": Pod(node, "kube-proxy") for node in self._spec.node_names}
        return pods

    def readyz(self, component: str) -> str:
        url = STANDARD_READYZ[component.partition("-")[0]]
        lacks_readyz = component in ("scheduler", "controllers") and selection.program_of(self._spec, component)
        return url.replace("/readyz", "/healthz") if lacks_readyz else url

    def namespaces(self, node: str) -> dict[str, str]:
        """Return a node's namespaces by kind. They need no kubelet."""
        name = self._spec.namespace(node)
        pins = {"net": f"{NETNS}/{name}", "mnt": f"{MOUNT_NAMESPACES}/{name}"}
        if not isinstance(self._spec.network, Rootless):
            return pins
        supervisor = pidfile.running(self._home, "supervisor")  # a rootless cluster has a /run of its own
        if supervisor is None:
            raise ClusterError(f"cluster {self._home.name} does not run: {self._cluster.start_command}")
        process = f"/proc/{supervisor.pid}"
        return {"user": f"{process}/ns/user", **{kind: f"{process}/root{path}" for kind, path in pins.items()}}

    def log(self, pod: Pod) -> Path | None:
        logs = self._home.node(pod.node).glob(f"logs/pods/kube-system_{pod.program}-*/{pod.program}/[0-9]*.log")
        try:
            # Within one pod the number of restarts orders the logs, whatever the clock did.
            return max(logs, key=lambda log: (log.parent.stat().st_mtime, int(log.stem)), default=None)
        except FileNotFoundError:  # the kubelet has just removed one
            return self.log(pod)

    def records(self) -> dict[str, pidfile.Record]:
        """Return the process of each of these components that has one."""
        records: dict[str, pidfile.Record] = {}
        for pid, program in _node_programs() if self._cluster.is_running() else ():
            for name, pod in self.by_component().items():
                with contextlib.suppress(OSError, ClusterError):  # it has exited, or is another user's
                    network = self.namespaces(pod.node)["net"]
                    if pod.program == program and os.path.samefile(f"/proc/{pid}/ns/net", network):
                        records.setdefault(name, pidfile.Record(pid, system.start_time(pid)))
        return records


def _node_programs() -> Iterator[tuple[int, str]]:
    """Yield the pid and name of each process that runs one of the programs of a node, of any cluster."""
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            executable, _, _ = Path(f"/proc/{pid}/cmdline").read_bytes().partition(b"\0")
            directory, name = os.path.split(os.fsdecode(executable))
            if directory == f"{programs.DIRECTORY}/libexec":
                yield int(pid), name
