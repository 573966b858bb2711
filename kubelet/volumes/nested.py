"""Provides mount points for mounts that lie inside other mounts. Upstream: ``MakeNestedMountpoints``.

A runtime creates a missing mount point through the outer mount, which fails if that is read-only or not the user's.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property
from pathlib import Path

from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.volumes import atomic
from minik8s.kubelet.volumes.hostpath import normalize
from minik8s.kubelet.volumes.nodefiles import existing_parent


class Backing(Enum):
    """What a mount's source is, which decides how mount points get into it."""

    PAYLOAD = auto()  # a ConfigMap, Secret, downward API or projected volume
    KUBELET = auto()  # another directory that the kubelet may add to
    MACHINE = auto()  # a hostPath
    OTHER = auto()  # left to the runtime, as upstream


@dataclass
class Planned:
    """A mount and its backing. ``implicit`` marks a directory of the node that the pod did not name."""

    mount: Mount
    backing: Backing
    implicit: bool = False

    @cached_property
    def target(self) -> Path:
        return Path(normalize(self.mount.container_path))


def prepare(planned: list[Planned], files: list[str], scratch: Callable[[Path], Path]) -> list[Mount]:
    """Create the mount points of nested mounts, and return the mounts to pass to the runtime. Raises OSError.

    ``files`` are the paths at which the kubelet mounts files of its own. ``scratch(target)`` names a directory that
    lasts as long as the pod, for :func:`_split`.
    """
    _refuse_files_in_payloads(planned)
    for entry in planned:
        if entry.mount.container_path in files and _is_directory(entry.mount):
            raise NotADirectoryError(
                f"{entry.target}: not a directory: the terminationMessagePath is a file: mount the volume elsewhere"
            )
    mounts = list(planned)
    by_target = _by_target(mounts)
    inner = [(entry.target, _is_directory(entry.mount), entry.implicit) for entry in planned]
    inner += [(Path(normalize(path)), False, False) for path in files]
    for target, is_directory, implicit in sorted(inner):
        outer = _enclosing(by_target, target)
        if outer is None or not os.path.isdir(outer.mount.host_path):
            continue
        relative = target.relative_to(outer.target)
        if outer.backing is Backing.PAYLOAD and not outer.mount.volume:
            atomic.make_mount_point(Path(outer.mount.host_path), relative, is_directory=is_directory)
        elif outer.backing in (Backing.PAYLOAD, Backing.KUBELET):
            with _pinned(outer.mount) as source:
                _create_mount_point(source, relative, directory=is_directory)
        elif outer.backing is Backing.MACHINE and (
            parent := _unwritable_parent(outer.mount, relative, implicit=implicit)
        ):
            copy = _split(mounts, outer, parent, scratch)
            by_target = _by_target(mounts)
            _create_mount_point(Path(copy.mount.host_path), target.relative_to(copy.target), directory=is_directory)
    return [candidate.mount for candidate in mounts]


def _refuse_files_in_payloads(planned: list[Planned]) -> None:
    """Raise NotADirectoryError for a file inside a whole payload volume. Upstream's mount points there are directories.

    A pod for which an earlier release made the mount point can still restart its containers.
    """
    by_target = _by_target(planned)
    for entry in planned:
        outer = _enclosing(by_target, entry.target)
        if outer is None or outer.backing is not Backing.PAYLOAD or outer.mount.volume or _is_directory(entry.mount):
            continue
        mount_point = Path(outer.mount.host_path).resolve() / entry.target.relative_to(outer.target)
        if not (mount_point.is_file() and mount_point.resolve() == mount_point):  # stored by <= 0.7.0
            raise NotADirectoryError(
                f"{entry.target}: not a directory: Kubernetes cannot mount a file inside the ConfigMap, Secret or "
                f"projected volume at {outer.target}: put both in one projected volume, or mount each file by subPath"
            )


def _is_directory(mount: Mount) -> bool:
    return bool(mount.image) or os.path.isdir(mount.host_path)


def _by_target(mounts: list[Planned]) -> dict[Path, Planned]:
    """Index the mounts. Of several with one target, the first counts."""
    return {entry.target: entry for entry in reversed(mounts)}


def _enclosing(by_target: dict[Path, Planned], target: Path) -> Planned | None:
    """Return the innermost mount that contains ``target``."""
    return next((by_target[parent] for parent in target.parents if parent in by_target), None)


@contextmanager
def _pinned(mount: Mount) -> Iterator[Path]:
    """Yield a path of a mount's source that stays inside its volume, even if a link has replaced the subPath."""
    root = mount.volume or mount.host_path
    descriptor = paths.beneath(root, mount.host_path.removeprefix(root))
    try:
        yield Path(paths.by_descriptor(descriptor))
    finally:
        os.close(descriptor)


def _create_mount_point(source: Path, relative: Path, *, directory: bool) -> None:
    if not os.path.lexists(source / relative):
        os.close(paths.inside(str(source), str(relative), make="directory" if directory else "file"))


def _unwritable_parent(outer: Mount, relative: Path, *, implicit: bool) -> Path | None:
    """Return the machine's directory in which the runtime would fail to create the mount point ``relative``, if any.

    A pod's own mount inside a read-only hostPath is left to fail, as upstream.
    """
    source = Path(os.path.realpath(outer.host_path))
    if outer.volume or outer.propagation == "BIDIRECTIONAL" or os.path.lexists(source / relative):
        return None
    parent = existing_parent(source / relative)
    if parent.resolve() != parent or not parent.is_dir() or not os.access(parent, os.R_OK | os.X_OK):
        return None
    return parent if (implicit and outer.readonly) or not os.access(parent, os.W_OK) else None


def _split(mounts: list[Planned], outer: Planned, directory: Path, scratch: Callable[[Path], Path]) -> Planned:
    """Cover the machine's ``directory``, which ``outer`` shows, with a read-only one of the kubelet's, and mount each
    entry into that. Add these mounts to ``mounts``, and return the cover, which can take further mount points.
    """
    target = outer.target / directory.relative_to(os.path.realpath(outer.mount.host_path))
    cover_directory = scratch(target)
    cover_directory.mkdir(parents=True, exist_ok=True)
    cover_directory.chmod(0o755)
    cover = Planned(Mount(str(target), str(cover_directory), readonly=True), Backing.KUBELET)
    if target == outer.target:
        mounts.remove(outer)
    mounts.append(cover)
    taken = {candidate.target for candidate in mounts}
    for entry in sorted(directory.iterdir()):
        if entry.is_symlink():
            if not os.path.lexists(cover_directory / entry.name):
                (cover_directory / entry.name).symlink_to(entry.readlink())
            continue
        _create_mount_point(cover_directory, Path(entry.name), directory=entry.is_dir())
        if target / entry.name not in taken:
            mount = replace(outer.mount, container_path=str(target / entry.name), host_path=str(entry))
            mounts.append(Planned(mount, Backing.MACHINE))
    return cover
