"""The provider of the kubeadm layout: the supervisor's processes, and the components that run in pods.

These are found among the host's processes and the nodes' files, because the API may be what is broken.
"""

import asyncio
import contextlib
import os
import signal
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from minik8s.apimachinery.release import BUILD
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host import filesystem
from minik8s.cluster.planning.fullplan import NETNS
from minik8s.cluster.planning.kubeadm import control_plane
from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import probe, rollout
from minik8s.cluster.providers.interface import DOWN, Foreground, Member, Row, Startup
from minik8s.cluster.providers.kubeadm import checks, programs, staticpods
from minik8s.cluster.providers.kubeadm.addonprovider import AddonPodsProvider
from minik8s.cluster.providers.kubeadm.foreground import static_pod
from minik8s.cluster.providers.supervisor import logfile, nsenter, processtable
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.spec import MOUNT_NAMESPACES
from minik8s.cluster.state.variants import Rootless

if TYPE_CHECKING:
    from minik8s.cluster.providers.kubeadm.addons import Addons

#: Component -> the name of its static pod and of its program.
_STATIC_PODS = {
    "etcd-0": "etcd",
    "apiserver-0": "kube-apiserver",
    "scheduler": "kube-scheduler",
    "controllers": "kube-controller-manager",
}
#: A directory creates the destination as its copy, and a file goes into one that ends with a slash. ``dirname``
#: ignores such a slash unless a name, here ``x``, follows it.
_COPY = """
if [ -d "$1" ]; then parent=$(dirname "$2"); else parent=$(dirname "$2x"); fi
umask 022 && mkdir -p "$parent" && exec cp -RP --remove-destination --preserve=mode,timestamps "$1" "$2"
"""


class _Pod(NamedTuple):
    node: str
    program: str


class KubeadmProvider(AddonPodsProvider):
    # -- Lifecycle --

    def preflight(self, startup: Startup) -> None:
        checks.check(self.spec, startup.stored, startup.netns_error, is_running=self.is_running())
        super().preflight(startup)

    def provision_nodes(self, startup: Startup) -> None:
        from minik8s.cluster.providers.kubeadm import provision

        provision.provision(self.spec, self.home, startup.progress)

    def addons(self) -> "Addons":
        from minik8s.cluster.providers.kubeadm import addons

        return addons.KubeadmAddons(self.spec, self.home)

    def distribute_credentials(self) -> None:
        from minik8s.cluster.providers.kubeadm import provision

        provision.refresh(self.spec, self.home)
        if (self.home.run / credentials.OUTDATED).exists():  # the supervisor replaces only its own processes
            for name, record in self.records().items():
                if name in _STATIC_PODS:
                    record.kill(signal.SIGTERM)

    def upgrade_components(self, progress: Progress, timeout: float) -> None:
        installation = programs.find(self.spec)
        sources = [mount.source for mount in installation.mounts]
        for node in self.spec.node_names:
            try:
                filesystem.refurnish(self.spec.namespace(node), sources, partial(programs.install, installation))
            except OSError as error:
                raise ClusterError(f"cannot install this version on {node} ({error}): use mk8s down and up") from None
        super().upgrade_components(progress, timeout)
        for name in self._pods():
            previous = self.signal(name, signal.SIGTERM) if name in self.records() else 0
            health = partial(asyncio.to_thread, self._health_of_successor, name, previous)
            asyncio.run(rollout.await_healthy(name, health, f"mk8s logs {name}", progress, timeout))
            progress.done(f"{name} runs {selection.program_of(self.spec, name) or BUILD}")

    def _health_of_successor(self, name: str, previous: int) -> str:
        record = self.records().get(name)
        return probe.health(record.pid, self._readyz(name)) if record and record.pid != previous else "down"

    def shutdown_order(self) -> list[list[str]]:
        """Pods may need the control plane until they have stopped."""
        last = control_plane(self.spec)
        return [[node for node in self.spec.node_names if node != last], [last]]

    # -- Components --

    def states(self) -> dict[str, str]:
        states = super().states()
        return dict.fromkeys(self.start_counts(), DOWN) | states if self.is_running() else states

    def records(self) -> dict[str, pidfile.Record]:
        records = super().records()
        for pid, program in _node_programs() if self.is_running() else ():
            for name, pod in self._pods().items():
                with contextlib.suppress(OSError, ClusterError):  # it has exited, or is another user's
                    network = self._namespaces(pod.node)["net"]
                    if pod.program == program and os.path.samefile(f"/proc/{pid}/ns/net", network):
                        records.setdefault(name, pidfile.Record(pid, pidfile.start_time(pid)))
        return records

    def _pods(self) -> dict[str, _Pod]:
        """Return the components that run in pods, in start order."""
        pods = {name: _Pod(control_plane(self.spec), program) for name, program in _STATIC_PODS.items()}
        if not isinstance(self.spec.network, Rootless):
            pods |= {f"proxy-{node}": _Pod(node, "kube-proxy") for node in self.spec.node_names}
        return pods

    def start_counts(self) -> dict[str, int]:
        """A container's log is named by the number of its restarts."""
        return {name: int(log.stem) + 1 for name, pod in self._pods().items() if (log := self._pod_log(pod))}

    async def health(self, silent: dict[str, str], problems: list[str]) -> list[Row]:
        records = self.records()

        async def row_of(name: str, pod: _Pod) -> Row:
            address = f"{pod.node}:{urlsplit(self._readyz(name)).port}"
            log = self._pod_log(pod)
            restarts = int(log.stem) if log else 0
            if not (record := records.get(name)):
                return replace(processtable.down_row(name, address, {}), restarts=restarts)
            record.restarts = restarts
            health = silent.get(name) or await asyncio.to_thread(probe.health, record.pid, self._readyz(name))
            return processtable.row(name, record, address, health)

        in_pods = await asyncio.gather(*(row_of(name, pod) for name, pod in self._pods().items()))
        return await super().health(silent, problems) + in_pods

    def _readyz(self, component: str) -> str:
        url = STANDARD_READYZ[component.partition("-")[0]]
        lacks_readyz = component in ("scheduler", "controllers") and selection.program_of(self.spec, component)
        return url.replace("/readyz", "/healthz") if lacks_readyz else url

    @contextlib.contextmanager
    def stopped(self, components: list[str]) -> Iterator[bool]:
        if self.is_running():
            raise ClusterError(
                f"its kubelet would restart {components[0]} meanwhile; stop the cluster first: "
                f"mk8s down --name {self.home.name}"
            )
        yield False

    def foreground(self, component: str, debug_port: int) -> contextlib.AbstractContextManager[Foreground]:
        pod = self._pods().get(component)
        if pod is None:
            return super().foreground(component, debug_port)
        if component not in _STATIC_PODS:
            raise ClusterError(f"a DaemonSet runs {component}; to restart it from your source: mk8s kill {component}")
        if selection.program_of(self.spec, component):
            raise ClusterError(f"{component} is upstream's, and mk8s dev runs only minik8s's own components")
        if debug_port and isinstance(self.spec.network, Rootless):
            raise ClusterError("an editor cannot reach a rootless node: leave out --debug-port for pdb")
        address = f"{self.spec.node_address(pod.node)}:{debug_port}" if debug_port else ""
        return static_pod(self.home, pod.node, pod.program, self.records().get(component), address)

    # -- Nodes --

    def require_removable(self, node: str) -> None:
        if node == control_plane(self.spec):
            raise ClusterError(f"{node} runs the control plane and holds the store, so it cannot be removed")

    def copy_to_node(self, source: str, node: str, destination: str) -> int:
        """Run ``cp`` among the node's own files. It reaches the source through a descriptor."""
        self.require_running()
        directory, name = os.path.split(source.rstrip("/"))
        descriptor = os.open(directory or ".", os.O_PATH)
        os.set_inheritable(descriptor, True)
        return self.enter(node, ["sh", "-c", _COPY, "cp", f"/proc/self/fd/{descriptor}/{name}", destination])

    def enter(self, node: str, command: list[str]) -> int:
        return nsenter.run(self.spec, self.home, node, command, self._namespaces(node))

    def _namespaces(self, node: str) -> dict[str, str]:
        """Return a node's namespaces by kind. They need no kubelet."""
        name = self.spec.namespace(node)
        pins = {"net": f"{NETNS}/{name}", "mnt": f"{MOUNT_NAMESPACES}/{name}"}
        if not isinstance(self.spec.network, Rootless):
            return pins
        supervisor = pidfile.running(self.home, "supervisor")  # a rootless cluster has a /run of its own
        if supervisor is None:
            raise ClusterError(f"cluster {self.home.name} does not run: {self.start_command}")
        process = f"/proc/{supervisor.pid}"
        return {"user": f"{process}/ns/user", **{kind: f"{process}/root{path}" for kind, path in pins.items()}}

    # -- Faults --

    def restarter(self, component: str) -> str:
        return "its kubelet" if component in self._pods() else super().restarter(component)

    # -- Logs --

    def logged(self) -> list[str]:
        return sorted([*super().logged(), *(name for name, pod in self._pods().items() if self._pod_log(pod))])

    def log(self, component: str, *, tail: int = -1, follow: bool = False) -> Iterator[bytes]:
        pod = self._pods().get(component)
        if pod and (log := self._pod_log(pod)):
            # In CRI's format, a time, a stream and a tag precede each line.
            return (line.split(b" ", 3)[-1] for line in logfile.read(log, tail=tail, follow=follow))
        return super().log(component, tail=tail, follow=follow)

    def _pod_log(self, pod: _Pod) -> Path | None:
        logs = self.home.node(pod.node).glob(f"logs/pods/kube-system_{pod.program}-*/{pod.program}/[0-9]*.log")
        try:
            # Within one pod the number of restarts orders the logs, whatever the clock did.
            return max(logs, key=lambda log: (log.parent.stat().st_mtime, int(log.stem)), default=None)
        except FileNotFoundError:  # the kubelet has just removed one
            return self._pod_log(pod)

    # -- Data --

    def members(self) -> dict[str, Member]:
        node = control_plane(self.spec)
        address = self.spec.node_address(node)
        port = self.spec.ports.get("etcd-0/client")
        client_url = f"https://127.0.0.1:{port}" if port else f"https://{address}:2379"
        directory = staticpods.store_directory(filesystem.directory_of(self.home, node))
        return {"etcd-0": Member(node, client_url, f"https://{address}:2380", directory)}

    # -- Advice --

    def repair_advice(self) -> str:
        """Only a running node has a shell, from which to undo the change that keeps it from starting."""
        return checks.advice(self.spec)

    def editable_flags(self, component: str) -> list[str]:
        if component not in _STATIC_PODS:
            return super().editable_flags(component)
        node_files = filesystem.directory_of(self.home, control_plane(self.spec))
        return staticpods.arguments(node_files, _STATIC_PODS[component])

    def flag_advice(self, component: str) -> str:
        if component not in _STATIC_PODS:
            return super().flag_advice(component)
        manifest = f"/etc/kubernetes/manifests/{_STATIC_PODS[component]}.yaml"
        shell = f"mk8s node shell {control_plane(self.spec)} --name {self.home.name}"
        return f"if a flag is wrong, correct it in {manifest}, from: {shell}"


def _node_programs() -> Iterator[tuple[int, str]]:
    """Yield the pid and name of each process that runs one of the programs of a node, of any cluster."""
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            executable, _, _ = Path(f"/proc/{pid}/cmdline").read_bytes().partition(b"\0")
            directory, name = os.path.split(os.fsdecode(executable))
            if directory == f"{programs.DIRECTORY}/libexec":
                yield int(pid), name
