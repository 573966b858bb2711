"""The CEL AST, decoded from a serialized ``cel.expr.CheckedExpr`` (``google/cel-spec``).

Only the fields needed for evaluation are decoded.
"""

import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery.cel.escaping import unescape
from minik8s.apimachinery.cel.values import UInt
from minik8s.net.protowire import packed, wire
from minik8s.util.preemption import checkpoint

# Field numbers in cel-spec's checked.proto and syntax.proto, named MESSAGE_FIELD.
_ANY_VALUE = 2
_CHECKED_TYPE_MAP = 3
_CHECKED_EXPR = 4
_MAP_ENTRY_KEY = 1
_MAP_ENTRY_VALUE = 2
_TYPE_MESSAGE = 9
_EXPR_ID = 2
_EXPR_CALL = 6
_EXPR_LIST = 7
_EXPR_COMPREHENSION = 9
_IDENT_NAME = 1
_SELECT_OPERAND = 1
_SELECT_FIELD = 2
_SELECT_TEST_ONLY = 3
_CALL_FUNCTION = 2
_CALL_ARGUMENTS = 3
_LIST_ELEMENTS = 1
_STRUCT_NAME = 1
_STRUCT_ENTRIES = 2
_ENTRY_FIELD_KEY = 2
_ENTRY_MAP_KEY = 3
_ENTRY_VALUE = 4
_ENTRY_OPTIONAL = 5
#: The fields of ``Expr.Comprehension``, by the attributes of our ``Comprehension``.
_COMPREHENSION_NAMES = {"variable": 1, "second": 8, "accumulator": 3}
_COMPREHENSION_NODES = {"start": 4, "condition": 5, "step": 6, "result": 7, "range": 2}

_LENGTH_DELIMITED = 2  # a protobuf wire type


@dataclass(slots=True)
class Constant:
    value: Any


@dataclass(slots=True)
class Variable:
    name: str


@dataclass(slots=True)
class Select:
    """A field selection ``operand.field``, or the presence test ``has(operand.field)`` if ``test`` is set."""

    operand: "Node"
    field: str
    test: bool


@dataclass(slots=True)
class Call:
    """A function call. A receiver is passed as the first argument."""

    function: str
    arguments: list["Node"]


@dataclass(slots=True)
class ListOf:
    """A list literal. Elements whose index is in ``optional`` are omitted if they have no value."""

    elements: list["Node"]
    optional: set[int]


@dataclass(slots=True)
class MapOf:
    """A map literal, with entries of (key, value, whether the value is optional)."""

    entries: list[tuple["Node", "Node", bool]]


@dataclass(slots=True)
class StructOf:
    """A construction of the object type ``name``, with fields of (name, value, whether the value is optional)."""

    name: str
    fields: list[tuple[str, "Node", bool]]


@dataclass(slots=True)
class Comprehension:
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
    range: "Node"
    accumulator: str
    start: "Node"
    condition: "Node"
    step: "Node"
    result: "Node"


Node = Constant | Variable | Select | Call | ListOf | MapOf | StructOf | Comprehension


def read(checked: bytes, around: int = 0, reader: "Reader | None" = None) -> Node:
    """Decode the AST of a ``CheckedExpr`` packed in a ``google.protobuf.Any``, and return its root node.

    ``around`` is the number of outer ``map`` calls to strip, which ``Pool.check_shared`` added for type checking.
    """
    reader = reader or Reader()
    expression = dict(parts(checked)).get(_CHECKED_EXPR, b"")
    for _ in range(around):
        expression = _unwrapped(expression)
    if b"__" in expression:  # only escaped field names need the types
        entries = (value for number, value in parts(checked) if number == _CHECKED_TYPE_MAP)
        reader.messages.update(fields(entry)[_MAP_ENTRY_KEY] for entry in entries if _is_message(entry))
    return reader.node(expression)


def _unwrapped(expression: bytes) -> bytes:
    """Return ``inner`` of ``list.map(variable, inner)``: a comprehension whose step is ``accumulator + [inner]``."""
    step = fields(fields(expression)[_EXPR_COMPREHENSION])[_COMPREHENSION_NODES["step"]]
    last_argument = fields(fields(step)[_EXPR_CALL])[_CALL_ARGUMENTS]
    inner: bytes = fields(fields(last_argument)[_EXPR_LIST])[_LIST_ELEMENTS]
    return inner


def parts(checked: bytes) -> Iterator[tuple[int, Any]]:
    """Yield (field number, value) of a packed ``CheckedExpr``: 2 is a reference map entry, 3 a type map entry, 4 the
    AST.
    """
    message = next(value for number, _, value in wire(checked) if number == _ANY_VALUE)
    return ((number, value) for number, _, value in wire(message))


def _is_message(entry: bytes) -> bool:
    """Report whether a type map entry has a message type."""
    return _TYPE_MESSAGE in fields(fields(entry).get(_MAP_ENTRY_VALUE, b""))


def fields(data: bytes) -> dict[int, Any]:
    """Decode a protobuf message into its values by field number. A repeated field keeps its last value."""
    return {number: value for number, _, value in wire(data)}


class Reader:
    """Decodes AST nodes, unescaping the names of message fields."""

    def __init__(self) -> None:
        self.messages: set[int] = set()
        """The ids of the nodes that have a message type."""

    def node(self, data: bytes) -> Node:
        for number, _, value in wire(data):
            if number > _EXPR_ID:
                return _KINDS[number](self, value)
        return Constant(None)  # an identifier of a type without a value

    def constant(self, data: bytes) -> Node:
        for number, _, value in wire(data):
            return Constant(_CONSTANTS[number](value))
        return Constant(None)

    def variable(self, data: bytes) -> Node:
        return Variable(fields(data)[_IDENT_NAME].decode())

    def select(self, data: bytes) -> Node:
        select = fields(data)
        operand = select[_SELECT_OPERAND]
        name = select[_SELECT_FIELD].decode()
        if "__" in name and fields(operand).get(_EXPR_ID) in self.messages:
            name = unescape(name)
        return Select(self.node(operand), name, test=_SELECT_TEST_ONLY in select)

    def call(self, data: bytes) -> Node:
        checkpoint()
        function = ""
        arguments = []
        for number, _, value in wire(data):
            if number == _CALL_FUNCTION:
                function = value.decode()
            else:
                arguments.append(self.node(value))
        return Call(function, arguments)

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
            return StructOf(name.decode().lstrip("_."), initializers)  # see ``mutation.py``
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
_KINDS: dict[int, Callable[[Reader, bytes], Node]] = {
    3: Reader.constant,
    4: Reader.variable,
    5: Reader.select,
    _EXPR_CALL: Reader.call,
    _EXPR_LIST: Reader.elements,
    8: Reader.entries,
    _EXPR_COMPREHENSION: Reader.comprehension,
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
