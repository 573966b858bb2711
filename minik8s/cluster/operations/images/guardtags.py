"""The tags that keep an old image in Docker while a build replaces it. Each build has its own, and removes only that.

A tag names its build's start, machine and process, so that a later build can remove one that a killed build has left.
"""

import os
import socket
import time
import zlib

from minik8s.images import layout

#: After this long a guard counts as abandoned, even if we cannot see whether its process runs.
_MAX_AGE_NS = 24 * 3600 * 10**9


def _machine() -> int:
    return zlib.crc32(socket.gethostname().encode())


def new() -> str:
    return f"{layout.GUARD_REPOSITORY}:{time.time_ns()}-{_machine()}-{os.getpid()}"


def is_abandoned(name: str) -> bool:
    """Return whether an image's name is the guard of a build that has ended."""
    repository, _, tag = name.partition(":")
    try:
        started, machine, pid = map(int, tag.split("-"))
    except ValueError:
        return False
    is_old = time.time_ns() - started > _MAX_AGE_NS
    return repository == layout.GUARD_REPOSITORY and (is_old or (machine == _machine() and _has_exited(pid)))


def _has_exited(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False
