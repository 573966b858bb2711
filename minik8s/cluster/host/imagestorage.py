"""Tries whether the native runtime can run images from the directories in which it will store them."""

import os
import stat
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.state.home import Home
from minik8s.images import imagecache
from minik8s.util.host import diskspace, programs, trees
from minik8s.util.linux import mounts

_TRIAL = "minik8s.kubelet.cri.native.trial"
#: File systems that are known to do all that images need, so that ``up`` need not spend time on a trial.
_ORDINARY = ("ext4", "xfs", "btrfs")


class Obstacle(NamedTuple):
    """Why images in ``directory`` do not run. The environment ``variable`` moves them elsewhere."""

    directory: Path
    variable: str
    reason: str


def obstacle(home: Path, *, is_rootless: bool, is_thorough: bool) -> Obstacle | None:
    """Run an image from ``home``, which need not exist yet, and from the shared layers if they are elsewhere.

    Without ``is_thorough``, a directory on an ordinary file system is not tried.
    """
    for variable, directory in _directories(home):
        # Other checks report a directory that is full or cannot be written, and namespaces that cannot be made.
        with suppress(OSError, ClusterError):
            is_known_to_work = not is_thorough and _filesystem_type(directory) in _ORDINARY
            if is_known_to_work or diskspace.is_full(directory):
                continue
            is_used = variable != imagecache.VARIABLE or _can_share_layers(directory)
            if is_used and (reason := _try_as_node(directory, is_rootless=is_rootless)):
                return Obstacle(directory, variable, reason)
    return None


def _directories(home: Path) -> Iterator[tuple[str, Path]]:
    own = _nearest_directory(home)
    yield "MK8S_HOME", own
    try:
        shared = imagecache.layer_directory()
    except imagecache.CacheError:  # a pull gives the reason
        return
    if shared and (existing := _nearest_directory(shared)).stat().st_dev != own.stat().st_dev:
        yield imagecache.VARIABLE, existing


def _nearest_directory(path: Path) -> Path:
    return next(filter(os.path.isdir, (path, *path.parents))).resolve()


def _filesystem_type(directory: Path) -> str:
    descriptor = os.open(directory, os.O_PATH)
    try:
        mount_id = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().partition(b"mnt_id:")[2].split()[0]
    finally:
        os.close(descriptor)
    return next((mount.filesystem for mount in mounts.read() if mount.id == mount_id.decode()), "")


def _can_share_layers(directory: Path) -> bool:
    """Return whether pulls would use ``directory``. If it stores no whiteouts, each cluster keeps its own layers."""
    with tempfile.TemporaryDirectory(prefix=".mk8s-check-", dir=directory) as scratch:
        try:
            os.mknod(f"{scratch}/whiteout", stat.S_IFCHR, 0)
        except OSError:
            return False
    return directory.stat().st_uid == os.geteuid()


def _try_as_node(directory: Path, *, is_rootless: bool) -> str:
    """Run the trial with the user ids that a node has."""
    scratch = Path(tempfile.mkdtemp(prefix=".mk8s-check-", dir=directory))
    try:
        return rootless.inside(Home("trial", scratch), lambda: _try(scratch)) if is_rootless else _try(scratch)
    finally:
        trees.remove(scratch)


def _try(scratch: Path) -> str:
    become_root = ["unshare", "--user", "--map-root-user"] if os.geteuid() else []
    try:
        result = programs.run([*become_root, sys.executable, "-P", "-m", _TRIAL, scratch])
    finally:
        trees.remove(scratch)  # here, since some files belong to subordinate ids
    return result.last_error if result.code else result.output.strip()
