"""A checked AST together with the types and overloads that the type checker resolved for each node."""

from functools import lru_cache
from typing import Any, Final, NamedTuple

from minik8s.apimachinery.cel.environment import Checked
from minik8s.apimachinery.cel.tree import Node, Reader, fields, parts, read
from minik8s.net.protowire import wire

#: Field numbers of ``cel.expr.CheckedExpr``, ``Reference`` and ``Expr``.
_REFERENCE_MAP = 2
_TYPE_MAP = 3
_OVERLOAD_ID = 3
_EXPR_ID = 2

#: Field numbers of a protobuf map entry, and of ``Type.ListType`` and ``Type.AbstractType``.
_KEY = 1
_VALUE = 2
_ELEMENT_TYPE = 1
_NAME = 1
_PARAMETER_TYPE = 2

#: Field numbers of ``cel.expr.Type``.
_PRIMITIVE = 3
_WELL_KNOWN = 5
_LIST = 6
_MAP = 7
_MESSAGE = 9
_PARAMETER = 10
_ABSTRACT = 14

#: (field number, enum value) -> type name
_SIMPLE_TYPES: Final = {
    (_PRIMITIVE, 1): "bool",
    (_PRIMITIVE, 2): "int",
    (_PRIMITIVE, 3): "uint",
    (_PRIMITIVE, 4): "double",
    (_PRIMITIVE, 5): "string",
    (_PRIMITIVE, 6): "bytes",
    (_WELL_KNOWN, 2): "timestamp",
    (_WELL_KNOWN, 3): "duration",
}
_CONTAINER_NAMES: Final = {_LIST: "list", _MAP: "map", _PARAMETER: "parameter"}
_FIXED_SIZE_TYPES: Final = frozenset(("bool", "int", "uint", "double", "timestamp", "duration"))


class Type(NamedTuple):
    """A CEL type or message, by ``name``. ``inner`` is the element type of a list or the value type of an optional."""

    name: str = ""
    has_fields: bool = False
    inner: "Type | None" = None

    @property
    def is_fixed(self) -> bool:
        """Report whether all values of this type have the same size."""
        if self.name == "optional_type" and self.inner is not None:
            return self.inner.is_fixed
        return self.name in _FIXED_SIZE_TYPES


ANY: Final = Type()


@lru_cache(64)
def _decode_type(data: bytes) -> Type:
    """Decode a serialized ``cel.expr.Type``."""
    kinds = fields(data)  # a oneof: at most one field is set
    number = next(iter(kinds), 0)
    value: Any = kinds.get(number)
    if name := _SIMPLE_TYPES.get((number, value)):
        return Type(name)
    if number == _LIST:
        return Type("list", inner=_decode_type(fields(value).get(_ELEMENT_TYPE, b"")))
    if number == _ABSTRACT:
        abstract = fields(value)
        parameter = _decode_type(abstract[_PARAMETER_TYPE]) if _PARAMETER_TYPE in abstract else None
        return Type(abstract[_NAME].decode(), inner=parameter)
    if number == _MESSAGE:
        return Type(value.decode(), has_fields=True)
    return Type(_CONTAINER_NAMES.get(number, ""), has_fields=number in (_MAP, _PARAMETER))


class Typed(Reader):
    """A checked AST (``tree``) whose nodes can be queried for their type and overloads."""

    def __init__(self, checked: Checked) -> None:
        super().__init__()
        self._node_ids: dict[int, int] = {}
        self._types: dict[int, bytes] = {}
        self._references: dict[int, bytes] = {}
        for number, value in parts(checked.data):
            if number == _TYPE_MAP:
                entry = fields(value)
                self._types[entry[_KEY]] = entry.get(_VALUE, b"")
            elif number == _REFERENCE_MAP:
                entry = fields(value)
                self._references[entry[_KEY]] = entry[_VALUE]
        self.tree = read(checked.data, checked.around, self)

    def node(self, data: bytes) -> Node:
        node = super().node(data)
        self._node_ids[id(node)] = next(value for number, _, value in wire(data) if number == _EXPR_ID)
        return node

    def type_of(self, node: Node) -> Type:
        return _decode_type(self._types.get(self._node_ids[id(node)], b""))

    def overloads(self, node: Node) -> list[str]:
        """Return the candidate overloads of a call; there are several if argument types are dynamic."""
        reference = self._references.get(self._node_ids[id(node)], b"")
        return [name.decode() for field, _, name in wire(reference) if field == _OVERLOAD_ID]
