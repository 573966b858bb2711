"""CEL's static types, and the rules by which the type checker unifies them. Upstream: cel-go's ``checker/types.go``."""

import operator
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final, override

from minik8s.apimachinery.cel.errors import CompileError

#: The most names in one type. Each level of ``{x: x}`` doubles their number.
_MAX_SIZE: Final = 1000


@dataclass(frozen=True, slots=True)
class CelType:
    """A type such as ``int``, ``map(string, int)``, an object type or a type variable. ``str`` gives cel-go's form.

    An object type has a ``field_type``, which looks up a field's identifier and returns None if it is undefined.
    ``is_escaped`` says that these identifiers are escaped forms of the names in the values.
    """

    name: str
    parameters: tuple[CelType, ...] = ()
    is_variable: bool = False
    field_type: Callable[[str], CelType | None] | None = field(default=None, compare=False)
    is_escaped: bool = field(default=False, compare=False)
    size: int = field(default=1, compare=False)
    has_variables: bool = field(default=False, compare=False)
    """Whether there is a type variable anywhere in the parameters."""

    @override
    def __str__(self) -> str:
        return f"{self.name}({', '.join(map(str, self.parameters))})" if self.parameters else self.name

    @property
    def runtime_name(self) -> str:
        """The name that ``type(x)`` gives for a value of this type."""
        return RUNTIME_NAMES.get(self.name, self.name)


RUNTIME_NAMES: Final = {
    "timestamp": "google.protobuf.Timestamp",
    "duration": "google.protobuf.Duration",
    "null": "null_type",
}

BOOL: Final = CelType("bool")
BYTES: Final = CelType("bytes")
DOUBLE: Final = CelType("double")
DURATION: Final = CelType("duration")
DYN: Final = CelType("dyn")
#: The type of a device's attribute or a token's claim. It fits everywhere as ``dyn`` does, but cannot be iterated over.
ANY: Final = CelType("any")
INT: Final = CelType("int")
NULL: Final = CelType("null")
STRING: Final = CelType("string")
TIMESTAMP: Final = CelType("timestamp")
UINT: Final = CelType("uint")
#: The type of a node with an error. It fits everywhere, so one mistake is reported once.
ERROR: Final = CelType("!error!")

OPTIONAL: Final = "optional_type"
_NOT_NULLABLE: Final = frozenset(("bool", "bytes", "double", "int", "string", "uint", "list", "map", "type"))


def generic(name: str, *parameters: CelType) -> CelType:
    """Return a type with parameters, such as ``generic("list", INT)``. Raises CompileError if it is huge."""
    size = 1 + sum(parameter.size for parameter in parameters)
    if size > _MAX_SIZE:
        raise CompileError("expression has a type that is nested too deeply")
    has_variables = any(parameter.is_variable or parameter.has_variables for parameter in parameters)
    return CelType(name, parameters, size=size, has_variables=has_variables)


def object_type(name: str, fields: Mapping[str, CelType]) -> CelType:
    return CelType(name, field_type=fields.get)


@lru_cache(256)
def parse_type(text: str) -> CelType:
    """Parse a type as signatures write it, such as ``map<string,list<A>>``. A capital letter is a type variable."""
    return _read_type(text.replace("<", " < ").replace(">", " > ").replace(",", " ").split()[::-1])


def _read_type(tokens: list[str]) -> CelType:
    name = tokens.pop()
    if tokens[-1:] != ["<"]:
        return CelType(name, is_variable=len(name) == 1)
    tokens.pop()
    parameters = []
    while tokens[-1] != ">":
        parameters.append(_read_type(tokens))
    tokens.pop()
    return generic(name, *parameters)


def most_general(one: CelType, other: CelType) -> CelType:
    """Return the less specific of two assignable types."""
    return one if _is_as_general(one, other) else other


def _is_as_general(one: CelType, other: CelType) -> bool:
    if one is other or one.name in ("dyn", "any") or one.is_variable:
        return True
    if one.name != other.name:
        return False
    return one.name == "type" or all(map(_is_as_general, one.parameters, other.parameters, strict=False))


class Unifier:
    """The type variables of one expression, with the types that they have been found to stand for.

    A type's parts may be one object many times over, as in the type of ``{x: x}``. Each is visited only once.
    """

    def __init__(self) -> None:
        self._bound: dict[str, CelType] = {}
        self._undo: list[tuple[str, CelType | None]] = []
        self._assignable: dict[tuple[int, int], bool] = {}
        """The results for pairs of types with parameters, by their identities, during one call of ``unify``."""
        self._count = 0

    def new_variable(self) -> CelType:
        self._count += 1
        return CelType(f"_var{self._count - 1}", is_variable=True)

    def instantiate(self, declared: CelType, variables: dict[str, CelType]) -> CelType:
        """Replace the variables of a signature's type by new ones, which are shared through ``variables``."""
        if declared.is_variable:
            if declared.name not in variables:
                variables[declared.name] = self.new_variable()
            return variables[declared.name]
        if not declared.parameters:
            return declared
        return generic(declared.name, *(self.instantiate(part, variables) for part in declared.parameters))

    def resolve(self, kind: CelType, *, final: bool = False) -> CelType:
        """Replace bound variables by their types. With ``final``, the others become ``dyn``."""
        return self._resolve(kind, final, {})

    def _resolve(self, kind: CelType, final: bool, resolved: dict[int, CelType]) -> CelType:
        while kind.is_variable:
            if kind.name not in self._bound:
                return DYN if final else kind
            kind = self._bound[kind.name]
        if not kind.has_variables:
            return kind
        if id(kind) not in resolved:
            parts = [self._resolve(part, final, resolved) for part in kind.parameters]
            is_unchanged = all(map(operator.is_, parts, kind.parameters, strict=True))
            resolved[id(kind)] = kind if is_unchanged else generic(kind.name, *parts)
        return resolved[id(kind)]

    def unify(self, ones: Sequence[CelType], others: Sequence[CelType]) -> bool:
        """Report whether the types are pairwise assignable. Variables are bound only if they all are."""
        self._undo.clear()
        self._assignable.clear()
        if self._are_assignable(ones, others):
            return True
        for name, previous in reversed(self._undo):
            if previous is None:
                del self._bound[name]
            else:
                self._bound[name] = previous
        return False

    def _are_assignable(self, ones: Sequence[CelType], others: Sequence[CelType]) -> bool:
        return len(ones) == len(others) and all(map(self._is_assignable, ones, others, strict=False))

    def _is_assignable(self, one: CelType, other: CelType) -> bool:
        if other.is_variable:
            if self._bind(other, one):
                return True
            if other.name in self._bound:
                return False
        if one.is_variable:
            return self._bind(one, other)
        if one.name in _FITS_ALL or other.name in _FITS_ALL:
            return True
        if "null" in (one.name, other.name):
            return not other.is_variable and _NOT_NULLABLE.isdisjoint((one.name, other.name))
        if one.name != other.name:
            return False
        if one is other or one.name == "type":
            return True
        pair = (id(one), id(other))
        if pair not in self._assignable:
            self._assignable[pair] = self._are_assignable(one.parameters, other.parameters)
        return self._assignable[pair]

    def _bind(self, variable: CelType, kind: CelType) -> bool:
        """Let a variable stand for ``kind`` too, and report whether it can."""
        previous = self._bound.get(variable.name)
        if kind in (variable, previous):
            return True
        if previous is not None:
            if not self._is_assignable(kind, previous):
                return False
            kind = most_general(kind, previous)
        if self._occurs(variable, kind, set()):
            return previous is not None
        self._undo.append((variable.name, self._bound.get(variable.name)))
        self._bound[variable.name] = kind
        return True

    def _occurs(self, variable: CelType, kind: CelType, visited: set[int]) -> bool:
        """Report whether ``kind`` contains the variable. ``visited`` has the ids of the types searched so far."""
        if id(kind) in visited:
            return False
        visited.add(id(kind))
        if not kind.is_variable:
            return kind.has_variables and any(self._occurs(variable, part, visited) for part in kind.parameters)
        return kind == variable or (
            kind.name in self._bound and self._occurs(variable, self._bound[kind.name], visited)
        )


_FITS_ALL: Final = (DYN.name, ANY.name, ERROR.name)
