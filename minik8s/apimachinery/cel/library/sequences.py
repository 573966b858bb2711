"""CEL's lists extension: ``slice flatten reverse distinct sort sortBy`` and ``lists.range``. Upstream added it in 1.34."""

from typing import Any, Final

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import NO_SUCH_OVERLOAD, Duration, Timestamp, UInt, equal

sequences = Library()

_COMPARABLE: Final = (bool, int, UInt, float, str, bytes, Timestamp, Duration)


@sequences("lists.range(int) -> list<int>", paid=True)
def numbers(budget: Budget, count: int) -> list[int]:
    budget.spend(max(count, 0))
    return list(range(count))


@sequences("(list<dyn>).slice(int, int) -> list<dyn>", paid=True)
def part(budget: Budget, values: list[Any], start: int, end: int) -> list[Any]:
    why = ""
    if start < 0 or end < 0:
        why = "negative indexes not supported"
    elif start > end:
        why = "start index must be less than or equal to end index"
    elif end > len(values):
        why = f"list is length {len(values)}"
    if why:
        raise Failure(f"cannot slice({start}, {end}), {why}")
    budget.spend(end - start)
    return values[start:end]


@sequences("(list<dyn>).reverse() -> list<dyn>", paid=True)
def turned(budget: Budget, values: list[Any]) -> list[Any]:
    budget.spend(len(values))
    return values[::-1]


@sequences("(list<dyn>).flatten() -> list<dyn>", paid=True)
def flat(budget: Budget, values: list[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise Failure("level must be non-negative")
    budget.spend(1 + len(values))
    found: list[Any] = []
    for value in values:
        found += flat(budget, value, depth - 1) if depth and isinstance(value, list) else [value]
    return found


sequences.add("(list<dyn>).flatten(int) -> list<dyn>", flat, paid=True)


@sequences("(list<dyn>).distinct() -> list<dyn>", paid=True)
def distinct(budget: Budget, values: list[Any]) -> list[Any]:
    """Remove duplicates from a list, keeping the first occurrence."""
    found: list[Any] = []
    for value in values:
        budget.spend(1 + len(found))
        if not any(equal(budget, value, known) for known in found):
            found.append(value)
    return found


@sequences("(list<dyn>).sort() -> list<dyn>", paid=True)
def ordered(budget: Budget, values: list[Any]) -> list[Any]:
    return ordered_by(budget, values, values)


@sequences("(list<dyn>).@sortByAssociatedKeys(list<dyn>) -> list<dyn>", paid=True)
def ordered_by(budget: Budget, values: list[Any], keys: list[Any]) -> list[Any]:
    """Sort ``values`` by the parallel list ``keys``. The ``sortBy`` macro expands to this."""
    if len(values) != len(keys):
        raise Failure(NO_SUCH_OVERLOAD)
    kinds = {type(key) for key in keys}
    if keys and type(keys[0]) not in _COMPARABLE:
        raise Failure("list elements must be comparable")
    if len(kinds) > 1:
        raise Failure("list elements must have the same type")
    rounds = len(keys).bit_length()
    budget.spend(len(keys) * rounds)
    budget.walk(sum(len(key) for key in keys if isinstance(key, str | bytes)), rounds)
    return [values[place] for place in sorted(range(len(keys)), key=keys.__getitem__)]
