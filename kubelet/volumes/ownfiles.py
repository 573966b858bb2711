"""A node's file system as hostPath volumes see it if it is the node's own, as that of a node of kind is.

    the user's mounts               the machine's
    /var/lib/kubelet, /var/log      in the kubelet's root directory
    /proc, /sys, /dev               the machine's kernel, but for /dev/shm
    /usr, /etc, /lib ...            what the machine has there, read-only, but for its private files in /etc
    all else                        in ``layout.host_paths``

Symlinks are resolved as on the node, so one that a pod has left does not lead to the machine's files.
"""

import errno
import os
import posixpath
from collections.abc import Sequence
from pathlib import Path
from typing import override

from minik8s.kubelet.containerized import desktop, is_enabled, on_host
from minik8s.kubelet.images.host import PROGRAMS
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.network import cnifiles
from minik8s.kubelet.volumes.hostpath import NodeMount, normalize
from minik8s.kubelet.volumes.nodefiles import CREATING_TYPES, NodeFiles
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.host import installation, privatefiles, system
from minik8s.util.linux import mountpoints

_KERNEL = tuple(NodeMount(path, path) for path in ("/proc", "/sys", "/dev"))
_SYSTEM = tuple(f"/{name}" for name in (*PROGRAMS, "etc") if "/" not in name)
#: What a new node has, with the modes.
_DIRECTORIES = {
    **dict.fromkeys(("home", "media", "mnt", "opt", "run", "srv", "var/cache", "var/lib"), 0o755),
    **dict.fromkeys(("dev/shm", "run/lock", "tmp", "var/tmp"), 0o1777),
    "root": 0o700,
}
_LINKS = {"/var/lock": "../run/lock", "/var/run": "../run"}
#: Where a node has the directories that stand in for the machine's private ones.
_EMPTY = "/run/empty"
_MAX_LINKS = 40


class OwnFiles(NodeFiles):
    """With ``were_shared``, the node's pods once had the machine's files, and may have left their data there."""

    def __init__(
        self,
        mounts: Sequence[NodeMount],
        layout: Layout,
        cni_files: Path | None = None,
        *,
        runs_plugins: bool = False,
        were_shared: bool = False,
    ) -> None:
        self._were_shared = were_shared
        # The pods of DNS and the provisioner run our programs.
        programs = [] if is_enabled() else [path for path in installation.needed() if not _is_system(path)]
        # Only a volume that names one of these gets it. One of a parent directory does not.
        self._unlisted = [
            NodeMount(str(layout.root), str(layout.root)),  # as in the paths that the kubelet gives to drivers
            NodeMount("/run/cdi", str(layout.host_paths / "run/cdi")),  # where the kubelet looks
            *(NodeMount(path, path, readonly=True) for path in (*programs, "/etc/resolv.conf")),
        ]
        shm = NodeMount("/dev/shm", str(layout.host_paths / "dev/shm"))
        super().__init__([*mounts, *self._unlisted, *_KERNEL, shm], layout, cni_files, runs_plugins=runs_plugins)

    @on_host()
    @override
    def find(self, name: str) -> Path:
        return self._locate(self._resolve(name))

    @on_host()
    @override
    def readonly(self, name: str) -> bool:
        path = self._resolve(name)
        return super().readonly(path) or self._is_machines(path)

    @on_host()
    @override
    def place(self, name: str, kind: str) -> Path:
        found = self.find(name)
        is_own = found.is_relative_to(self._own)
        if is_own:
            self._furnish()
            if self._were_shared and not os.path.lexists(found) and _may_hold_data(name):
                raise VolumeError(
                    f"hostPath {name} was the machine's directory or file, and this node of kind now has its own: "
                    f"copy it with `mk8s node cp {name} NODE:{name} --name CLUSTER`, or create the cluster again, "
                    "with extraMounts if pods are to use the machine's"
                )
        if kind in CREATING_TYPES and (is_own or (self._cni_files and found.is_relative_to(self._cni_files))):
            found.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        return found

    @override
    def own_place(self, name: str) -> Path | None:
        path = self._resolve(name)
        is_kernels = self._mount(path) in _KERNEL
        return None if is_kernels or self._is_machines(path) else self._locate(path)

    @on_host()
    @override
    def below(self, name: str) -> list[NodeMount]:
        """Return the innermost mount first, because a subPath leads into the first that contains it."""
        prefix = self._resolve(name).rstrip("/") + "/"
        # A read-only mount leaves the mounts in it writable, so those are mounted again.
        again = {path for path in system.mount_points() if self._is_machines(path)}
        plugins = cnifiles.STANDARD_DIRECTORIES if self._cni_files and self._runs_plugins else ()
        listed = {mount.inside for mount in self._mounts if mount not in self._unlisted}
        mounts = []
        for path in sorted({*listed, *_SYSTEM, *plugins, *again}, reverse=True):
            if not path.startswith(prefix) or path == prefix or self._resolve(path) != path:
                continue
            parent, last = posixpath.split(path)
            source = self._locate(path)
            if path in plugins or source.is_relative_to(self._own / "dev"):
                self.place(path, "")
                source.mkdir(mode=0o755, exist_ok=True)
            if source.exists() and (path in again or self._locate(parent) / last != source):
                mounts.append(NodeMount(path.removeprefix(prefix), str(source), self.readonly(path)))
        return [*mounts, *self._masks(prefix, mounts)]

    def _masks(self, prefix: str, inner: list[NodeMount]) -> list[NodeMount]:
        """Return empty mounts for the machine's private settings in the node's directory ``prefix``.

        They are read-only, and so bring the mount points that the ``inner`` mounts need.
        """
        if prefix != "/" and not (prefix.startswith(f"{privatefiles.ETC}/") and self._is_machines(normalize(prefix))):
            return []
        masks = []
        for path in privatefiles.in_etc():
            name = path.removeprefix(prefix)
            is_shown = path.startswith(prefix) and self._is_machines(posixpath.dirname(path))
            if not is_shown or any(mount.inside == name for mount in inner):
                continue
            empty = Path(os.devnull)
            if os.path.isdir(path):
                empty = self.place(f"{_EMPTY}{path}", "DirectoryOrCreate")
                empty.mkdir(exist_ok=True)
            for mount in inner:
                if mount.inside.startswith(f"{name}/") and empty.is_dir():
                    point = self.place(f"{_EMPTY}{prefix}{mount.inside}", "DirectoryOrCreate")
                    mountpoints.make(str(point), is_directory=os.path.isdir(mount.outside))
            masks.append(NodeMount(name, str(empty), readonly=True))
        return masks

    def _resolve(self, name: str) -> str:
        """Return the node's path without symlinks. Raises OSError."""
        path = "/"
        pending = name.split("/")[::-1]
        links = 0
        while pending:
            step = normalize(posixpath.join(path, pending.pop()))
            if target := self._link_target(step):
                links += 1
                if links > _MAX_LINKS:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), name)
                path = "/" if target.startswith("/") else path
                pending += target.split("/")[::-1]
            else:
                path = step
        return path

    def _link_target(self, path: str) -> str | None:
        inner = [mount.inside for mount in self._mounts if Path(mount.inside).is_relative_to(path)]
        # A mount's source may be a symlink of the machine, and its path may have one, as /var/run/docker.sock does.
        if path in inner or (inner and (path in _LINKS or _is_system(path))):
            return None
        source = self._locate(path)
        return _LINKS.get(path) or (os.readlink(source) if os.path.islink(source) else None)

    def _locate(self, path: str) -> Path:
        """Return the machine's path for a path of the node that has no symlinks."""
        if mount := self._mount(path):
            return Path(mount.outside, Path(path).relative_to(mount.inside))
        own = self._own / path.lstrip("/")
        if self._cni_files:
            any_state = self._runs_plugins and not os.path.lexists(own)
            if plugin_path := cnifiles.find(self._cni_files, path, any_state=any_state):
                return plugin_path
        return Path(path) if _is_system(path) and os.path.lexists(path) and not _is_private(path) else own

    def _is_machines(self, path: str) -> bool:
        """Return whether a path without symlinks is among the machine's programs and settings that the node shows."""
        return _is_system(path) and self._mount(path) is None and self._locate(path) == Path(path)

    def _furnish(self) -> None:
        """Create what every node has. Not before a pod needs it, so that other nodes count as having no data."""
        for name, mode in _DIRECTORIES.items():
            if not os.path.lexists(directory := self._own / name):
                directory.mkdir(parents=True)
                directory.chmod(mode)
        for path, target in (_LINKS | {path: os.readlink(path) for path in _SYSTEM if os.path.islink(path)}).items():
            if not os.path.lexists(link := self._own / path.lstrip("/")):
                link.symlink_to(target)


def node_files(
    host_paths: str, mounts: Sequence[NodeMount], layout: Layout, cni_files: Path | None, runs_plugins: bool
) -> NodeFiles:
    """Return the node's files for this value of the kubelet's ``--host-paths``."""
    if host_paths == "machine":
        return NodeFiles([*mounts, *desktop.shared_directories()], layout, cni_files, runs_plugins=runs_plugins)
    were_shared = host_paths == "formerly-machine"
    return OwnFiles(mounts, layout, cni_files, runs_plugins=runs_plugins, were_shared=were_shared)


def _is_system(path: str) -> bool:
    return any(map(Path(path).is_relative_to, _SYSTEM))


def _is_private(path: str) -> bool:
    """Return whether a path is one of the machine's private settings, or in a directory that is."""
    in_etc = (str(each) for each in (Path(path), *Path(path).parents) if Path(privatefiles.ETC) in each.parents)
    return any(map(privatefiles.is_private, in_etc))


def _may_hold_data(name: str) -> bool:
    """Return whether the machine has something at this path that outlasts a reboot."""
    return os.path.exists(name) and not Path(os.path.realpath(name)).is_relative_to("/run")
