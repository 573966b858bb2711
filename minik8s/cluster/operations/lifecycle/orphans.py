"""Finds what still runs of clusters whose directory was deleted, so that ``doctor`` can name and ``down`` remove it.

Their spec is gone. A process shows its cluster by the deleted log file that it writes, and a bridge by its alias.
"""

import contextlib
import copy
import os
import re
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.host.networking import network
from minik8s.cluster.state import origin, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import MOUNT_NAMESPACES, Spec
from minik8s.cluster.state.variants import Bridged, HostBridge, SharedNetwork
from minik8s.util.host import roots, system
from minik8s.util.linux.privileges import has_root

_DELETED_LOG = re.compile(r"(?P<directory>/.*)/logs/(?P<process>[^/]+)\.log \(deleted\)", re.DOTALL)


@dataclass
class Orphan:
    """The remains of a cluster: its processes with the names of their logs, and the number of its bridge.

    ``home`` is where it was started, and ``moved_to`` where it was deleted, if that is elsewhere.
    """

    home: Home
    processes: list[tuple[str, pidfile.Record]] = field(default_factory=list)
    slot: int | None = None
    moved_to: str = ""

    def places(self) -> list[Home]:
        """Return the directories that may still have its mounts and files."""
        if not self.moved_to:
            return [self.home]
        moved = copy.copy(self.home)
        moved.path = Path(self.moved_to)  # its name need not be valid for a cluster
        return [self.home, moved]

    def namespaces(self) -> list[str]:
        return sorted(path.name for path in network.NETNS.glob(f"mk8s{self.slot}-{self.home.name}-*"))

    def spec(self) -> Spec:
        """Reconstruct as much of the spec as it takes to remove the cluster's pods and network."""
        spec = Spec(self.home.name, slot=self.slot or 0, iptables=network.has_iptables())
        spec.network = SharedNetwork() if self.slot is None else HostBridge()
        names = {name for name, _ in self.processes}
        nodes = {name.removeprefix("kubelet-") for name in names if name.startswith("kubelet-")}
        nodes |= {namespace.removeprefix(spec.namespace("")) for namespace in self.namespaces()}
        spec.config.node_names = sorted(nodes - {"gateway-0"})
        if "containerd" in names:
            spec.runtime = "containerd"
        else:  # perhaps; the native runtime's pods are looked for in any case
            with contextlib.suppress(ClusterError):  # no engine answers
                spec.endpoint = dockerhost.resolve()
                spec.runtime = "docker"
        if any(Path(MOUNT_NAMESPACES, namespace).exists() for namespace in self.namespaces()):
            spec.config.layout = "kubeadm"
        if isinstance(spec.network, Bridged):
            network.recover_subnets(spec)
        return spec


def find() -> dict[str, Orphan]:
    """Return the orphans that this user can remove, by the real path of the directory in which they started."""
    orphans: dict[str, Orphan] = {}
    if not system.LINUX:
        return orphans
    for directory, processes in _processes_by_directory().items():
        supervisors = (record.pid for name, record in processes if name == "supervisor")
        first = os.path.realpath(next(filter(None, map(origin.supervised_directory, supervisors)), directory))
        if roots.has_spec(first):  # another cluster has taken that place, and what is named after it
            first = directory
        with contextlib.suppress(ClusterError):  # no cluster has such a name
            orphan = orphans.setdefault(first, Orphan(Home.at(first)))
            orphan.processes += processes
            if first != directory:
                orphan.moved_to = directory
    for name, link in network.all_links().items() if has_root() else ():
        alias = link.get("ifalias", "")
        if not re.fullmatch(r"mk8s\d+", name) or not alias.startswith("/") or roots.has_spec(alias):
            continue
        directory = os.path.realpath(alias)
        if directory in orphans or alias not in origin.supervised_directories():  # else it was moved, and runs
            with contextlib.suppress(ClusterError):
                orphan = orphans.setdefault(directory, Orphan(Home.at(alias)))
                orphan.home = Home.at(alias)  # the bridge's owner, as that spells it
                orphan.slot = int(name.removeprefix("mk8s"))
    return orphans


def of(home: Home) -> Orphan | None:
    """Return the orphan that was started or deleted in a directory."""
    directory = os.path.realpath(home.path)
    return next((orphan for first, orphan in find().items() if directory in (first, orphan.moved_to)), None)


def kill(orphan: Orphan) -> None:
    """Kill an orphan's processes until none is left: the supervisor and its guard restart each other."""
    for place in reversed(orphan.places()):
        while processes := _processes_by_directory().get(os.path.realpath(place.path)):
            for _, record in processes:
                record.kill()
            pidfile.await_killed({f"{name}/{record.pid}": record for name, record in processes})


def _processes_by_directory() -> dict[str, list[tuple[str, pidfile.Record]]]:
    processes: dict[str, list[tuple[str, pidfile.Record]]] = {}
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with contextlib.suppress(OSError):  # it has exited, or is another user's
            log = _DELETED_LOG.fullmatch(os.readlink(f"/proc/{pid}/fd/2"))
            if log and not roots.has_spec(log["directory"]) and _is_ours(pid):
                for member in [pid, *system.children(pid)] if log["process"] == "supervisor" else [pid]:
                    if born := system.start_time(member):
                        record = pidfile.Record(member, born)
                        processes.setdefault(log["directory"], []).append((log["process"], record))
    return processes


def _is_ours(pid: int) -> bool:
    return system.owner(pid) == os.geteuid() and bool(
        re.search(rb"-m[ \0]minik8s\.", Path(f"/proc/{pid}/cmdline").read_bytes())
    )
