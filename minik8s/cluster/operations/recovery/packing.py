"""Turns a cluster's files into the bytes of a tar archive, with owners, modes, links and extended attributes.

A symlink that a pod may have made is stored as a link, since its target means something else on the host. The holes of
a pod's file are not read, and are stored in GNU tar's sparse format 1.0. :mod:`.archive` extracts the result.
"""

import errno
import itertools
import os
import stat
import tarfile
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.recovery.archive import NANOSECONDS, XATTR, is_pod_data, is_structure
from minik8s.cluster.state.inventory import classify
from minik8s.images import layout
from minik8s.images.tarentries import MAX_HEADER

#: What follows the last entry.
END = bytes(tarfile.RECORDSIZE)
_CHUNK_BYTES = 1 << 20
_STAT_BLOCK_BYTES = 512
#: So many offsets and lengths, of up to 20 characters each, fit into a sparse map that can be restored.
_MAX_EXTENTS = MAX_HEADER // 48
_TYPES = {
    stat.S_IFREG: tarfile.REGTYPE,
    stat.S_IFDIR: tarfile.DIRTYPE,
    stat.S_IFLNK: tarfile.SYMTYPE,
    stat.S_IFIFO: tarfile.FIFOTYPE,
    stat.S_IFCHR: tarfile.CHRTYPE,
    stat.S_IFBLK: tarfile.BLKTYPE,
}


def walk(root: Path, name: str, is_wanted: Callable[[str], bool]) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the wanted names at and below ``root/name`` with their status, each directory before its contents."""

    def is_listed(name: str) -> bool:
        # A layer that has gone with the user's image cache will be pulled again.
        is_lost_layer = os.path.dirname(name) == layout.CLUSTER_LAYERS and not (root / name).exists()
        return not is_lost_layer and is_wanted(name)

    pending = [(name, os.stat(root / name, follow_symlinks=is_structure(name)))] if is_listed(name) else []
    while pending:
        name, status = pending.pop()
        yield name, status
        if not stat.S_ISDIR(status.st_mode):
            continue
        folder = _open(root / name, name, status)
        try:
            for entry in sorted(os.listdir(folder), reverse=True):
                if is_listed(inner := f"{name}/{entry}"):
                    pending.append((inner, os.stat(entry, dir_fd=folder, follow_symlinks=is_structure(inner))))
        except OSError as error:
            error.filename = str(root / name / error.filename) if isinstance(error.filename, str) else str(root / name)
            raise
        finally:
            os.close(folder)


def estimated_bytes(status: os.stat_result) -> int:
    """Return about how many bytes an entry has, with its headers and padding."""
    return min(status.st_size, status.st_blocks * _STAT_BLOCK_BYTES) + 4 * tarfile.BLOCKSIZE


def _open(path: Path, name: str, listed: os.stat_result) -> int:
    """Open what :func:`walk` has found. Raises OSError if a pod has since put a link in its place, or in a parent's."""
    if is_structure(name):
        return os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW)
    _, is_within = classify(name)
    if is_within and not os.path.samestat(os.fstat(descriptor), listed):
        os.close(descriptor)
        raise OSError(errno.ESTALE, "it was replaced while it was being saved; try again", str(path))
    return descriptor


class Packer:
    """Packs the entries of one archive, in their order. It remembers the files that have several names."""

    def __init__(self) -> None:
        self._first_names: dict[tuple[int, int], str] = {}

    def pack(self, path: Path, name: str, status: os.stat_result) -> Iterator[bytes]:
        """Yield the bytes of one entry. A socket, which only its program can make, has none."""
        if stat.S_IFMT(status.st_mode) not in _TYPES:
            return
        if is_structure(name):
            path = path.resolve()
        if not stat.S_ISREG(status.st_mode):
            yield _encoded(_header(path, name, status), path)
            return
        descriptor = _open(path, name, status)
        try:
            yield from self._pack_file(descriptor, path, name)
        finally:
            os.close(descriptor)

    def _pack_file(self, descriptor: int, path: Path, name: str) -> Iterator[bytes]:
        status = os.fstat(descriptor)  # a component may have replaced its file since the listing
        entry = _header(path, name, status)
        inode = (status.st_dev, status.st_ino)
        if status.st_nlink > 1 and (first := self._first_names.setdefault(inode, name)) != name:
            entry.type = tarfile.LNKTYPE
            entry.linkname = first
            yield _encoded(entry, path)
            return
        extents = [(0, status.st_size)]
        sparse_map = b""
        if status.st_blocks * _STAT_BLOCK_BYTES < status.st_size and is_pod_data(name):
            extents = _extents(descriptor, status.st_size)
            sparse_map = b"".join(b"%d\n" % number for number in (len(extents), *itertools.chain(*extents)))
            sparse_map += bytes(-len(sparse_map) % tarfile.BLOCKSIZE)
            fields = {"major": "1", "minor": "0", "realsize": str(status.st_size)}
            entry.pax_headers = {**entry.pax_headers, **{f"GNU.sparse.{key}": value for key, value in fields.items()}}
        entry.size = len(sparse_map) + sum(length for _, length in extents)
        yield _encoded(entry, path) + sparse_map
        for offset, length in extents:
            end = offset + length
            while offset < end:
                chunk = os.pread(descriptor, min(_CHUNK_BYTES, end - offset), offset)
                if not chunk:
                    raise OSError(errno.ESTALE, "it was truncated while it was being saved; try again", str(path))
                offset += len(chunk)
                yield chunk
        yield bytes(-entry.size % tarfile.BLOCKSIZE)


def _extents(descriptor: int, size: int) -> list[tuple[int, int]]:
    """Return the offsets and lengths of a file's data, and last an empty extent at its end, as GNU tar needs.

    If there are too many, the smallest holes count as data.
    """
    holes = []
    position = 0
    while position < size:
        try:
            data = min(os.lseek(descriptor, position, os.SEEK_DATA), size)
        except OSError as error:
            if error.errno != errno.ENXIO:  # there is no more data
                raise
            data = size
        if data > position:
            holes.append((position, data))
        position = os.lseek(descriptor, data, os.SEEK_HOLE) if data < size else size
    largest = sorted(sorted(holes, key=lambda hole: hole[0] - hole[1])[:_MAX_EXTENTS])
    bounds = [0, *itertools.chain(*largest), size]
    extents = [(start, end - start) for start, end in itertools.batched(bounds, 2, strict=True) if end > start]
    return [*extents, (size, 0)]


def _header(path: Path, name: str, status: os.stat_result) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type = _TYPES[stat.S_IFMT(status.st_mode)]
    entry.mode = stat.S_IMODE(status.st_mode)
    entry.uid = status.st_uid
    entry.gid = status.st_gid
    entry.mtime = int(status.st_mtime)
    if entry.issym():
        entry.linkname = os.readlink(path)
    elif entry.ischr() or entry.isblk():
        entry.devmajor = os.major(status.st_rdev)
        entry.devminor = os.minor(status.st_rdev)
    headers = {XATTR + key: value.decode(errors="surrogateescape") for key, value in _attributes(path)}
    entry.pax_headers = headers | {"mtime": f"{Decimal(status.st_mtime_ns) / NANOSECONDS:f}"}
    return entry


def _encoded(entry: tarfile.TarInfo, path: Path) -> bytes:
    header = entry.tobuf(tarfile.PAX_FORMAT)
    if len(header) > MAX_HEADER:  # it could not be restored
        raise ClusterError(f"{path} has more than {MAX_HEADER >> 20} MiB of extended attributes: remove some")
    return header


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
