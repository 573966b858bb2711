"""What an expression may use besides its variables: the library functions and the names of types."""

from enum import Enum, auto
from functools import cache
from typing import Final

from minik8s.apimachinery.cel.functions import Dispatch, Overload
from minik8s.apimachinery.cel.library import BASE, PATCHES
from minik8s.apimachinery.cel.types import DYN, STRING, CelType, object_type, parse_type

#: The types that an expression can name, as in ``type(x) == int``.
TYPE_NAMES: Final = {
    kind.runtime_name: kind
    for kind in map(
        parse_type,
        (
            *("bool", "bytes", "double", "int", "uint", "string", "null", "timestamp", "duration", "type"),
            *("list<dyn>", "map<dyn,dyn>", "optional_type<dyn>", "net.IP", "net.CIDR"),
        ),
    )
}
JSON_PATCH: Final = object_type("JSONPatch", {"op": STRING, "path": STRING, "from": STRING, "value": DYN})


class Dialect(Enum):
    """The extensions of Kubernetes' base environment that an expression may use."""

    BASE = auto()
    DEVICES = auto()
    """Adds the macro ``cel.bind``."""
    MUTATION = auto()
    """Adds ``jsonpatch.escapeKey``, and the construction of ``JSONPatch`` and of ``Object`` types with any fields."""

    def object_type(self, name: str) -> CelType | None:
        """Return the type that ``name{...}`` constructs, or None if there is none."""
        if self is not Dialect.MUTATION:
            return None
        if name.partition(".")[0] == "Object":
            return CelType(name, field_type=lambda _: DYN)
        return JSON_PATCH if name == JSON_PATCH.name else None


@cache
def declarations(dialect: Dialect) -> dict[str, list[Overload]]:
    """Return the overloads that the type checker knows, by function name."""
    table: dict[str, list[Overload]] = {}
    for overload in (*BASE, *(PATCHES if dialect is Dialect.MUTATION else ())):
        if overload.is_declared:
            table.setdefault(overload.name, []).append(overload)
    return table


@cache
def dispatch() -> dict[str, Dispatch]:
    """Return the implementations of every function, by name."""
    table: dict[str, Dispatch] = {}
    for overload in (*BASE, *PATCHES):
        table.setdefault(overload.name, Dispatch()).overloads.append(overload)
    return table
