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
import re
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
#: Name, mode, uid, gid, size, mtime, checksum, type, link target, magic, device numbers, and the format's own fields.
_HEADER = struct.Struct("100s8s8s8s12s12s8sc100s8s64x8s8s167s")
_USTAR_MAGIC = b"ustar\0"
_GNU_MAGIC = b"ustar  \0"
_STAR_TRAILER = b"tar\0"
_END_BLOCK = bytes(tarfile.BLOCKSIZE)
_PAX_TYPES = (tarfile.XHDTYPE, tarfile.SOLARIS_XHDTYPE, tarfile.XGLTYPE)
_LONG_TYPES = (tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK)
#: These have no data, whatever size their header gives.
_EMPTY_TYPES = (tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.CHRTYPE, tarfile.BLKTYPE, tarfile.FIFOTYPE)
_PAX_RECORD = re.compile(rb"([0-9]+) ([^=\0]+)=")
_INTEGER = re.compile(r"[-+]?[0-9]+")
_SPARSE = "GNU.sparse."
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
    """A tar entry, read by the rules of Go's ``archive/tar``, with which images are built and run.

    ``tarfile`` has other rules for a name's prefix, for which of several names counts and for global headers, and
    takes a corrupt header for the end of the archive.
    """

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        file: Any = archive.fileobj
        offset = file.tell()
        records: dict[str, str] = {}
        long_names: dict[bytes, str] = {}  # by the type of their header
        while True:
            block = _read_header(file)
            member = cls._from_header(block)
            if member.type == tarfile.XGLTYPE:  # it applies to no entry
                _pax_records(_read_extension(file, member.size))
                records = {}
                long_names = {}
            elif member.type in _PAX_TYPES:
                records = _pax_records(_read_extension(file, member.size))
            elif member.type in _LONG_TYPES:
                long_names[member.type] = _text(_read_extension(file, member.size))
            else:
                break
        if records or long_names:
            _extend(member, records, long_names)
        if member.type == tarfile.AREGTYPE:
            member.type = tarfile.DIRTYPE if member.name.endswith("/") else tarfile.REGTYPE
        if member.type in _EMPTY_TYPES:
            member.size = 0
        if member.size < 0:
            raise _invalid("a negative size")
        padding = -member.size % tarfile.BLOCKSIZE
        stored = (
            _read_sparse_map(file, member, block) if records or member.type == tarfile.GNUTYPE_SPARSE else member.size
        )
        member.offset = offset
        member.offset_data = file.tell()
        archive.offset = member.offset_data + stored + padding
        return member

    @classmethod
    def _from_header(cls, block: bytes) -> Self:
        name, mode, uid, gid, size, mtime, checksum, kind, linkname, magic, major, minor, rest = _HEADER.unpack(block)
        difference = sum(block) - sum(checksum) + sum(b" " * 8) - _number(checksum)
        if difference and difference != 256 * sum(byte >> 7 for byte in block):  # some add up signed bytes
            raise _invalid("bad checksum")
        member = cls(_text(name))
        if rest[0] and (prefix := _prefix(magic, rest)):
            member.name = f"{prefix}/{member.name}"
        member.type = kind
        member.linkname = _text(linkname)
        member.mode = _number(mode)
        member.uid = _number(uid)
        member.gid = _number(gid)
        member.size = _number(size)
        member.mtime = _number(mtime)
        if kind in (tarfile.CHRTYPE, tarfile.BLKTYPE) and magic.startswith((_USTAR_MAGIC, _GNU_MAGIC)):
            member.devmajor = _number(major)
            member.devminor = _number(minor)
        return member


def _invalid(reason: str) -> tarfile.ReadError:
    return tarfile.ReadError(f"invalid tar header: {reason}")


def _text(field: bytes) -> str:
    return os.fsdecode(field.partition(b"\0")[0])


def _number(field: bytes) -> int:
    """Parse a header's number, which is octal, or binary after a set first bit."""
    if field[0] & 0x80:
        is_negative = field[0] & 0x40
        return (
            int.from_bytes(field, signed=True) if is_negative else int.from_bytes(bytes([field[0] & 0x7F]) + field[1:])
        )
    digits = field.strip(b" \0").partition(b"\0")[0]
    if digits.strip(b"01234567"):
        raise _invalid(f"{field!r} is not a number")
    return int(digits or b"0", 8)


def _decimal(text: str) -> int:
    if not _INTEGER.fullmatch(text):
        raise _invalid(f"{text[:30]!r} is not a number")
    return int(text)


def _prefix(magic: bytes, fields: bytes) -> str:
    """Return the part of a name that is in a header's last ``fields``, if its format has one."""
    if magic.startswith(_USTAR_MAGIC):
        return _text(fields[: 131 if fields.endswith(_STAR_TRAILER) else 155])
    if magic != _GNU_MAGIC:
        return ""
    try:  # GNU has two times there, but Go before 1.8 wrote a prefix all the same
        for time in (fields[:12], fields[12:24]):
            if time[0]:
                _number(time)
    except tarfile.ReadError:
        prefix = _text(fields[:155])
        return prefix if prefix.isascii() else ""
    return ""


def _read(file: IO[bytes], size: int) -> bytes:
    data = file.read(size)
    if len(data) < size:
        raise tarfile.ReadError("unexpected end of data")
    return data


def _read_header(file: IO[bytes]) -> bytes:
    """Return the next header's block. At the end of the archive, raise what ``tarfile`` expects there."""
    block = file.read(tarfile.BLOCKSIZE)
    if not block:
        raise tarfile.EmptyHeaderError("empty header")  # type: ignore[attr-defined]
    if block == _END_BLOCK:
        if file.read(tarfile.BLOCKSIZE).strip(b"\0"):
            raise _invalid("an empty block within the archive")
        raise tarfile.EOFHeaderError("end of file header")  # type: ignore[attr-defined]
    if len(block) < tarfile.BLOCKSIZE:
        raise _invalid("it is cut short")
    return block


def _read_extension(file: IO[bytes], size: int) -> bytes:
    """Return the data of a header that describes the next entry."""
    if size < 0:
        raise _invalid("a negative size")
    _require_small(size)
    return _read(file, size + -size % tarfile.BLOCKSIZE)[:size]


def _require_small(size: int) -> None:
    if size > _MAX_HEADER:
        raise ValueError(f"the layer has a header of {size} bytes, larger than {_MAX_HEADER}")


def _pax_records(data: bytes) -> dict[str, str]:
    """Parse records of the form ``LENGTH KEY=VALUE``. The repeated ones of sparse format 0.0 become one map."""
    records = {}
    sparse_map: list[str] = []
    start = 0
    while start < len(data):
        match = _PAX_RECORD.match(data, start)
        end = start + int(match[1]) if match else 0
        if not match or end <= match.end() or data[end - 1 : end] != b"\n":
            raise _invalid("a malformed pax record")
        key = os.fsdecode(match[2])
        value = os.fsdecode(data[match.end() : end - 1])
        if key in (_SPARSE + "offset", _SPARSE + "numbytes"):
            if key.endswith("offset") != (len(sparse_map) % 2 == 0):
                raise _invalid("a sparse map out of order")
            sparse_map.append(str(_decimal(value)))
        else:
            records[key] = value
        start = end
    if sparse_map:
        records[_SPARSE + "map"] = ",".join(sparse_map)
    return records


def _extend(member: tarfile.TarInfo, records: dict[str, str], long_names: dict[bytes, str]) -> None:
    """Apply pax records and GNU's long names, which take precedence. An empty value changes nothing."""
    member.pax_headers = records
    member.name = long_names.get(tarfile.GNUTYPE_LONGNAME) or records.get("path") or member.name
    member.linkname = long_names.get(tarfile.GNUTYPE_LONGLINK) or records.get("linkpath") or member.linkname
    for field in ("uid", "gid", "size"):
        if records.get(field):
            setattr(member, field, _decimal(records[field]))
    if mtime := records.get("mtime"):
        seconds, _, fraction = mtime.partition(".")
        _decimal(seconds + fraction)
        member.mtime = float(mtime)


def _read_sparse_map(file: IO[bytes], member: tarfile.TarInfo, header: bytes) -> int:
    """Give an entry that is sparse its map, real name and real size. Return the bytes of its data that follow."""
    records = member.pax_headers
    version = (records.get(_SPARSE + "major", ""), records.get(_SPARSE + "minor", ""))
    listed = records.get(_SPARSE + "map", "")
    stored = member.size
    if member.type == tarfile.GNUTYPE_SPARSE:
        numbers = _read_old_map(file, header)
        member.size = _number(header[483:495])
    elif version in (("0", "0"), ("0", "1"), ("1", "0")) or (listed and not any(version)):
        member.name = records.get(_SPARSE + "name") or member.name
        member.size = _decimal(records.get(_SPARSE + "size") or records.get(_SPARSE + "realsize") or str(stored))
        if version == ("1", "0"):
            start = file.tell()
            numbers = _read_leading_map(file)
            stored -= file.tell() - start
        else:
            numbers = list(map(_decimal, listed.split(","))) if listed else []
    else:
        return stored
    extents = list(zip(numbers[::2], numbers[1::2], strict=False))
    bounds = [0, *(bound for offset, length in extents for bound in (offset, offset + length)), member.size]
    if len(numbers) % 2 or bounds != sorted(bounds) or sum(numbers[1::2]) != stored or member.type in _EMPTY_TYPES:
        raise _invalid("a sparse map that does not match its file")
    member.sparse = extents  # type: ignore[assignment]
    return stored


def _read_old_map(file: IO[bytes], header: bytes) -> list[int]:
    """Read the offsets and lengths in a header of GNU's own format, and in the blocks that continue it."""
    if header[257:265] != _GNU_MAGIC:
        raise _invalid("a sparse file in another format than GNU's")
    start = file.tell()
    numbers = []
    table = header[386:483]  # pairs of numbers, and a byte that says whether more follow
    while True:
        for position in range(0, len(table) - 1, 24):
            if not table[position]:
                break
            numbers += [_number(table[position : position + 12]), _number(table[position + 12 : position + 24])]
        if not table[-1]:
            return numbers
        _require_small(file.tell() - start)
        table = _read(file, tarfile.BLOCKSIZE)[:505]


def _read_leading_map(file: IO[bytes]) -> list[int]:
    """Read the offsets and lengths with which a file of sparse format 1.0 begins: a count, then one number a line."""
    data = bytearray(_read(file, tarfile.BLOCKSIZE))
    count = 2 * _decimal(data.partition(b"\n")[0].decode(errors="replace"))
    lines = data.count(b"\n")
    while lines <= count:
        _require_small(len(data))
        block = _read(file, tarfile.BLOCKSIZE)
        lines += block.count(b"\n")
        data += block
    if count < 0:
        raise _invalid("a negative size")
    return [_decimal(line) for line in data.decode(errors="replace").split("\n")[1 : count + 1]]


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
            extents: Any = member.sparse
            self.end = member.offset_data + (member.size if extents is None else sum(size for _, size in extents))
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
                self._set_xattr(member, path, key.removeprefix(_XATTR), os.fsencode(value))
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
    """Remove what an earlier entry put at ``path``. This program cannot import ``trees``."""
    pending = [path]
    while pending:
        try:
            os.unlink(pending[-1])
        except FileNotFoundError:
            pass
        except (IsADirectoryError, PermissionError):
            if names := os.listdir(pending[-1]):
                pending += [posixpath.join(pending[-1], name) for name in names]
                continue
            os.rmdir(pending[-1])
        pending.pop()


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
