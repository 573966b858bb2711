"""The store's injectable environment: the clock, the random number generator and the disk's write path.

It is the counterpart of the Kubernetes components' ``util.world``. Connections, listeners and timers go
through the running event loop; to replace those, supply another loop.
"""

import os
import random
import time
from contextvars import ContextVar

from minik8s.util.host import system

_UNRESERVED_BYTES = 16 << 20


class Environment:
    """The real clock, random numbers and disk. A simulation subclasses it, and calls :func:`enter`."""

    #: Whether LMDB commits and directory changes are synced, and LMDB takes locks. A simulated disk decides for itself
    #: what survives a crash.
    durable = True
    random: random.Random = random.SystemRandom()

    def time(self) -> float:
        """Return the wall-clock time in seconds since the epoch."""
        return time.time()

    def monotonic(self) -> float:
        """Return monotonic seconds, which advance at the rate of the event loop's timers."""
        return time.monotonic()

    def allocate(self, fd: int, offset: int, size: int) -> None:
        """Reserve disk space in a file, so that later writes to it need not change its metadata.

        On a nearly full disk, reserve nothing: the database needs that room, and the file grows as it is written.
        """
        disk = os.fstatvfs(fd)
        if disk.f_bavail * disk.f_frsize >= size + _UNRESERVED_BYTES:
            system.allocate(fd, offset, size)

    def write(self, fd: int, data: bytes, offset: int) -> int:
        """Write at an offset of a file without syncing. Return the number of bytes written."""
        return os.pwrite(fd, data, offset)

    def sync(self, fd: int) -> None:
        """Block until everything written to a file is on the disk."""
        system.sync(fd, data_only=True)


_current = ContextVar("store environment", default=Environment())  # noqa: B039 - it has no state
#: Return the environment of the current task: the real system, unless :func:`enter` has set another.
current = _current.get


def enter(environment: Environment) -> None:
    """Make the current task, and the tasks that it starts, use ``environment``."""
    _current.set(environment)
