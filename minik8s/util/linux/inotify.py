"""Opens inotify instances. Each user has a limited number of them, which editors and sync tools may use up."""

import ctypes
import errno
import os
from pathlib import Path

#: The sysctl whose limit each error of :func:`watch` means. EMFILE does not mean ``ulimit -n`` here, as a rule.
LIMITS = {errno.EMFILE: "fs.inotify.max_user_instances", errno.ENOSPC: "fs.inotify.max_user_watches"}


def watch(directory: Path, mask: int) -> int:
    """Return a non-blocking descriptor that has the directory's events. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    descriptor: int = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    if descriptor >= 0 and libc.inotify_add_watch(descriptor, os.fsencode(directory), mask) >= 0:
        return descriptor
    number = ctypes.get_errno()
    if descriptor >= 0:
        os.close(descriptor)
    raise OSError(number, os.strerror(number))
