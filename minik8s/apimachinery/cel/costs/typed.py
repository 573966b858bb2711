"""A checked AST together with the types and overloads that the type checker resolved for each node."""

from typing import Any, Final, NamedTuple

from minik8s.apimachinery.cel.environment import Checked
from minik8s.apimachinery.cel.tree import Node, Reader, fields, parts, read
from minik8s.apimachinery.protowire import wire

#: Field numbers of ``cel.expr.Type``.
_PRIMITIVE = 3
_WELL_KNOWN = 5
_LIST = 6
_MAP = 7
_MESSAGE = 9
_PARAMETER = 10
_ABSTRACT = 14
_NAMED: Final = {(_PRIMITIVE, 1): "bool", (_PRIMITIVE, 2): "int", (_PRIMITIVE, 3): "uint", (_PRIMITIVE, 4): "double",
                 (_PRIMITIVE, 5): "string", (_PRIMITIVE, 6): "bytes", (_WELL_KNOWN, 2): "timestamp",
                 (_WELL_KNOWN, 3): "duration"}  # fmt: skip
_OUTER: Final = {_LIST: "list", _MAP: "map", _PARAMETER: "parameter"}
_FIXED: Final = frozenset(("bool", "int", "uint", "double", "timestamp", "duration"))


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
        return self.name in _FIXED


ANY: Final = Type()


def _type(data: bytes) -> Type:
    kinds = fields(data)  # a oneof: at most one field is set
    number = next(iter(kinds), 0)
    value: Any = kinds.get(number)
    if name := _NAMED.get((number, value)):
        return Type(name)
    if number == _LIST:
        return Type("list", inner=_type(fields(value).get(1, b"")))
    if number == _ABSTRACT:
        known = fields(value)
        return Type(known[1].decode(), inner=_type(known[2]) if 2 in known else None)
    if number == _MESSAGE:
        return Type(value.decode(), has_fields=True)
    return Type(_OUTER.get(number, ""), has_fields=number in (_MAP, _PARAMETER))


class Typed(Reader):
    """A checked AST (``tree``) whose nodes can be queried for their type and overloads."""

    def __init__(self, checked: Checked) -> None:
        super().__init__()
        self._numbers: dict[int, int] = {}
        self._types: dict[int, bytes] = {}
        self._overloads: dict[int, list[str]] = {}
        for number, value in parts(checked.data):
            if number in (2, 3):
                entry = fields(value)
                if number == 3:
                    self._types[entry[1]] = entry.get(2, b"")
                else:
                    self._overloads[entry[1]] = [name.decode() for field, _, name in wire(entry[2]) if field == 3]
        self.tree = read(checked.data, checked.around, self)

    def node(self, data: bytes) -> Node:
        node = super().node(data)
        self._numbers[id(node)] = fields(data)[2]
        return node

    def type_of(self, node: Node) -> Type:
        return _type(self._types.get(self._numbers[id(node)], b""))

    def overloads(self, node: Node) -> list[str]:
        """Return the candidate overloads of a call; there are several if argument types are dynamic."""
        return self._overloads.get(self._numbers[id(node)], [])
