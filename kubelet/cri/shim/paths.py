"""Resolves paths safely below directories that a pod can write to.

A path that is checked and then used by name is racy: a pod can swap a directory for a symlink to the host's root.
Here each component is opened with ``O_NOFOLLOW`` relative to its parent's descriptor, so the walk cannot leave its
starting directory. ``openat2`` does this since Linux 5.6, but our paths are short and this works on every kernel.
"""

import posix
import stat

O_PATH = 0o10000000
_MAX_LINKS = 40
_ELOOP = 40
_EXDEV = 18


def beneath(root: str, path: str, *, make: int | None = None) -> int:
    """Open ``root/path`` with ``O_PATH``; raise ``OSError`` if ``path`` contains a symlink or ``..``.

    With ``make``, missing directories are created with that mode. ``root`` itself is trusted and may contain
    symlinks.
    """
    fd = posix.open(root, O_PATH | posix.O_CLOEXEC)
    for name in path.split("/"):
        if name in ("", "."):
            continue
        parent = fd
        try:
            if name == "..":
                raise OSError(_EXDEV, "it leads out of its volume", path)
            fd = _open(parent, name) if make is None else _open_or_make(parent, name, make)
        finally:
            posix.close(parent)
        if stat.S_ISLNK(posix.fstat(fd).st_mode):
            posix.close(fd)
            raise OSError(_ELOOP, "it became a symbolic link", path)
    return fd


def inside(root: str, path: str, *, make: str = "", make_link_targets: bool = True) -> int:
    """Open ``path`` with ``O_PATH``, resolving symlinks as if ``root`` were ``/``. Safe against concurrent changes.

    With ``make`` (``"directory"`` or ``"file"``), missing components are created, the last one as that type.
    Without ``make_link_targets``, a dangling link raises FileNotFoundError all the same.
    """
    chain = [posix.open(root, O_PATH | posix.O_DIRECTORY | posix.O_CLOEXEC)]
    pending = _names(path)
    own_names = len(pending)  # those of ``path`` itself, which lie below those of links in ``pending``
    links = 0
    try:
        while pending:
            is_from_link = len(pending) > own_names
            name = pending.pop()
            own_names = min(own_names, len(pending))
            if name == "..":
                if len(chain) > 1:
                    posix.close(chain.pop())
                continue
            create_as = "directory" if make and pending else make
            fd = _open_inside(chain[-1], name, "" if is_from_link and not make_link_targets else create_as)
            if not stat.S_ISLNK(posix.fstat(fd).st_mode):
                chain.append(fd)
                continue
            try:
                target = posix.readlink("", dir_fd=fd)
            finally:
                posix.close(fd)
            links += 1
            if links > _MAX_LINKS:
                raise OSError(_ELOOP, f"{path}: too many levels of symbolic links")
            if target.startswith("/"):
                while len(chain) > 1:
                    posix.close(chain.pop())
            pending += _names(target)
        return chain.pop()
    finally:
        for fd in chain:
            posix.close(fd)


def by_descriptor(fd: int) -> str:
    """Return the ``/proc/self/fd`` path of a descriptor, for calls that accept only paths."""
    return f"/proc/self/fd/{fd}"


def _names(path: str) -> list[str]:
    """Split a path into its components, in reverse order for use as a stack."""
    return [name for name in path.split("/") if name not in ("", ".")][::-1]


def _open(parent: int, name: str) -> int:
    return posix.open(name, O_PATH | posix.O_NOFOLLOW | posix.O_CLOEXEC, dir_fd=parent)


def _open_inside(parent: int, name: str, make: str) -> int:
    """Open one path component. If it is missing, first create it as the type ``make``, unless that is empty."""
    try:
        return _open(parent, name)
    except FileNotFoundError:
        if not make:
            raise
    try:
        if make == "directory":
            posix.mkdir(name, 0o755, dir_fd=parent)
        else:
            flags = posix.O_WRONLY | posix.O_CREAT | posix.O_EXCL | posix.O_NOFOLLOW | posix.O_CLOEXEC
            posix.close(posix.open(name, flags, 0o644, dir_fd=parent))
    except FileExistsError:  # created concurrently
        pass
    return _open(parent, name)


def _open_or_make(parent: int, name: str, mode: int) -> int:
    """Open one path component. If it is missing, first create it as a directory with exactly ``mode``."""
    try:
        return _open(parent, name)
    except FileNotFoundError:
        pass
    try:
        posix.mkdir(name, mode, dir_fd=parent)
    except FileExistsError:
        return _open(parent, name)
    # Override the umask. Use a descriptor, since the name may have been swapped.
    directory = posix.open(name, posix.O_RDONLY | posix.O_DIRECTORY | posix.O_NOFOLLOW | posix.O_CLOEXEC, dir_fd=parent)
    try:
        posix.chmod(directory, mode)
    finally:
        posix.close(directory)
    return _open(parent, name)
