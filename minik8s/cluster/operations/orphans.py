"""Finds what still runs of clusters whose directory was deleted, so that ``doctor`` can name and ``down`` remove it.

Their spec is gone. A process shows its cluster by the deleted log file that it writes, and a bridge by its alias.
"""

import contextlib
import os
import re
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.state import origin, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import MOUNT_NAMESPACES, Spec
from minik8s.componentbase.host import system
from minik8s.componentbase.linux.privileges import has_root

_DELETED_LOG = re.compile(r"(?P<directory>/.*)/logs/(?P<process>[^/]+)\.log \(deleted\)", re.DOTALL)


@dataclass
class Orphan:
    """The remains of a cluster: its processes with the names of their logs, and the number of its bridge."""

    home: Home
    processes: list[tuple[str, pidfile.Record]] = field(default_factory=list)
    slot: int | None = None

    def namespaces(self) -> list[str]:
        return sorted(path.name for path in network.NETNS.glob(f"mk8s{self.slot}-{self.home.name}-*"))

    def spec(self) -> Spec:
        """Reconstruct as much of the spec as it takes to remove the cluster's pods and network."""
        spec = Spec(self.home.name, bridged=self.slot is not None, slot=self.slot or 0, iptables=network.has_iptables())
        names = {name for name, _ in self.processes}
        nodes = {name.removeprefix("kubelet-") for name in names if name.startswith("kubelet-")}
        nodes |= {namespace.removeprefix(spec.namespace("")) for namespace in self.namespaces()}
        spec.settings["names"] = sorted(nodes - {"gateway-0"})
        if "containerd" in names:
            spec.runtime = "containerd"
        else:  # perhaps; the native runtime's pods are looked for in any case
            from minik8s.cluster.host import dockerhost

            with contextlib.suppress(ClusterError):  # no engine answers
                spec.endpoint = dockerhost.resolve()
                spec.runtime = "docker"
        if any(Path(MOUNT_NAMESPACES, namespace).exists() for namespace in self.namespaces()):
            spec.settings["layout"] = "kubeadm"
        if spec.bridged:
            network.recover_subnets(spec)
        return spec


def find() -> dict[str, Orphan]:
    """Return the orphans that this user can remove, by the real path of their former directory."""
    orphans: dict[str, Orphan] = {}
    if not system.LINUX:
        return orphans
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with contextlib.suppress(OSError, ClusterError):  # it has exited, or is another user's or program's
            log = _DELETED_LOG.fullmatch(os.readlink(f"/proc/{pid}/fd/2"))
            if log and not (home := Home.at(log["directory"])).exists() and _is_ours(pid):
                orphan = orphans.setdefault(log["directory"], Orphan(home))
                members = [pid, *system.children(pid)] if log["process"] == "supervisor" else [pid]
                records = [pidfile.Record(member, pidfile.start_time(member)) for member in members]
                orphan.processes += [(log["process"], record) for record in records if record.born]
    for name, link in network.all_links().items() if has_root() else ():
        alias = link.get("ifalias", "")
        if not re.fullmatch(r"mk8s\d+", name) or not alias.startswith("/") or Path(alias, "cluster.json").exists():
            continue
        directory = os.path.realpath(alias)
        if directory in orphans or alias not in origin.supervised_directories():  # else it was moved, and runs
            with contextlib.suppress(ClusterError):
                processes = orphans[directory].processes if directory in orphans else []
                orphans[directory] = Orphan(Home.at(alias), processes, int(name.removeprefix("mk8s")))
    return orphans


def _is_ours(pid: int) -> bool:
    return system.owner(pid) == os.geteuid() and bool(
        re.search(rb"-m[ \0]minik8s\.", Path(f"/proc/{pid}/cmdline").read_bytes())
    )
