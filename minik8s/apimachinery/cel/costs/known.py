"""What is known of the value of a part of an expression, before there is any."""

from dataclasses import dataclass
from typing import Any, Final

from minik8s.apimachinery.cel.costs.bounds import NOTHING, UNKNOWN, Bounds
from minik8s.apimachinery.cel.costs.typed import ANY, Type

#: Where a value lies: a variable, then fields, ``@items``, ``@keys`` and ``@values``. Empty for one that was made on the way.
Path = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Entries:
    """How large the keys and the values of a list or a map are."""

    is_list: bool
    keys: Bounds
    values: Bounds

    def __or__(self, other: "Entries") -> "Entries":
        return Entries(self.is_list, self.keys | other.keys, self.values | other.values)


def either(one: Entries | None, other: Entries | None) -> Entries | None:
    return one | other if one is not None and other is not None else None


@dataclass(frozen=True, slots=True)
class Known:
    """``cost`` is that of getting the value, ``size`` its length if there is any to tell, ``literal`` the value if it is written out."""

    cost: Bounds = NOTHING
    type: Type = ANY
    path: Path = ()
    size: Bounds | None = None
    entries: Entries | None = None
    literal: Any = None

    @property
    def length(self) -> Bounds:
        return UNKNOWN if self.size is None else self.size


VOID: Final = Known()
