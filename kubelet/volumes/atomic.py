"""Updates a volume's files atomically. Upstream: ``AtomicWriter``.

The files live in a timestamped directory (``..2026_11_21_04_23_05.123456789``), ``..data`` is a symlink to it, and
the visible names are symlinks through ``..data``. Replacing that one link replaces every file at once.
"""

import errno
import os
import secrets
import shutil
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

_DATA, _NEW_DATA = "..data", "..data_tmp"
_MAX_PATH, _MAX_NAME = 4096, 255


@dataclass(frozen=True, slots=True)
class File:
    """A file's content and mode. ``user`` is its owner; None means the kubelet's user."""

    data: bytes
    mode: int
    user: int | None = None


Payload = Mapping[str, File]


def write(directory: Path, payload: Payload, *, group: int | None = None) -> bool:
    """Make ``directory`` contain exactly ``payload`` (relative path -> file), and return whether anything changed.

    ``group`` gets read access to every file, whatever its mode.
    """
    for name in payload:
        _check(name)
    if group is not None:
        payload = {name: replace(file, mode=file.mode | 0o440) for name, file in payload.items()}
    data = directory / _DATA
    current = _current(directory)
    if current is not None and _same(current, payload):
        return False
    fresh = directory / f"..{time.strftime('%Y_%m_%d_%H_%M_%S', time.gmtime())}.{secrets.randbelow(10**9):09d}"
    fresh.mkdir(mode=0o755)
    fresh.chmod(0o755)
    try:
        _fill(fresh, payload, group)
    except OSError:
        shutil.rmtree(fresh, ignore_errors=True)  # otherwise each retry would fill the disk further
        raise
    temporary = directory / _NEW_DATA
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(fresh.name)
    temporary.rename(data)
    _link(directory, payload)
    if current is not None:
        shutil.rmtree(current, ignore_errors=True)
    return True


def _fill(fresh: Path, payload: Payload, group: int | None) -> None:
    for name, file in payload.items():
        path = fresh / name
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.write_bytes(file.data)
        if group is not None or file.user is not None:
            user = file.user if os.geteuid() == 0 else None  # only root can change the owner
            os.chown(path, -1 if user is None else user, -1 if group is None else group)
        path.chmod(file.mode)


def _check(name: str) -> None:
    """Raise OSError if a path breaks upstream's rules. The API server's validation is not relied on."""
    parts = name.split("/")
    if name.startswith("/") or not name:
        problem = "must be relative path"
    elif len(name) > _MAX_PATH:
        problem = f"must be less than or equal to {_MAX_PATH} characters"
    elif ".." in parts:
        problem = "must not contain '..'"
    elif any(len(part.encode()) > _MAX_NAME for part in parts):
        problem = f"filenames must be less than or equal to {_MAX_NAME} characters"
    elif name.startswith(".."):
        problem = "must not start with '..'"
    else:
        return
    raise OSError(errno.EINVAL, f"invalid path: {problem}", name)


def _current(directory: Path) -> Path | None:
    try:
        return directory / os.readlink(directory / _DATA)
    except FileNotFoundError:
        return None


def _same(current: Path, payload: Payload) -> bool:
    found = {str(Path(folder, name).relative_to(current)) for folder, _, names in os.walk(current) for name in names}
    if found != set(payload):
        return False
    return all(
        (current / name).read_bytes() == file.data and (current / name).stat().st_mode & 0o7777 == file.mode
        for name, file in payload.items()
    )


def _link(directory: Path, payload: Payload) -> None:
    """Create and remove the visible symlinks: one for each top-level name in the payload."""
    wanted = {name.split("/", 1)[0] for name in payload}
    for name in wanted:
        link = directory / name
        if not link.is_symlink():
            link.symlink_to(f"{_DATA}/{name}")
    for entry in directory.iterdir():
        # Leave directories alone: they were created for a subPath that the payload lacks.
        if entry.is_symlink() and not entry.name.startswith("..") and entry.name not in wanted:
            entry.unlink()
