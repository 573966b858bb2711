"""Cleans up after a cluster's containerd has exited, for ``mk8s down``.

Images and container metadata stay in its ``root`` directory, so a restarted kubelet finds its pods exited, as after
a reboot. The processes in the node's cgroup are killed, then the shims; their mounts and sockets are removed,
and runc's records of them.
"""

import glob
import os
import signal
from pathlib import Path

from minik8s.kubelet.cri.containerd.settings import ContainerdPaths
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.cri.shim.processes import kill_listed, lines
from minik8s.util import wait
from minik8s.util.host import trees
from minik8s.util.host.system import mount_points
from minik8s.util.linux.privileges import other_users

_SECONDS = 30.0
#: Where runc keeps each container's state, for every containerd of the machine.
_RUNC_STATE = Path("/run/containerd/runc/k8s.io")


def shims(places: ContainerdPaths) -> set[int]:
    """Return the pids of this containerd's per-pod shims, which outlive it."""
    mark = f"\0-address\0{places.socket}\0".encode()
    pids = set()
    for entry in os.scandir("/proc"):
        try:
            if entry.name.isdigit() and mark in Path(entry.path, "cmdline").read_bytes():
                pids.add(int(entry.name))
        except OSError:  # it ended
            continue
    return pids


def _descendants(parents: set[int]) -> set[int]:
    """Return the pids of all live descendants of ``parents``."""
    descendants: set[int] = set()
    while parents:
        parents = {child for pid in parents for child in _children(pid)} - descendants
        descendants |= parents
    return descendants


def _children(pid: int) -> list[int]:
    children: list[int] = []
    for file in glob.glob(f"/proc/{pid}/task/*/children"):
        children += map(int, " ".join(lines(file)).split())
    return children


def purge(root_dir: str, home: Path) -> list[str]:
    """Kill a node's containers and shims, and return one message per failure.

    Nodes that share a containerd may purge concurrently.
    """
    paths = ContainerdPaths(home)
    problems = []
    cgroups = Cgroups(detect(), cgroup_key(root_dir))
    if cgroups.available:
        cgroups.kill(seconds=_SECONDS)
    if other_users():  # without root, containers may have no cgroup; their shims reap them
        kill_listed(lambda: _descendants(shims(paths)), _SECONDS)
    if survivors := kill_listed(lambda: shims(paths), _SECONDS):
        problems.append(f"processes {sorted(survivors)} are still running after {signal.SIGKILL.name}")
    if cgroups.available and (failure := _remove(cgroups)):
        problems.append(failure)
    for address in paths.state.glob("io.containerd.runtime.v2.task/k8s.io/*/address"):
        try:
            Path(address.read_text().removeprefix("unix://")).unlink(missing_ok=True)
        except FileNotFoundError:
            continue
    for bundle in paths.state.glob("io.containerd.runtime.v2.task/k8s.io/*"):
        trees.remove(_RUNC_STATE / bundle.name, ignore_errors=True)
    for mount in reversed(_mounts(paths.state)):
        try:
            syscalls.umount(mount)
        except OSError:  # another node's purge unmounted it, or the check below reports it
            continue
    if mounts := _mounts(paths.state):
        return [*problems, f"{mounts[0]} is still mounted"]
    trees.remove(paths.state, ignore_errors=True)
    return problems


def _remove(cgroups: Cgroups) -> str:
    """Remove the node's cgroups, retrying while they are busy. Return the error message, or "" on success."""
    for _ in wait.attempts(_SECONDS):
        try:
            cgroups.remove()
            return ""
        except OSError as error:
            problem = f"cgroup {error.filename}: {error.strerror}"
    return problem


def _mounts(folder: Path) -> list[str]:
    """Return the mount points below ``folder``, in mount order."""
    return [point for point in mount_points() if point.startswith(f"{os.path.realpath(folder)}/")]
