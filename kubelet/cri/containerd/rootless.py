"""Makes containerd's hard-coded paths writable in a rootless cluster, like RootlessKit's ``--copy-up``."""

import os
import tempfile
from pathlib import Path

from minik8s.kubelet.cri.shim import syscalls

_SHIM_SOCKETS = Path("/run/containerd")
_CNI_CACHE = Path("/var/lib/cni")


def prepare() -> None:
    """Make containerd's hard-coded paths writable.

    Call inside the cluster's user and mount namespaces; host files are not changed.
    """
    if _SHIM_SOCKETS.is_symlink():  # the cluster's private /run links to the machine's folder, which is root's
        _SHIM_SOCKETS.unlink()
    if os.access(_CNI_CACHE, os.W_OK) and os.path.ismount(_CNI_CACHE):  # containerd is restarting
        return
    if not _CNI_CACHE.is_dir():
        _copy_up(_CNI_CACHE.parent)
        _CNI_CACHE.mkdir()
    syscalls.mount("tmpfs", str(_CNI_CACHE), "tmpfs", 0, "mode=700")


def _copy_up(folder: Path) -> None:
    """Make ``folder`` writable in this mount namespace without changing the host's files: cover it with a tmpfs into
    which each existing entry is bind-mounted (symlinks are copied).
    """
    stage = tempfile.mkdtemp(dir="/run")
    syscalls.mount("tmpfs", stage, "tmpfs", 0, "mode=755")
    try:
        for entry in list(os.scandir(folder)):
            target = Path(stage, entry.name)
            if entry.is_symlink():
                target.symlink_to(os.readlink(entry.path))
                continue
            if entry.is_dir():
                target.mkdir()
            else:
                target.touch()
            syscalls.mount(entry.path, str(target), "", syscalls.MS_BIND | syscalls.MS_REC)
        syscalls.mount(stage, str(folder), "", syscalls.MS_BIND | syscalls.MS_REC)
    finally:
        syscalls.umount(stage)
        os.rmdir(stage)
