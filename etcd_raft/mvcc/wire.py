"""Encode responses directly as protobuf bytes.

Every ``KeyValue`` is stored in wire format, so building a response only joins byte strings. Decoding and re-encoding
a thousand messages would dominate the cost of a range.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache

from minik8s.etcd_raft.varint import encode_varint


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
    return nested(0x0A, _identity(cluster, member) + number(0x18, revision) + number(0x20, term))


@lru_cache(16)
def _identity(cluster: int, member: int) -> bytes:
    """Encode the cluster and member ids of a response header."""
    return number(0x08, cluster) + number(0x10, member)


def revision_header(revision: int) -> bytes:
    """Encode the header of a response inside a transaction, which has only a revision."""
    return nested(0x0A, number(0x18, revision))


def range_body(kvs: Iterable[bytes], more: bool, count: int) -> bytes:
    """Encode a ``RangeResponse`` without its header."""
    parts: list[bytes] = []
    for kv in kvs:
        parts += (b"\x12", encode_varint(len(kv)), kv)
    parts += (number(0x18, more), number(0x20, count))
    return b"".join(parts)


def put_body(previous: bytes | None) -> bytes:
    return nested(0x12, previous) if previous is not None else b""


def delete_body(deleted: int, previous: Sequence[bytes]) -> bytes:
    return number(0x10, deleted) + b"".join(nested(0x1A, kv) for kv in previous)


def txn_body(succeeded: bool, responses: Iterable[bytes]) -> bytes:
    return number(0x10, succeeded) + b"".join(nested(0x1A, response) for response in responses)


def event(deleted: bool, kv: bytes, previous: bytes | None) -> bytes:
    """Encode an ``mvccpb.Event``."""
    return number(0x08, deleted) + nested(0x12, kv) + (nested(0x1A, previous) if previous is not None else b"")


def watch_body(watch_id: int, events: Iterable[bytes], fragment: bool = False) -> bytes:
    """Encode a ``WatchResponse`` with events, without its header."""
    return number(0x10, watch_id) + number(0x38, fragment) + b"".join([nested(0x5A, event) for event in events])
