"""The one way to write state so that it survives a power cut.

:func:`write` and :func:`writing` replace a file, and :func:`publish_tree` puts a directory in place. Each writes under
another name, flushes, renames, and flushes the parent, so a reader finds the old content or the new, and a full disk is
detected before the old content is lost. For many small files, write with ``durable=False`` and call :func:`sync_all`
before acknowledging them.

:func:`save` also writes ``NAME.spare``. If the file is corrupt, :func:`load` renames it to ``NAME.damaged``, logs that,
and uses the backup.
"""

import contextlib
import errno
import itertools
import logging
import os
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from minik8s.util.host import system
from minik8s.util.linux import syscalls

log = logging.getLogger(__name__)


#: The errors of a write to a full disk.
NO_SPACE = (errno.ENOSPC, errno.EDQUOT)
#: Up to this many entries, flushing each is quicker than waiting for what other programs have written to the disk.
_SMALL_TREE = 200


def write(path: Path, data: bytes, *, mode: int = 0o600, durable: bool = True) -> None:
    """Replace ``path`` atomically; with ``durable``, also fsync it so that it survives a crash.

    An fsync takes milliseconds, so skip it for files that no later boot needs. On OSError the old content is
    unchanged.
    """
    with writing(path, mode=mode, durable=durable) as file:
        file.write(data)


@contextlib.contextmanager
def writing(path: Path, *, mode: int = 0o600, durable: bool = True) -> Iterator[BinaryIO]:
    """Yield a new file that replaces ``path`` as in :func:`write` if the block succeeds, and is removed otherwise.

    The OSError of a full disk has ``path`` as its ``filename``.
    """
    new = partial_path(path)
    try:
        with open(new, "w+b", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW, mode)) as file:
            yield file
            file.flush()
            if durable:
                system.sync(file.fileno())
        os.replace(new, path)
    except BaseException as error:
        with contextlib.suppress(OSError):
            new.unlink()
        if isinstance(error, OSError) and error.errno in NO_SPACE and error.filename in (None, new, str(new)):
            error.filename = str(path)
        raise
    if durable:
        sync(path.parent)


def partial_path(path: Path) -> Path:
    """Return the name under which this process writes ``path`` until it is complete."""
    return path.with_name(f".{path.name}.{os.getpid()}")


def publish_tree(new: Path, target: Path, *, durable: bool = True) -> None:
    """Rename the complete directory ``new`` to ``target``, which must be missing or empty and on the same disk."""
    if durable:
        sync_tree(new)
    os.replace(new, target)
    if durable:
        sync(target.parent)


def sync(path: Path) -> None:
    """Flush a file or directory to disk."""
    with _opened(path) as descriptor:
        system.sync(descriptor)


def sync_all(paths: Iterable[Path]) -> None:
    """Flush files and the directories that list them. This is faster than :func:`sync` for each."""
    files = list(paths)
    if hasattr(os, "posix_fadvise"):
        # This starts the write-back of all, so that one commit of the file system's journal covers them.
        for file in files:
            with _opened(file) as descriptor:
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    for path in dict.fromkeys([*files, *(file.parent for file in files)]):
        sync(path)


def sync_tree(directory: Path) -> None:
    """Flush everything below ``directory``. On Linux, a large or unreadable tree is flushed with its whole disk."""
    if os.uname().sysname != "Linux":
        sync_all(_files_and_folders(directory))
        return
    try:
        paths = list(itertools.islice(_files_and_folders(directory), _SMALL_TREE + 1))
        if len(paths) <= _SMALL_TREE:
            sync_all(paths)
            return
    except OSError as error:
        if error.errno not in (errno.EACCES, errno.ENAMETOOLONG):
            raise
    with _opened(directory) as descriptor:
        syscalls.syncfs(descriptor)


def _files_and_folders(directory: Path) -> Iterator[Path]:
    """Yield a directory and its regular files and directories. Other entries are flushed with their directory."""
    pending = [directory]
    while pending:
        folder = pending.pop()
        yield folder
        with os.scandir(folder) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    pending.append(Path(entry.path))
                elif entry.is_file(follow_symlinks=False):
                    yield Path(entry.path)


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def backup_path(path: Path) -> Path:
    return path.with_name(path.name + ".spare")


def _damaged(path: Path) -> Path:
    return path.with_name(path.name + ".damaged")


def save(path: Path, data: bytes, *, durable: bool = True) -> None:
    """Write a file atomically, and then a backup copy. Failing to write the backup is not an error."""
    write(path, data, durable=durable)
    with contextlib.suppress(OSError):
        write(backup_path(path), data, durable=False)


def load[T](path: Path, decode: Callable[[bytes], T]) -> T | None:
    """Decode a file, falling back to its backup if it is missing or corrupt. Return None if neither is usable.

    A ValueError, TypeError, KeyError or AttributeError from ``decode`` marks the file as corrupt. Only the call that
    finds it so restores it. A missing file stays missing until the next :func:`save`, because someone may be deleting
    its directory.
    """
    is_corrupt = False
    for file in (path, backup_path(path)):
        try:
            data = file.read_bytes()
            value = decode(data)
        except FileNotFoundError:
            continue
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            aside = _damaged(file)
            log.error("%s is damaged (%s: %s): renamed to %s", file, type(error).__name__, error, aside.name)
            os.replace(file, aside)
            is_corrupt = True
            continue
        if file != path:
            log.warning("%s: using its backup", path)
            if is_corrupt:
                _restore(path, data)
        return value
    return None


def _restore(path: Path, data: bytes) -> None:
    try:
        write(path, data)
    except OSError:
        with contextlib.suppress(OSError):
            os.replace(backup_path(path), path)  # this needs no free space


def remove(path: Path) -> None:
    """Delete a state file and its backup. The backup goes first, so that a crash cannot resurrect the state."""
    for file in (backup_path(path), path):
        _damaged(file).unlink(missing_ok=True)
        file.unlink(missing_ok=True)
