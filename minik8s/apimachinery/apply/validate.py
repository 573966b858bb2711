"""Validate an applied configuration against the schema, with the error messages of structured-merge-diff.

Apply sees the request before decoding, so unknown fields and wrong types are reported here and not by the decoder.
"""

from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.apply import element
from minik8s.apimachinery.apply.element import ElementError, json_text
from minik8s.apimachinery.apply.shape import DEDUCED, KEYED, SET, list_shape
from minik8s.apimachinery.errors import go_type, quote
from minik8s.apimachinery.schema.definitions import Schema
from minik8s.util.preemption import checkpoint


class TypedError(ValueError):
    """The configuration does not match its schema. The message lists every error, one per line."""


def check(obj: dict[str, Any], schema: Schema | None, *, duplicates: bool = False) -> None:
    """Raise TypedError if ``obj`` does not match the schema. ``duplicates`` allows duplicate list keys, as in live
    objects.
    """
    if schema is None:
        return
    messages: list[str] = []
    size = 0
    for path, reason in _errors(obj, schema, None, duplicates):
        location = _format_path(path)
        messages.append(f"{location}: {reason}" if location else reason)
        size += len(messages[-1])
        if size > _MAX_ERROR_LENGTH:
            break
    if messages:
        raise TypedError(
            messages[0] if len(messages) == 1 else "errors:\n" + "\n".join(f"  {line}" for line in messages)
        )


#: The maximum length of the error text, in characters. The first error is never cut.
_MAX_ERROR_LENGTH = 1 << 20
#: A path as a linked list (parent, path element). It is formatted only on error: long names can have many children.
type _Path = tuple[Any, str] | None


def _format_path(path: _Path) -> str:
    steps = []
    while path is not None:
        path, step = path
        steps.append(element.render(step))
    return "".join(reversed(steps))


def _errors(value: Any, schema: Schema, path: _Path, duplicates: bool) -> Iterator[tuple[_Path, str]]:
    """Yield the path and the reason of each mismatch between a value and its schema."""
    checkpoint()
    kind = schema.kind
    if value is None:
        return
    if kind == "any":
        if schema.go.startswith("map[") and not isinstance(value, dict):  # a free-form object
            yield path, f"expected map, got &{{{go_value(value)}}}"
    elif kind in ("object", "map"):
        if isinstance(value, dict):
            yield from _map_errors(value, schema, path, duplicates)
        else:
            yield path, f"expected map, got &{{{go_value(value)}}}"
    elif kind == "list":
        if isinstance(value, list):
            yield from _list_errors(value, schema, path, duplicates)
        else:
            yield path, f"expected list, got &{{{go_value(value)}}}"
    else:
        mismatch = _scalar_mismatch(value, kind)
        if mismatch:
            yield path, mismatch


def _scalar_mismatch(value: Any, kind: str) -> str:
    """Return the error message for a value that is not a scalar of this kind, or ""."""
    if kind in ("integer", "number"):
        fits = isinstance(value, int | float) and not isinstance(value, bool)
        return "" if fits else f"expected numeric (int or float), got {go_type(value)}"
    if kind in ("string", "bytes"):
        if isinstance(value, str):
            return ""
        return f"expected string, got &value.valueUnstructured{{Value:{_go_syntax(value)}}}"
    if kind == "boolean":
        return "" if isinstance(value, bool) else f"expected boolean, got &{{{go_value(value)}}}"
    return f"expected any scalar, got &{{{go_value(value)}}}" if isinstance(value, dict | list) else ""


def _map_errors(value: dict[str, Any], schema: Schema, path: _Path, duplicates: bool) -> Iterator[tuple[_Path, str]]:
    for name in sorted(value):
        field = schema.fields.get(name)
        child_schema = field.schema if field else schema.element
        if child_schema is not None:
            yield from _errors(value[name], child_schema, (path, f"f:{name}"), duplicates)
        elif schema.fields and name not in schema.off:
            yield (path, f"f:{name}"), "field not declared in schema"
            return


def _list_errors(value: list[Any], schema: Schema, path: _Path, duplicates: bool) -> Iterator[tuple[_Path, str]]:
    shape = list_shape(schema) if schema.list_type in ("map", "set") else DEDUCED
    seen: set[str] = set()
    for index, item in enumerate(value):
        step = f"i:{index}"
        if shape.kind in (KEYED, SET):
            try:
                step = shape.identify(item)
            except ElementError as error:
                yield path, f"element {index}: {error}"
                return
            if step in seen and not duplicates:
                yield path, f"duplicate entries for key {element.render(step)}"
            seen.add(step)
        if schema.element is not None:
            yield from _errors(item, schema.element, (path, step), duplicates)


def go_value(value: Any) -> str:
    """Format a value as Go's ``%v`` does."""
    if value is None:
        return "<nil>"
    if isinstance(value, dict):
        return "map[" + " ".join(f"{k}:{go_value(value[k])}" for k in sorted(value)) + "]"
    if isinstance(value, list):
        return "[" + " ".join(map(go_value, value)) + "]"
    return value if isinstance(value, str) else json_text(value)


def _go_syntax(value: Any) -> str:
    """Format a value as Go's ``%#v`` does."""
    if value is None:
        return "interface {}(nil)"
    if isinstance(value, dict):
        inner = ", ".join(f"{quote(k)}:{_go_syntax(value[k])}" for k in sorted(value))
        return f"map[string]interface {{}}{{{inner}}}"
    if isinstance(value, list):
        return "[]interface {}{" + ", ".join(map(_go_syntax, value)) + "}"
    return quote(value) if isinstance(value, str) else json_text(value)
