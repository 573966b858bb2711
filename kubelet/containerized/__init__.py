"""Gives a kubelet that runs in a container of its own engine, as under Compose, the engine's view of the files.

The engine resolves every mount source on its host. So:

- The root directory is one shared mount, at the same path for both (:mod:`.rootdir`). A tmpfs that the kubelet mounts
  there reaches the engine, and outlives the kubelet's container.
- The kubelet checks and creates any other path, such as a hostPath, inside :func:`on_host`.

The host is the mount namespace of the process that started this container. That needs ``pid: host`` and
CAP_SYS_ADMIN, but nothing of the host's mount propagation, its PID 1 or what serves the engine's socket.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path

from minik8s.kubelet.cri.shim import syscalls

_CLONE_FS = 0x200


def is_enabled() -> bool:
    """Return whether this process runs in a container of the engine that it drives."""
    return bool(os.environ.get("MK8S_CONTAINERIZED"))


def parent_of(pid: int) -> int:
    """Return the pid of a process's parent; 0 if that is outside our PID namespace. Raises OSError."""
    after_name = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2]
    _state, parent, *_ = after_name.split()
    return int(parent)


@cache
def _host_namespace() -> int:
    """Open the mount namespace of the nearest ancestor that has another than ours. Raises OSError."""
    pid = os.getpid()
    while pid := parent_of(pid):
        namespace = f"/proc/{pid}/ns/mnt"
        if not os.path.samefile(namespace, "/proc/thread-self/ns/mnt"):
            return os.open(namespace, os.O_RDONLY)
    raise ProcessLookupError("the engine's processes are not visible: run this container with `pid: host`")


@contextmanager
def on_host() -> Iterator[None]:
    """Resolve this thread's paths on the engine's host while the block runs. Does nothing outside a container.

    The block must not await, import, or start a thread or program: those would get the host's files too.
    """
    with ExitStack() as stack:
        if is_enabled():
            own = os.open("/proc/thread-self/ns/mnt", os.O_RDONLY)
            stack.callback(os.close, own)
            stack.callback(os.chdir, os.getcwd())
            syscalls.unshare(_CLONE_FS)  # setns refuses a thread that shares its root with others
            syscalls.setns(_host_namespace(), syscalls.CLONE_NEWNS)
            stack.callback(syscalls.setns, own, syscalls.CLONE_NEWNS)
        yield
