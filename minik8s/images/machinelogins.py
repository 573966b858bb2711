"""Lets the kubelet of a node that has files of its own read the user's Docker logins on the machine.

Whatever is mounted on the node, a ``hostPath`` reaches too. So the logins are not there. The kubelet inherits a
descriptor of the machine's mount namespace instead, which is of no use without ``CAP_SYS_ADMIN``, and a thread enters
that for each read. A later ``docker login`` therefore counts, and a ``config.json`` that is a link works.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minik8s.util.linux import syscalls

#: The descriptor, a colon, and the file's path on the machine.
_VARIABLE = "MK8S_MACHINE_LOGINS"
_namespace = -1
_file: Path | None = None


def offer(file: Path) -> dict[str, str]:
    """Return the variables that give ``file`` to a kubelet that this process executes. Call on the machine."""
    descriptor = os.open("/proc/self/ns/mnt", os.O_RDONLY)
    os.set_inheritable(descriptor, True)
    return {_VARIABLE: f"{descriptor}:{file}"}


def accept() -> None:
    """Take what :func:`offer` has left, if anything, so that no child inherits it. Call before starting one."""
    global _namespace, _file
    if offered := os.environ.pop(_VARIABLE, ""):
        descriptor, _, path = offered.partition(":")
        _namespace = int(descriptor)
        _file = Path(path)
        os.set_inheritable(_namespace, False)


def file() -> Path | None:
    """Return the path of the logins on the machine, if this kubelet has accepted any."""
    return _file


def read(path: Path) -> bytes:
    """Return the content of a file of the machine. Raises OSError."""

    def enter_and_read() -> bytes:
        syscalls.unshare(syscalls.CLONE_FS)  # threads share their root directory otherwise
        syscalls.setns(_namespace, syscalls.CLONE_NEWNS)
        return path.read_bytes()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_read).result()
