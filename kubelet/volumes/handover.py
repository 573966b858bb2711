"""Keeps volumes usable when a rootless cluster gains subordinate ids.

Until then every file on disk has one owner, and each container sees it as its own. Afterwards that owner is root, and
a container with another user could no longer open its data. So the kubelet records which user writes to which
directory, and gives the files to that user once it can.

Only provisioned volumes and emptyDirs are changed. A hostPath is the user's own directory, and stays theirs.
"""

import logging
import os
from pathlib import Path
from typing import TypedDict

import orjson

from minik8s.apimachinery import v1
from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.criapi import ContainerUser, Mount
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes.ownership import may_assign, on_disk
from minik8s.util.host import statefile

log = logging.getLogger(__name__)


class _Writer(TypedDict):
    """The container that writes to a directory. ``rank`` is its position in the pod, with init containers last."""

    uid: int
    gid: int
    pod: str
    rank: int


def record(layout: Layout, pod: v1.Pod, name: str, mounts: list[Mount], user: ContainerUser) -> None:
    """Record the user of the container ``name`` for the volumes that it may write to.

    Of several users, that of the latest pod's first container counts. Root needs no record.
    """
    names = [container["name"] for container in (*pod["spec"]["containers"], *pod["spec"].get("initContainers", ()))]
    uid = pod["metadata"]["uid"]
    folders = (layout.root / "local-volumes", layout.volume(uid, "empty-dir", ""))
    writable = [Path(mount.host_path) for mount in mounts if not mount.readonly]
    written = [path for path in writable if any(folder in path.parents for folder in folders)]
    if not written or not user.uid or name not in names:
        return
    writer = _Writer(uid=user.uid, gid=user.gid, pod=uid, rank=names.index(name))
    before = _load(layout)
    writers = {path: known for path, known in before.items() if os.path.lexists(layout.root / path)}
    for path in written:
        key = str(path.relative_to(layout.root))
        known = writers.get(key, writer)
        if known["pod"] != uid or known["rank"] >= writer["rank"]:
            writers[key] = writer
    if writers != before:
        _save(layout, writers)


def hand_over(layout: Layout) -> None:
    """Give our files in each recorded directory to its user. Call before pods start. What fails is tried next time."""
    remaining = {}
    # A subPath comes before the volume that holds it.
    for path, writer in sorted(_load(layout).items(), reverse=True):
        uid = on_disk(writer["uid"])
        gid = on_disk(writer["gid"])
        if not (may_assign(uid, "uid") and may_assign(gid, "gid")):
            remaining[path] = writer
            continue
        try:
            _change_owner(layout.root, path, uid, gid)
            log.info("%s now belongs to %d:%d, who wrote it", layout.root / path, writer["uid"], writer["gid"])
        except FileNotFoundError:  # the volume was deleted
            continue
        except (OSError, RecursionError) as error:
            log.error("cannot give %s to user %d: %s", layout.root / path, writer["uid"], error)
            remaining[path] = writer
    if remaining:
        _save(layout, remaining)
    else:
        statefile.remove(layout.volume_owners)


def _load(layout: Layout) -> dict[str, _Writer]:
    """Return the writers by the path of their directory, relative to the kubelet's."""
    return statefile.load(layout.volume_owners, lambda data: dict(orjson.loads(data))) or {}


def _save(layout: Layout, writers: dict[str, _Writer]) -> None:
    try:
        statefile.write(layout.volume_owners, orjson.dumps(writers))
    except OSError as error:  # pods must start on a full disk too
        log.error("cannot record the users of volumes in %s: %s", layout.volume_owners, error.strerror)


def _change_owner(root: Path, path: str, uid: int, gid: int) -> None:
    """Change the owner of those files at and below ``root/path`` that are ours, following no symlink of a pod."""
    folder, owner, *rest = path.split("/")  # a volume or a pod, which the user may have linked to another disk
    name = rest.pop() if rest else "."
    ours = os.geteuid()

    def change(name: str, directory: int) -> None:
        if os.lstat(name, dir_fd=directory).st_uid == ours:
            os.chown(name, uid, gid, dir_fd=directory, follow_symlinks=False)

    top = paths.beneath(str(root / folder / owner), "/".join(rest))
    try:
        change(name, top)
        if os.path.isdir(root / path):
            for _, directories, files, directory in os.fwalk(name, dir_fd=top):
                for entry in (*directories, *files):
                    change(entry, directory)
    finally:
        os.close(top)
