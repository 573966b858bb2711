"""Encodes JSON-like objects as protobuf; the inverse of :mod:`.decode`. Fields without a protobuf number are omitted.

An object and a list's item are both field 2 of what contains them (``runtime.Unknown`` and the list), so
``encode_item``'s bytes serve for a single object, for lists and for watch events.
"""

import base64
import functools
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.encoding.gojson import escape_like_go
from minik8s.apiserver.protobuf.decode import EPOCH, MACHINERY, MAGIC, WRAPPERS, fields_of, message_name
from minik8s.apiserver.protobuf.memo import Memo
from minik8s.apiserver.protobuf.wire import DOUBLE, EXTENSIONS, FIXED64, LENGTH_DELIMITED, SCHEMA, VARINT
from minik8s.net.protowire import encode_varint
from minik8s.util.formats.duration import parse_seconds
from minik8s.util.preemption import checkpoint, checkpointed

#: Encodes a value, without its field's tag and length.
type Write = Callable[[Any], bytes]
_INTEGERS = ("bool", "int32", "int64")
#: Shorter lists and maps, which are nearly all, are spared the cost of checkpoints.
_MANY_ITEMS = 16
_SECOND = timedelta(seconds=1)
#: The tags of fields 1 and 2, if they are varints.
_FIRST_VARINT = b"\x08"
_SECOND_VARINT = b"\x10"
#: The fields that replicas usually share, by message. Whole containers differ, in the name of the token's volume.
_SHARED_FIELDS = {
    "ObjectMeta": ("labels", "ownerReferences"),
    "PodSpec": ("affinity", "tolerations", "topologySpreadConstraints"),
    "Container": ("env", "ports", "resources", "livenessProbe", "readinessProbe", "startupProbe", "securityContext"),
    "ContainerStatus": ("allocatedResources", "resources"),
    "VolumeSource": ("projected",),
}
_memo = Memo()


def encode_body(obj: Object) -> bytes:
    """Encode an object in the envelope that names its kind. Raise ``MalformedBody`` if it has no protobuf form."""
    message = message_name(obj["apiVersion"], obj["kind"])
    return envelope(obj["apiVersion"], obj["kind"]) + encode_item(message, obj)


def envelope(api_version: str, kind: str) -> bytes:
    """Return the start of a body, which ``encode_item``'s bytes complete."""
    return MAGIC + _sized(1, _sized(1, api_version.encode()) + _sized(2, kind.encode()))


def encode_item(message: str, obj: Object) -> bytes:
    """Encode an object as the named message, with the tag and length of field 2."""
    return _sized(2, _writer(message)(obj))


def list_head(metadata: Object, items_size: int) -> bytes:
    """Return what stands between a list's envelope and its encoded items, which take ``items_size`` bytes."""
    encoded = _sized(1, _writer(MACHINERY + "apis.meta.v1.ListMeta")(metadata))
    return _SECOND_FIELD[len(encoded) + items_size] + encoded


def encode_event(event_type: str, body: bytes) -> bytes:
    """Return the frame of a watch event, given its object's body: four bytes of length, and a ``WatchEvent``."""
    raw_head = _FIRST_FIELD[len(body)]
    head = _sized(1, event_type.encode()) + _SECOND_FIELD[len(raw_head) + len(body)] + raw_head
    return (len(head) + len(body)).to_bytes(4, "big") + head + body


class _Heads(dict[int, bytes]):
    """Maps an integer to a field's tag followed by that integer, which is the field's value or its length."""

    def __init__(self, tag: int) -> None:
        self._tag = encode_varint(tag)

    def __missing__(self, number: int) -> bytes:
        head = self._tag + encode_varint(number)
        if 0 <= number < 256:
            self[number] = head
        return head


_heads = functools.cache(_Heads)


def _length_heads(number: int) -> _Heads:
    """Return the heads of the length-delimited field ``number``."""
    return _heads(number << 3 | LENGTH_DELIMITED)


def _integer_writer(number: int) -> Write:
    """Return the encoder of the varint field ``number``. Its head is the whole field, so a look-up encodes it."""
    return _heads(number << 3 | VARINT).__getitem__


_FIRST_FIELD = _length_heads(1)
_SECOND_FIELD = _length_heads(2)


def _sized(number: int, data: bytes) -> bytes:
    """Encode a length-delimited field."""
    return _length_heads(number)[len(data)] + data


#: How to write a field: the heads for its length and its encoder, or None and an encoder that writes the tags too.
type _Field = tuple[_Heads | None, Write]


@functools.cache
def _writer(kind: str) -> Write:
    if kind in _SPECIAL_WRITERS:
        return _SPECIAL_WRITERS[kind]
    if kind.endswith(WRAPPERS):
        return _repeated_writer(1, "string")
    if kind == SCHEMA:  # it contains itself, so its writer is looked up on use
        return _write_schema
    return _message_writer(kind)


def _write_schema(schema: Object) -> bytes:
    checkpoint()
    return _message_writer(SCHEMA)(schema)


@functools.cache
def _message_writer(kind: str) -> Write:
    fields = _fields(kind)

    def write(obj: Object) -> bytes:
        parts: list[bytes] = []
        for name, value in obj.items():
            if value is not None and name in fields:
                heads, encode = fields[name]
                data = encode(value)
                if heads is not None:
                    parts.append(heads[len(data)])
                parts.append(data)
        return b"".join(parts)

    return write


def _fields(message: str) -> dict[str, _Field]:
    """Return how to write each of a message's fields, by JSON name."""
    fields: dict[str, _Field] = {}
    for key, (name, label, kind) in fields_of(message).items():
        number = int(key)
        if label == "inline":
            # Each field of an embedded struct is written as an occurrence of that struct; decoders merge them.
            fields |= {inner: (_length_heads(number), _single_field_writer(kind, inner)) for inner in _fields(kind)}
        elif label == "repeated":
            fields[name] = (None, _repeated_writer(number, kind))
        elif label == "map":
            fields[name] = (None, _map_writer(number, kind))
        elif kind in _INTEGERS:
            fields[name] = (None, _integer_writer(number))
        elif kind == "double":
            fields[name] = (None, _double_writer(number))
        else:
            fields[name] = (_length_heads(number), _writer(kind))
    for name in _SHARED_FIELDS.get(message.rpartition(".")[2], ()):
        heads, encode = fields[name]
        fields[name] = (heads, _memo.wrap(encode))
    return fields


def _single_field_writer(message: str, name: str) -> Write:
    write = _writer(message)
    return lambda value: write({name: value})


def _double_writer(number: int) -> Write:
    tag = encode_varint(number << 3 | FIXED64)
    return lambda value: tag + DOUBLE.pack(value)


def _repeated_writer(number: int, kind: str) -> Write:
    if kind in _INTEGERS:
        write_integer = _integer_writer(number)
        return lambda items: b"".join(map(write_integer, items))
    heads = _length_heads(number)
    encode = _writer(kind)

    def write(items: list[Any]) -> bytes:
        parts: list[bytes] = []
        for item in items if len(items) < _MANY_ITEMS else checkpointed(items):
            data = encode(item)
            parts += (heads[len(data)], data)
        return b"".join(parts)

    return write


def _map_writer(number: int, kind: str) -> Write:
    heads = _length_heads(number)
    encode = _writer(kind)

    def write(items: Object) -> bytes:
        parts: list[bytes] = []
        for name, item in items.items() if len(items) < _MANY_ITEMS else checkpointed(items.items()):
            key = name.encode()
            value = b"" if item is None else encode(item)  # the zero time is null
            entry = b"".join((_FIRST_FIELD[len(key)], key, _SECOND_FIELD[len(value)], value))
            parts += (heads[len(entry)], entry)
        return b"".join(parts)

    return write


@functools.lru_cache(maxsize=16)  # the times in one object repeat
def _time(text: str) -> bytes:
    moment = datetime.fromisoformat(text)
    seconds = encode_varint((moment - EPOCH) // _SECOND)
    nanos = encode_varint(moment.microsecond * 1000)
    return b"".join((_FIRST_VARINT, seconds, _SECOND_VARINT, nanos))


def _int_or_string(value: int | str) -> bytes:
    """Encode an ``IntOrString``, whose fields are the type (1 for a string), the integer and the string."""
    if isinstance(value, str):
        return _FIRST_VARINT + b"\x01" + _sized(3, value.encode())
    return _SECOND_VARINT + encode_varint(value)


def _field_set(value: Any) -> bytes:
    data = orjson.dumps(value)
    return _FIRST_FIELD[len(data)] + data


def _raw_json(value: Any) -> bytes:
    return b"" if value is None else _sized(1, escape_like_go(orjson.dumps(value)))


def _schema_or_list(item_kind: str) -> Write:
    """Return the writer of a union whose first field is a schema, and whose second is a list."""

    def write(value: Any) -> bytes:
        if isinstance(value, dict):
            return _sized(1, _message_writer(SCHEMA)(value))
        return _repeated_writer(2, item_kind)(value) if isinstance(value, list) else b""

    return write


def _schema_or_bool(value: Any) -> bytes:
    allows = _FIRST_VARINT + (b"\x00" if value is False else b"\x01")
    return allows + _sized(2, _message_writer(SCHEMA)(value)) if isinstance(value, dict) else allows


def _quantity(value: Any) -> bytes:
    data = str(value).encode()
    return _FIRST_FIELD[len(data)] + data


_SPECIAL_WRITERS: dict[str, Write] = {
    "string": str.encode,
    "bytes": base64.b64decode,
    MACHINERY + "apis.meta.v1.Time": _time,
    MACHINERY + "apis.meta.v1.MicroTime": _time,
    MACHINERY + "apis.meta.v1.Duration": lambda text: _FIRST_VARINT + encode_varint(round(parse_seconds(text) * 1e9)),
    MACHINERY + "apis.meta.v1.FieldsV1": _field_set,
    MACHINERY + "runtime.RawExtension": _raw_json,
    MACHINERY + "util.intstr.IntOrString": _int_or_string,
    MACHINERY + "api.resource.Quantity": _quantity,
    EXTENSIONS + "JSON": _raw_json,
    SCHEMA + "OrArray": _schema_or_list(SCHEMA),
    SCHEMA + "OrBool": _schema_or_bool,
    SCHEMA + "OrStringArray": _schema_or_list("string"),
}
