"""Decode client JSON into the object that upstream would store, or raise upstream's error.

This mimics a round trip through Go's typed decoder and encoder: wrong types are errors, unknown fields are reported
and dropped, nulls and empty optional values are removed, times and quantities are canonicalized, and a few structs
are written even when empty (``resources: {}``, ``status: {}``). One deliberate difference: a list or map that Go
would write as ``null`` is written as ``[]`` or ``{}``.

Every write is decoded, so a fast pass only detects unknown fields, and a slow pass then finds their paths.

A ``Schema`` describes one value: its ``kind``, its Go type's name (``go``), an object's ``fields``, and the ``element``
of a list or map. ``checkpoint()`` lets the API server suspend a long decode while it serves other requests.
"""

from collections.abc import Iterator
from typing import Any, override

from minik8s.apimachinery import quantity
from minik8s.apimachinery.schema import formats
from minik8s.apimachinery.schema.definitions import Field, Schema
from minik8s.apimachinery.schema.path import Path, format_paths
from minik8s.util.preemption import checkpoint


class DecodeError(Exception):
    """A value does not match its type. The message is that of upstream's JSON decoder.

    ``converting`` is upstream's message for the same error in the result of a strategic merge patch.
    """

    def __init__(self, message: str, converting: str = "") -> None:
        super().__init__(message)
        self.converting = converting or message


class _Mismatch(Exception):
    """A JSON type mismatch, which collects its field path for Go's error message as it propagates."""

    def __init__(self, value: str, go: str, kind: str = "string") -> None:
        self.value = value
        self.go = go
        self.kind = kind
        self.struct = ""
        self.path: list[str] = []

    def enter(self, struct: Schema, field: str) -> None:
        if not self.path:
            self.struct = struct.go.rpartition(".")[2]
        self.path.append(field)

    @property
    def converting(self) -> str:
        go_kind = _GO_KINDS.get(self.value, self.value.replace("number", "float64").partition(" ")[0])
        if self.kind == "object":
            return f"cannot restore struct from: {go_kind}"
        if self.kind in ("map", "list"):
            return f"cannot restore {'slice' if self.kind == 'list' else 'map'} from {go_kind}"
        if self.kind == "string" and go_kind == "int64":
            return f"cannot convert int64 to {self.go}"  # Go treats the number as a rune
        kinds = {"string": "string", "boolean": "bool", "number": "float64"}
        return f"unrecognized type: {kinds.get(self.kind, self.go)}"

    @override
    def __str__(self) -> str:
        if not self.path:
            return f"json: cannot unmarshal {self.value} into Go value of type {self.go}"
        field_path = f"{self.struct}.{'.'.join(reversed(self.path))}"
        return f"json: cannot unmarshal {self.value} into Go struct field {field_path} of type {self.go}"


_GO_KINDS = {"string": "string", "bool": "bool", "array": "slice", "object": "map", "number": "int64"}


class _Findings:
    """What the fast pass notices besides the decoded value."""

    __slots__ = ("has_unknown_fields",)

    def __init__(self) -> None:
        self.has_unknown_fields = False


def decode(schema: Schema, value: Any) -> tuple[Any, list[str]]:
    """Decode a value and return it with the paths of its unknown fields (``spec.containers[0].imagee``).

    Raises DecodeError on a type mismatch. The argument is not mutated, but the result may share parts of it.
    """
    findings = _Findings()
    try:
        decoded = _decode(schema, value, findings)
    except _Mismatch as error:
        raise DecodeError(str(error), error.converting) from None
    except ValueError as error:
        raise DecodeError(str(error)) from None
    except RecursionError:
        raise DecodeError("exceeded max depth") from None
    return decoded, unknown_fields(schema, value) if findings.has_unknown_fields else []


def unknown_fields(schema: Schema, value: Any) -> list[str]:
    """Return the paths of fields that are not in the schema, in document order, up to upstream's limit."""
    return format_paths(_unknown_paths(schema, value, Path()))


def _unknown_paths(schema: Schema, value: Any, path: Path) -> Iterator[Path]:
    checkpoint()
    if schema.kind == "any" and schema.element is not None:
        schema = schema.element
    if schema.kind == "object" and isinstance(value, dict):
        for name, item in value.items():
            field = schema.fields.get(name)
            if field is None:
                if name not in schema.off:  # fields behind a disabled feature gate are dropped silently
                    yield path.field(name)
            else:
                yield from _unknown_paths(field.schema, item, path.field(name))
    elif schema.kind == "map" and isinstance(value, dict):
        assert schema.element is not None
        for name, item in value.items():
            yield from _unknown_paths(schema.element, item, path.field(name))
    elif schema.kind == "list" and isinstance(value, list):
        assert schema.element is not None
        for i, item in enumerate(value):
            yield from _unknown_paths(schema.element, item, path.item(i))


def _decode(schema: Schema, value: Any, findings: _Findings) -> Any:
    return _DECODERS[schema.kind](schema, value, findings)


def _object(schema: Schema, value: Any, findings: _Findings) -> Any:
    checkpoint()
    if type(value) is not dict:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    decoded: dict[str, Any] = {}
    fields = schema.fields
    for name, item in value.items():
        field = fields.get(name)
        if field is None:
            findings.has_unknown_fields = True
            continue
        if item is None:
            continue
        if type(item) is not field.exact:  # a string or a boolean needs no decoding
            try:
                item = _DECODERS[field.schema.kind](field.schema, item, findings)
            except _Mismatch as mismatch:
                mismatch.enter(schema, name)
                raise
        if item or field.keep:  # Go omits an empty value, except in a pointer or without omitempty
            decoded[name] = item
    for field in schema.always:  # Go writes these even if the client omitted them
        if field.name not in decoded:
            decoded[field.name] = empty(field)
    return decoded


def empty(field: Field) -> Any:
    """Return the zero value of a field that upstream serializes even when the client omits it."""
    return _zero(field.schema)


def _zero(schema: Schema) -> Any:
    kind = schema.kind
    if kind == "object":
        return {f.name: _zero(f.schema) for f in schema.always}
    if kind in ("time", "microtime", "any"):
        return None
    zero_values = {"string": "", "bytes": "", "integer": 0, "number": 0, "boolean": False, "list": [], "map": {}}
    return zero_values.get(kind, "0")


def _map(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not dict:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    element = schema.element
    assert element is not None
    if element.kind == "string" and all(type(v) is str for v in value.values()):
        return value
    decoder = _DECODERS[element.kind]
    return {k: _zero(element) if v is None else decoder(element, v, findings) for k, v in value.items()}


def _list(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not list:
        raise _Mismatch(_json_type(value), schema.go or f"[]{_go_type(schema.element)}", "list")
    element = schema.element
    assert element is not None
    decoder = _DECODERS[element.kind]
    return [_zero(element) if v is None else decoder(element, v, findings) for v in value]


def _go_type(schema: Schema | None) -> str:
    return schema.go if schema is not None else ""


def _string(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not str:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    return value


def _boolean(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not bool:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    return value


def _integer(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not int:
        raise _Mismatch(f"number {value!r}" if type(value) is float else _json_type(value), schema.go, schema.kind)
    limit = 1 << (schema.bits - 1)
    if not -limit <= value < limit:
        raise _Mismatch(f"number {value}", schema.go, schema.kind)
    return value


def _number(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not int and type(value) is not float:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    return value


def _quantity(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is str:
        return quantity.canonical(value)
    if type(value) in (int, float):
        return quantity.canonical(repr(value))
    raise ValueError(quantity.FORMAT_WRONG)


def _time(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not str:
        raise _Mismatch(_json_type(value), "string")
    return formats.canonical_time(value)


def _microtime(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not str:
        raise _Mismatch(_json_type(value), "string")
    return formats.canonical_micro_time(value)


def _intstr(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is str:
        return value
    if type(value) is not int:
        raise _Mismatch(f"number {value!r}" if type(value) is float else _json_type(value), "int32")
    if not -(1 << 31) <= value < 1 << 31:
        raise _Mismatch(f"number {value}", "int32")
    return value


def _bytes(schema: Schema, value: Any, findings: _Findings) -> Any:
    if type(value) is not str:
        raise _Mismatch(_json_type(value), schema.go, schema.kind)
    return formats.canonical_base64(value)


def _any(schema: Schema, value: Any, findings: _Findings) -> Any:
    return value if schema.element is None or type(value) is not dict else _object(schema.element, value, findings)


def _json_type(value: Any) -> str:
    """Return the name that Go's errors use for a value's JSON type."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, str):
        return "string"
    if isinstance(value, int | float):
        return "number"
    return "array" if isinstance(value, list) else "object"


_DECODERS = {
    "object": _object,
    "map": _map,
    "list": _list,
    "string": _string,
    "boolean": _boolean,
    "integer": _integer,
    "number": _number,
    "quantity": _quantity,
    "time": _time,
    "microtime": _microtime,
    "intstr": _intstr,
    "bytes": _bytes,
    "any": _any,
}
