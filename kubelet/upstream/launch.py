"""Gives upstream's kubelet, which expects to own a machine, a part of this one: a cgroup and a mount namespace."""

import json
import os
import shutil
import socket
import sys
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.containerd.settings import ContainerdPaths
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import LinuxResources
from minik8s.kubelet.network import cnifiles
from minik8s.kubelet.network.cni import plugin
from minik8s.kubelet.thresholds import default_hard
from minik8s.util import wait

_LISTENER_SECONDS = 120.0
#: Where containerd finds its shims again after a restart.
_SHIM_SOCKETS = Path("/run/containerd")
_MACHINE_PLUGINS = f"{cnifiles.PROGRAMS}:/usr/lib/cni"
#: Directories that no flag moves. Each kubelet gets its own, so that it disturbs no other on this machine.
_FIXED_DIRECTORIES = ("/var/lib/kubelet/device-plugins", "/var/log/containers")
#: The kubelet sets these for the whole machine unless they already have these values. It is shown files that do.
_KERNEL_TUNABLES = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}


def prepare(flags: list[str]) -> list[str]:
    """Prepare this process to become the kubelet with ``flags``, and return the flags to add.

    ``--root-dir`` is ``NODE/upstream/kubelet``, and ``NODE/upstream`` the home of the node's containerd.
    """
    root = Path(next(flag for flag in flags if flag.startswith("--root-dir=")).partition("=")[2])
    home = root.parent
    root.mkdir(mode=0o750, parents=True, exist_ok=True)
    paths = ContainerdPaths(home)
    _await_listener(paths.agent)  # it has imported the pause image by then
    _await_listener(paths.socket)  # or the kubelet exits
    added = [f"--cgroup-root={_create_cgroup(home.parent)}", *_default_thresholds(flags, root)]
    if not any(flag.startswith("--config=") for flag in flags):
        added.append(f"--config={_write_configuration(home)}")
    _share_mounts(root)
    _enter_mount_namespace(home / "private")
    if paths.cni_files.exists():  # the kubelet creates the directories of hostPath volumes
        cnifiles.enter(paths.cni_files, {}, shared=root)
    return added


def prepare_runtime(paths: ContainerdPaths) -> None:
    """Prepare this process to become the containerd of a node whose network plugin is the user's. Raises OSError."""
    programs = paths.cni_files / cnifiles.PROGRAMS.lstrip("/")
    programs.mkdir(parents=True, exist_ok=True)
    for name in plugin.STANDARD:  # containerd searches only one directory
        if not (programs / name).exists() and (source := shutil.which(name, path=_MACHINE_PLUGINS)):
            os.replace(shutil.copy(source, programs / f".{name}"), programs / name)
    _SHIM_SOCKETS.mkdir(mode=0o711, exist_ok=True)
    _share_mounts(paths.home)  # the pods' network namespaces are mounted there, and outlive this process
    cnifiles.enter(paths.cni_files, {}, shared=paths.home)


def _default_thresholds(flags: list[str], root: Path) -> list[str]:
    """Return the flag with our kubelet's eviction thresholds for the disk of ``root``, unless the user has set some."""
    if any(flag.partition("=")[0] == "--eviction-hard" for flag in flags):
        return []
    disk = os.statvfs(root)
    return [f"--eviction-hard={default_hard(disk.f_frsize * disk.f_blocks, disk.f_files)}"]


def _await_listener(path: Path, seconds: float = _LISTENER_SECONDS) -> None:
    """Wait until a process listens on the socket ``path``. Raise RuntimeServiceError if none does in time."""
    print(f"waiting for {path}", file=sys.stderr, flush=True)
    for _ in wait.attempts(seconds, 0.1):
        with socket.socket(socket.AF_UNIX) as probe:
            if probe.connect_ex(str(path)) == 0:
                return
    raise RuntimeServiceError(
        f"nothing listens on {path} after {seconds:g} s: see `mk8s status`, and the log of the node's containerd"
    )


def _create_cgroup(node: Path) -> str:
    """Create the node's cgroup in every hierarchy, where ``mk8s down`` finds it, and return its path."""
    cgroups = Cgroups(detect(), cgroup_key(str(node)))
    if not cgroups.available:
        raise RuntimeServiceError(f"upstream's kubelet needs cgroups, and {cgroups.hierarchies.why_not}")
    cgroups.create("", LinuxResources())
    if cgroups.hierarchies.version == 2:
        # The kubelet wants more controllers than ours enables: cpuset, and hugetlb if the kernel has it.
        top = Path(cgroups.hierarchies.mounts[""])
        controllers = " ".join(f"+{name}" for name in (top / "cgroup.controllers").read_text().split())
        for parent in (top, (top / cgroups.root).parent):
            (parent / "cgroup.subtree_control").write_text(controllers)
    for hierarchy in cgroups.hierarchies.others:
        os.makedirs(f"{hierarchy}/{cgroups.root}", exist_ok=True)
    return f"/{cgroups.root}"


def _write_configuration(home: Path) -> Path:
    """Write the settings that have no flag."""
    path = home / "kubelet.json"
    settings = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "podLogsDir": str(home / "logs"),
        "failCgroupV1": False,
    }
    path.write_text(json.dumps(settings))
    return path


def _share_mounts(root: Path) -> None:
    """Make ``root`` a shared mount, so that containerd sees the volumes that the kubelet mounts in its namespace."""
    if _mount_point(root) != os.path.realpath(root):
        syscalls.mount(str(root), str(root), flags=syscalls.MS_BIND | syscalls.MS_REC)
    syscalls.mount("", str(root), flags=syscalls.MS_SHARED | syscalls.MS_REC)


def _enter_mount_namespace(private: Path) -> None:
    """Enter a new mount namespace, in which files in ``private`` replace the fixed directories and kernel tunables."""
    replacements: dict[Path, Path] = {}
    for directory in map(Path, _FIXED_DIRECTORIES):
        replacements[directory] = private / directory.name
        replacements[directory].mkdir(parents=True, exist_ok=True)
        directory.mkdir(parents=True, exist_ok=True)
    for name, value in _KERNEL_TUNABLES.items():
        if (tunable := Path("/proc/sys", name)).exists():
            replacements[tunable] = private / tunable.name
            replacements[tunable].write_text(f"{value}\n")
    syscalls.unshare(syscalls.CLONE_NEWNS)
    for target, source in replacements.items():
        # Not recursively: the root directory stays shared.
        syscalls.mount("", _mount_point(target), flags=syscalls.MS_SLAVE)
        syscalls.mount(str(source), str(target), flags=syscalls.MS_BIND)


def _mount_point(path: Path) -> str:
    """Return the mount point of the mount that holds ``path``. Unlike ``os.path.ismount``, this knows bind mounts."""
    current = Path(os.path.realpath(path))
    while current != current.parent and _mount_id(current.parent) == _mount_id(current):
        current = current.parent
    return str(current)


def _mount_id(path: Path) -> str:
    descriptor = os.open(path, os.O_PATH)
    try:
        lines = Path(f"/proc/self/fdinfo/{descriptor}").read_text().splitlines()
    finally:
        os.close(descriptor)
    return next(line for line in lines if line.startswith("mnt_id:"))
