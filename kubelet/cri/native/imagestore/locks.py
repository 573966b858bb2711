"""Locks between the processes that work on layers. A lock's file goes with its release, so that none pile up."""

import fcntl
import os
from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractContextManager, ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

from minik8s.util import wait

_POLL_SECONDS = 0.05


@contextmanager
def locked(path: Path, operation: int = fcntl.LOCK_EX, flags: int = os.O_RDWR | os.O_CREAT) -> Iterator[int]:
    """Open a file, by default creating it, and yield its descriptor under ``flock``. The file stays."""
    lock = os.open(path, flags | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, operation)
        yield lock
    finally:
        os.close(lock)


@contextmanager
def held(path: Path, *, blocking: bool = True) -> Iterator[None]:
    """Hold a lock. Unless ``blocking``, raise BlockingIOError if another has it."""
    while True:
        with locked(path, fcntl.LOCK_EX if blocking else fcntl.LOCK_EX | fcntl.LOCK_NB) as lock:
            if os.fstat(lock).st_nlink:  # or its last holder has removed it meanwhile
                try:
                    yield
                finally:
                    path.unlink(missing_ok=True)
                return


@asynccontextmanager
async def held_async(path: Path) -> AsyncIterator[None]:
    """Hold a lock, polling until it is free."""
    with ExitStack() as stack:
        async for _ in wait.AsyncAttempts(None, _POLL_SECONDS):
            with suppress(BlockingIOError):
                stack.enter_context(held(path, blocking=False))
                break
        yield


def held_directory(directory: Path) -> AbstractContextManager[int]:
    """Hold a lock on a directory itself, which needs no room on its disk."""
    return locked(directory, flags=os.O_RDONLY | os.O_DIRECTORY)
