"""Writes and extracts the files of a backup: a gzipped tar archive with owners, modes, links and extended attributes.

An archive is the user's input. Extraction creates only new files, and only in directories that it has created itself,
so neither a name nor a link can lead out of the target.
"""

import errno
import os
import pickle
import re
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path
from typing import IO

from minik8s.cluster import ClusterError
from minik8s.cluster.state.inventory import Kind, classify
from minik8s.images import layout
from minik8s.images.tarentries import MAX_HEADER
from minik8s.util.linux.privileges import has_root

_XATTR = "SCHILY.xattr."
#: The value of the pax header ``comment`` for a file with holes.
_SPARSE = "sparse"
_BLOCK_BYTES = 4096
_STAT_BLOCK_BYTES = 512
_NANOSECONDS = 10**9
#: Where overlayfs keeps its layers. It reads their ``user`` attributes in a user namespace, and else ``trusted``.
_LAYERS = re.compile(rf"{re.escape(layout.CLUSTER_LAYERS)}/|nodefs/[^/]+/layers/")
#: The errors of setting an owner or attribute that this user or file system cannot have.
_NOT_POSSIBLE = (errno.EPERM, errno.EINVAL, errno.ENOTSUP, errno.EACCES)


class InvalidArchive(Exception):
    """The archive has an entry that no backup has."""


def walk(root: Path, name: str, is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the wanted names at and below ``root/name`` with their status, each directory before its contents."""
    pending = [name]
    while pending:
        name = pending.pop()
        # A layer that has gone with the user's image cache will be pulled again.
        is_lost_layer = os.path.dirname(name) == layout.CLUSTER_LAYERS and not (root / name).exists()
        if is_lost_layer or not is_wanted(name):
            continue
        status = os.stat(root / name, follow_symlinks=_is_structure(name))
        yield name, status
        if stat.S_ISDIR(status.st_mode):
            pending += [f"{name}/{entry}" for entry in sorted(os.listdir(root / name), reverse=True)]


def _is_structure(name: str) -> bool:
    """Return whether a symlink with this name would be the user's way to keep the cluster's data elsewhere."""
    kind, is_within = classify(name)
    return kind is not Kind.FOREIGN and not (kind is Kind.VOLUME and is_within)


def add(archive: tarfile.TarFile, path: Path, name: str) -> None:
    """Add one entry. A socket, which only its program can make, is left out."""
    if _is_structure(name):
        path = path.resolve()
    entry = archive.gettarinfo(path, name)
    if entry is None:
        return
    status = path.lstat()
    attributes = _attributes(path)
    headers = {_XATTR + key: value.decode(errors="surrogateescape") for key, value in attributes}
    headers["mtime"] = f"{Decimal(status.st_mtime_ns) / _NANOSECONDS:f}"
    if status.st_blocks * _STAT_BLOCK_BYTES < entry.size:
        headers["comment"] = _SPARSE
    entry.pax_headers = headers
    if attributes and len(entry.tobuf()) > MAX_HEADER:  # it could not be restored
        raise ClusterError(f"{path} has more than {MAX_HEADER >> 20} MiB of extended attributes: remove some")
    if not entry.isreg():
        archive.addfile(entry)
        return
    with open(path, "rb", opener=lambda file, flags: os.open(file, flags | os.O_NOFOLLOW | os.O_NONBLOCK)) as content:
        archive.addfile(entry, content)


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


def entries(archive: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
    """Yield the remaining entries, with the names that :func:`add` was given."""
    while entry := archive.next():
        if entry.isdir():
            entry.name = entry.name.removesuffix("/")
        if entry.pax_headers.get("hdrcharset") != "BINARY":  # then they are UTF-8, whatever the locale
            entry.name = os.fsencode(entry.name).decode(errors="surrogateescape")
            entry.linkname = os.fsencode(entry.linkname).decode(errors="surrogateescape")
        yield entry


def _copy_with_holes(source: IO[bytes], target: IO[bytes]) -> None:
    while block := source.read(_BLOCK_BYTES):
        if block.count(0) == len(block):
            target.seek(len(block), os.SEEK_CUR)
        else:
            target.write(block)
    target.truncate()


class Extraction:
    """Extracts entries into the empty directory ``root``.

    ``incomplete`` names the entries whose owner, attributes or device could not be made. If a plain user made the
    archive, and so owns ``header``, that user's files become ours: the ID means someone else in a user namespace.
    """

    def __init__(self, archive: tarfile.TarFile, root: Path, header: tarfile.TarInfo) -> None:
        self.incomplete: list[str] = []
        self._archive = archive
        self._root = root
        self._uids = {header.uid: os.geteuid()} if header.uid else {}
        self._gids = {header.gid: os.getegid()} if header.uid else {}
        #: The entries of directories wait on the disk, since each may have large attributes.
        self._waiting = tempfile.TemporaryFile(dir=root)  # noqa: SIM115 - closed by close()
        self._directories: dict[str, int] = {}  # their offsets in that file

    def close(self) -> None:
        self._waiting.close()

    def extract(self, entry: tarfile.TarInfo) -> None:
        self._check(entry)
        path = self._root / entry.name
        if entry.isdir():
            path.mkdir(mode=0o700)
            self._directories[entry.name] = self._waiting.tell()
            pickle.dump(entry, self._waiting)
        elif entry.islnk():
            os.link(self._root / entry.linkname, path)
        else:
            self._create(entry, path)
            if os.path.lexists(path):
                self._set_metadata(entry)

    def finish(self) -> None:
        """Give the directories their modes and times, which would have hindered or not survived filling them."""
        for offset in reversed(self._directories.values()):
            self._waiting.seek(offset)
            self._set_metadata(pickle.load(self._waiting))

    def _is_in_own_directory(self, name: str) -> bool:
        parent, separator, base = name.rpartition("/")
        return base not in ("", ".", "..") and "\0" not in name and (not separator or parent in self._directories)

    def _is_own_file(self, name: str) -> bool:
        return self._is_in_own_directory(name) and (self._root / name).is_file(follow_symlinks=False)

    def _check(self, entry: tarfile.TarInfo) -> None:
        if not self._is_in_own_directory(entry.name):
            raise InvalidArchive(f"{entry.name!r} is not in one of its directories")
        if os.path.lexists(self._root / entry.name):
            raise InvalidArchive(f"duplicate entry {entry.name!r}")
        if entry.islnk() and not self._is_own_file(entry.linkname):
            raise InvalidArchive(f"{entry.name!r} is a link to {entry.linkname!r}, which is not one of its files")
        is_plain = (entry.isreg() and not entry.issparse()) or entry.isdir() or entry.islnk()
        is_special = entry.issym() or entry.isdev()
        if not is_plain and (not is_special or _is_structure(entry.name)):
            raise InvalidArchive(f"{entry.name!r} is neither a file nor a directory")

    def _create(self, entry: tarfile.TarInfo, path: Path) -> None:
        if entry.issym():
            path.symlink_to(entry.linkname)
        elif entry.isfifo():
            os.mkfifo(path)
        elif entry.isdev():
            mode = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
            self._attempt(entry, lambda: os.mknod(path, mode, os.makedev(entry.devmajor, entry.devminor)))
        else:
            content = self._archive.extractfile(entry)
            assert content is not None
            with path.open("xb") as file:
                if entry.pax_headers.get("comment") == _SPARSE:
                    _copy_with_holes(content, file)
                else:
                    shutil.copyfileobj(content, file)

    def _set_metadata(self, entry: tarfile.TarInfo) -> None:
        path = self._root / entry.name
        is_pod_data = classify(entry.name)[0] in (Kind.VOLUME, Kind.FOREIGN)
        if is_pod_data:  # the cluster's own files belong to whoever restores it
            uid = self._uids.get(entry.uid, entry.uid)
            gid = self._gids.get(entry.gid, entry.gid)
            self._attempt(entry, lambda: os.chown(path, uid, gid, follow_symlinks=False))
        mtime = int(Decimal(entry.pax_headers.get("mtime", entry.mtime)) * _NANOSECONDS)
        os.utime(path, ns=(mtime, mtime), follow_symlinks=False)
        if entry.issym():
            return
        for header, value in entry.pax_headers.items():
            if header.startswith(_XATTR) and is_pod_data:
                self._set_attribute(entry, header.removeprefix(_XATTR), os.fsencode(value))
        path.chmod(stat.S_IMODE(entry.mode))

    def _set_attribute(self, entry: tarfile.TarInfo, key: str, value: bytes) -> None:
        if _LAYERS.match(entry.name) and key.startswith(("user.overlay.", "trusted.overlay.")):
            key = f"{'trusted' if has_root() else 'user'}.{key.partition('.')[2]}"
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
