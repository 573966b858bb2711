"""The Python that the runtime's small processes run: one that no container can change through ``/proc/self/exe``.

Whoever enters a container is the host's interpreter until it execs, and an image may have it exec itself (CVE-2019-5736). So it
is started from a read-only view of its directory, which no mount namespace holds, or, where the kernel makes none for us, as a
copy in memory if the file is ours to change.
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
    """Where it looks for its own library when that is beside it: from the view or copy the way there is lost."""
    return os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(sys.executable))), "lib")


def sealed() -> tuple[str, int]:
    """``(a path to start it by, the descriptor to close afterwards or -1)``."""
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
    """-1 for who is not root, and before Linux 5.12."""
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
