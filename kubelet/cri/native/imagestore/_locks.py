"""Locks between the processes that work on layers. A lock's file goes with its release, so that none pile up."""

import fcntl
import os
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

from minik8s.componentbase import wait

_POLL_SECONDS = 0.05


def open_lock(path: Path) -> int:
    """Open a file for ``flock``, creating it if needed. Closing the descriptor releases the lock."""
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)


@contextmanager
def held(path: Path, *, blocking: bool = True) -> Iterator[None]:
    """Hold a lock. Unless ``blocking``, raise BlockingIOError if another has it."""
    while True:
        lock = open_lock(path)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX if blocking else fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.fstat(lock).st_nlink:  # or its last holder has removed it meanwhile
                try:
                    yield
                finally:
                    path.unlink(missing_ok=True)
                return
        finally:
            os.close(lock)


@asynccontextmanager
async def held_async(path: Path) -> AsyncIterator[None]:
    """Hold a lock, polling until it is free."""
    with ExitStack() as stack:
        async for _ in wait.AsyncAttempts(None, _POLL_SECONDS):
            with suppress(BlockingIOError):
                stack.enter_context(held(path, blocking=False))
                break
        yield


@contextmanager
def held_directory(directory: Path) -> Iterator[None]:
    """Hold a lock on a directory itself, which needs no room on its disk."""
    lock = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
    finally:
        os.close(lock)
