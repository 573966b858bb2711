"""Decodes HPACK header blocks (RFC 7541) that use the dynamic table.

A server for any client needs this, since Go's before 2023 ignore a table size of 0. A field is checked once, when it
arrives as a literal; each later use of it costs a lookup in a list. The ``hpack`` package's decoder takes several times
as long.
"""

import re
from collections.abc import Callable

from hpack import HPACKError
from hpack.hpack import decode_integer
from hpack.table import HeaderTable

from minik8s.net.http2 import huffman
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode

type Field = tuple[bytes, bytes]

#: RFC 9113, 8.2.2: these make a message malformed.
CONNECTION_HEADERS = frozenset({b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"})
_TABLE_SIZE = 4096
_FIELD_OVERHEAD = 32
_FIRST_DYNAMIC = len(HeaderTable.STATIC_TABLE) + 1
_MAX_INTEGER_BYTES = 6
#: One byte can repeat the whole table. So beyond this size, a list may be only so many times as large as its block.
_FREE_SIZE = 32 * 1024
_MAX_EXPANSION = 16
_is_name = re.compile(rb":?[-!#$%&'*+.^_`|~0-9a-z]+").fullmatch
_has_control = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]").search


class Forbidden(tuple[bytes, bytes]):
    """A field that makes its message malformed (RFC 9113, 8.2). It still takes its place in the table."""

    __slots__ = ()


def is_allowed(name: bytes, value: bytes) -> bool:
    """Return whether an HTTP/2 message may have this field."""
    if name in CONNECTION_HEADERS or (name == b"te" and value != b"trailers"):
        return False
    return bool(_is_name(name)) and not _has_control(value)


def _entry(name: bytes, value: bytes) -> tuple[Field, int]:
    field = (name, value) if is_allowed(name, value) else Forbidden((name, value))
    return field, len(name) + len(value) + _FIELD_OVERHEAD


#: Index 0 names no field.
_STATIC = [_entry(b"", b""), *(_entry(name, value) for name, value in HeaderTable.STATIC_TABLE)]


class TableDecoder[Meaning]:
    """Decodes one connection's header blocks. ``interpret`` turns a block's fields into what ``decode`` returns."""

    def __init__(self, interpret: Callable[[list[Field]], Meaning], max_list_size: int) -> None:
        self._interpret = interpret
        self._max_list_size = max_list_size
        self._table = _STATIC.copy()  # each field with its size; the dynamic ones follow, the newest first
        self._size = 0
        self._capacity = _TABLE_SIZE

    def acknowledged(self) -> None:
        """Do nothing: the table has the default size, so our settings do not change it."""

    def decode(self, block: bytes) -> Meaning:
        """Raises ``ConnectionFailed`` for an invalid or oversized block, since the table is then out of step."""
        try:
            fields = self._fields(block)
        except (HPACKError, IndexError) as error:
            text = f"a header block that cannot be read: {error}"
            raise ConnectionFailed(ErrorCode.COMPRESSION_ERROR, text[:200]) from None
        return self._interpret(fields)

    def _fields(self, block: bytes) -> list[Field]:
        table = self._table
        fields: list[Field] = []
        room = min(self._max_list_size, _FREE_SIZE + _MAX_EXPANSION * len(block))
        offset = 0
        end = len(block)
        while offset < end:
            first = block[offset]
            if 0x80 < first < 0xFF:
                field, size = table[first - 0x80]
                offset += 1
            elif first & 0x80:
                index, offset = _integer(block, offset, 7)
                if not index:
                    raise HPACKError("index 0")
                field, size = table[index]
            elif first & 0xE0 == 0x20:
                is_in_place = not fields and offset <= _MAX_INTEGER_BYTES
                self._capacity, offset = _integer(block, offset, 5)
                if self._capacity > _TABLE_SIZE or not is_in_place:
                    raise HPACKError("a table size that was not allowed")
                self._evict()
                continue
            else:
                field, size, offset = self._literal(block, offset)
            room -= size
            if room < 0:
                raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, "header list too large")
            fields.append(field)
        return fields

    def _literal(self, block: bytes, offset: int) -> tuple[Field, int, int]:
        """Read a literal field, which may join the table. Return it, its size and the next offset."""
        is_indexed = block[offset] & 0x40
        index, offset = _integer(block, offset, 6 if is_indexed else 4)
        if index:
            name = self._table[index][0][0]
        else:
            name, offset = _string(block, offset)
        value, offset = _string(block, offset)
        entry = _entry(name, value)
        if is_indexed:
            self._table.insert(_FIRST_DYNAMIC, entry)
            self._size += entry[1]
            self._evict()
        return *entry, offset

    def _evict(self) -> None:
        while self._size > self._capacity:
            self._size -= self._table.pop()[1]


def _integer(block: bytes, offset: int, bits: int) -> tuple[int, int]:
    """Read an integer that begins in the lowest ``bits`` of a byte. Return it and the next offset."""
    mask = (1 << bits) - 1
    value = block[offset] & mask
    if value < mask:
        return value, offset + 1
    value, length = decode_integer(block[offset : offset + _MAX_INTEGER_BYTES], bits)
    return value, offset + length


def _string(block: bytes, offset: int) -> tuple[bytes, int]:
    length, start = _integer(block, offset, 7)
    end = start + length
    if end > len(block):
        raise HPACKError("a field that is truncated")
    data = block[start:end]
    return (huffman.decode(data) if block[offset] & 0x80 else data), end
