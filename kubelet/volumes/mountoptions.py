"""Applies a ``local`` PersistentVolume's ``mountOptions``, with a bind mount for each pod, as upstream's plugin does.

A bind mount has no options of a file system, such as ``discard``. Those about access times are left out too.
"""

import os
from collections.abc import Iterable
from pathlib import Path

from minik8s.kubelet.containerized import on_host
from minik8s.util.linux import syscalls

#: Each restriction with the option that lifts it.
_OPPOSITES = {"ro": "rw", "nosuid": "suid", "nodev": "dev", "noexec": "exec", "nosymfollow": "symfollow"}
_ATTRIBUTES = {
    "nosuid": syscalls.MOUNT_ATTR_NOSUID,
    "nodev": syscalls.MOUNT_ATTR_NODEV,
    "noexec": syscalls.MOUNT_ATTR_NOEXEC,
    "nosymfollow": syscalls.MOUNT_ATTR_NOSYMFOLLOW,
}


def restrictions(options: Iterable[str]) -> set[str]:
    """Return the options that restrict a mount. As with ``mount -o``, the later of two opposites counts."""
    positions = {word: position for position, word in enumerate(",".join(options).split(","))}
    return {word for word, opposite in _OPPOSITES.items() if positions.get(word, -1) > positions.get(opposite, -1)}


def bind(source: Path, target: Path, restricted: Iterable[str]) -> None:
    """Mount ``source`` at ``target`` with these restrictions, which do not include ``ro``. Raises OSError."""
    target.mkdir(mode=0o750, parents=True, exist_ok=True)
    with on_host():
        tree = syscalls.open_tree(str(source), recursive=False, action=f"bind {source}")
    try:
        syscalls.restrict(tree, sum(_ATTRIBUTES[word] for word in restricted), action=f"restrict {source}")
        syscalls.move_mount(tree, str(target), action=f"mount on {target}")
    finally:
        os.close(tree)
