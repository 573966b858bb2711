"""Static estimates of the cost and size of a subexpression."""

from dataclasses import dataclass
from typing import Any, Final

from minik8s.apimachinery.cel.costs.bounds import UNKNOWN, ZERO, Bounds
from minik8s.apimachinery.cel.types import DYN, CelType

#: The path of a value: a variable, then fields, ``@items``, ``@keys`` and ``@values``. Empty for a computed value.
type Path = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Entries:
    """Size bounds for the keys and values of a list or map."""

    is_list: bool
    keys: Bounds
    values: Bounds

    def __or__(self, other: Entries) -> Entries:
        return Entries(self.is_list, self.keys | other.keys, self.values | other.values)


def union_entries(one: Entries | None, other: Entries | None) -> Entries | None:
    """Return bounds that cover both collections, or None if either is unknown."""
    return one | other if one is not None and other is not None else None


@dataclass(frozen=True, slots=True)
class Estimate:
    """What is known statically about one node of a CEL AST.

    - ``cost`` bounds the cost of evaluating it.
    - ``size`` bounds the length of its value, and is None if unknown.
    - ``path`` locates the value in a variable, so that its limits can be found in the schema.
    - ``entries`` bounds the sizes of the keys and values of a list or map.
    - ``literal`` is its value, if the node is a constant.
    """

    cost: Bounds = ZERO
    type: CelType = DYN
    path: Path = ()
    size: Bounds | None = None
    entries: Entries | None = None
    literal: Any = None

    @property
    def length(self) -> Bounds:
        """The size bounds, unbounded if they are unknown."""
        return UNKNOWN if self.size is None else self.size


NO_ESTIMATE: Final = Estimate()
