"""Atomic writes of state files, with a backup copy against corruption.

A full disk is detected before the old content is lost. :func:`save` also writes ``NAME.spare``. If the file is
corrupt, :func:`load` renames it to ``NAME.damaged``, logs that, and uses the backup.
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
    """Replace ``path`` atomically; with ``durable``, also fsync it so that it survives a crash.

    An fsync takes milliseconds, so skip it for files that no later boot needs. On OSError the old content is
    unchanged.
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
    """Flush a file or directory to disk."""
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
    """Write a file atomically, and then a backup copy. Failing to write the backup is not an error."""
    write(path, data, durable=durable)
    with contextlib.suppress(OSError):
        write(backup_path(path), data, durable=False)


def load(path: Path, decode: Callable[[bytes], _T]) -> _T | None:
    """Decode a file, falling back to its backup if it is missing or corrupt. Return None if neither is usable.

    A ValueError, TypeError, KeyError or AttributeError from ``decode`` marks the file as corrupt.
    """
    for file in (path, backup_path(path)):
        try:
            data = file.read_bytes()
            found = decode(data)
        except FileNotFoundError:
            continue
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            aside = _damaged(file)
            log.error("%s is damaged (%s: %s): renamed to %s", file, type(error).__name__, error, aside.name)
            os.replace(file, aside)
            continue
        if file != path:
            log.warning("%s: using its backup", path)
            with contextlib.suppress(OSError):
                write(path, data)
        return found
    return None


def remove(path: Path) -> None:
    """Delete a state file and its backup. The backup goes first, so that a crash in between cannot resurrect the state."""
    for file in (backup_path(path), path):
        _damaged(file).unlink(missing_ok=True)
        file.unlink(missing_ok=True)
