"""The directories that hold clusters, and the record that a user has had a cluster, which outlasts its purge.

The record is ``~/.mk8s/.homes``, which lists each ``MK8S_HOME`` that has held one. It does not follow ``$MK8S_HOME``,
because the next terminal may lack that variable. The user who ran sudo gets an empty record. So does the
``MK8S_HOME`` itself if the home directory cannot have one, as in many containers.
"""

import contextlib
import os

#: The directory in ``$MK8S_HOME`` that has the homes of temporary clusters.
TEMPORARY = ".temporary"
#: The directory in ``$MK8S_HOME`` with the clusters that were set aside, each under the time of that.
SET_ASIDE = ".replaced"
#: A cluster's spec, and the copy that :func:`statefile.save` keeps of it.
SPEC_FILES = ("cluster.json", "cluster.json.spare")
_DEFAULT = "~/.mk8s"
_RECORD = ".homes"


def current() -> str:
    """Return the directory that holds all clusters: ``$MK8S_HOME``, by default ``~/.mk8s``."""
    return os.path.abspath(os.path.expanduser(os.environ.get("MK8S_HOME") or _DEFAULT))


def is_temporary(folder: str) -> bool:
    """Return whether this ``MK8S_HOME`` is that of a test or of ``mk8s with``."""
    return os.path.basename(os.path.dirname(folder)) == TEMPORARY


def has_spec(directory: str | os.PathLike[str]) -> bool:
    """Return whether a directory has a cluster's spec, or the spare copy of one."""
    return any(os.path.exists(os.path.join(directory, name)) for name in SPEC_FILES)


def names(folder: str) -> list[str]:
    """List the clusters in an ``MK8S_HOME``, running or not."""
    try:
        return sorted(name for name in os.listdir(folder) if has_spec(f"{folder}/{name}"))
    except OSError:
        return []


def had_cluster() -> bool:
    """Return whether this user, or the one who ran sudo, has had a cluster that was not temporary."""
    folders = [current(), os.path.expanduser(_DEFAULT)]
    if invoker := _sudo_user():
        folders.append(invoker[0])
    for folder in folders:
        if is_closed(folder):
            return True
        with contextlib.suppress(OSError):
            # stored by <= 0.4.0: no record, but the lock file of a cluster outlives its purge.
            if any(name == _RECORD or (name.startswith(".") and name.endswith(".lock")) for name in os.listdir(folder)):
                return True
    return False


def is_closed(folder: str) -> bool:
    """Return whether a directory exists and we may not list it, as after ``sudo -E mk8s up``."""
    return os.path.isdir(folder) and not os.access(folder, os.R_OK | os.X_OK)


def known() -> list[str]:
    """List ``$MK8S_HOME``, and then the other directories in which this user has had a cluster."""
    default = os.path.expanduser(_DEFAULT)
    return list(dict.fromkeys([current(), default, *_recorded(default)]))


def record(root: str) -> None:
    """Record that ``root`` holds a cluster. If we may not write to the home directory, ``root`` gets the record."""
    default = os.path.expanduser(_DEFAULT)
    recorded = _recorded(default)
    has_record = root in recorded
    with contextlib.suppress(OSError):
        is_own_home = os.stat(os.path.dirname(default)).st_uid == os.geteuid()  # sudo may have kept $HOME
        if is_own_home and not has_record:
            from pathlib import Path  # noqa: PLC0415

            from minik8s.util.host import statefile  # noqa: PLC0415

            os.makedirs(default, mode=0o700, exist_ok=True)
            lines = [*filter(os.path.isdir, recorded), root, ""]
            statefile.write(Path(default, _RECORD), os.fsencode("\n".join(lines)), durable=False)
            has_record = True
    if not has_record:
        with contextlib.suppress(OSError):
            os.close(os.open(os.path.join(root, _RECORD), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
    if invoker := _sudo_user():
        with contextlib.suppress(OSError):
            _create_for(*invoker)


def _recorded(folder: str) -> list[str]:
    try:
        with open(os.path.join(folder, _RECORD), "rb") as file:
            return os.fsdecode(file.read()).splitlines()
    except OSError:
        return []


def _sudo_user() -> tuple[str, int, int] | None:
    """Return the ``~/.mk8s``, uid and gid of the user who ran sudo."""
    uid = os.environ.get("SUDO_UID", "")
    if not uid.isdecimal() or os.geteuid() != 0:
        return None
    import pwd  # noqa: PLC0415

    try:
        user = pwd.getpwuid(int(uid))
    except KeyError:
        return None
    return os.path.join(user.pw_dir, ".mk8s"), user.pw_uid, user.pw_gid


def _create_for(folder: str, uid: int, gid: int) -> None:
    """Create an empty record that belongs to another user. Follows none of their links, and overwrites nothing."""
    with contextlib.suppress(FileExistsError):
        os.mkdir(folder, 0o700)
        os.chown(folder, uid, gid, follow_symlinks=False)
    with contextlib.ExitStack() as descriptors:
        directory = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        descriptors.callback(os.close, directory)
        file = os.open(_RECORD, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=directory)
        descriptors.callback(os.close, file)
        os.fchown(file, uid, gid)
