"""Functions of CEL as a table: what the type checker is told of each, and what runs for which types of arguments.

A library is a module of functions with a signature each, such as ``(string).contains(string) -> bool``; the receiver stands in
front, in parentheses. Whoever works in proportion to the size of its arguments is ``paid``: it gets the budget first.
"""

import re
from collections.abc import Callable
from typing import Any, NamedTuple, Self

from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.cel.values import NAMES, NO_SUCH_OVERLOAD

_SIGNATURE = re.compile(
    r"(?:\((?P<receiver>[^()]+)\)\.)?(?P<name>[^()]+)\((?P<parameters>.*)\) -> (?P<result>.+)"
).fullmatch


class Overload(NamedTuple):
    """One signature of a function. ``parameters`` begins with the receiver of a ``member``."""

    name: str
    member: bool
    parameters: tuple[str, ...]
    result: str
    run: Callable[..., Any]
    paid: bool
    price: int
    """What a call costs, whatever its arguments are: one, and more for what takes several microseconds."""

    def accepts(self, types: tuple[type, ...]) -> bool:
        return len(types) == len(self.parameters) and all(map(_matches, self.parameters, types))


def _matches(parameter: str, kind: type) -> bool:
    name = _PLAIN.get(parameter.partition("<")[0], parameter.partition("<")[0])
    return name == "dyn" or name == NAMES.get(kind)


#: How signatures write a type -> its name as a value.
_PLAIN = {"timestamp": "google.protobuf.Timestamp", "duration": "google.protobuf.Duration", "null": "null_type"}

Ready = tuple[Callable[..., Any], bool]


class Dispatch(dict[tuple[type, ...], Ready]):
    """Types of arguments -> what runs for them, and whether it is paid. Found once for each combination."""

    def __init__(self) -> None:
        self.overloads: list[Overload] = []

    @property
    def price(self) -> int:
        return max(overload.price for overload in self.overloads)

    def __missing__(self, types: tuple[type, ...]) -> Ready:
        for overload in self.overloads:
            if overload.accepts(types):
                self[types] = overload.run, overload.paid
                return self[types]
        raise Failure(NO_SUCH_OVERLOAD)


class Library:
    """The functions of one library, by decorating them: ``@library("size(string) -> int")``."""

    def __init__(self) -> None:
        self.overloads: list[Overload] = []

    def __call__(
        self, *signatures: str, paid: bool = False, price: int = 1
    ) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
        def register(run: Callable[..., Any]) -> Callable[..., Any]:
            for signature in signatures:
                self.add(signature, run, paid, price)
            return run

        return register

    def add(self, signature: str, run: Callable[..., Any], paid: bool = False, price: int = 1) -> Self:
        found = _SIGNATURE(signature)
        assert found, signature
        receiver = found["receiver"]
        parameters = [*([receiver] if receiver else []), *(p for p in found["parameters"].split(", ") if p)]
        self.overloads.append(
            Overload(found["name"], bool(receiver), tuple(parameters), found["result"], run, paid, price)
        )
        return self
