"""Creates emptyDir volumes. Upstream: ``pkg/volume/emptydir``."""

import os
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.cm import hugepages
from minik8s.kubelet.volumes import memory, mounting
from minik8s.kubelet.volumes.ownership import may_assign, volume_group
from minik8s.kubelet.volumes.payload import VolumeError


def set_up(path: Path, pod: v1.Pod, source: ReadOnlyObject, allocatable: dict[str, str], *, may_mount: bool) -> None:
    """Create an emptyDir, mount its medium if it has one, and give it the pod's fsGroup.

    Without ``may_mount``, the medium Memory stays on the disk. Raises VolumeError or OSError.
    """
    medium = source.get("medium") or ""
    if not _is_known(medium):
        raise VolumeError(f'unknown storage medium "{medium}"')
    if not path.exists():
        new = path.with_name(f".{path.name}")  # so that a directory with the volume's name is always complete
        new.mkdir(parents=True, exist_ok=True)
        new.chmod(0o777)
        _apply_fs_group(new, pod)
        new.rename(path)
    if not _lacks_mount(path, medium, may_mount=may_mount):
        return
    if medium == "Memory":
        mounting.mount_tmpfs(path, memory.tmpfs_size(pod, source, allocatable))
    else:
        mounting.mount_huge_pages(path, _page_size(medium, pod))
    _apply_fs_group(path, pod)


def _is_known(medium: str) -> bool:
    return medium in ("", "Memory") or hugepages.is_medium(medium)


def _lacks_mount(path: Path, medium: str, *, may_mount: bool) -> bool:
    """Return whether the medium has yet to be mounted on the directory: it is new, or the machine has rebooted."""
    if not medium or mounting.is_mount(path):
        return False
    # stored by <= 0.1.0: a tmpfs would hide the files of a volume that was kept on the disk
    return medium != "Memory" or (may_mount and not any(path.iterdir()))


def _apply_fs_group(path: Path, pod: v1.Pod) -> None:
    group = volume_group(pod)
    if group is not None and may_assign(group, "gid"):
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode & 0o7777 | 0o2770)


def _page_size(medium: str, pod: v1.Pod) -> int:
    try:
        return hugepages.page_size(medium, pod)
    except ValueError as error:
        raise VolumeError(str(error)) from None
