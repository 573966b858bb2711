"""Creates a mount namespace that can be kept alive by mounting it.

The kernel mounts only a namespace that is newer than the caller's, and tells that by their ids. From Linux 6.18, each
CPU has a range of ids of its own, so a new namespace can have the lower one.
"""

import errno
import fcntl
import os
import sys

from minik8s.util.linux import syscalls

_NS_GET_MNTNS_ID = 0x8008B705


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
