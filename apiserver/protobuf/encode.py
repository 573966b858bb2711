"""Encodes JSON-like objects as protobuf; the inverse of :mod:`.decode`.

Used only for clients that do not accept JSON. JSON is ready in the cache, while encoding a pod costs half a
millisecond, more than it saves a Go client. Fields without a protobuf number are omitted.
"""

import base64
import functools
import struct
from collections.abc import AsyncIterator, Callable
from datetime import datetime, timedelta
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.protobuf.decode import EPOCH, MACHINERY, MAGIC, WRAPPERS, fields_of, message_name
from minik8s.componentbase.flags import duration
from minik8s.etcd_raft.varint import encode_varint

#: Encodes a value, without its field tag.
Write = Callable[[Any], bytes]
_TYPE_META = MACHINERY + "runtime.TypeMeta"


def encode_body(obj: Object) -> bytes:
    """Encode an object in the envelope that names its kind. Raise ``MalformedBody`` if the kind has no protobuf form."""
    raw = _writer(message_name(obj["apiVersion"], obj["kind"]))(obj)
    return MAGIC + _sized(b"\x0a", _writer(_TYPE_META)(obj)) + _sized(b"\x12", raw)


async def encode_events(lines: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Convert a stream of JSON watch events, one per line, to length-prefixed protobuf messages."""
    async for chunk in lines:
        for event in map(orjson.loads, chunk.splitlines()):
            obj = _sized(b"\x0a", encode_body(event["object"]))
            message = _sized(b"\x0a", event["type"].encode()) + _sized(b"\x12", obj)
            yield struct.pack(">I", len(message)) + message


def _sized(tag: bytes, data: bytes) -> bytes:
    return tag + encode_varint(len(data)) + data


@functools.cache
def _writer(kind: str) -> Write:
    if kind in _PLAIN:
        return _PLAIN[kind]
    if kind.endswith(WRAPPERS):
        return lambda items: b"".join(_sized(b"\x0a", item.encode()) for item in items)
    own, embedded = _fields(kind)

    def write(obj: Object) -> bytes:
        parts = [own[name](value) for name, value in obj.items() if value is not None and name in own]
        return b"".join(parts + [inner(obj) for names, inner in embedded if not names.isdisjoint(obj)])

    return write


@functools.cache
def _fields(kind: str) -> tuple[dict[str, Write], list[tuple[frozenset[str], Write]]]:
    """Return the encoders for a protobuf message's fields as ``(own, embedded)``.

    ``own`` maps JSON field names to encoders. ``embedded`` has, for each Go struct whose fields JSON inlines into
    this message, the names of those fields and the struct's encoder.
    """
    own, embedded = {}, []
    for number, (name, label, inner) in fields_of(kind).items():
        write = _field(int(number), label, inner)
        if label == "inline":
            names, deeper = _fields(inner)
            embedded.append((frozenset(names).union(*(more for more, _ in deeper)), write))
        else:
            own[name] = write
    return own, embedded


def _field(number: int, label: str, kind: str) -> Write:
    sized = kind not in ("bool", "int32", "int64")
    tag = encode_varint(number << 3 | 2 * sized)

    def one(value: Any) -> bytes:
        data = _writer(kind)(value)  # looked up late, because messages are mutually recursive
        return _sized(tag, data) if sized else tag + data

    if label == "repeated":
        return lambda items: b"".join(map(one, items))
    if label == "map":
        outer, entry = encode_varint(number << 3 | 2), _field(2, "optional", kind)
        return lambda items: b"".join(
            _sized(outer, _sized(b"\x0a", key.encode()) + entry(value)) for key, value in items.items()
        )
    return one


def _time(text: str) -> bytes:
    seconds, rest = divmod(datetime.fromisoformat(text) - EPOCH, timedelta(seconds=1))
    return b"\x08" + encode_varint(seconds) + b"\x10" + encode_varint(rest.microseconds * 1000)


def _int_or_string(value: int | str) -> bytes:
    return b"\x08\x01" + _sized(b"\x1a", value.encode()) if isinstance(value, str) else b"\x10" + encode_varint(value)


def _raw_json(value: Any) -> bytes:
    return _sized(b"\x0a", orjson.dumps(value))


_PLAIN: dict[str, Write] = {
    "string": str.encode,
    "bytes": base64.b64decode,
    "bool": encode_varint,
    "int32": encode_varint,
    "int64": encode_varint,
    MACHINERY + "apis.meta.v1.Time": _time,
    MACHINERY + "apis.meta.v1.MicroTime": _time,
    MACHINERY + "apis.meta.v1.Duration": lambda text: b"\x08" + encode_varint(round(duration(text) * 1e9)),
    MACHINERY + "apis.meta.v1.FieldsV1": _raw_json,
    MACHINERY + "runtime.RawExtension": _raw_json,
    MACHINERY + "util.intstr.IntOrString": _int_or_string,
    MACHINERY + "api.resource.Quantity": lambda value: _sized(b"\x0a", str(value).encode()),
}
