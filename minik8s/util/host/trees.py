"""The one way to remove a directory tree, whatever its depth and modes, and also on a full disk."""

import errno
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

_OPEN_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


class _Level(NamedTuple):
    """A directory on the way down, with its subdirectories that are still to be removed."""

    name: str
    status: os.stat_result
    pending: list[str]


def remove(path: Path | str, *, ignore_errors: bool = False) -> None:
    """Remove a directory tree, if it exists. Remove all that can be, and then raise the first ``OSError``.

    Symlinks are never followed, and a mount point below ``path`` is not entered. The files of a plain user's pods have
    other owners: call this in the cluster's user namespace, where they are ours.
    """
    removal = _Removal(os.fspath(path))
    removal.attempt(removal.run)
    if removal.error and not ignore_errors:
        raise removal.error


class _Removal:
    """A walk with one open directory, which returns through ``..``. Neither stack nor paths grow with the depth."""

    def __init__(self, path: str) -> None:
        self.error: OSError | None = None
        self._path = path
        self._levels: list[_Level] = []
        self._folder: int | None = None

    def attempt(self, step: Callable[..., None], *names: str) -> None:
        try:
            step(*names)
        except FileNotFoundError:  # a concurrent removal
            pass
        except OSError as error:
            if self.error is None:
                error.filename = os.path.join(self._path, *(level.name for level in self._levels[1:]), *names)
                self.error = error

    def run(self) -> None:
        try:
            self._enter(self._path)
            while len(self._levels) > 1 or self._levels[0].pending:
                if pending := self._levels[-1].pending:
                    self.attempt(self._remove_or_enter, pending.pop())
                else:
                    self.attempt(self._remove_empty, self._leave())
        finally:
            if self._folder is not None:
                os.close(self._folder)
        os.rmdir(self._path)

    def _remove_empty(self, name: str) -> None:
        os.rmdir(name, dir_fd=self._folder)

    def _unlink(self, name: str) -> None:
        os.unlink(name, dir_fd=self._folder)

    def _remove_or_enter(self, name: str) -> None:
        try:
            self._remove_empty(name)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):  # a mount point gives EBUSY
                raise
            self._enter(name)

    def _enter(self, name: str) -> None:
        """Go into a directory, and unlink its files."""
        try:
            self._open(name)
        except PermissionError:  # overlayfs leaves a directory of mode 000; a symlink gives another error
            os.chmod(name, 0o700, dir_fd=self._folder)
            self._open(name)
        assert self._folder is not None
        level = _Level(name, os.fstat(self._folder), [])
        self._levels.append(level)
        if level.status.st_mode & 0o700 != 0o700:
            with suppress(PermissionError):  # another user's may still be open to us
                os.fchmod(self._folder, 0o700)
        with os.scandir(self._folder) as entries:
            listing = [(entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries]
        for entry, is_folder in listing:
            if is_folder:
                level.pending.append(entry)
            else:
                self.attempt(self._unlink, entry)

    def _leave(self) -> str:
        """Go back to the parent directory, and return the name of the one that was left."""
        self._open("..")
        assert self._folder is not None
        if not os.path.samestat(os.fstat(self._folder), self._levels[-2].status):
            raise OSError(errno.EBUSY, "it was moved while it was being removed")
        return self._levels.pop().name

    def _open(self, name: str) -> None:
        folder = os.open(name, _OPEN_DIRECTORY, dir_fd=self._folder)
        if self._folder is not None:
            os.close(self._folder)
        self._folder = folder
