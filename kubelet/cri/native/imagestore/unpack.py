"""A program that extracts an image layer into a directory for overlayfs.

Usage: ``python -I -S unpack.py BLOB DIR DIFF_ID RESERVE [PATH...]``. The zstd library is looked for in ``PATH``.

It runs as a separate process because the work would block the kubelet's event loop and grow its memory, and because
it can ``chroot``, so that no path or link in the archive leads out of ``DIR``. Whiteouts (``.wh.NAME``) become
overlayfs' character device 0:0, and opaque directories get its xattr. The uncompressed stream must have the digest
``DIFF_ID``. Standard output lists the parent directories that the archive omits, each followed by a NUL (see
:mod:`.parents`). containerd's counterpart is ``pkg/archive/tar.go``.

A few kilobytes can unpack to more than any disk holds, so extraction fails rather than leave less than ``RESERVE``
bytes free. For lack of space, the exit code is ENOSPC.
"""

import ctypes
import errno
import hashlib
import importlib
import io
import os
import posixpath
import queue
import signal
import stat
import struct
import sys
import tarfile
import threading
import zlib
from collections.abc import Iterator
from typing import IO, Any, Self

_XATTR = "SCHILY.xattr."
_IGNORED = ("trusted.", "user.overlay.")  # xattrs that instruct overlayfs or the administrator's tools
_OWNER = "user.overlay.mk8s.owner"  # see _owners.py
# Long names and attributes of the entry that follows, which tarfile holds in memory.
_HEADERS = (
    tarfile.XHDTYPE,
    tarfile.XGLTYPE,
    tarfile.SOLARIS_XHDTYPE,
    tarfile.GNUTYPE_LONGNAME,
    tarfile.GNUTYPE_LONGLINK,
)
#: Name, mode, uid, gid, size, mtime, checksum, type, link target and the name's prefix.
_PLAIN_HEADER = struct.Struct("100s8s8s8s12s12s8sc100s88x155s12x")
_PLAIN_TYPES = (tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE)
_MAX_HEADER = 1 << 20  # bytes
_MAX_IMPLICIT = 32 << 20  # bytes of the names of omitted directories
_MAX_TIME = (1 << 63) // 10**9  # seconds
_ENTRY_BYTES = 4096  # what an empty file or directory takes of a disk, about
_GZIP_MAGIC = b"\x1f\x8b\x08"
#: A stream may also begin with one of the 16 skippable frames (RFC 8878, 3.1.2).
_ZSTD_MAGICS = (b"\x28\xb5\x2f\xfd", *(bytes([0x50 + kind, 0x2A, 0x4D, 0x18]) for kind in range(16)))
_ZSTD_WINDOW_LOG = 29  # 512 MiB, as containerd; the library's default refuses what `zstd --long=28` writes
_GZIP_WINDOW_BITS = 31
_CHUNK = 1 << 18
_CHUNKS_AHEAD = 8
_PR_SET_PDEATHSIG = 1
_PROC_USER_INIT_INO = 0xEFFFFFFD  # the inode of the initial user namespace


class _OverBudget(ValueError):
    errno = errno.ENOSPC


class Budget:
    """A limit on the bytes written; spending more raises ``ValueError``."""

    def __init__(self, size: int, directory: str = "") -> None:
        self._size = size
        self._remaining = size
        self._advice = f": free some space on the disk of {directory}" if directory else ""

    @classmethod
    def of_disk(cls, directory: str, reserve: int) -> "Budget":
        disk = os.statvfs(directory)
        return cls(max(0, disk.f_bavail * disk.f_frsize - reserve), directory)

    def spend(self, size: int) -> None:
        self._remaining -= size
        if self._remaining < 0:
            raise _OverBudget(f"it unpacks to more than the {self._size} bytes that the disk has for it{self._advice}")


class _DiskBudget(Budget):
    """A budget for the disk of ``/``, which other layers are filling at the same time."""

    def __init__(self, directory: str, reserve: int) -> None:
        disk = os.statvfs(directory)
        super().__init__(max(0, disk.f_bavail * disk.f_frsize - reserve), directory)
        self._reserve = reserve
        self._unchecked = 0

    def spend(self, size: int) -> None:
        self._unchecked += size
        if self._unchecked >= _CHUNK:
            self._unchecked = 0
            disk = os.statvfs("/")
            self._remaining = min(self._remaining, disk.f_bavail * disk.f_frsize - self._reserve)
        super().spend(size)


class Hashing:
    """A reader that hashes what goes through it."""

    def __init__(self, source: IO[bytes], budget: Budget) -> None:
        self._source = source
        self._budget = budget
        self.hasher = hashlib.sha256()

    def read(self, size: int = -1) -> bytes:
        data = self._source.read(size)
        self._budget.spend(len(data))
        self.hasher.update(data)
        return data


class _TarStream:
    """A tar stream as a file that seeks forwards, or back into its last read. A thread decompresses and hashes ahead.

    An end marker is appended: some builders omit it, or even the last file's padding.
    """

    def __init__(self, source: Hashing) -> None:
        self._chunks: queue.Queue[bytes | Exception] = queue.Queue(_CHUNKS_AHEAD)
        self._buffer = b""
        self._start = 0  # the buffer's offset in the stream
        self._position = 0
        self._has_ended = False
        self.length = 0  # bytes that have come from the source
        self._reader = threading.Thread(target=self._read_ahead, args=[source], daemon=True)
        self._reader.start()

    def _read_ahead(self, source: Hashing) -> None:
        try:
            while chunk := source.read(_CHUNK):
                self._chunks.put(chunk)
            self._chunks.put(b"")
        except Exception as error:
            self._chunks.put(error)

    def _next_chunk(self) -> bytes:
        if self._has_ended:
            return b""
        chunk = self._chunks.get()
        if isinstance(chunk, Exception):
            raise chunk
        self.length += len(chunk)
        self._has_ended = not chunk
        return chunk or bytes(3 * tarfile.BLOCKSIZE)

    def read(self, size: int) -> bytes:
        if size < 0:
            raise tarfile.ReadError("invalid tar header: a negative size")
        while self._position + size > self._start + len(self._buffer) and (chunk := self._next_chunk()):
            consumed = min(self._position - self._start, len(self._buffer))
            self._buffer = self._buffer[consumed:] + chunk
            self._start += consumed
        offset = self._position - self._start
        data = self._buffer[offset : offset + size]
        self._position += len(data)
        return data

    def tell(self) -> int:
        return self._position

    def seek(self, position: int) -> None:
        if position < self._start:
            raise tarfile.ReadError("invalid tar header: it leads backwards")
        self._position = position

    def seekable(self) -> bool:
        return True

    def drain(self) -> None:
        while self._next_chunk():
            pass
        self._reader.join()


class Member(tarfile.TarInfo):
    """A tar entry that rejects oversized extended headers, and corrupt ones."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        file: Any = archive.fileobj
        if isinstance(file, _TarStream) and not archive.pax_headers:
            offset = file.tell()
            if member := cls._from_plain_header(file.read(tarfile.BLOCKSIZE), offset):
                archive.offset = member.offset_data + member.size + -member.size % tarfile.BLOCKSIZE
                return member
            file.seek(offset)
        try:
            return super().fromtarfile(archive)
        except tarfile.InvalidHeaderError as error:  # type: ignore[attr-defined]
            # tarfile would take it for the end of the archive, and drop the remaining files in silence.
            raise tarfile.ReadError(f"invalid tar header: {error}") from None

    @classmethod
    def _from_plain_header(cls, block: bytes, offset: int) -> Self | None:
        """Parse the valid header of a file, directory or link. Return None for any other, which tarfile then reads."""
        try:
            name, *numbers, kind, linkname, prefix = _PLAIN_HEADER.unpack(block)
            mode, uid, gid, size, mtime, checksum = [int(number.rstrip(b"\0 "), 8) for number in numbers]
        except (struct.error, ValueError):
            return None
        has_valid_size = size >= 0 if kind == tarfile.REGTYPE else size == 0
        has_valid_checksum = checksum == sum(block) - sum(numbers[-1]) + sum(b" " * 8)
        if kind not in _PLAIN_TYPES or not has_valid_size or not has_valid_checksum:
            return None
        name = name.partition(b"\0")[0]
        if prefix[0]:
            name = prefix.partition(b"\0")[0] + b"/" + name
        member = cls(os.fsdecode(name))
        member.type = kind
        member.linkname = os.fsdecode(linkname.partition(b"\0")[0])
        member.mode = mode
        member.uid = uid
        member.gid = gid
        member.size = size
        member.mtime = mtime
        member.offset = offset
        member.offset_data = offset + tarfile.BLOCKSIZE
        return member

    def _proc_member(self, archive: tarfile.TarFile) -> tarfile.TarInfo:
        if self.type in _HEADERS and self.size > _MAX_HEADER:
            raise ValueError(f"the layer has a header of {self.size} bytes, larger than {_MAX_HEADER}")
        return super()._proc_member(archive)  # type: ignore[misc]


class _GzipReader(io.RawIOBase):
    """Decompresses a file of gzip members, in larger steps than ``gzip``. Corrupt data raises ValueError."""

    def __init__(self, path: str, library: Any) -> None:
        self._library = library
        self._file = open(path, "rb")  # noqa: SIM115 - closed by close()
        self._member = library.decompressobj(_GZIP_WINDOW_BITS)
        self._input = b""

    def read(self, size: int = -1) -> bytes:
        if size <= 0:
            return self.readall() if size else b""
        while True:
            self._input = self._input or self._file.read(_CHUNK)
            is_exhausted = not self._input
            if self._member.eof:
                self._input = self._input.lstrip(b"\0")  # padding
                if is_exhausted:
                    return b""
                if not self._input:
                    continue
                self._member = self._library.decompressobj(_GZIP_WINDOW_BITS)
            try:
                data = self._member.decompress(self._input, size)
            except self._library.error as error:
                raise ValueError(f"invalid gzip data: {error}") from None
            self._input = self._member.unused_data if self._member.eof else self._member.unconsumed_tail
            if data:
                return data
            if is_exhausted and not self._member.eof:
                raise EOFError("the gzip data ends too early")

    def close(self) -> None:
        self._file.close()
        super().close()


class _ZstdReader(io.RawIOBase):
    """Decompresses a file of zstd frames. Corrupt data raises ValueError."""

    def __init__(self, path: str, zstd: Any) -> None:
        self._zstd = zstd
        options = {self._zstd.DecompressionParameter.window_log_max: _ZSTD_WINDOW_LOG}
        self._file = self._zstd.ZstdFile(path, options=options)

    def readinto(self, buffer: Any) -> int:
        try:
            return self._file.readinto(buffer)
        except self._zstd.ZstdError as error:
            raise ValueError(str(error)) from None

    def close(self) -> None:
        self._file.close()
        super().close()


def _import_zlib() -> Any:
    """Return zlib-ng if it is installed, which is faster, and else zlib."""
    try:
        return importlib.import_module("zlib_ng.zlib_ng")
    except ImportError:
        return zlib


def _import_zstd() -> Any:
    if sys.version_info >= (3, 14):
        name = "compression.zstd"
        remedy = "use a Python that was built with libzstd"
    else:
        name = "backports.zstd"
        remedy = f"run {sys.executable} -m pip install backports.zstd"
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise ValueError(f"it is compressed with zstd, and {name} cannot be imported ({error}): {remedy}") from None


def open_stream(path: str) -> IO[bytes]:
    """Open a layer blob and return its decompressed tar stream."""
    with open(path, "rb") as file:
        magic = file.read(4)
    if magic.startswith(_GZIP_MAGIC):
        return _GzipReader(path, _import_zlib())  # type: ignore[return-value]
    if magic in _ZSTD_MAGICS:
        return _ZstdReader(path, _import_zstd())  # type: ignore[return-value]
    return open(path, "rb")


class Layer:
    """Extracts a layer's tar into ``/``; the process must have chrooted into the target directory."""

    def __init__(self, budget: Budget, *, user: bool, alone: bool) -> None:
        self._budget = budget
        self._in_user_namespace = user
        self._only_root_mapped = alone
        self._opaque = "user.overlay.opaque" if user else "trusted.overlay.opaque"
        self._directories: dict[str, float] = {}
        self.implicit: set[str] = set()  # directories that no entry describes
        self._implicit_bytes = 0
        self.end = 0  # the offset in the archive at which the last entry's data ends

    def apply(self, archive: tarfile.TarFile) -> None:
        while (member := archive.next()) is not None:
            self._extract_entry(archive, member)
            has_data = member.isreg() and not member.issparse()
            self.end = member.offset_data + (member.size if has_data else 0)
            archive.members.clear()  # type: ignore[attr-defined]  # it would keep every entry until the end
        for path, mtime in self._directories.items():
            if os.path.isdir(path):  # a later entry may have replaced it
                _set_time(path, mtime)

    def _make_parents(self, parent: str) -> None:
        """Create the missing parent directories of an entry, and record them in ``implicit``."""
        if os.path.isdir(parent):
            return
        parent = os.path.realpath(parent)  # it may be a symlink to a directory that only a lower layer has
        missing = []
        while not os.path.isdir(parent):
            missing.append(parent)
            parent = posixpath.dirname(parent)
        for path in reversed(missing):
            self._budget.spend(_ENTRY_BYTES)
            self._implicit_bytes += len(path)
            if self._implicit_bytes > _MAX_IMPLICIT:
                raise ValueError("the layer omits too many parent directories")
            os.mkdir(path, 0o755)
            os.chmod(path, 0o755)  # without a parent's set-group-ID bit
            self.implicit.add(path)

    def _extract_entry(self, archive: tarfile.TarFile, member: tarfile.TarInfo) -> None:
        """Apply one tar entry: a whiteout, an opaque marker or a file of any type."""
        self._budget.spend(_ENTRY_BYTES)
        relative = posixpath.normpath(member.name.lstrip("/"))
        if ".." in relative.split("/"):
            raise ValueError(f"the layer has an entry {member.name!r}")
        if relative == ".":  # the root's attributes are the runtime's
            return
        path = "/" + relative
        parent, name = posixpath.split(path)
        self._make_parents(parent)
        if name == ".wh..wh..opq":
            os.setxattr(parent, self._opaque, b"y")
            return
        if name.startswith(".wh..wh."):  # aufs metadata
            return
        if name.startswith(".wh."):
            if name[4:] in ("", ".", ".."):
                raise ValueError(f"the layer's entry {member.name!r} hides nothing")
            hidden = posixpath.join(parent, name[4:])
            remove(hidden)
            os.mknod(hidden, stat.S_IFCHR, 0)
            return
        if not (member.isdir() and os.path.isdir(path) and not os.path.islink(path)):
            remove(path)
        if not self._create(archive, member, path):
            return
        self._set_attributes(member, path)

    def _create(self, archive: tarfile.TarFile, member: tarfile.TarInfo, path: str) -> bool:
        """Create the file for a tar entry; return whether its owner, mode and xattrs must then be set."""
        if member.isdir():
            os.makedirs(path, 0o755, exist_ok=True)
            if self.implicit:
                self.implicit.discard(os.path.realpath(path))
        elif member.isreg():
            self._write_file(archive, member, path)
        elif member.issym():
            os.symlink(member.linkname, path)
        elif member.islnk():
            os.link(posixpath.normpath("/" + member.linkname), path, follow_symlinks=False)
        elif member.isfifo():
            os.mkfifo(path)
        elif member.ischr() or member.isblk():
            if self._in_user_namespace:
                return False  # devices are mounted into containers, never opened from images
            kind = stat.S_IFCHR if member.ischr() else stat.S_IFBLK
            os.mknod(path, kind, os.makedev(member.devmajor, member.devminor))
        else:
            raise ValueError(f"the layer's entry {member.name!r} has a type {member.type!r} that is not supported")
        return True

    def _write_file(self, archive: tarfile.TarFile, member: tarfile.TarInfo, path: str) -> None:
        target = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            for chunk in _content(archive, member):
                self._budget.spend(len(chunk))  # a sparse file is longer here than in the archive
                written = 0
                while written < len(chunk):
                    written += os.write(target, chunk[written:])
        finally:
            os.close(target)

    def _set_attributes(self, member: tarfile.TarInfo, path: str) -> None:
        """Apply an entry's owner, xattrs, mode and time. A directory's time is set at the end, after its contents."""
        try:
            if not self._only_root_mapped:
                os.lchown(path, member.uid, member.gid)
        except (OSError, OverflowError) as error:
            unmapped = self._in_user_namespace and getattr(error, "errno", 0) == errno.EINVAL
            reason = "a rootless cluster has ids up to 65535 only: run it as root" if unmapped else error
            raise ValueError(f"{path} belongs to {member.uid}:{member.gid}: {reason}") from error
        if self._only_root_mapped:
            self._note_owner(member, path)
        for key, value in member.pax_headers.items():
            if key.startswith(_XATTR):
                self._set_xattr(member, path, key.removeprefix(_XATTR), value.encode("utf-8", "surrogateescape"))
        if member.isreg() or not os.path.islink(path):  # also a hard link to a symlink
            os.chmod(path, member.mode & 0o7777)
        if member.isdir():
            self._directories[path] = member.mtime
        else:
            _set_time(path, member.mtime)

    @staticmethod
    def _note_owner(member: tarfile.TarInfo, path: str) -> None:
        """Note an owner that cannot be set, with the mode and the capabilities that setting it will clear."""
        try:
            if member.uid or member.gid:
                capability = member.pax_headers.get(_XATTR + "security.capability", "")
                fields = member.uid, member.gid, member.mode & 0o7777, os.fsencode(capability).hex()
                os.setxattr(path, _OWNER, ":".join(map(str, fields)).encode(), follow_symlinks=False)
            elif not member.isreg():  # an earlier entry may have described the same inode
                os.removexattr(path, _OWNER, follow_symlinks=False)
        except OSError as error:
            if error.errno not in (errno.EPERM, errno.ENODATA, errno.ENOTSUP):  # EPERM: a symlink or a pipe
                raise

    def _set_xattr(self, member: tarfile.TarInfo, path: str, name: str, value: bytes) -> None:
        """Set an extended attribute on an extracted file.

        Attributes that are meant for overlayfs, or that the file system, the file type or our user namespace does not
        allow, are skipped.

        In a user namespace, the kernel makes file capabilities valid only for that namespace's root user.
        """
        if name.startswith(_IGNORED):
            return
        try:
            os.setxattr(path, name, value, follow_symlinks=False)
        except OSError as error:
            unsupported = error.errno == errno.ENOTSUP
            # Only files and directories take user.*; a user namespace takes no security label and no foreign id.
            wrong_type = error.errno == errno.EPERM and not (member.isreg() or member.isdir())
            unprivileged = self._in_user_namespace and error.errno in (errno.EPERM, errno.EACCES, errno.EINVAL)
            if not (unsupported or wrong_type or unprivileged):
                raise ValueError(f"{path}: cannot set the xattr {name}: {error.strerror}") from error


def _content(archive: tarfile.TarFile, member: tarfile.TarInfo) -> Iterator[bytes]:
    """Yield the data of the entry whose header has just been read."""
    source: Any = archive.extractfile(member) if member.issparse() else archive.fileobj
    remaining = member.size
    while remaining > 0:
        chunk = source.read(min(remaining, _CHUNK))
        if not chunk:
            raise tarfile.ReadError("unexpected end of data")
        remaining -= len(chunk)
        yield chunk


def _set_time(path: str, mtime: float) -> None:
    bounded = mtime if 0 <= mtime <= _MAX_TIME else 0
    os.utime(path, (bounded, bounded), follow_symlinks=False)


def remove(path: str) -> None:
    try:
        os.unlink(path)
    except FileNotFoundError:
        return
    except (IsADirectoryError, PermissionError):
        for name in os.listdir(path):
            remove(posixpath.join(path, name))
        os.rmdir(path)


def main(blob: str, directory: str, diff_id: str, reserve: str) -> None:
    """Extract ``blob`` into ``directory``, verify its digest, and print the omitted parent directories."""
    user = os.stat("/proc/self/ns/user").st_ino != _PROC_USER_INIT_INO
    with open("/proc/self/uid_map", encoding="ascii") as ids:
        alone = user and ids.read().split()[2:] == ["1"]
    stream = Hashing(open_stream(blob), Budget.of_disk(directory, int(reserve)))
    budget = _DiskBudget(directory, int(reserve))
    os.umask(0)
    os.chroot(directory)
    os.chdir("/")
    layer = Layer(budget, user=user, alone=alone)
    tar = _TarStream(stream)
    with tarfile.open(fileobj=tar, mode="r:", tarinfo=Member) as archive:  # type: ignore[call-overload]
        layer.apply(archive)
    if layer.end > tar.length:
        raise ValueError("unexpected end of data")
    tar.drain()
    actual = "sha256:" + stream.hasher.hexdigest()
    if actual != diff_id:
        raise ValueError(f"the layer's content has digest {actual}, its image says {diff_id}")
    sys.stdout.buffer.writelines(os.fsencode(path) + b"\0" for path in sorted(layer.implicit))


if __name__ == "__main__":
    # End with the kubelet, or this would go on writing into a folder that `down --purge` is deleting.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    sys.path += sys.argv[5:]
    try:
        main(*sys.argv[1:5])
    except Exception as error:
        is_expected = isinstance(error, OSError | ValueError | tarfile.TarError | EOFError)
        print(error if is_expected else repr(error), file=sys.stderr, flush=True)
        code = errno.ENOSPC if getattr(error, "errno", 0) in (errno.ENOSPC, errno.EDQUOT) else 1
        os._exit(code)  # to end the reading thread in order, libc would load a library, which the chroot lacks
