"""Encode responses directly as protobuf bytes.

Every ``KeyValue`` is stored in wire format, so building a response only joins byte strings. Decoding and re-encoding
a thousand messages would dominate the cost of a range.
"""

from collections.abc import Iterable, Sequence

from minik8s.net.protowire import encode_varint

# Protobuf tags: the field's number, shifted left by three bits, plus its wire type.
_HEADER = 0x0A  # of every response
_HEADER_CLUSTER_ID = 0x08
_HEADER_MEMBER_ID = 0x10
_HEADER_REVISION = 0x18
_HEADER_RAFT_TERM = 0x20
_RANGE_KVS = b"\x12"
_RANGE_MORE = 0x18
_RANGE_COUNT = 0x20
_PUT_PREV_KV = 0x12
_DELETE_DELETED = 0x10
_DELETE_PREV_KVS = 0x1A
_TXN_SUCCEEDED = 0x10
_TXN_RESPONSES = 0x1A
_EVENT_TYPE = 0x08
_EVENT_KV = 0x12
_EVENT_PREV_KV = 0x1A
_WATCH_ID = 0x10
_WATCH_FRAGMENT = 0x38
_WATCH_EVENTS = 0x5A


def nested(tag: int, data: bytes) -> bytes:
    """Encode a length-delimited field. ``tag`` includes the wire type: number << 3 | 2."""
    size = len(data)
    if size < 0x80:
        return b"%c%c%b" % (tag, size, data)
    return b"%c%b%b" % (tag, encode_varint(size), data)


def number(tag: int, value: int) -> bytes:
    """Encode a varint field, omitting it if the value is 0, as proto3 does."""
    return b"%c%b" % (tag, encode_varint(value)) if value else b""


def header(cluster: int, member: int, revision: int, term: int) -> bytes:
    """Encode the ``header`` field of a response."""
    identity = number(_HEADER_CLUSTER_ID, cluster) + number(_HEADER_MEMBER_ID, member)
    return nested(_HEADER, identity + number(_HEADER_REVISION, revision) + number(_HEADER_RAFT_TERM, term))


def revision_header(revision: int) -> bytes:
    """Encode the header of a response inside a transaction, which has only a revision."""
    return nested(_HEADER, number(_HEADER_REVISION, revision))


def range_body(kvs: Iterable[bytes], more: bool, count: int) -> bytes:
    """Encode a ``RangeResponse`` without its header."""
    parts: list[bytes] = []
    for kv in kvs:
        parts += (_RANGE_KVS, encode_varint(len(kv)), kv)
    parts += (number(_RANGE_MORE, more), number(_RANGE_COUNT, count))
    return b"".join(parts)


def put_body(previous: bytes | None) -> bytes:
    return nested(_PUT_PREV_KV, previous) if previous is not None else b""


def delete_body(deleted: int, previous: Sequence[bytes]) -> bytes:
    return number(_DELETE_DELETED, deleted) + b"".join(nested(_DELETE_PREV_KVS, kv) for kv in previous)


def txn_body(succeeded: bool, responses: Iterable[bytes]) -> bytes:
    return number(_TXN_SUCCEEDED, succeeded) + b"".join(nested(_TXN_RESPONSES, response) for response in responses)


def event(deleted: bool, kv: bytes, previous: bytes | None) -> bytes:
    """Encode an ``mvccpb.Event``."""
    previous_field = nested(_EVENT_PREV_KV, previous) if previous is not None else b""
    return number(_EVENT_TYPE, deleted) + nested(_EVENT_KV, kv) + previous_field


def watch_body(watch_id: int, events: Iterable[bytes], fragment: bool = False) -> bytes:
    """Encode a ``WatchResponse`` with events, without its header."""
    event_fields = b"".join([nested(_WATCH_EVENTS, event) for event in events])
    return number(_WATCH_ID, watch_id) + number(_WATCH_FRAGMENT, fragment) + event_fields
