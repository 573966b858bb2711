"""Shares the mounts below a containerized kubelet's root directory with the engine's host, and removes them again."""

import os
from pathlib import Path

from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.volumes import mounting


def share(root: Path) -> None:
    """Make ``root`` a peer of the host's mount at that path, with all that an earlier kubelet mounted below it.

    Raises OSError, also if the host has another directory there.
    """
    root.mkdir(mode=0o750, parents=True, exist_ok=True)
    ours = root.stat()
    with on_host():
        if not root.exists() or not os.path.samestat(root.stat(), ours):
            raise FileNotFoundError(f"{root} is not the directory that the engine's host has at that path")
        mounting.share(root.resolve())
        tree = syscalls.open_tree(str(root))
    try:
        syscalls.move_mount(tree, str(root))
    finally:
        os.close(tree)


def release(root: Path) -> None:
    """Unmount all that a stopped node has mounted on the host. Until then the engine cannot delete its volume."""
    with on_host():
        mounting.unmount_below(root.resolve())
