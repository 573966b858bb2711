"""Reads the tar archives of images, layers and backups, by the rules of Go's ``archive/tar`` and in bounded memory.

``docs/user/images.md`` states the limits.
"""

import os
import re
import struct
import tarfile
from typing import IO, Any, Self, override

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
#: The bytes of the headers that extend one entry, and likewise of its sparse map.
MAX_HEADER = 1 << 20
#: The bytes of a name or of a link's target: Linux's PATH_MAX.
MAX_PATH = 4096


def open_tar(file: Any, *, is_seekable: bool = True) -> tarfile.TarFile:
    """Open the uncompressed tar in ``file`` for one pass. It keeps no entry that it has passed.

    Reading raises ``tarfile.TarError`` for a damaged archive, and for one that exceeds a limit.
    """
    mode: Any = "r:" if is_seekable else "r|"
    return tarfile.open(fileobj=file, mode=mode, tarinfo=Member, stream=True)  # type: ignore[call-overload]


class Member(tarfile.TarInfo):
    """A tar entry, read by the rules of Go's ``archive/tar``, with which images are built and run.

    ``tarfile`` has other rules for a name's prefix, for which of several names counts and for global headers, and
    takes a corrupt header for the end of the archive.
    """

    @classmethod
    @override
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        file: Any = archive.fileobj
        offset = file.tell()
        records: dict[str, str] = {}
        long_names: dict[bytes, str] = {}  # by the type of their header
        while True:
            block = _read_header(file)
            member = cls._from_header(block)
            if member.type in _PAX_TYPES or member.type in _LONG_TYPES:  # any number of these may follow each other
                _require_small(file.tell() - tarfile.BLOCKSIZE - offset + member.size)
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
        if records or long_names:
            _require_short(member.name)
            _require_short(member.linkname)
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
    return _read(file, size + -size % tarfile.BLOCKSIZE)[:size]


def _require_small(size: int) -> None:
    if size > MAX_HEADER:
        raise tarfile.ReadError(f"an entry's headers are larger than the limit of {MAX_HEADER >> 20} MiB")


def _require_short(path: str) -> None:
    if (size := len(os.fsencode(path))) > MAX_PATH:
        raise tarfile.ReadError(f"the path {path[:40]!r}... is too long: {size:,} bytes, and the limit is {MAX_PATH:,}")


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
