"""Compares API objects by meaning, as upstream's ``apiequality.Semantic.DeepEqual`` compares their Go structs.

- Quantities are compared by amount: ``1Gi`` equals ``1073741824``.
- An absent field equals its zero value: ``[]``, ``{}``, ``""``, ``0``, ``false``, or a struct of such values.
- That does not hold for a field that is a pointer in Go. ``namespaceSelector: {}`` selects every namespace, and
  ``runAsUser: 0`` is root, so both differ from an absent field.
- The order of a list counts, and so does each key of a map.
"""

from functools import cache
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery import quantity
from minik8s.util.formats import jsonvalue

if TYPE_CHECKING:
    from minik8s.apimachinery.schema.definitions import Field, Schema

_ZERO_VALUES: dict[str, Any] = {
    "object": {},
    "map": {},
    "list": [],
    "string": "",
    "bytes": "",
    "integer": 0,
    "number": 0,
    "intstr": 0,
    "boolean": False,
    "quantity": "0",
}


def semantic_equal(a: Any, b: Any, type_name: str, path: str = "") -> bool:
    """Return whether two values of a built-in type mean the same. None stands for an absent value.

    ``type_name`` is an OpenAPI definition, with or without the prefix ``io.k8s.api.``: ``core.v1.PodSpec``. With a
    dotted ``path``, the values are those of that field of the type, as in ``("apps.v1.StatefulSet", "spec.selector")``.
    A path passes through lists without an index: ``spec.containers.resources``.

    The schema is read only if the values are not identical. Raises KeyError then, for an unknown type or field.
    """
    return jsonvalue.equal(a, b) or _fields_equal(_field_at(type_name, path), a, b)


@cache
def _field_at(type_name: str, path: str) -> Field:
    # Imported late, so that a process which only meets identical values never loads the schemas.
    from minik8s.apimachinery.schema.definitions import Field, definition  # noqa: PLC0415

    name = type_name if type_name.startswith("io.k8s.") else f"io.k8s.api.{type_name}"
    field = Field("", definition(name))
    for step in filter(None, path.split(".")):
        field = (field.schema.element or field.schema).fields[step]
    return field


def _fields_equal(field: Field, a: Any, b: Any) -> bool:
    if field.pointer and (a is None) != (b is None):
        return False
    return _values_equal(field.schema, a, b)


def _values_equal(schema: Schema, a: Any, b: Any) -> bool:
    zero: Any = _ZERO_VALUES.get(schema.kind)
    a = zero if a is None else a
    b = zero if b is None else b
    if jsonvalue.equal(a, b):
        return True
    if schema.kind == "quantity":
        return _amounts_equal(a, b)
    if not isinstance(a, type(zero)) or not isinstance(b, type(zero)):
        return False
    if schema.kind == "object":
        return _objects_equal(schema, a, b)
    element = schema.element
    if element is None:
        return False
    if schema.kind == "map":
        return a.keys() == b.keys() and all(_values_equal(element, item, b[key]) for key, item in a.items())
    return len(a) == len(b) and all(_values_equal(element, *pair) for pair in zip(a, b, strict=True))


def _objects_equal(schema: Schema, a: dict[str, Any], b: dict[str, Any]) -> bool:
    for name in a.keys() | b.keys():
        left = a.get(name)
        right = b.get(name)
        if jsonvalue.equal(left, right):
            continue
        field = schema.fields.get(name)
        if field is None or not _fields_equal(field, left, right):
            return False
    return True


def _amounts_equal(a: Any, b: Any) -> bool:
    try:
        return quantity.parse(str(a)) == quantity.parse(str(b))
    except ValueError:  # nothing validates the template in a ControllerRevision
        return False
