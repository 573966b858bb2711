"""Decodes a protobuf body to the value that its JSON form would give.

The envelope is the magic bytes and a ``runtime.Unknown`` that names the kind. Fields are looked up by number, and
unknown numbers are skipped. Types with a custom JSON form (times, quantities, int-or-string, raw JSON, the unions of a
CRD's schema) are converted to it.
"""

import base64
import functools
import gzip
import math
import struct
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object, utc_text
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema.depth import MAX_DEPTH, MAX_OBJECTS, TOO_DEEP, TOO_MANY, too_deep, too_many
from minik8s.apiserver.protobuf.wire import DOUBLE, EXTENSIONS, FIXED32, FIXED64, LENGTH_DELIMITED, SCHEMA, VARINT
from minik8s.net.protowire import packed, varint
from minik8s.util.preemption import checkpoint

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
MAGIC = b"k8s\0"
MACHINERY = "k8s.io.apimachinery.pkg."
#: The packages of the groups outside ``k8s.io/api``.
_OTHER_PACKAGES = {
    "apiextensions.k8s.io/v1": EXTENSIONS,
    "apiregistration.k8s.io/v1": "k8s.io.kube_aggregator.pkg.apis.apiregistration.v1.",
}
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
#: Messages that are a list in JSON.
WRAPPERS = ("ExtraValue", "AttestationValue", ".Verbs")
_UNKNOWN = MACHINERY + "runtime.Unknown"
_BUILT_IN_GROUPS = frozenset(resource.group for resource in RESOURCES)
_FIXED_SIZES = {FIXED64: 8, FIXED32: 4}

#: Converts a field's integer or bytes to its JSON value.
type _Read = Callable[[Any], Any]
#: A message's fields by tag (number and wire type): JSON name, label and reader.
type _Fields = dict[int, tuple[str, str, _Read]]


class MalformedBody(ValueError):
    """Raised when a body is not valid Kubernetes protobuf."""


@functools.cache
def _messages() -> dict[str, dict[str, list[str]]]:
    packed = Path(__file__).with_name("fields.json.gz").read_bytes()
    messages: dict[str, dict[str, list[str]]] = orjson.loads(gzip.decompress(packed))
    return messages


def fields_of(message: str) -> dict[str, list[str]]:
    """Return a message's fields by number, each as JSON name, label (``optional``, ``repeated``, ``map`` or ``inline``)
    and type. A message of an API version that is not served has none; only disabled fields refer to those.
    """
    return _messages().get(message, {})


def decode_body(body: bytes) -> Object:
    """Decode a protobuf request body to an object with kind and apiVersion. Raise ``MalformedBody``."""
    if not body.startswith(MAGIC):
        raise MalformedBody("provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]")
    try:
        unknown = _reader(_UNKNOWN)(body[len(MAGIC) :])
        meta = unknown.get("typeMeta", {})
        api_version = meta.get("apiVersion", "")
        kind = meta.get("kind", "")
        obj = _reader(message_name(api_version, kind))(unknown.get("raw", b""))
    except MalformedBody:
        raise
    except RecursionError:
        raise MalformedBody(f"proto: {TOO_DEEP}") from None
    except IndexError, struct.error:
        raise MalformedBody("unexpected EOF") from None
    except (OverflowError, ValueError) as error:
        raise MalformedBody(f"proto: {error}") from None
    if not isinstance(obj, dict):  # the envelope names a message such as Time
        raise _unregistered(api_version, kind)
    # Messages nest far less than the limit, except for a CRD's schema and embedded raw JSON.
    may_be_deep = api_version.startswith("apiextensions.") or body.count(b"{") + body.count(b"[") > MAX_DEPTH // 2
    if may_be_deep and too_deep(obj):
        raise MalformedBody(f"proto: {TOO_DEEP}")
    if len(body) > MAX_OBJECTS and too_many(obj):
        raise MalformedBody(f"proto: {TOO_MANY}")
    return {"apiVersion": api_version, "kind": kind, **obj}


def message_name(api_version: str, kind: str) -> str:
    """Return the protobuf message name of a kind. Raise ``MalformedBody`` if the kind has no protobuf form."""
    if (api_version, kind) == ("policy/v1beta1", "Eviction"):  # still accepted, and has the same fields
        api_version = "policy/v1"
    group, _, version = api_version.rpartition("/")
    package = group.partition(".")[0] or "core"
    name = _OTHER_PACKAGES.get(api_version, f"k8s.io.api.{package}.{version}.") + kind
    if group in _BUILT_IN_GROUPS and name in _messages():
        return name
    # Clients send options in the group of the resource, which may be a custom one.
    shared = group in ("", "meta.k8s.io") or kind == "DeleteOptions"
    name = f"{MACHINERY}apis.meta.v1.{kind}"
    if shared and name in _messages():
        return name
    raise _unregistered(api_version, kind)


def _unregistered(api_version: str, kind: str) -> MalformedBody:
    return MalformedBody(f'no kind "{kind}" is registered for version "{api_version}"')


@functools.cache
def _reader(kind: str) -> _Read:
    """Return the function that decodes a scalar or message type."""
    if kind in _SCALARS:
        return _SCALARS[kind]
    if kind == SCHEMA:
        # Through a view, because each level of a deep schema would otherwise hold a copy of the rest.
        return lambda data: _decode_message(_schema_fields(), memoryview(data))
    raw_bytes = kind.startswith(MACHINERY) or kind in _SPECIAL
    read = functools.partial(_decode_message, _fields(fields_of(kind), raw_bytes=raw_bytes))
    convert = _only_field if kind.endswith(WRAPPERS) else _SPECIAL.get(kind)
    return read if convert is None else lambda data: convert(read(data))


@functools.cache
def _schema_fields() -> _Fields:
    return _fields(fields_of(SCHEMA))


def _fields(declared: dict[str, list[str]], *, raw_bytes: bool = False) -> _Fields:
    """Index a message's declared fields by tag. With ``raw_bytes``, bytes fields are not converted to base64."""
    fields: _Fields = {}
    for key, (name, label, kind) in declared.items():
        tag = int(key) << 3
        if label == "map":
            fields[tag | LENGTH_DELIMITED] = (name, label, _entry_reader(kind))
        elif kind in _INTEGERS:
            fields[tag | VARINT] = (name, label, _reader(kind))
            if label == "repeated":
                fields[tag | LENGTH_DELIMITED] = (name, "packed", _reader(kind))
        elif kind == "double":
            fields[tag | FIXED64] = (name, label, _double)
        elif kind == "bytes" and raw_bytes:
            fields[tag | LENGTH_DELIMITED] = (name, label, bytes)
        else:
            fields[tag | LENGTH_DELIMITED] = (name, label, _reader(kind))
    return fields


def _entry_reader(kind: str) -> _Read:
    """Return a reader of a map's entry, which returns the key and the value."""
    fields = _fields({"1": ["key", "optional", "string"], "2": ["value", "optional", kind]})

    def read(data: bytes) -> tuple[str, Any]:
        entry = _decode_message(fields, data)
        return entry.get("key", ""), entry["value"] if "value" in entry else _reader(kind)(b"")

    return read


def _decode_message(fields: _Fields, data: Any) -> Object:
    """Decode one message from bytes or a view of them. Most tags and lengths are one byte, and reading those in place
    halves the time.
    """
    obj: Object = {}
    position = 0
    end = len(data)
    value: Any
    while position < end:
        tag = data[position]
        position += 1
        if tag >= 0x80:
            tag, position = varint(data, position - 1)
        if tag not in fields:
            position = _skip(fields, tag, data, position)
            continue
        if tag & FIXED64:
            (value,) = DOUBLE.unpack_from(data, position)
            position += DOUBLE.size
        else:
            value = data[position]
            position += 1
            if value >= 0x80:
                value, position = varint(data, position - 1)
        if tag & LENGTH_DELIMITED:
            start = position
            position += value
            value = data[start:position]
        name, label, read = fields[tag]
        if label == "optional":
            obj[name] = read(value)
        else:
            _add_occurrence(obj, name, label, read, value)
    if position > end:
        raise MalformedBody("unexpected EOF")
    return obj


def _add_occurrence(obj: Object, name: str, label: str, read: _Read, value: Any) -> None:
    """Add one occurrence of a field that is a list, a map or an embedded struct."""
    checkpoint()
    if label == "inline":
        obj.update(read(value))
    elif label == "map":
        key, item = read(value)
        obj.setdefault(name, {})[key] = item
    elif label == "packed":
        obj.setdefault(name, []).extend(map(read, packed(value)))
    else:
        items = obj.setdefault(name, [])
        if len(items) >= MAX_OBJECTS:
            raise MalformedBody(f"proto: {TOO_MANY}")
        items.append(read(value))


def _skip(fields: _Fields, tag: int, data: bytes, position: int) -> int:
    """Return the position after an unknown field's value. Raise if the number is known with another wire type."""
    wire_type = tag & 7
    for other_type in (VARINT, FIXED64, LENGTH_DELIMITED):
        other_tag = tag - wire_type + other_type
        if other_tag in fields:
            name, _, _ = fields[other_tag]
            raise MalformedBody(f"proto: wrong wireType = {wire_type} for field {name}")
    if wire_type in _FIXED_SIZES:
        return position + _FIXED_SIZES[wire_type]
    if wire_type not in (VARINT, LENGTH_DELIMITED):
        raise MalformedBody(f"proto: illegal wireType {wire_type}")
    value, position = varint(data, position)
    return position + value if wire_type == LENGTH_DELIMITED else position


def _signed(bits: int) -> Callable[[int], int]:
    """Return a reader of signed integers of this width. Negative ones are sent in 64-bit two's complement."""
    limit = 1 << (bits - 1)

    def signed(number: int) -> int:
        if number < limit:
            return number
        number = (number & ((1 << 64) - 1)) - (1 << 64)
        if number < -limit:
            raise MalformedBody("proto: integer overflow")
        return number

    return signed


def _double(number: float) -> int | float:
    """Return a whole number as an integer, as Go's JSON writes it."""
    if not math.isfinite(number):
        raise MalformedBody(f"json: unsupported value: {number}")
    return int(number) if number.is_integer() and abs(number) < 1 << 63 else number


_INTEGERS: dict[str, _Read] = {"bool": bool, "int32": _signed(32), "int64": _signed(64)}
_SCALARS: dict[str, _Read] = {
    **_INTEGERS,
    "string": lambda value: str(value, "utf-8"),
    "bytes": lambda value: base64.b64encode(value).decode(),
}


# --- types with a JSON form of their own --------------------------------------------------------------------------


def _only_field(fields: Object) -> list[str]:
    return next(iter(fields.values()), [])


def _time(fields: Object) -> str | None:
    """Convert a ``Time``. The zero time is an empty message, and None in JSON."""
    return utc_text(_to_datetime(fields)) if fields else None


def _micro_time(fields: Object) -> str | None:
    return utc_text(_to_datetime(fields), "microseconds") if fields else None


def _to_datetime(fields: Object) -> datetime:
    return EPOCH + timedelta(seconds=fields.get("seconds", 0), microseconds=fields.get("nanos", 0) // 1000)


def _int_or_string(fields: Object) -> Any:
    return fields.get("strVal", "") if fields.get("type") else fields.get("intVal", 0)


def _raw_json(fields: Object) -> Any:
    raw = next(iter(fields.values()), b"")
    return orjson.loads(raw) if raw else None


_SPECIAL: dict[str, Callable[[Object], Any]] = {
    MACHINERY + "apis.meta.v1.Time": _time,
    MACHINERY + "apis.meta.v1.MicroTime": _micro_time,
    MACHINERY + "apis.meta.v1.Duration": lambda fields: f"{fields.get('duration', 0) / 1e9:g}s",
    MACHINERY + "apis.meta.v1.FieldsV1": _raw_json,
    MACHINERY + "runtime.RawExtension": _raw_json,
    MACHINERY + "util.intstr.IntOrString": _int_or_string,
    MACHINERY + "api.resource.Quantity": lambda fields: fields.get("string", "0"),
    EXTENSIONS + "JSON": _raw_json,
    SCHEMA + "OrArray": lambda fields: fields.get("jSONSchemas") or fields.get("schema"),
    SCHEMA + "OrBool": lambda fields: fields.get("schema", fields.get("allows", False)),
    SCHEMA + "OrStringArray": lambda fields: fields.get("property") or fields.get("schema"),
}
