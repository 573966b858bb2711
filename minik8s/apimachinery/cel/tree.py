"""The CEL AST, decoded from a serialized ``cel.expr.CheckedExpr`` (``google/cel-spec``).

Only the fields needed for evaluation are decoded.
"""

import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from minik8s.apimachinery.cel.escaping import unescape
from minik8s.apimachinery.cel.values import UInt
from minik8s.apimachinery.protowire import packed, wire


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

    ``around`` is the number of outer ``map`` calls to strip, which ``Pool.together`` added for type checking.
    """
    reader = reader or Reader()
    expression = b""
    for number, value in parts(checked):
        if number == 4:
            expression = value
        elif number == 3 and _is_message(value):
            reader.messages.add(fields(value)[1])
    node = reader.node(expression)
    for _ in range(around):
        match node:
            case Comprehension(step=Call(arguments=[_, ListOf(elements=[inner])])):
                node = inner
    return node


def parts(checked: bytes) -> Iterator[tuple[int, Any]]:
    """Yield (field number, value) of a packed ``CheckedExpr``: 2 is a reference map entry, 3 a type map entry, 4 the
    AST.
    """
    packed = next(value for number, _, value in wire(checked) if number == 2)
    return ((number, value) for number, _, value in wire(packed))


def _is_message(entry: bytes) -> bool:
    """Report whether a type map entry has a message type."""
    return 9 in fields(fields(entry).get(2, b""))


def fields(data: bytes) -> dict[int, Any]:
    return {number: value for number, _, value in wire(data)}


class Reader:
    """Decodes AST nodes, unescaping the names of message fields."""

    def __init__(self) -> None:
        self.messages: set[int] = set()
        """The ids of the nodes that have a message type."""

    def node(self, data: bytes) -> Node:
        for number, _, value in wire(data):
            if number > 2:
                return _KINDS[number](self, value)
        return Constant(None)  # an identifier of a type without a value

    def constant(self, data: bytes) -> Node:
        for number, _, value in wire(data):
            return Constant(_CONSTANTS[number](value))
        return Constant(None)

    def variable(self, data: bytes) -> Node:
        return Variable(fields(data)[1].decode())

    def select(self, data: bytes) -> Node:
        known = fields(data)
        name = known[2].decode()
        if "__" in name and fields(known[1]).get(2) in self.messages:
            name = unescape(name)
        return Select(self.node(known[1]), name, 3 in known)

    def call(self, data: bytes) -> Node:
        function = ""
        arguments = []
        for number, _, value in wire(data):
            if number == 2:
                function = value.decode()
            else:
                arguments.append(self.node(value))
        return Call(function, arguments)

    def elements(self, data: bytes) -> Node:
        elements: list[Node] = []
        optional: set[int] = set()
        for number, wire_type, value in wire(data):
            if number == 1:
                elements.append(self.node(value))
            else:
                optional.update(packed(value) if wire_type == 2 else [value])
        return ListOf(elements, optional)

    def entries(self, data: bytes) -> Node:
        entries = [fields(value) for number, _, value in wire(data) if number == 2]
        if name := fields(data).get(1):
            made = [(entry[2].decode(), self.node(entry[4]), 5 in entry) for entry in entries]
            return StructOf(name.decode().lstrip("_."), made)  # see ``mutation.py``
        return MapOf([(self.node(entry[3]), self.node(entry[4]), 5 in entry) for entry in entries])

    def fold(self, data: bytes) -> Node:
        known = fields(data)
        names = [known.get(number, b"").decode() for number in (1, 8, 3)]
        start, condition, step, result = (self.node(known[number]) for number in (4, 5, 6, 7))
        return Comprehension(names[0], names[1], self.node(known[2]), names[2], start, condition, step, result)


_KINDS: dict[int, Callable[[Reader, bytes], Node]] = {
    3: Reader.constant,
    4: Reader.variable,
    5: Reader.select,
    6: Reader.call,
    7: Reader.elements,
    8: Reader.entries,
    9: Reader.fold,
}


def _int64(value: int) -> int:
    return value - (1 << 64) if value >> 63 else value


_CONSTANTS: dict[int, Callable[[Any], Any]] = {
    1: lambda _: None,
    2: bool,
    3: _int64,
    4: UInt,
    5: lambda value: struct.unpack("<d", value)[0],
    6: lambda value: value.decode(),
    7: bytes,
}
