"""Updates a volume's files atomically. Upstream: ``AtomicWriter``.

The files live in a timestamped directory (``..2026_11_21_04_23_05.123456789``), ``..data`` is a symlink to it, and
the visible names are symlinks through ``..data``. Replacing that one link replaces every file at once. Mount points
for nested mounts are real files and directories among the visible names, so that an update does not remove them.
"""

import errno
import os
import posixpath
import secrets
import stat
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from minik8s.util.host import trees

_DATA = "..data"
_NEW_DATA = "..data_tmp"
_MAX_PATH = 4096
_MAX_NAME = 255


@dataclass(frozen=True, slots=True)
class File:
    """A file's content and mode. ``user`` is its owner; None means the kubelet's user."""

    data: bytes
    mode: int
    user: int | None = None


type Payload = Mapping[str, File]


def write(directory: Path, payload: Payload, *, group: int | None = None) -> bool:
    """Make ``directory`` contain exactly ``payload`` (relative path -> file), and return whether anything changed.

    ``group`` gets read access to every file, whatever its mode.
    """
    for name in payload:
        _validate_path(name)
    payload = {posixpath.normpath(name): file for name, file in payload.items()}
    if group is not None:
        payload = {name: replace(file, mode=file.mode | 0o440) for name, file in payload.items()}
    data = directory / _DATA
    current = _current(directory)
    if current is not None and _has_payload(current, payload, group):
        _link(directory)  # an earlier write may have stopped short of that
        return False
    new_directory = directory / f"..{time.strftime('%Y_%m_%d_%H_%M_%S', time.gmtime())}.{secrets.randbelow(10**9):09d}"
    new_directory.mkdir(mode=0o755)
    # Keep the setgid bit of a volume with an fsGroup, which the directories below then inherit too.
    new_directory.chmod(0o755 | new_directory.stat().st_mode & stat.S_ISGID)
    try:
        _write_files(new_directory, payload, group)
    except OSError:
        trees.remove(new_directory, ignore_errors=True)  # otherwise each retry would fill the disk further
        raise
    temporary = directory / _NEW_DATA
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(new_directory.name)
    temporary.rename(data)
    _link(directory)
    if current is not None:
        trees.remove(current, ignore_errors=True)
    return True


def is_written(directory: Path) -> bool:
    """Return whether ``directory`` has a whole payload. One on a tmpfs is gone after a reboot."""
    return os.path.exists(directory / _DATA)


def _write_files(new_directory: Path, payload: Payload, group: int | None) -> None:
    for name, file in payload.items():
        path = new_directory / name
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.write_bytes(file.data)
        if group is not None or file.user is not None:
            user = file.user if os.geteuid() == 0 else None  # only root can change the owner
            os.chown(path, -1 if user is None else user, -1 if group is None else group)
        path.chmod(file.mode)


def _validate_path(name: str) -> None:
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
    elif posixpath.normpath(name).startswith(".."):
        problem = "must not start with '..'"
    else:
        return
    raise OSError(errno.EINVAL, f"invalid path: {problem}", name)


def _current(directory: Path) -> Path | None:
    try:
        return directory / os.readlink(directory / _DATA)
    except FileNotFoundError:
        return None


def _has_payload(current: Path, payload: Payload, group: int | None) -> bool:
    present_files = {
        str(Path(folder, name).relative_to(current)) for folder, _, names in os.walk(current) for name in names
    }
    if present_files != set(payload):
        return False
    return all(_has_file(current / name, file, group) for name, file in payload.items())


def _has_file(path: Path, file: File, group: int | None) -> bool:
    info = path.stat()
    has_user = file.user in (None, info.st_uid) or os.geteuid() != 0
    has_group = group in (None, info.st_gid)
    return has_user and has_group and stat.S_IMODE(info.st_mode) == file.mode and path.read_bytes() == file.data


def make_mount_point(directory: Path, relative: Path, *, is_directory: bool) -> None:
    """Create a mount point in the volume ``directory`` that outlasts updates.

    Keys at or around it stay readable for containers that mount nothing there.
    """
    for part in [*reversed(relative.parents[:-1]), relative]:
        path = directory / part
        if path.is_symlink() and not part.parts[0].startswith(".."):
            path.unlink()
        if path.exists():
            continue
        if is_directory or part != relative:
            path.mkdir()
            path.chmod(0o755)
        else:
            path.touch()
    _link(directory)


def sub_path(directory: Path, name: str) -> str:
    """Return the subPath at which the volume ``directory`` has ``name``, bypassing mount points."""
    through_data = f"{_DATA}/{name}"
    is_key = not name.startswith(("/", ".")) and ".." not in name.split("/")
    return through_data if is_key and os.path.exists(directory / through_data) else name


def _link(directory: Path, within: Path = Path()) -> None:
    """Create and remove the visible symlinks in the real directory ``within``: one for each name that the payload has
    there.
    """
    visible = directory / within
    data = directory / _DATA / within
    expected = set(os.listdir(data)) if data.is_dir() else set()
    present = {name for name in os.listdir(visible) if within.parts or not name.startswith("..")}
    for name in expected - present:
        (visible / name).symlink_to("../" * len(within.parts) + f"{_DATA}/{within / name}")
    for name in present:
        entry = visible / name
        if entry.is_symlink():
            if name not in expected:
                entry.unlink()
        elif entry.is_dir():  # a mount point, the parent of one, or a subPath that the payload lacks
            _link(directory, within / name)
        else:
            _copy_key(data / name, entry)


def _copy_key(key: Path, mount_point: Path) -> None:
    """Give a file that is a mount point the content of its key, if any. Replacing the file would detach the mount."""
    content = key.read_bytes() if key.is_file() else b""
    if mount_point.read_bytes() != content:
        mount_point.chmod(mount_point.stat().st_mode | 0o200)
        mount_point.write_bytes(content)
    if key.is_file():
        info = key.stat()
        os.chown(mount_point, info.st_uid, info.st_gid)
        mount_point.chmod(info.st_mode & 0o7777)
