"""Rewords the API server's refusal of YAML that it cannot decode, so that the field at fault comes first."""

import re
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.definitions import Schema, schema_of_kind
from minik8s.kubeclient.rest import ApiError
from minik8s.util.formats.shapes import Mismatch

#: Before its reason, the refusal of a patch quotes the whole patched object.
_PREAMBLE = re.compile(r'Invalid value: "(?:[^"\\]|\\.)*": (?:strict decoding error: )?')
#: The kind of a schema -> the types that it takes.
_TYPES: dict[str, tuple[type, ...]] = {
    "string": (str,),
    "boolean": (bool,),
    "integer": (int, float),
    "list": (list,),
    "map": (dict,),
    "object": (dict,),
}


def explain(error: ApiError, written: Object) -> str:
    """Return the message for a refused write of an object."""
    causes = (error.status.get("details") or {}).get("causes") or []
    of_patch = next((cause.get("message", "") for cause in causes if cause.get("field") == "patch"), "")
    if not of_patch and error.reason != "BadRequest":
        return error.message
    group, _, version = written["apiVersion"].rpartition("/")
    schema = schema_of_kind(group, version, written["kind"])
    if schema and (found := next(_mismatches(schema, written, ()), None)):
        return str(found)
    return _PREAMBLE.sub("", of_patch, count=1) or error.message


def _mismatches(schema: Schema, value: Any, path: tuple[str | int, ...]) -> Iterator[Mismatch]:
    """Yield the values of a wrong type, with their keys and indexes, which the server's message lacks."""
    if value is None or schema.kind not in _TYPES:
        return
    if type(value) not in _TYPES[schema.kind]:
        yield Mismatch(path, _TYPES[schema.kind][0], value)
    elif schema.element is not None:
        for step, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _mismatches(schema.element, item, (*path, step))
    else:
        for name, field in schema.fields.items():
            yield from _mismatches(field.schema, value.get(name), (*path, name))
