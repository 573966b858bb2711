"""Extracts the files of a backup: a gzipped tar archive with owners, modes, links, holes and extended attributes.

An archive is the user's input. Extraction creates only new files, and only in directories that it has created itself,
so neither a name nor a link can lead out of the target.
"""

import copy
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
from typing import IO, cast

from minik8s.cluster.state.inventory import Kind, classify, may_be_pods_link
from minik8s.images import layout
from minik8s.util.linux.privileges import has_root

#: Format 1 has neither devices nor the files that flags name. Format 2 has zeros in place of holes.
FORMAT = 3
HEADER = "backup.json"
STORE = "store.db"
XATTR = "SCHILY.xattr."
NANOSECONDS = 10**9
#: The value of the pax header ``comment`` for a file with holes, in format 2.
_SPARSE = "sparse"
_BLOCK_BYTES = 4096
_CHUNK_BYTES = 1 << 20
#: Where overlayfs keeps its layers. It reads their ``user`` attributes in a user namespace, and else ``trusted``.
_LAYERS = re.compile(rf"{re.escape(layout.CLUSTER_LAYERS)}/|nodefs/[^/]+/layers/")
#: The errors of setting an owner or attribute that this user or file system cannot have.
_NOT_POSSIBLE = (errno.EPERM, errno.EINVAL, errno.ENOTSUP, errno.EACCES)


class InvalidArchive(Exception):
    """The archive has an entry that no backup has."""


def is_saved(name: str) -> bool:
    return name != "etcd" and classify(name)[0] not in (Kind.LOCAL, Kind.RUNTIME)


def is_pod_data(name: str) -> bool:
    """Return whether a file keeps its owner, attributes and holes. The cluster's own belong to whoever restores it."""
    return classify(name)[0] in (Kind.VOLUME, Kind.FOREIGN)


def is_structure(name: str) -> bool:
    """Return whether a symlink with this name would be the user's way to keep the cluster's data elsewhere."""
    return classify(name)[0] is not Kind.FOREIGN and not may_be_pods_link(name)


def entries(archive: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
    """Yield the remaining entries, with the names that they were packed with."""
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
        is_plain = (
            (entry.isreg() and (is_pod_data(entry.name) or not entry.issparse())) or entry.isdir() or entry.islnk()
        )
        is_special = entry.issym() or entry.isdev()
        if not is_plain and (not is_special or is_structure(entry.name)):
            raise InvalidArchive(f"{entry.name!r} is neither a file nor a directory")

    def _create(self, entry: tarfile.TarInfo, path: Path) -> None:
        if entry.issym():
            path.symlink_to(entry.linkname)
        elif entry.isfifo():
            os.mkfifo(path)
        elif entry.isdev():
            mode = stat.S_IFCHR if entry.ischr() else stat.S_IFBLK
            self._attempt(entry, lambda: os.mknod(path, mode, os.makedev(entry.devmajor, entry.devminor)))
        elif entry.issparse():
            self._create_sparse(entry, path)
        else:
            content = self._archive.extractfile(entry)
            assert content is not None
            with path.open("xb") as file:
                if entry.pax_headers.get("comment") == _SPARSE:
                    _copy_with_holes(content, file)
                else:
                    shutil.copyfileobj(content, file)

    def _create_sparse(self, entry: tarfile.TarInfo, path: Path) -> None:
        extents = cast("list[tuple[int, int]]", entry.sparse)
        stored = copy.copy(entry)  # tarfile would read the holes as zeros
        stored.sparse = None
        stored.size = sum(length for _, length in extents)
        content = self._archive.extractfile(stored)
        assert content is not None
        with path.open("xb") as file:
            for offset, length in extents:
                file.seek(offset)
                for start in range(0, length, _CHUNK_BYTES):
                    file.write(content.read(min(_CHUNK_BYTES, length - start)))
            file.truncate(entry.size)

    def _set_metadata(self, entry: tarfile.TarInfo) -> None:
        path = self._root / entry.name
        if is_pod_data(entry.name):
            uid = self._uids.get(entry.uid, entry.uid)
            gid = self._gids.get(entry.gid, entry.gid)
            self._attempt(entry, lambda: os.chown(path, uid, gid, follow_symlinks=False))
        mtime = int(Decimal(entry.pax_headers.get("mtime", entry.mtime)) * NANOSECONDS)
        os.utime(path, ns=(mtime, mtime), follow_symlinks=False)
        if entry.issym():
            return
        for header, value in entry.pax_headers.items():
            if header.startswith(XATTR) and is_pod_data(entry.name):
                self._set_attribute(entry, header.removeprefix(XATTR), os.fsencode(value))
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
