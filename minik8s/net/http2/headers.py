"""HPACK header blocks (RFC 7541) without the dynamic table, so that decoded blocks can be cached.

Our client and server announce a table size of 0. Once the peer acknowledges it, equal bytes always decode to equal
headers: a repeated block is a cache hit, and in a block that differs in one field (such as ``grpc-timeout``) only
that field is decoded. Earlier blocks may use the table, and the ``hpack`` package decodes them.

We never use the table when encoding.
"""

from collections.abc import Callable, Iterable
from typing import Any

from hpack import Decoder, HPACKError, OversizedHeaderListError
from hpack.hpack import decode_integer, encode_integer

from minik8s.net.http2.frames import ConnectionFailed, ErrorCode

type Headers = tuple[tuple[str, str], ...]

#: The maximum size of a header list. HPACK counts 32 extra bytes per header.
MAX_LIST_SIZE = 64 * 1024
#: A dynamic table size update to 0, sent at the start of our first block.
NO_TABLE = b"\x20"

_FIELD_OVERHEAD = 32
_MAX_CACHED = 1024
_MAX_CACHED_SIZE = 1024
_STATIC_NAMES = {":status": 8, "content-type": 31, ":path": 4, ":authority": 1, "user-agent": 58}
_STATIC_FIELDS = {
    (":method", "POST"): b"\x83",
    (":scheme", "http"): b"\x86",
    (":scheme", "https"): b"\x87",
    (":status", "200"): b"\x88",
}


class HeaderDecoder[Meaning]:
    """Decodes the HPACK header blocks of one connection.

    ``interpret`` is a callback that turns the decoded (name, value) pairs into the object that ``decode`` returns.
    That object is cached, so a repeated block is neither decoded nor interpreted again.
    """

    def __init__(self, interpret: Callable[[Headers], Meaning]) -> None:
        self._interpret = interpret
        self._decoder = Decoder(MAX_LIST_SIZE)
        self._blocks: dict[bytes, Meaning] = {}
        self._fields: dict[bytes, tuple[str, str]] = {}

    def acknowledged(self) -> None:
        """Record that the peer has acknowledged our header table size of 0."""
        self._decoder.max_allowed_table_size = 0

    def decode(self, block: bytes) -> Meaning:
        """Decode a header block and return what the ``interpret`` callback makes of its headers.

        Raises ``ConnectionFailed`` for an invalid block, since it corrupts the HPACK state of the whole connection.
        """
        meaning = self._blocks.get(block)
        if meaning is not None:
            return meaning
        try:
            if self._decoder.header_table_size or self._decoder.max_allowed_table_size:
                return self._interpret(_as_text(self._decoder.decode(block, raw=True)))
            return self._decode_stateless(block)
        except OversizedHeaderListError as error:
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, str(error)) from None
        except (HPACKError, IndexError, ValueError) as error:
            raise ConnectionFailed(
                ErrorCode.COMPRESSION_ERROR, f"a header block that cannot be read: {error}"
            ) from None

    def _decode_stateless(self, block: bytes) -> Meaning:
        headers: list[tuple[str, str]] = []
        size = 0
        all_cached = True
        for raw in _split(block):
            field = self._fields.get(raw)
            if field is None:
                all_cached = False
                ((name, value),) = _as_text(self._decoder.decode(raw, raw=True))
                field = (name, value)
                _remember(self._fields, raw, field)
            size += len(field[0]) + len(field[1]) + _FIELD_OVERHEAD
            if size > MAX_LIST_SIZE:
                raise OversizedHeaderListError(f"A header list larger than {MAX_LIST_SIZE} has been received")
            headers.append(field)
        meaning = self._interpret(tuple(headers))
        if all_cached:  # a block with a new field may never repeat
            _remember(self._blocks, block, meaning)
        return meaning


def _remember(cache: dict[bytes, Any], key: bytes, value: Any) -> None:
    if len(key) > _MAX_CACHED_SIZE:
        return
    if len(cache) >= _MAX_CACHED:
        cache.clear()
    cache[key] = value


def _as_text(headers: Iterable[tuple[bytes, bytes]]) -> Headers:
    return tuple((bytes(name).decode("latin-1"), bytes(value).decode("latin-1")) for name, value in headers)


def _split(block: bytes) -> list[bytes]:
    """Split a header block that uses no dynamic table into its encoded fields."""
    fields: list[bytes] = []
    offset = 0
    end = len(block)
    while offset < end:
        start = offset
        first = block[offset]
        if first & 0x80:  # an indexed field from the static table
            _, consumed = decode_integer(block[offset : offset + 8], 7)
            offset += consumed
        elif first & 0xE0 == 0x20:  # a table size update; only 0 is allowed
            if first != 0x20 or fields:
                raise HPACKError("a table size that was not allowed")
            offset += 1
            continue
        else:  # a literal: a name index and a value, or index 0, a name and a value
            name_index, consumed = decode_integer(block[offset : offset + 8], 6 if first & 0x40 else 4)
            offset += consumed
            for _ in range(1 if name_index else 2):
                length, consumed = decode_integer(block[offset : offset + 8], 7)
                offset += consumed + length
        if offset > end:
            raise HPACKError("a field that is truncated")
        fields.append(block[start:offset])
    return fields


def encode(headers: Iterable[tuple[str, str]]) -> bytes:
    """Encode headers without using the dynamic table."""
    parts: list[bytes] = []
    for name, value in headers:
        indexed = _STATIC_FIELDS.get((name, value))
        if indexed is not None:
            parts.append(indexed)
            continue
        index = _STATIC_NAMES.get(name, 0)
        parts.append(bytes(encode_integer(index, 4)))
        if not index:
            parts.append(_encode_string(name.encode("latin-1")))
        parts.append(_encode_string(value.encode("latin-1")))
    return b"".join(parts)


def _encode_string(data: bytes) -> bytes:
    return bytes(encode_integer(len(data), 7)) + data
