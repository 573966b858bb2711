"""Lists, creates and removes mounts in the kubelet's mount namespace, such as tmpfs for memory-backed emptyDirs."""

import asyncio
import errno
import logging
import os
from pathlib import Path

from minik8s.util.host import trees
from minik8s.util.linux import mounts, syscalls

log = logging.getLogger(__name__)


def is_mount(path: Path) -> bool:
    return os.path.ismount(path)


def below(path: Path) -> list[Path]:
    """Return the mount points at or below a path, in mount order."""
    prefix = os.path.join(path, "")
    return [Path(m.mount_point) for m in mounts.read() if f"{m.mount_point}/".startswith(prefix)]


def is_mounted(path: Path) -> bool:
    """Return whether a path is a mount point. Unlike ``is_mount``, this sees bind mounts within one file system."""
    return path in below(path)


def share(path: Path) -> None:
    """Make a directory a shared mount, so that a container's mounts below it propagate to the node."""
    shared = {Path(m.mount_point): "shared" in m.tags for m in mounts.read() if path.is_relative_to(m.mount_point)}
    if shared[max(shared, key=lambda target: len(target.parts))]:
        return
    tree = syscalls.open_tree(str(path), action=f"bind {path}")
    try:
        unmount_below(path)  # the cloned tree has copies that would hide them
        syscalls.move_mount(tree, str(path), action=f"mount on {path}")
    finally:
        os.close(tree)
    syscalls.mount("", str(path), flags=syscalls.MS_SHARED | syscalls.MS_REC, action=f"share {path}")


def mount_tmpfs(path: Path, size: int = 0) -> None:
    """Mount a world-writable tmpfs of ``size`` bytes; 0 means the kernel's default, half of the memory.

    As upstream, its files are kept out of swap where the kernel allows: since Linux 6.4, outside user namespaces.
    """
    options = f"size={size},mode=1777" if size else "mode=1777"
    try:
        syscalls.mount("tmpfs", str(path), "tmpfs", options=f"{options},noswap")
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        syscalls.mount("tmpfs", str(path), "tmpfs", options=options)


def mount_huge_pages(path: Path, page_size: int) -> None:
    """Mount a hugetlbfs with ``page_size`` bytes per page. Usage is bounded by the containers' limits."""
    syscalls.mount("nodev", str(path), "hugetlbfs", options=f"pagesize={page_size},mode=0777")


def unmount(path: Path) -> None:
    """Unmount lazily, since an exiting container may still use the mount."""
    syscalls.unmount_lazily(str(path), syscalls.UMOUNT_NOFOLLOW)


def unmount_below(path: Path) -> None:
    """Unmount everything at or below a path. Propagation can remove several entries at once, so each is listed anew."""
    while mounts := below(path):
        unmount(mounts[-1])


async def remove_tree(path: Path) -> None:
    """Unmount everything below a directory, then remove it. Both wait for the kernel, so they run in a thread."""
    await asyncio.to_thread(_remove_tree, path)


def _remove_tree(path: Path) -> None:
    unmount_below(path)
    try:
        trees.remove(path)
    except OSError as error:
        log.warning("cannot remove %s: %s", path, error)
