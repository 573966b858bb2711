"""CEL's lists extension (upstream since 1.34): ``slice flatten reverse distinct sort sortBy`` and ``lists.range``."""

from typing import Any, Final

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.library.lists import COMPARABLE
from minik8s.apimachinery.cel.values import NO_SUCH_OVERLOAD, Duration, Timestamp, UInt, equal
from minik8s.util.preemption import checkpointed

sequences = Library()

#: One unit for the call, and ten for creating its result.
_NEW_LIST_COST: Final = 11
_COMPARABLE: Final = (bool, int, UInt, float, str, bytes, Timestamp, Duration)


def _charge_comparisons(budget: Budget, values: list[Any]) -> None:
    """Charge as upstream does for comparing every value with every other."""
    factor = 2.1 if values and isinstance(values[0], str | bytes) else 2
    budget.spend(_NEW_LIST_COST + int(len(values) ** 2 * factor))


@sequences("lists.range(int) -> list<int>", metered=True)
def range_list(budget: Budget, count: int) -> list[int]:
    budget.spend(_NEW_LIST_COST + max(count, 0))
    return list(range(count))


@sequences("(list<A>).slice(int, int) -> list<A>", metered=True)
def slice_list(budget: Budget, values: list[Any], start: int, end: int) -> list[Any]:
    reason = ""
    if start < 0 or end < 0:
        reason = "negative indexes not supported"
    elif start > end:
        reason = "start index must be less than or equal to end index"
    elif end > len(values):
        reason = f"list is length {len(values)}"
    if reason:
        raise Failure(f"cannot slice({start}, {end}), {reason}")
    budget.spend(_NEW_LIST_COST + end - start)
    return values[start:end]


@sequences("(list<A>).reverse() -> list<A>", metered=True)
def reverse(budget: Budget, values: list[Any]) -> list[Any]:
    budget.spend(_NEW_LIST_COST + len(values))
    return values[::-1]


@sequences("(list<list<A>>).flatten() -> list<A>", metered=True)
def flatten(budget: Budget, values: list[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise Failure("level must be non-negative")
    budget.spend(_NEW_LIST_COST + depth * len(values))
    return _flattened(budget, values, depth)


def _flattened(budget: Budget, values: list[Any], depth: int) -> list[Any]:
    budget.count_steps(1 + len(values))
    flattened: list[Any] = []
    for value in checkpointed(values):
        flattened += _flattened(budget, value, depth - 1) if depth and isinstance(value, list) else [value]
    return flattened


sequences.add("(list<dyn>).flatten(int) -> list<dyn>", flatten, metered=True)


@sequences("(list<A>).distinct() -> list<A>", metered=True)
def distinct(budget: Budget, values: list[Any]) -> list[Any]:
    """Remove duplicates from a list, keeping the first occurrence."""
    _charge_comparisons(budget, values)
    unique: list[Any] = []
    for value in values:
        if not any(equal(budget, value, earlier) for earlier in unique):
            unique.append(value)
    return unique


@sequences(*(f"(list<{kind}>).sort() -> list<{kind}>" for kind in COMPARABLE), metered=True)
def sort(budget: Budget, values: list[Any]) -> list[Any]:
    return sort_by_keys(budget, values, values)


@sequences(*(f"(list<A>).@sortByAssociatedKeys(list<{kind}>) -> list<A>" for kind in COMPARABLE), metered=True)
def sort_by_keys(budget: Budget, values: list[Any], keys: list[Any]) -> list[Any]:
    """Sort ``values`` by the parallel list ``keys``. The ``sortBy`` macro expands to this."""
    if len(values) != len(keys):
        raise Failure(NO_SUCH_OVERLOAD)
    kinds = {type(key) for key in keys}
    if keys and type(keys[0]) not in _COMPARABLE:
        raise Failure("list elements must be comparable")
    if len(kinds) > 1:
        raise Failure("list elements must have the same type")
    _charge_comparisons(budget, keys)
    budget.count_steps(sum(len(key) for key in keys if isinstance(key, str | bytes)) // 10)
    return [values[index] for index in sorted(range(len(keys)), key=keys.__getitem__)]
