"""What a cluster created in its directory, and what it only refers to. Commands that stop, delete, save or copy ask it.

:data:`PATHS` lists what a cluster creates. Every other file is the user's, and so is a symlink or a mount in place of
one of its directories: the cluster keeps data there, but never unmounts it or deletes what is behind it. The subnet
and the ports are in the spec. Names here are relative to the cluster's directory.

``.inventory.json`` holds what cannot be seen later: the files that were there before the cluster, the user's mounts,
the directory's inode, which a copy does not share, and the release that last started the cluster.
"""

import contextlib
import enum
import errno
import json  # orjson refuses file names that are not UTF-8
import os
import re
from collections.abc import Iterable, Iterator
from fnmatch import translate
from functools import cache
from pathlib import Path
from typing import Any

from minik8s.apimachinery.release import RELEASE
from minik8s.cluster import ClusterError
from minik8s.cluster.state import origin
from minik8s.cluster.state.home import INVENTORY, MARKS, Home
from minik8s.images import layout
from minik8s.util.host import statefile, system, trees
from minik8s.util.linux import sharedmemory, syscalls

#: The name of a state file, within that of its spare, damaged or half-written copy.
_COPY = re.compile(r"\.(.+)\.\d+|(.+)\.(?:spare|damaged|lock)")
_VOLUME_PLACES = re.compile(r"nodes/[^/]+/(host-paths|local-volumes(/[^/]+)?)")
#: The unit of ``st_blocks``.
_BLOCK_BYTES = 512


class Kind(enum.Enum):
    #: A directory whose entries have rows of their own.
    FOLDER = enum.auto()
    #: Settings and keys. A backup has them, and they belong to whoever restores it.
    CONFIG = enum.auto()
    #: Files that pods see. A backup has them with their owners and attributes.
    VOLUME = enum.auto()
    #: Not in a backup as files.
    LOCAL = enum.auto()
    #: Likewise, and what is mounted below was mounted by the cluster.
    RUNTIME = enum.auto()
    #: Not created by the cluster.
    FOREIGN = enum.auto()


#: Folder -> the patterns of its entries, by kind. The first match counts.
PATHS = {
    "": {
        Kind.FOLDER: "etcd nodes nodefs snapshots compose-volumes",
        Kind.CONFIG: "cluster.json kubeconfig kubeconfig-remote kubeconfigs pki flag-files proxy.env relocating "
        "federation federation.suspended flexvolume compose store-peers.json registry",
        Kind.LOCAL: f"{INVENTORY} location logs run replaced etcd.new .etcd.* .store.* .backup.* .copying",
        Kind.RUNTIME: "containerd .mk8s-check-*",
    },
    "etcd": {Kind.LOCAL: "*"},
    "snapshots": {Kind.LOCAL: "scheduled-*-????????T????Z.json", Kind.CONFIG: "*.json order"},
    "compose-volumes": {Kind.VOLUME: "*"},
    "nodefs": {Kind.VOLUME: "*"},
    "nodes": {Kind.FOLDER: "*"},
    layout.CLUSTER_STORE: {Kind.FOLDER: layout.LAYERS, Kind.LOCAL: " ".join(layout.NOT_COPIED), Kind.CONFIG: "*"},
    layout.CLUSTER_LAYERS: {Kind.VOLUME: "*"},
    "nodes/*/local-volumes": {Kind.VOLUME: "pvc-*"},
    "nodes/*/host-paths": {Kind.VOLUME: "*"},
    "nodes/*": {
        Kind.FOLDER: "local-volumes host-paths",
        Kind.CONFIG: "manifests seccomp deleted-volumes pki config.yaml* kubeadm-flags.env* volume_owner_state "
        "device_manager_state ready_containers",
        Kind.LOCAL: "logs *.sock *_state checkpoints image_manager flexvolume cni-files",
        Kind.RUNTIME: "pods plugins plugins_registry device-plugins pod-resources native docker cri upstream",
    },
}


@cache
def _rows(folder: str) -> list[tuple[re.Pattern[str], Kind]]:
    entries = next(entries for pattern, entries in PATHS.items() if re.match(translate(pattern), folder))
    return [(re.compile("|".join(map(translate, patterns.split()))), kind) for kind, patterns in entries.items()]


def classify(name: str) -> tuple[Kind, bool]:
    """Return the kind of a name, and whether the name lies within the entry that has this kind."""
    parts = name.split("/")
    for depth, part in enumerate(parts):
        while copy := _COPY.fullmatch(part):
            part = copy[1] or copy[2]
        rows = _rows("/".join(parts[:depth]))
        kind = next((kind for pattern, kind in rows if pattern.match(part)), Kind.FOREIGN)
        if kind is not Kind.FOLDER:
            return kind, depth < len(parts) - 1
    return Kind.FOLDER, False


def may_be_pods_link(name: str) -> bool:
    """Return whether a symlink with this name, among what a backup holds, may be a pod's. It is never followed.

    Besides its volumes, a pod may have mounted its node's ``/`` or ``/var/lib/kubelet``. Only the links through which
    the kubelet itself finds the volumes count as the user's there.
    """
    kind, is_within = classify(name)
    is_on_node = name.startswith("nodes/") and name.count("/") > 1 and not name.startswith(f"{layout.CLUSTER_STORE}/")
    if is_on_node and kind in (Kind.FOLDER, Kind.CONFIG, Kind.VOLUME):
        return not _VOLUME_PLACES.fullmatch(name)
    return kind is Kind.VOLUME and is_within


def record(home: Home, *, is_start: bool = True) -> None:
    """Create the cluster's directory, or update its record. Call before anything else is created there."""
    found = _read_record(home).get("found", [])
    if home.path.is_dir() and not home.is_marked():
        for name, kind in Inventory(home).entries.items():
            path = home.path / name
            if kind not in (Kind.FOLDER, Kind.FOREIGN):
                found += [f"{name}/{entry}" for entry in os.listdir(path)] if path.is_dir() else [name]
    home.create()
    mounts = Inventory(home).users_mounts() if (home.path / "nodes").exists() or (home.path / "etcd").exists() else []
    content = {"inode": home.path.stat().st_ino, "found": found, "mounts": mounts}
    for release in [RELEASE] if is_start else last_releases(home):
        content["release"] = release
    if content != _read_record(home):
        statefile.write(home.path / INVENTORY, json.dumps(content).encode(), durable=bool(found or mounts))


def last_releases(home: Home) -> list[str]:
    """Return the release that last started the cluster; none if that was 0.7.0 or older, which drop the field."""
    return [release] if (release := _read_record(home).get("release")) else []


def _read_record(home: Home) -> dict[str, Any]:
    try:
        return dict(json.loads((home.path / INVENTORY).read_bytes()))
    except FileNotFoundError, ValueError, TypeError:
        return {}


class Inventory:
    """A cluster's directory as it is now.

    - ``entries`` has the kind of everything that is directly in one of its folders, parents first.
    - ``links`` has the targets of the symlinks by which the user keeps the cluster's directories elsewhere.
    """

    def __init__(self, home: Home) -> None:
        self._home = home
        self._record = _read_record(home)
        self._root = Path(os.path.realpath(home.path))
        self.entries = dict(self._list("")) if self._root.is_dir() else {}
        self.links: dict[str, Path] = {}
        for name, kind in self.entries.items():
            if name.startswith(f"{layout.CLUSTER_LAYERS}/"):  # a link to a shared layer, which may be lost
                continue
            if kind is not Kind.FOREIGN and (self._root / name).is_symlink() and not may_be_pods_link(name):
                target = Path(os.path.realpath(self._root / name))
                if not target.is_relative_to(self._root):
                    self.links[name] = target

    def _list(self, folder: str) -> Iterator[tuple[str, Kind]]:
        for entry in sorted(os.listdir(self._root / folder)):
            name = os.path.join(folder, entry)
            kind, _ = classify(name)
            if entry == "lost+found" or (kind is Kind.FOLDER and (self._root / name).is_file()):
                kind = Kind.FOREIGN
            if folder == "etcd" and not (entry.startswith("etcd-") or os.path.isdir(self._root / name / "member")):
                kind = Kind.FOREIGN
            yield name, kind
            if kind is Kind.FOLDER and (self._root / name).is_dir():
                yield from self._list(name)

    def is_duplicate(self, *, default: bool = False) -> bool:
        """Return whether the files were copied here, as ``mv`` to another disk also does; ``default`` if unrecorded."""
        return self._record["inode"] != self._root.stat().st_ino if "inode" in self._record else default

    def require_data(self) -> None:
        """Raise ClusterError if a disk on which the user keeps a part of the cluster is not there."""
        for name, target in self.links.items():
            if not target.exists():
                raise ClusterError(f"{self._root / name} leads to {target}, which is missing: mount its disk first")
        recorded = [] if self.is_duplicate() else self._record.get("mounts", [])
        for name in recorded:
            path = self._root / name
            is_ours = self.entries.get(name, Kind.FOREIGN) is not Kind.FOREIGN
            if is_ours and path.is_dir() and not os.listdir(path) and name not in self.users_mounts():
                raise ClusterError(
                    f"{path} is empty, and a disk was mounted there: mount it again, or remove that directory "
                    "to go on without its data"
                )

    def size(self) -> int:
        """Return the bytes on disk, also behind the user's links, without what pods have mounted or clusters share."""
        skipped = {str(point) for name, point in self._mounts() if classify(name) == (Kind.RUNTIME, True)}
        blocks = {}  # by inode, for hard links
        for top in (self._root, *self.links.values()):
            for folder, directories, files in os.walk(top):
                directories[:] = [name for name in directories if f"{folder}/{name}" not in skipped]
                for path in {f"{folder}/{name}" for name in (*directories, *files)} - skipped:
                    with contextlib.suppress(FileNotFoundError):  # the cluster runs
                        status = os.lstat(path)
                        blocks[status.st_dev, status.st_ino] = status.st_blocks
        return sum(blocks.values()) * _BLOCK_BYTES

    # -- mounts --

    def _mounts(self) -> list[tuple[str, Path]]:
        """List the names and real paths of the mount points in the cluster, also behind its links, in mount order."""
        mounts = []
        roots = {"": self._root, **self.links}
        for point in system.mount_points():
            for name, root in roots.items():
                if point.startswith(f"{root}/"):
                    mounts.append((os.path.join(name, point.removeprefix(f"{root}/")), Path(point)))
        return mounts

    def users_mounts(self) -> list[str]:
        return [name for name, point in self._mounts() if not _is_our_mount(name, point)]

    def unmount(self, folder: str = "") -> None:
        """Unmount what the cluster has mounted in ``folder``, unless that would take a mount of the user's along."""
        users = self.users_mounts()
        for name, point in reversed(self._mounts()):
            if Path(name).is_relative_to(folder) and not any(Path(mount).is_relative_to(name) for mount in users):
                with contextlib.suppress(OSError):  # it went with its parent, or remove() finds it
                    syscalls.unmount_lazily(str(point))

    # -- removal --

    def remove(self, folder: str = "", *, added_to: Iterable[str] = ()) -> list[str]:
        """Delete what the cluster created in ``folder``, by default all. Return a note on each thing that stays.

        The files ``added_to`` stay, since they hold something of the user's.
        """
        self.unmount(folder)
        kept = {name: "was not created by the cluster" for name, kind in self.entries.items() if kind is Kind.FOREIGN}
        kept |= dict.fromkeys(self._record.get("found", ()), "was there before the cluster")
        kept |= dict.fromkeys(added_to, "has entries that are not the cluster's")
        # A store's disk is one cluster's, and a store that stayed on it would come back with the next `up`.
        kept |= {name: "is a mount point" for name, _ in self._mounts() if name != "etcd"}
        notes: list[str] = []
        self._remove(folder, kept, notes)
        return notes

    def _remove(self, name: str, kept: dict[str, str], notes: list[str]) -> None:
        path = self._root / name
        if not os.path.lexists(path):
            return
        if name in kept:
            notes.append(f"{path} {kept[name]}, and is kept")
        elif path.is_symlink() or not path.is_dir():
            path.unlink()
            if name in self.links:
                notes.append(f"{self.links[name]}, to which {name} linked, is kept")
        elif name and self.entries.get(name) is not Kind.FOLDER and not any(k.startswith(f"{name}/") for k in kept):
            trees.remove(path)
        else:
            # What marks a cluster goes last, so that an interrupted removal can be repeated.
            for entry in sorted(os.listdir(path), key=lambda entry: (entry == INVENTORY, entry in MARKS)):
                self._remove(os.path.join(name, entry), kept, notes)
            try:
                (self._home.path / name).rmdir()
            except OSError as error:
                if error.errno not in (errno.ENOTEMPTY, errno.EBUSY, errno.ENOTDIR):
                    raise


def _is_our_mount(name: str, point: Path) -> bool:
    """Return whether a mount is a pod's, or a directory that the kubelet has bound to itself for mount propagation."""
    if classify(name) == (Kind.RUNTIME, True):
        return True
    with contextlib.suppress(OSError), os.scandir(point.parent) as entries:
        covered = [(point.parent.stat().st_dev, entry.inode()) for entry in entries if entry.name == point.name]
        return name.startswith("nodes/") and (point.stat().st_dev, point.stat().st_ino) in covered
    return False


def remove_secret_volumes(root_dir: Path) -> list[str]:
    """Remove a stopped node's secret volumes that were not a tmpfs of their own, and return any errors."""
    problems = []
    for plugin in ("secret", "projected", "downward-api"):
        for volume in root_dir.glob(f"pods/*/volumes/kubernetes.io~{plugin}/*"):
            try:
                sharedmemory.remove(volume)
                trees.remove(volume)
            except OSError as error:
                problems.append(f"the secret volume {volume}: {error.strerror or error}")
    return problems


def record_location(home: Home, *, durable: bool = False) -> None:
    content = os.fsencode(os.path.realpath(home.path)) + b"\n"
    file = home.path / origin.LOCATION
    if not file.exists() or file.read_bytes() != content:
        statefile.write(file, content, durable=durable)


def begin_relocation(home: Home, former: str = "") -> None:
    """Record that the stored objects must be updated before the store starts again."""
    if not home.relocating.exists():
        statefile.write(home.relocating, os.fsencode(former))


def relocated_from(home: Home) -> str:
    return os.fsdecode(home.relocating.read_bytes()) if home.relocating.exists() else ""


def has_data(home: Home) -> bool:
    """Return whether a cluster has left a store or a volume in its directory, or a Compose project that has them."""
    has_store = any(map(has_store_data, home.path.glob("etcd/*")))
    return has_store or any(home.path.glob("nodes/*/local-volumes/*")) or (home.path / "compose").is_dir()


def has_store_data(directory: Path) -> bool:
    return (directory / "member" / "snap" / "db").exists() or any(directory.glob("member/wal/*.wal"))
