"""Writes and extracts the files of a backup: a gzipped tar archive with owners, modes, links and extended attributes.

An archive is the user's input. Extraction creates only new files, and only in directories that it has created itself,
so neither a name nor a link can lead out of the target.
"""

import errno
import os
import shutil
import stat
import tarfile
from collections.abc import Callable, Iterator
from pathlib import Path

_XATTR = "SCHILY.xattr."
#: ``nodes/NODE/local-volumes/VOLUME``. Down to here a link is the user's way to keep data elsewhere, and is followed.
_STRUCTURE_DEPTH = 4
#: The errors of setting an owner or attribute that this user or file system cannot have.
_NOT_POSSIBLE = (errno.EPERM, errno.EINVAL, errno.ENOTSUP, errno.EACCES)


class InvalidArchive(Exception):
    """The archive has an entry that no backup has."""


def walk(root: Path, name: str, is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the wanted names at and below ``root/name`` with their status, each directory before its contents."""
    pending = [name]
    while pending:
        name = pending.pop()
        if not is_wanted(name):
            continue
        status = os.stat(root / name, follow_symlinks=_is_structure(name))
        yield name, status
        if stat.S_ISDIR(status.st_mode):
            pending += [f"{name}/{entry}" for entry in sorted(os.listdir(root / name), reverse=True)]


def _is_structure(name: str) -> bool:
    return name.count("/") < _STRUCTURE_DEPTH


def add(archive: tarfile.TarFile, path: Path, name: str) -> None:
    """Add one entry. Sockets and devices, which only their program can make, are left out, except whiteouts."""
    if _is_structure(name):
        path = path.resolve()
    entry = archive.gettarinfo(path, name)
    if entry is None or entry.isblk() or (entry.ischr() and not _is_whiteout(entry)):
        return
    entry.pax_headers = {_XATTR + key: value.decode(errors="surrogateescape") for key, value in _attributes(path)}
    if not entry.isreg():
        archive.addfile(entry)
        return
    with open(path, "rb", opener=lambda file, flags: os.open(file, flags | os.O_NOFOLLOW | os.O_NONBLOCK)) as content:
        archive.addfile(entry, content)


def _is_whiteout(entry: tarfile.TarInfo) -> bool:
    """Return whether the entry is the device by which overlayfs marks a deleted file."""
    return entry.ischr() and (entry.devmajor, entry.devminor) == (0, 0)


def _attributes(path: Path) -> list[tuple[str, bytes]]:
    if not hasattr(os, "listxattr"):
        return []
    try:
        keys = os.listxattr(path, follow_symlinks=False)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return []
    return [(key, os.getxattr(path, key, follow_symlinks=False)) for key in keys if key != "security.selinux"]


class Extraction:
    """Extracts entries into the empty directory ``root``.

    ``incomplete`` names the entries whose owner or extended attributes could not be set. If a plain user made the
    archive, and so owns ``header``, that user's files become ours: the ID means someone else in a user namespace.
    """

    def __init__(self, archive: tarfile.TarFile, root: Path, header: tarfile.TarInfo) -> None:
        self.incomplete: list[str] = []
        self._archive = archive
        self._root = root
        self._uids = {header.uid: os.geteuid()} if header.uid else {}
        self._gids = {header.gid: os.getegid()} if header.uid else {}
        self._directories: dict[str, tarfile.TarInfo] = {}
        self._files: set[str] = set()

    def extract(self, entry: tarfile.TarInfo) -> None:
        self._check(entry)
        path = self._root / entry.name
        if entry.isdir():
            path.mkdir(mode=0o700)
            self._directories[entry.name] = entry
        elif entry.islnk():
            os.link(self._root / entry.linkname, path)
        else:
            self._create(entry, path)
            self._set_metadata(entry)

    def finish(self) -> None:
        """Give the directories their modes and times, which would have hindered or not survived filling them."""
        for entry in reversed(self._directories.values()):
            self._set_metadata(entry)

    def _check(self, entry: tarfile.TarInfo) -> None:
        parent, separator, base = entry.name.rpartition("/")
        has_valid_name = base not in ("", ".", "..") and "\0" not in entry.name
        has_known_parent = not separator or parent in self._directories
        if not has_valid_name or not has_known_parent:
            raise InvalidArchive(f"{entry.name!r} is not in one of its directories")
        if os.path.lexists(self._root / entry.name):
            raise InvalidArchive(f"duplicate entry {entry.name!r}")
        if entry.islnk() and entry.linkname not in self._files:
            raise InvalidArchive(f"{entry.name!r} is a link to {entry.linkname!r}, which is not one of its files")
        is_plain = entry.isreg() or entry.isdir() or entry.islnk()
        is_special = entry.issym() or entry.isfifo() or _is_whiteout(entry)
        if not is_plain and (not is_special or _is_structure(entry.name)):
            raise InvalidArchive(f"{entry.name!r} is neither a file nor a directory")

    def _create(self, entry: tarfile.TarInfo, path: Path) -> None:
        if entry.issym():
            path.symlink_to(entry.linkname)
        elif entry.isfifo():
            os.mkfifo(path)
        elif entry.ischr():
            os.mknod(path, stat.S_IFCHR)
        else:
            content = self._archive.extractfile(entry)
            assert content is not None
            with path.open("xb") as file:
                shutil.copyfileobj(content, file)
        if not entry.issym():
            self._files.add(entry.name)

    def _set_metadata(self, entry: tarfile.TarInfo) -> None:
        path = self._root / entry.name
        is_pod_data = entry.name.startswith("nodes/") and entry.name.count("/") >= _STRUCTURE_DEPTH - 1
        if is_pod_data:  # the cluster's own files belong to whoever restores it
            uid = self._uids.get(entry.uid, entry.uid)
            gid = self._gids.get(entry.gid, entry.gid)
            self._attempt(entry, lambda: os.chown(path, uid, gid, follow_symlinks=False))
        if entry.issym():
            return
        for header, value in entry.pax_headers.items():
            if header.startswith(_XATTR) and is_pod_data:
                self._set_attribute(entry, header.removeprefix(_XATTR), value.encode(errors="surrogateescape"))
        path.chmod(stat.S_IMODE(entry.mode))
        os.utime(path, (entry.mtime, entry.mtime))

    def _set_attribute(self, entry: tarfile.TarInfo, key: str, value: bytes) -> None:
        if hasattr(os, "setxattr"):
            self._attempt(entry, lambda: os.setxattr(self._root / entry.name, key, value))
        else:
            self.incomplete.append(entry.name)

    def _attempt(self, entry: tarfile.TarInfo, change: Callable[[], None]) -> None:
        try:
            change()
        except OSError as error:
            if error.errno not in _NOT_POSSIBLE:
                raise
            self.incomplete.append(entry.name)
