"""Creates mount namespaces: for a program's private files, and one that can be kept alive by mounting it.

The kernel mounts only a namespace that is newer than the caller's, and tells that by their ids. From Linux 6.18, each
CPU has a range of ids of its own, so a new namespace can have the lower one.
"""

import errno
import fcntl
import os
import sys
from pathlib import Path

from minik8s.util.host import system
from minik8s.util.linux import syscalls

_NS_GET_MNTNS_ID = 0x8008B705


def isolate(*, own_network: bool = False) -> None:
    """Move this process into a mount namespace whose mounts no other sees. Without privileges, that takes a user
    namespace. Raises OSError.
    """
    user = os.geteuid()
    group = os.getegid()
    spaces = syscalls.CLONE_NEWNS | (syscalls.CLONE_NEWNET if own_network else 0)
    try:
        syscalls.unshare(spaces)
    except OSError:
        syscalls.unshare(spaces | syscalls.CLONE_NEWUSER)
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)
    syscalls.make_rslave("/")


def can_isolate() -> bool:
    """Return whether :func:`isolate` works. A child tries it, since a failure halfway cannot be undone."""
    if not system.LINUX:
        return False
    if pid := os.fork():
        return os.waitpid(pid, 0)[1] == 0
    try:
        isolate()
        os._exit(0)
    finally:
        os._exit(1)


def unshare() -> None:
    """Move this thread into a new mount namespace, whose id is above that of its present one. Raises OSError."""
    old_id = _current_id()
    syscalls.unshare(syscalls.CLONE_NEWNS, action="create a mount namespace")
    if old_id is None:
        return
    cpus = os.sched_getaffinity(0)
    try:
        for cpu in cpus:  # the one that numbered the old namespace has only higher ids left
            if (_current_id() or 0) > old_id:
                return
            os.sched_setaffinity(0, {cpu})
            syscalls.unshare(syscalls.CLONE_NEWNS, action="create a mount namespace")
    finally:
        os.sched_setaffinity(0, cpus)


def _current_id() -> int | None:
    """Return the id of this thread's mount namespace, or None on a kernel so old that it numbers them in order."""
    with open("/proc/thread-self/ns/mnt", "rb") as namespace:
        try:
            return int.from_bytes(fcntl.ioctl(namespace, _NS_GET_MNTNS_ID, bytes(8)), sys.byteorder)
        except OSError as error:
            if error.errno not in (errno.ENOTTY, errno.EINVAL):
                raise
            return None
