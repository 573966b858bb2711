"""Applies ``fsGroup`` to a volume's existing and future files. Upstream: ``SetVolumeOwnership``."""

import asyncio
import contextlib
import logging
import os
import stat
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Literal

from minik8s.apimachinery import v1
from minik8s.kubelet.container.security import effective, fs_group
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.cri.shim.identity import stand_in
from minik8s.kubelet.volumes import atomic
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.host import system
from minik8s.util.linux.privileges import other_users

log = logging.getLogger(__name__)

_OPEN_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_FOLDER_MODE = 0o2770
_FILE_MODE = 0o660
#: Each level holds one descriptor. Files deeper than this keep their group.
_MAX_DEPTH = 100


def may_assign(id: int, kind: Literal["uid", "gid"]) -> bool:
    """Return whether the kubelet can give a file this owner or group.

    A plain user has only their own ids, and a user namespace only those that it maps.
    """
    if os.geteuid() != 0:
        return id == os.geteuid() if kind == "uid" else id in (os.getegid(), *os.getgroups())
    return any(id in mapped for mapped in _mapped(kind))


def on_disk(id: int) -> int:
    """Return the id that a file must have for a pod to see this one, which differs above 65535 without root."""
    return stand_in(id) if stand_in(id) != id and other_users() else id


def volume_group(pod: v1.Pod) -> int | None:
    """Return the group that a pod's ``fsGroup`` gives to its volumes."""
    group = fs_group(pod)
    return None if group is None else on_disk(group)


def has_one_id() -> bool:
    """Return whether this is a rootless cluster without subordinate ids, in which each container owns every file."""
    return system.LINUX and sum(map(len, _mapped("uid"))) == 1


@cache
def _mapped(kind: str) -> list[range]:
    rows = (line.split() for line in Path(f"/proc/self/{kind}_map").read_text().splitlines())
    return [range(int(first), int(first) + int(count)) for first, _, count in rows]


async def set_volume_ownership(pod: v1.Pod, path: Path) -> None:
    """Apply the pod's ``fsGroup``, if it has one, to a volume according to its ``fsGroupChangePolicy``."""
    context = pod["spec"].get("securityContext") or {}
    group = volume_group(pod)
    if group is None or has_one_id():
        return
    if may_assign(group, "gid"):
        on_mismatch_only = context.get("fsGroupChangePolicy") == "OnRootMismatch"
        await asyncio.to_thread(set_group, path, group, on_mismatch_only=on_mismatch_only)
        return
    with on_host():
        mode = path.stat().st_mode
    if mode & stat.S_IRWXO != stat.S_IRWXO:
        raise VolumeError(
            f"fsGroup {group} cannot be applied to {path} without root or a subordinate id; "
            "remove fsGroup, or open the directory to all users with chmod o+rwx"
        )


def set_group(path: Path, group: int, *, on_mismatch_only: bool = False) -> None:
    """Set a tree's group recursively. As upstream, a file that refuses stays as it is: an NFS server may squash root.

    Other pods may be writing, so it opens one path component at a time and follows no symlinks below ``path``.
    """
    with on_host():
        folder = os.open(path, _OPEN_DIRECTORY & ~os.O_NOFOLLOW)
    try:
        info = os.fstat(folder)
        root_matches = info.st_gid == group and info.st_mode & _FOLDER_MODE == _FOLDER_MODE
        if not (root_matches and on_mismatch_only):
            _set_group_recursively(folder, group, _MAX_DEPTH)
    except OSError as error:
        log.warning("cannot give %s the fsGroup %d: %s", path, group, error.strerror)
    finally:
        os.close(folder)


def _set_group_recursively(folder: int, group: int, levels: int) -> None:
    with os.scandir(folder) as entries:
        for entry in entries:
            with contextlib.suppress(OSError):  # it may also have been removed or replaced
                if not entry.is_dir(follow_symlinks=False):
                    _set_file_group(entry.name, folder, group)
                elif levels:
                    _set_directory_group(entry.name, folder, group, levels - 1)
    # Change the directory last, so that its ownership proves that its contents are done.
    _set_group_and_mode(folder, group, _FOLDER_MODE)


def _set_directory_group(name: str, parent: int, group: int, levels: int) -> None:
    folder = os.open(name, _OPEN_DIRECTORY, dir_fd=parent)
    try:
        _set_group_recursively(folder, group, levels)
    finally:
        os.close(folder)


def _set_file_group(name: str, parent: int, group: int) -> None:
    """Change anything but a directory. ``O_PATH`` pins it without opening a pipe, socket or device."""
    file = os.open(name, paths.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
    try:
        if stat.S_ISLNK(os.fstat(file).st_mode):
            os.chown(name, -1, group, dir_fd=parent, follow_symlinks=False)
        else:
            _set_group_and_mode(paths.by_descriptor(file), group, _FILE_MODE)
    finally:
        os.close(file)


def _set_group_and_mode(file: int | str, group: int, mode: int) -> None:
    info = os.stat(file)
    try:
        if info.st_gid != group:
            os.chown(file, -1, group)
    finally:
        if info.st_gid != group or info.st_mode & mode != mode:  # chown clears a program's setuid and setgid bits
            os.chmod(file, stat.S_IMODE(info.st_mode) | mode)


def write_payload(path: Path, files: dict[str, atomic.File], pod: v1.Pod, volume: str) -> None:
    """Write the files of a pod's ``volume`` with the pod's fsGroup, or with modes that stand in for it."""
    group = volume_group(pod)
    if has_one_id():
        users = _users_of(pod, volume) if group is None else None
        atomic.write(path, {name: _with_one_owner(file, users, path / name) for name, file in files.items()})
    elif group is None or may_assign(group, "gid"):
        atomic.write(path, {name: _readable_by_owner(file) for name, file in files.items()}, group=group)
    else:
        atomic.write(path, {name: _readable_by_all(file) for name, file in files.items()})


def _users_of(pod: v1.Pod, volume: str) -> set[int] | None:
    """Return the users of the containers that mount a volume, or None if one may be root."""
    users = {
        effective(pod, container).get("runAsUser") or 0
        for container in (*pod["spec"]["containers"], *pod["spec"].get("initContainers", ()))
        if any(mount["name"] == volume for mount in container.get("volumeMounts") or ())
    }
    return None if not users or 0 in users else users


def _with_one_owner(file: atomic.File, users: set[int] | None, written: Path) -> atomic.File:
    """Return a file for a node on which each container owns it, with the access that ``users`` have elsewhere.

    For example, user 1000 cannot read a key of mode 0400 that is root's, so the key gets mode 0. Only the owner's bits
    change, because ssh and PostgreSQL refuse an own key that others may read. If ``users`` is None, it can be read.
    """
    mode = file.mode | stat.S_IRUSR
    if users and file.user not in users:
        allowed = (file.mode << 3 | file.mode << 6) & stat.S_IRWXU  # the user may be in root's group
        with contextlib.suppress(OSError):  # a running pod keeps the access that it has; stored by <= 0.8.0
            allowed |= written.stat().st_mode
        mode &= ~(stat.S_IRUSR | stat.S_IXUSR) | allowed
    return replace(file, mode=mode, user=None)


def _readable_by_owner(file: atomic.File) -> atomic.File:
    if file.user is None:
        return file
    user = on_disk(file.user)
    return replace(file, user=user) if may_assign(user, "uid") else _readable_by_all(file)


def _readable_by_all(file: atomic.File) -> atomic.File:
    """Stand in for an owner or group that the kubelet cannot assign. The pods' directory keeps other users out."""
    return replace(file, mode=file.mode | 0o444, user=None)
