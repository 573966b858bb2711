"""Finds the files below the machine's program directories that not every user may read.

``/usr`` has some 100,000 files, too many to look at for each container. So listings are kept in a file for an hour.
Each directory is listed again when it has changed, as it does with a new file. A file's new mode changes no directory,
so the few that changed last are always listed again, and also the last few below ``/usr/local``. Only
:func:`find` can miss a new mode for that hour.

Run as a program, with the listings' directory and the roots, this prints the result of :func:`survey`, marshalled.
"""

import marshal
import posix
import stat
import sys
import time

LOCAL = "/usr/local"
#: How the name of each file with listings begins.
FILE_PREFIX = "listing-"

#: A directory's change time, and the paths of its subdirectories and of its private files.
type _Listing = tuple[int, list[str], list[str]]
#: The user and group with whose files a directory is listed each time.
type _Owner = tuple[int, int] | None

_PUBLIC_DIRECTORY = stat.S_IROTH | stat.S_IXOTH
_ALWAYS_LISTED = 16
_MAX_AGE_SECONDS = 3600
_SURVEY_MAX_AGE_SECONDS = 86_400
#: Of the directories in which a new application shows, such as ``/usr/src`` and ``/usr/share/shop``, below a root.
_WATCHED_DEPTH = 2
#: What a user namespace shows for every id that it does not map, such as root's.
_OVERFLOW_ID = 65534
_NEVER_CURRENT = -1  # in place of a change time


def find(roots: list[str], cache_directory: str) -> list[str]:
    """Return the private files and the outermost private directories below ``roots``. Links are not followed."""
    return _find(roots, f"{cache_directory}/{FILE_PREFIX}", None)[0]


def find_for_user(roots: list[str], cache_directory: str) -> list[str]:
    """As :func:`find`, for a container that has only this process's user and group, whose files are always looked at.

    The kernel refuses it the private files of others.
    """
    return _find(roots, f"{cache_directory}/{FILE_PREFIX}own-", (posix.geteuid(), posix.getegid()))[0]


def users_own(roots: list[str]) -> list[str]:
    """Return the roots in which this process's user is likely to have files: those it may write, and ``/usr/local``."""
    return [*(root for root in roots if posix.access(root, posix.W_OK)), LOCAL]


def survey(roots: list[str], cache_directory: str) -> tuple[list[str], list[str], dict[str, int]]:
    """As :func:`find_for_user`, but without ``/usr/local``, and with listings that last a day.

    Return the private paths, the directories with files of the user, and the change times of the other directories
    that are most likely to get a private file: those near the top, and those that changed last.
    """
    user, group = (-1 if each == _OVERFLOW_ID else each for each in (posix.geteuid(), posix.getegid()))
    prefix = f"{cache_directory}/{FILE_PREFIX}distribution-"
    private, listings = _find(roots, prefix, (user, group), _SURVEY_MAX_AGE_SECONDS, skipped=LOCAL)
    times = {path: listing[0] for path, listing in listings.items() if listing[0] != _NEVER_CURRENT}
    depth = max(root.count("/") for root in roots) + _WATCHED_DEPTH
    watched = [path for path in times if path.count("/") <= depth] + sorted(times, key=times.__getitem__)[
        -_ALWAYS_LISTED:
    ]
    return private, [path for path in listings if path not in times], {path: times[path] for path in watched}


def find_afresh(roots: list[str]) -> list[str]:
    """As :func:`find`, but look at every file."""
    return sorted(_search(roots, {}, None)[0])


def _find(
    roots: list[str], prefix: str, owner: _Owner, max_age: float = _MAX_AGE_SECONDS, *, skipped: str = ""
) -> tuple[list[str], dict[str, _Listing]]:
    if not roots:
        return [], {}
    cache = prefix + "".join(roots).replace("/", "-")[1:][-200:]
    listed_at, known = _load(cache, max_age)
    by_age = sorted(known, key=lambda path: known[path][0])
    recent = by_age[-_ALWAYS_LISTED:] + [path for path in by_age if _is_local(path)][-_ALWAYS_LISTED:]
    private, listings = _search(roots, {path: known[path] for path in known.keys() - recent}, owner, skipped)
    if listings != known:
        _save(cache, listed_at, listings)
    return sorted(private), listings


def _is_local(path: str) -> bool:
    return f"{path}/".startswith(f"{LOCAL}/")


def _search(
    roots: list[str], known: dict[str, _Listing], owner: _Owner, skipped: str = ""
) -> tuple[set[str], dict[str, _Listing]]:
    """Return the private paths at and below ``roots``, and the present listings by directory."""
    listings: dict[str, _Listing] = {}
    private = set()
    pending = list(roots)
    while pending:
        path = pending.pop()
        if path in listings or path == skipped:  # one root may be inside another
            continue
        try:
            info = posix.lstat(path)
            if not stat.S_ISDIR(info.st_mode):
                continue
            if info.st_mode & _PUBLIC_DIRECTORY != _PUBLIC_DIRECTORY:
                private.add(path)
                continue
            listing = known.get(path)
            if listing is None or listing[0] != info.st_ctime_ns:
                listing = _list(path, info.st_ctime_ns, owner)
        except FileNotFoundError, NotADirectoryError:  # a package is being removed
            continue
        except PermissionError:  # an access control list
            private.add(path)
            continue
        listings[path] = listing
        pending += listing[1]
        private.update(listing[2])
    return private, listings


def _list(directory: str, changed: int, owner: _Owner) -> _Listing:
    directories = []
    private = []
    fd = posix.open(directory, posix.O_RDONLY | posix.O_DIRECTORY | posix.O_CLOEXEC)  # spares a walk for each file
    try:
        for entry in list(posix.scandir(fd)):
            try:
                if entry.is_dir(follow_symlinks=False):
                    directories.append(f"{directory}/{entry.name}")
                elif not entry.is_symlink():
                    info = entry.stat(follow_symlinks=False)
                    if not info.st_mode & stat.S_IROTH:
                        private.append(f"{directory}/{entry.name}")
                    if owner and (info.st_uid == owner[0] or info.st_gid == owner[1]):
                        changed = _NEVER_CURRENT
            except FileNotFoundError:
                continue
    finally:
        posix.close(fd)
    return changed, directories, private


def _load(cache: str, max_age: float) -> tuple[float, dict[str, _Listing]]:
    """Return the time of the oldest listing, and the listings by directory. There are none if they are too old."""
    now = time.time()
    try:
        with open(cache, "rb") as file:
            listed_at, listings = marshal.loads(file.read())
    except OSError, EOFError, ValueError, TypeError:
        return now, {}
    return (listed_at, listings) if 0 <= now - listed_at < max_age else (now, {})


def _save(cache: str, listed_at: float, listings: dict[str, _Listing]) -> None:
    temporary = f"{cache}.{posix.urandom(8).hex()}"
    try:
        with open(temporary, "xb") as file:
            file.write(marshal.dumps((listed_at, listings)))
        posix.rename(temporary, cache)
    except OSError:  # on a full disk, the next search only takes longer
        try:
            posix.unlink(temporary)
        except OSError:
            pass


if __name__ == "__main__":
    sys.stdout.buffer.write(marshal.dumps(survey(sys.argv[2:], sys.argv[1])))
