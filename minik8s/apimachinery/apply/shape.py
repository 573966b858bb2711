"""Merge semantics derived from a schema: which values are atomic, and which keys identify list elements.

A ``Shape`` is compiled from a ``Schema`` node on first use. Schemaless kinds have the shape ``DEDUCED``: maps are
granular, lists and scalars are leaves. The schema data lacks upstream's defaults for list keys (a port's protocol
defaults to TCP), so they are listed here.
"""

from typing import Any, override

from minik8s.apimachinery.apply import element
from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.schema.definitions import Schema
from minik8s.util.preemption import uninterrupted

LEAF, STRUCT, MAP, KEYED, SET, DEDUCE = range(6)

# Defaults for optional key fields. Keys that are always serialized default to "" or 0.
_KEY_DEFAULTS = {
    ("io.k8s.api.core.v1.ContainerPort", "protocol"): "TCP",
    ("io.k8s.api.core.v1.ServicePort", "protocol"): "TCP",
    ("io.k8s.api.core.v1.LocalObjectReference", "name"): "",
}
# A field that is granular though its type is atomic.
_GRANULAR = {("io.k8s.api.core.v1.PersistentVolumeSpec", "claimRef")}
# Free-form values that are owned as a whole.
_ATOMIC = {("io.k8s.api.apps.v1.ControllerRevision", "data")}


class Shape:
    """Describes how server-side apply merges and tracks the values of one type.

    ``kind`` is one of:

    - LEAF: a scalar or atomic value, owned and replaced as a whole.
    - STRUCT: an object with declared fields. ``fields`` maps each name to its path element and shape.
    - MAP: an object with arbitrary keys.
    - KEYED: a list whose items are identified by key fields (``listType=map``).
    - SET: a list of unique scalars (``listType=set``).
    - DEDUCE: a value without a schema, whose kind is inferred from the value itself.

    ``element`` is the shape of map values or list items. ``schema`` is kept for validation.
    """

    __slots__ = ("element", "fields", "keys", "kind", "schema", "single")

    def __init__(self, kind: int, schema: Schema | None = None) -> None:
        self.kind = kind
        self.schema = schema
        self.fields: dict[str, tuple[str, Shape]] = {}
        self.element: Shape | None = None
        self.keys: tuple[tuple[str, Any], ...] = ()
        """Key names, sorted, with their defaults; None for no default."""
        self.single = ""
        """For lists with a single key: the path element's text up to the key's value."""

    @override
    def __repr__(self) -> str:
        kind = ("leaf", "struct", "map", "keyed list", "set", "deduced")[self.kind]
        return f"<Shape {kind} {self.schema!r}>"

    def child(self, name: str) -> tuple[str, Shape]:
        """Return the path element and shape of a struct field or map entry."""
        declared = self.fields.get(name)
        return declared if declared is not None else ("f:" + name, self.element or DEDUCED)

    def identify(self, item: Any) -> str:
        """Return the path element that identifies a list item. Raises ElementError if the item has no key."""
        if self.kind == SET:
            return element.member(item)
        if not isinstance(item, dict):
            problem = "a null element" if item is None else "non-map elements"
            raise ElementError(f"associative list with keys may not have {problem}")
        if self.single:
            value = item.get(self.keys[0][0])
            if type(value) is str:
                return self.single + element.string_text(value) + "}"
        pairs = []
        for name, default in self.keys:
            if name in item:
                pairs.append((name, item[name]))
            elif default is not None:
                pairs.append((name, default))
        if not pairs:
            names = " ".join(quote(name) for name in self._declared_keys())
            raise ElementError(
                f"associative list with keys has an element that omits all key fields [{names}] "
                "(and doesn't have default values for any key fields)"
            )
        return element.keyed(pairs)

    def _declared_keys(self) -> tuple[str, ...]:
        return self.schema.list_keys if self.schema is not None else tuple(name for name, _ in self.keys)


DEDUCED = Shape(DEDUCE)
DEDUCED.element = DEDUCED
_ATOMIC_SHAPE = Shape(LEAF)

_shapes_by_name: dict[str, Shape] = {}


def shape_of(schema: Schema | None) -> Shape:
    """Return the ``Shape`` (merge semantics) of a schema, or ``DEDUCED`` for None.

    Shapes of named schema definitions are cached. That also ends the recursion for self-referring types, which are
    always named.
    """
    if schema is None:
        return DEDUCED
    shape = _shapes_by_name.get(schema.name) if schema.name else None
    if shape is None:
        shape = Shape(_kind(schema), schema)
        if schema.name:
            _shapes_by_name[schema.name] = shape
        with uninterrupted():  # others must not find it in the cache half filled
            _fill(shape, schema)
    return shape


def _kind(schema: Schema) -> int:
    if schema.kind == "any":
        return LEAF if schema.atomic else DEDUCE
    if schema.atomic or schema.kind not in ("object", "map", "list"):
        return LEAF
    if schema.kind == "list":
        return {"map": KEYED, "set": SET}.get(schema.list_type, LEAF)
    # A type without fields is free-form.
    return STRUCT if schema.fields else MAP


def _fill(shape: Shape, schema: Schema) -> None:
    """Compile the fields, element and keys of a shape whose kind is set."""
    if shape.kind == STRUCT:
        shape.fields = {name: (element.field(name), _field_shape(schema, name)) for name in schema.fields}
    elif shape.kind in (MAP, KEYED, SET):
        shape.element = shape_of(schema.element)
    elif shape.kind == DEDUCE:
        shape.element = DEDUCED
    _fill_keys(shape, schema)


def list_shape(schema: Schema) -> Shape:
    """Return a list's shape without that of its items, which is enough to ``identify`` them."""
    shape = Shape(_kind(schema), schema)
    _fill_keys(shape, schema)
    return shape


def _fill_keys(shape: Shape, schema: Schema) -> None:
    if shape.kind == KEYED:
        shape.keys = tuple((key, _key_default(schema.element, key)) for key in sorted(schema.list_keys))
        if len(shape.keys) == 1:
            shape.single = f"k:{{{element.json_text(shape.keys[0][0])}:"


def _field_shape(schema: Schema, name: str) -> Shape:
    field_schema = schema.fields[name].schema
    if (schema.name, name) in _ATOMIC:
        return _ATOMIC_SHAPE
    if (schema.name, name) in _GRANULAR:
        granular = Shape(STRUCT, field_schema)
        _fill(granular, field_schema)
        return granular
    return shape_of(field_schema)


def _key_default(schema: Schema | None, key: str) -> Any:
    """Return the value that a list key has in an item that omits it, or None if it has no default."""
    if schema is None or key not in schema.fields:
        return None
    field = schema.fields[key]
    # Fields of custom resources carry their own defaults. Only built-in types have names, and Go's zero values.
    default: Any = _KEY_DEFAULTS.get((schema.name, key), getattr(field, "default", None))
    if default is None and schema.name and field.keep and not field.pointer:
        default = {"string": "", "integer": 0}.get(field.schema.kind)
    return default
