"""Provides a Python executable for the shim that containers cannot overwrite through ``/proc/self/exe``.

A process that enters a container is the host's interpreter until it execs, and an image can make it exec itself
(CVE-2019-5736). So it starts from a detached read-only mount of its directory or, if that is unavailable and the
file is writable by us, from a sealed copy in memory.
"""

import fcntl
import os
import shutil
import sys

from minik8s.kubelet.cri.shim import syscalls

# From linux/fcntl.h: conda's and uv's Pythons lack the names.
_F_ADD_SEALS = 1033
_SEALS = 0b1111  # F_SEAL_SEAL, F_SEAL_SHRINK, F_SEAL_GROW, F_SEAL_WRITE


def libraries() -> str:
    """Return the Python installation's ``lib`` directory.

    An interpreter started from the path that :func:`sealed` returns cannot find that directory relative to its own
    executable.
    """
    return os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(sys.executable))), "lib")


def sealed() -> tuple[str, int]:
    """Return the path of a write-protected interpreter, and a descriptor to close after starting it (or -1)."""
    path = os.path.realpath(sys.executable)
    directory, name = os.path.split(path)
    view = _readonly_view(directory)
    if view >= 0:
        return f"/proc/self/fd/{view}/{name}", view
    if os.stat(path).st_uid != os.geteuid() and not os.access(path, os.W_OK):
        return path, -1
    copy = syscalls.memfd_create(name, syscalls.MFD_CLOEXEC | syscalls.MFD_ALLOW_SEALING)
    with open(path, "rb") as source, open(copy, "wb", closefd=False) as target:
        shutil.copyfileobj(source, target)
    fcntl.fcntl(copy, _F_ADD_SEALS, _SEALS)
    return f"/proc/self/fd/{copy}", copy


def _readonly_view(directory: str) -> int:
    """Return a descriptor for a detached read-only mount of ``directory``; -1 without root or before Linux 5.12."""
    try:
        tree = syscalls.open_tree(directory, recursive=False)
    except OSError:
        return -1
    try:
        syscalls.make_readonly(tree)
    except OSError:
        os.close(tree)
        return -1
    return tree
