"""Tries out whether nodes can have files of their own here: a writable layer over the machine's."""

import os
import tempfile
from pathlib import Path

from minik8s.cluster.host import filesystem
from minik8s.util.linux import syscalls
from minik8s.util.linux.privileges import has_root


def obstacle(directory: Path) -> str:
    """Return why a cluster in ``directory`` cannot have such layers; empty if it can. Call in its user namespace."""
    with tempfile.TemporaryDirectory(prefix=".layers-", dir=directory) as scratch:
        try:
            filesystem.in_thread(lambda: _try_layers(Path(scratch).absolute()))
        except OSError as error:
            return f"overlayfs cannot put a writable layer in {directory} on /usr and /etc ({error.strerror})"
    return ""


def _try_layers(scratch: Path) -> None:
    syscalls.unshare(syscalls.CLONE_NEWNS)
    filesystem.mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    for name in ("usr/local" if filesystem.locked_mounts("usr") else "usr", "etc"):
        for part in ("upper", "work", "merged"):
            (scratch / name / part).mkdir(parents=True)
        os.chdir(scratch / name)
        os.setxattr("upper", "trusted.minik8s" if has_root() else "user.minik8s", b"y")
        # Without "volatile", unmounting would wait until the whole file system is synced.
        options = f"lowerdir=/{name},upperdir=upper,workdir=work,index=off,volatile"
        filesystem.mount("overlay", "merged", "overlay", options=options if has_root() else f"{options},userxattr")
        syscalls.unmount_lazily("merged")
