"""CEL's lists extension (upstream since 1.34): ``slice flatten reverse distinct sort sortBy`` and ``lists.range``."""

from typing import Any, Final

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import NO_SUCH_OVERLOAD, Duration, Timestamp, UInt, equal
from minik8s.util.preemption import checkpointed

sequences = Library()

_COMPARABLE: Final = (bool, int, UInt, float, str, bytes, Timestamp, Duration)


@sequences("lists.range(int) -> list<int>", metered=True)
def range_list(budget: Budget, count: int) -> list[int]:
    budget.spend(max(count, 0))
    return list(range(count))


@sequences("(list<dyn>).slice(int, int) -> list<dyn>", metered=True)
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
    budget.spend(end - start)
    return values[start:end]


@sequences("(list<dyn>).reverse() -> list<dyn>", metered=True)
def reverse(budget: Budget, values: list[Any]) -> list[Any]:
    budget.spend(len(values))
    return values[::-1]


@sequences("(list<dyn>).flatten() -> list<dyn>", metered=True)
def flatten(budget: Budget, values: list[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise Failure("level must be non-negative")
    budget.spend(1 + len(values))
    flattened: list[Any] = []
    for value in checkpointed(values):
        flattened += flatten(budget, value, depth - 1) if depth and isinstance(value, list) else [value]
    return flattened


sequences.add("(list<dyn>).flatten(int) -> list<dyn>", flatten, metered=True)


@sequences("(list<dyn>).distinct() -> list<dyn>", metered=True)
def distinct(budget: Budget, values: list[Any]) -> list[Any]:
    """Remove duplicates from a list, keeping the first occurrence."""
    unique: list[Any] = []
    for value in values:
        budget.spend(1 + len(unique))
        if not any(equal(budget, value, earlier) for earlier in unique):
            unique.append(value)
    return unique


@sequences("(list<dyn>).sort() -> list<dyn>", metered=True)
def sort(budget: Budget, values: list[Any]) -> list[Any]:
    return sort_by_keys(budget, values, values)


@sequences("(list<dyn>).@sortByAssociatedKeys(list<dyn>) -> list<dyn>", metered=True)
def sort_by_keys(budget: Budget, values: list[Any], keys: list[Any]) -> list[Any]:
    """Sort ``values`` by the parallel list ``keys``. The ``sortBy`` macro expands to this."""
    if len(values) != len(keys):
        raise Failure(NO_SUCH_OVERLOAD)
    kinds = {type(key) for key in keys}
    if keys and type(keys[0]) not in _COMPARABLE:
        raise Failure("list elements must be comparable")
    if len(kinds) > 1:
        raise Failure("list elements must have the same type")
    passes = len(keys).bit_length()
    budget.spend(len(keys) * passes)
    budget.count_steps(sum(len(key) for key in keys if isinstance(key, str | bytes)) // 10)
    return [values[index] for index in sorted(range(len(keys)), key=keys.__getitem__)]
