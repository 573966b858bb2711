"""Files that hold state: replaced whole or not at all, and never believed when they are damaged.

A full disk is noticed before the old content is gone. What must not be lost has a spare beside it (``save``): when a disk,
a crash or a hand has damaged the file, ``load`` puts it aside as ``NAME.damaged``, says so in the log, and goes on with the spare.
"""

import contextlib
import logging
import os
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

log = logging.getLogger(__name__)

_T = TypeVar("_T")


def write(path: Path, data: bytes, *, mode: int = 0o600, durable: bool = True) -> None:
    """Replace ``path``: a reader sees the old or the new content, and so does, when ``durable``, the next boot.

    An fsync takes milliseconds: what no later boot needs does without. Raises OSError, and has changed nothing then.
    """
    new = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        fd = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC | os.O_NOFOLLOW, mode)
        try:
            view = memoryview(data)
            while view:
                view = view[os.write(fd, view) :]
            if durable:
                os.fsync(fd)
        finally:
            os.close(fd)
        os.replace(new, path)
    except BaseException:
        with contextlib.suppress(OSError):
            new.unlink()
        raise
    if durable:
        sync(path.parent)


def sync(path: Path) -> None:
    """Bring a file's content, or a directory's entries, to the disk."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def backup_path(path: Path) -> Path:
    return path.with_name(path.name + ".spare")


def _damaged(path: Path) -> Path:
    return path.with_name(path.name + ".damaged")


def save(path: Path, data: bytes, *, durable: bool = True) -> None:
    """As :func:`write`, with a spare; a disk that has no room for that one is no reason to fail."""
    write(path, data, durable=durable)
    with contextlib.suppress(OSError):
        write(backup_path(path), data, durable=False)


def load(path: Path, decode: Callable[[bytes], _T]) -> _T | None:
    """What ``decode`` makes of the file, or of its spare; None when there is neither.

    ``decode`` raises for a damaged file what Python raises for data of another shape.
    """
    for file in (path, backup_path(path)):
        try:
            data = file.read_bytes()
            found = decode(data)
        except FileNotFoundError:
            continue
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            aside = _damaged(file)
            log.error("%s is damaged (%s: %s): put aside as %s", file, type(error).__name__, error, aside.name)
            os.replace(file, aside)
            continue
        if file != path:
            log.warning("%s: its spare is used instead", path)
            with contextlib.suppress(OSError):
                write(path, data)
        return found
    return None


def remove(path: Path) -> None:
    """The spare first: it must not bring back what was being removed when the machine stopped."""
    for file in (backup_path(path), path):
        _damaged(file).unlink(missing_ok=True)
        file.unlink(missing_ok=True)
