"""The CEL AST, decoded from a serialized ``cel.expr.ParsedExpr`` (``google/cel-spec``).

Only the fields needed for evaluation are decoded.
"""

import dataclasses
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery.cel.functions import Overload
from minik8s.apimachinery.cel.types import DYN, CelType
from minik8s.apimachinery.cel.values import UInt
from minik8s.net.protowire import packed, wire
from minik8s.util.preemption import checkpoint, checkpointed

# Field numbers in cel-spec's syntax.proto, named MESSAGE_FIELD.
_ANY_VALUE = 2
_PARSED_EXPR = 2
_PARSED_SOURCE_INFO = 3
_SOURCE_INFO_POSITIONS = 4
_MAP_ENTRY_KEY = 1
_MAP_ENTRY_VALUE = 2
_EXPR_ID = 2
_IDENT_NAME = 1
_SELECT_OPERAND = 1
_SELECT_FIELD = 2
_SELECT_TEST_ONLY = 3
_CALL_TARGET = 1
_CALL_FUNCTION = 2
_LIST_ELEMENTS = 1
_STRUCT_NAME = 1
_STRUCT_ENTRIES = 2
_ENTRY_ID = 1
_ENTRY_FIELD_KEY = 2
_ENTRY_MAP_KEY = 3
_ENTRY_VALUE = 4
_ENTRY_OPTIONAL = 5
#: The fields of ``Expr.Comprehension``, by the attributes of our ``Comprehension``.
_COMPREHENSION_NAMES = {"variable": 1, "second": 8, "accumulator": 3}
_COMPREHENSION_NODES = {"start": 4, "condition": 5, "step": 6, "result": 7, "range": 2}

_LENGTH_DELIMITED = 2  # a protobuf wire type


@dataclass(slots=True, kw_only=True)
class _Located:
    """What every node has: its offset in the expression, and its type once it is checked."""

    position: int = dataclasses.field(default=0, compare=False)
    type: CelType = dataclasses.field(default=DYN, compare=False)


@dataclass(slots=True)
class Constant(_Located):
    value: Any


@dataclass(slots=True)
class Variable(_Located):
    name: str


@dataclass(slots=True)
class Select(_Located):
    """A field selection ``operand.field``, or the presence test ``has(operand.field)`` if ``test`` is set.

    ``identifier`` is the field as it was written. The type checker unescapes ``field``.
    """

    operand: Node
    field: str
    test: bool
    identifier: str = dataclasses.field(default="", compare=False)


@dataclass(slots=True)
class Call(_Located):
    """A function call. A receiver is the first argument. ``overloads`` are those that fit the arguments' types."""

    function: str
    arguments: list[Node]
    is_member: bool = False
    overloads: tuple[Overload, ...] = dataclasses.field(default=(), compare=False)


@dataclass(slots=True)
class ListOf(_Located):
    """A list literal. Elements whose index is in ``optional`` are omitted if they have no value."""

    elements: list[Node]
    optional: set[int]


@dataclass(slots=True)
class MapOf(_Located):
    """A map literal, with entries of (key, value, whether the value is optional)."""

    entries: list[tuple[Node, Node, bool]]


@dataclass(slots=True)
class StructOf(_Located):
    """A construction of the object type ``name``, with fields of (name, value, whether the value is optional)."""

    name: str
    fields: list[tuple[str, Node, bool]]
    field_positions: list[int]


@dataclass(slots=True)
class Comprehension(_Located):
    """A loop over a list or map, to which CEL macros such as ``all``, ``map`` and ``filter`` expand. It evaluates as:

        accumulator = start
        for variable in range:
            if not condition: break
            accumulator = step
        return result

    ``second`` names the second loop variable of a two-variable macro, and is otherwise empty.
    """

    variable: str
    second: str
    range: Node
    accumulator: str
    start: Node
    condition: Node
    step: Node
    result: Node


type Node = Constant | Variable | Select | Call | ListOf | MapOf | StructOf | Comprehension


def children(node: Node) -> list[Node]:
    match node:
        case Select():
            return [node.operand]
        case Call():
            return node.arguments
        case ListOf():
            return node.elements
        case MapOf():
            return [part for key, value, _ in node.entries for part in (key, value)]
        case StructOf():
            return [value for _, value, _ in node.fields]
        case Comprehension():
            return [node.range, node.start, node.condition, node.step, node.result]
    return []


def walk(tree: Node) -> Iterator[Node]:
    """Yield every node of an AST, each before its children."""
    pending = [tree]
    while pending:
        checkpoint()
        node = pending.pop()
        yield node
        pending += reversed(children(node))


def read(data: bytes) -> Node:
    """Decode the AST of a ``ParsedExpr`` packed in a ``google.protobuf.Any``, and return its root node."""
    parsed = fields(fields(data)[_ANY_VALUE])
    source_info = checkpointed(wire(parsed[_PARSED_SOURCE_INFO]))
    entries = (fields(value) for number, _, value in source_info if number == _SOURCE_INFO_POSITIONS)
    positions = {entry[_MAP_ENTRY_KEY]: entry.get(_MAP_ENTRY_VALUE, 0) for entry in entries}
    return _Reader(positions).node(parsed[_PARSED_EXPR])


def fields(data: bytes) -> dict[int, Any]:
    """Decode a protobuf message into its values by field number. A repeated field keeps its last value."""
    return {number: value for number, _, value in wire(data)}


class _Reader:
    """Decodes AST nodes. ``positions`` has their offsets in the expression, by node id."""

    def __init__(self, positions: dict[int, int]) -> None:
        self._positions = positions

    def node(self, data: bytes) -> Node:
        checkpoint()
        encoded = fields(data)
        kind = max(encoded)
        node = _KINDS[kind](self, encoded[kind])
        node.position = self._positions.get(encoded[_EXPR_ID], 0)
        return node

    def constant(self, data: bytes) -> Node:
        for number, _, value in wire(data):
            return Constant(_CONSTANTS[number](value))
        return Constant(None)

    def variable(self, data: bytes) -> Node:
        return Variable(fields(data)[_IDENT_NAME].decode())

    def select(self, data: bytes) -> Node:
        select = fields(data)
        operand = self.node(select[_SELECT_OPERAND])
        name = select[_SELECT_FIELD].decode()
        return Select(operand, name, test=_SELECT_TEST_ONLY in select, identifier=name)

    def call(self, data: bytes) -> Node:
        call = Call("", [])
        for number, _, value in wire(data):
            if number == _CALL_FUNCTION:
                call.function = value.decode()
            else:
                call.is_member |= number == _CALL_TARGET
                call.arguments.append(self.node(value))
        return call

    def elements(self, data: bytes) -> Node:
        elements: list[Node] = []
        optional: set[int] = set()
        for number, wire_type, value in wire(data):
            if number == _LIST_ELEMENTS:
                elements.append(self.node(value))
            else:
                optional.update(packed(value) if wire_type == _LENGTH_DELIMITED else [value])
        return ListOf(elements, optional)

    def entries(self, data: bytes) -> Node:
        """Decode a ``CreateStruct``: an object construction if it names a type, else a map literal."""
        entries = [fields(value) for number, _, value in wire(data) if number == _STRUCT_ENTRIES]
        if name := fields(data).get(_STRUCT_NAME):
            initializers = [(entry[_ENTRY_FIELD_KEY].decode(), *self._entry_value(entry)) for entry in entries]
            positions = [self._positions.get(entry[_ENTRY_ID], 0) for entry in entries]
            return StructOf(name.decode(), initializers, positions)
        return MapOf([(self.node(entry[_ENTRY_MAP_KEY]), *self._entry_value(entry)) for entry in entries])

    def _entry_value(self, entry: dict[int, Any]) -> tuple[Node, bool]:
        """Return an entry's value, and whether it is optional."""
        return self.node(entry[_ENTRY_VALUE]), _ENTRY_OPTIONAL in entry

    def comprehension(self, data: bytes) -> Node:
        encoded = fields(data)
        names = {attribute: encoded.get(number, b"").decode() for attribute, number in _COMPREHENSION_NAMES.items()}
        nodes: dict[str, Any] = {
            attribute: self.node(encoded[number]) for attribute, number in _COMPREHENSION_NODES.items()
        }
        return Comprehension(**names, **nodes)


#: Decoders by the field number of ``Expr.expr_kind``.
_KINDS: dict[int, Callable[[_Reader, bytes], Node]] = {
    3: _Reader.constant,
    4: _Reader.variable,
    5: _Reader.select,
    6: _Reader.call,
    7: _Reader.elements,
    8: _Reader.entries,
    9: _Reader.comprehension,
}


def _int64(value: int) -> int:
    return value - (1 << 64) if value >> 63 else value


#: Decoders by the field number of ``Constant.constant_kind``.
_CONSTANTS: dict[int, Callable[[Any], Any]] = {
    1: lambda _: None,
    2: bool,
    3: _int64,
    4: UInt,
    5: lambda value: struct.unpack("<d", value)[0],
    6: lambda value: value.decode(),
    7: bytes,
}
