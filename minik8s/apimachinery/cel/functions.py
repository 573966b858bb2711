"""The CEL function registry: declarations for the type checker, and overload dispatch at run time.

A library is a module of functions, each with a signature such as ``(string).contains(string) -> bool``, where the
leading parentheses hold the receiver, and a capital letter is a type variable.

A function whose work grows with its arguments is registered with
``metered=True``: it gets the cost budget as its first argument and charges for that work itself, in place of the
one unit that any other call costs.
"""

import re
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, NoReturn, Self

from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.cel.types import parse_type
from minik8s.apimachinery.cel.values import NAMES, NO_SUCH_OVERLOAD, Invalid

_SIGNATURE = re.compile(
    r"(?:\((?P<receiver>[^()]+)\)\.)?(?P<name>[^()]+)\((?P<parameters>.*)\) -> (?P<result>.+)"
).fullmatch


class Overload(NamedTuple):
    """One signature of a function. For a ``member`` function, ``parameters`` starts with the receiver."""

    name: str
    member: bool
    parameters: tuple[str, ...]
    result: str
    run: Callable[..., Any]
    metered: bool
    base_cost: int
    """The steps of work in a call: one, or more for functions that take several microseconds."""
    is_declared: bool
    """False for an implementation that only takes over some cases at run time, which the type checker ignores."""

    @property
    def id(self) -> str:
        """The signature without its result, such as ``(string).contains(string)``."""
        if self.member:
            return f"({self.parameters[0]}).{self.name}({', '.join(self.parameters[1:])})"
        return f"{self.name}({', '.join(self.parameters)})"

    def accepts(self, types: tuple[type, ...]) -> bool:
        return len(types) == len(self.parameters) and all(map(_matches, self.parameters, types, strict=False))


def _matches(parameter: str, kind: type) -> bool:
    """Report whether a parameter of a CEL type, such as ``list<int>``, accepts values of a Python type."""
    declared = parse_type(parameter)
    return declared.is_variable or declared.runtime_name in ("dyn", NAMES.get(kind))


def _raise_invalid(*arguments: Any) -> NoReturn:
    raise Failure(next(argument.reason for argument in arguments if type(argument) is Invalid))


#: An implementation, and whether it takes the cost budget.
type Implementation = tuple[Callable[..., Any], bool]


class Dispatch(dict[tuple[type, ...], Implementation]):
    """The overloads of one CEL function, looked up by the Python types of the arguments and cached.

    A lookup returns the implementation and whether it takes the cost budget as its first argument. It raises Failure
    if no overload matches.
    """

    def __init__(self, overloads: Iterable[Overload] = ()) -> None:
        self.overloads = list(overloads)

    @property
    def base_cost(self) -> int:
        return max(overload.base_cost for overload in self.overloads)

    def __missing__(self, types: tuple[type, ...]) -> Implementation:
        if Invalid in types:
            return _raise_invalid, False
        for overload in self.overloads:
            if overload.accepts(types):
                self[types] = overload.run, overload.metered
                return self[types]
        raise Failure(NO_SUCH_OVERLOAD)


class Library:
    """A set of CEL functions, registered by decorator: ``@library("size(string) -> int")``."""

    def __init__(self) -> None:
        self.overloads: list[Overload] = []

    def __call__(
        self, *signatures: str, metered: bool = False, base_cost: int = 1, declared: bool = True
    ) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
        def register(run: Callable[..., Any]) -> Callable[..., Any]:
            for signature in signatures:
                self.add(signature, run, metered, base_cost, declared)
            return run

        return register

    def add(
        self, signature: str, run: Callable[..., Any], metered: bool = False, base_cost: int = 1, declared: bool = True
    ) -> Self:
        """Register ``run`` as the implementation of one signature."""
        match = _SIGNATURE(signature)
        assert match, signature
        receiver = match["receiver"]
        parameters = tuple(name for name in (receiver, *match["parameters"].split(", ")) if name)
        self.overloads.append(
            Overload(match["name"], bool(receiver), parameters, match["result"], run, metered, base_cost, declared)
        )
        return self

    def declare(self, *signatures: str) -> None:
        """Declare operators that short-circuit. ``evaluation.py`` compiles those itself."""
        for signature in signatures:
            self.add(signature, _no_overload)


def _no_overload(*_: Any) -> NoReturn:
    raise Failure(NO_SUCH_OVERLOAD)
