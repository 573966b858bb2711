"""The one way to edit a file that is the user's, such as a kubeconfig.

Read it within :func:`locked`, and store it with :func:`write`. As in kubectl, the lock is the file ``NAME.lock``, and
the content changes in place. So the file keeps its owner, mode and attributes, and each link to it and each bind mount
of it shows the change. State of our own is replaced instead (:mod:`.statefile`).
"""

import contextlib
import errno
import fcntl
import os
import stat
from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from pathlib import Path

from minik8s.util import wait
from minik8s.util.host import statefile, system

_LOCK_TIMEOUT = 10.0
#: The mode of a lock file on which its creator holds ``flock``. Those of kubectl and kind have mode 0.
_FLOCKED = 0o404

_held: ContextVar[frozenset[str]] = ContextVar("held", default=frozenset())


class EditError(OSError):
    """The file was not changed. The message names it and the cause. A full disk is a plain OSError."""


@contextlib.contextmanager
def locked(*paths: Path | str) -> Iterator[None]:
    """Hold the locks of these files, and of those to which they link. Calls may nest. Raises EditError.

    A file is left out if we cannot create its lock, as in a read-only directory. :func:`write` then refuses it.
    """
    names = {name for path in paths for name in (_entry(path), os.path.realpath(path))}
    with contextlib.ExitStack() as stack:
        stack.callback(_held.set, _held.get())
        for name in sorted(names - _held.get()):
            with _explained(name):
                if _can_lock(name):
                    stack.enter_context(_lock(name))
                    _held.set(_held.get() | {name})
        yield


def write(path: Path, data: bytes) -> None:
    """Set a file's content durably, under its lock. A new file is private. After an OSError, it is unchanged.

    Meanwhile the old content is in ``.NAME.PID``, where it outlasts a power cut.
    """
    with _explained(path):
        target = Path(os.path.realpath(path))
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if target.exists() and not target.is_file():
            raise OSError(errno.EINVAL, "not a regular file")
        with locked(path):
            if _entry(path) not in _held.get():
                raise OSError(errno.EACCES, "its directory is not writable")
            if target.exists():
                _overwrite(path, data)
            else:
                statefile.write(target, data)


def substitute(path: Path, pairs: Iterable[tuple[bytes, bytes]]) -> None:
    """Replace each ``(old, new)`` in a file, and keep the rest of its text. A file without a match is not locked."""
    changes = [(old, new) for old, new in pairs if old != new]
    content = path.read_bytes()
    if not any(old in content for old, _ in changes):
        return
    with locked(path):
        content = path.read_bytes()
        for old, new in changes:
            content = content.replace(old, new)
        write(path, content)


def _overwrite(path: Path, data: bytes) -> None:
    backup = statefile.partial_path(path)
    with open(path, "r+b", buffering=0) as file:
        old = file.readall()
        if data == old:
            return
        statefile.write(backup, old)
        try:
            _fill(file.fileno(), data)
        except BaseException:
            _fill(file.fileno(), old)
            backup.unlink()
            raise
        backup.unlink()


def _fill(descriptor: int, data: bytes) -> None:
    """Write over a file. It is padded with blank lines first, so that a reader never finds it empty or cut short."""
    size = os.fstat(descriptor).st_size
    for offset, rest in ((size, b"\n" * (len(data) - size)), (0, data.ljust(size, b"\n"))):
        os.lseek(descriptor, offset, os.SEEK_SET)
        while rest:
            rest = rest[os.write(descriptor, rest) :]
    os.ftruncate(descriptor, len(data))
    system.sync(descriptor)


@contextlib.contextmanager
def _explained(path: Path | str) -> Iterator[None]:
    try:
        yield
    except EditError:
        raise
    except OSError as error:
        if error.errno in statefile.NO_SPACE:
            error.filename = str(path)
            raise
        raise EditError(f"cannot write {path}: {str(error.strerror).lower()}") from None


def _entry(path: Path | str) -> str:
    """Return the one spelling of a directory entry, which may itself be a symlink."""
    directory, name = os.path.split(path)
    return os.path.join(os.path.realpath(directory), name)


def _can_lock(name: str) -> bool:
    is_special = os.path.exists(name) and not os.path.isfile(name)
    return not is_special and os.access(os.path.dirname(name), os.W_OK | os.X_OK, effective_ids=True)


@contextlib.contextmanager
def _lock(name: str) -> Iterator[None]:
    lock = Path(f"{name}.lock")
    for _ in wait.attempts(_LOCK_TIMEOUT):
        _remove_if_abandoned(lock)
        with contextlib.suppress(FileExistsError):
            descriptor = os.open(lock, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0)
            break
    else:
        raise EditError(f"{name} is locked: if no program is changing it, remove {lock}")
    try:
        with contextlib.suppress(OSError):  # a file system without flock or modes
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            os.fchmod(descriptor, _FLOCKED)
        yield
    finally:
        lock.unlink(missing_ok=True)
        os.close(descriptor)
        with contextlib.suppress(OSError):  # or else a power cut brings the lock back
            statefile.sync(lock.parent)


def _remove_if_abandoned(lock: Path) -> None:
    """Remove a lock of ours whose holder was killed, or lost power. Another program's lock stays."""
    with contextlib.suppress(OSError):
        if stat.S_IMODE(lock.lstat().st_mode) == _FLOCKED:
            with lock.open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                status = os.fstat(file.fileno())
                if stat.S_IMODE(status.st_mode) == _FLOCKED and os.path.samestat(status, lock.lstat()):
                    lock.unlink()
