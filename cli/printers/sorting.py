"""The ordering of ``--sort-by``: missing values first, numbers and quantities by size, anything else as text."""

from functools import cmp_to_key
from typing import Any


def order(values: list[Any]) -> list[int]:
    """Return the indexes of the values in kubectl's sort order, None first. Raises TypeError for lists and mappings."""
    present = [value for value in values if value is not None]
    if len(present) > 1 and any(isinstance(value, dict | list) for value in present):
        raise TypeError("unsortable type: the path must lead to a string, a number or a quantity")
    keys = [sort_key([value]) for value in values]

    def compare(one: int, other: int) -> int:
        # Two strings compare by size only if both are quantities.
        as_text = (
            isinstance(values[one], str) and isinstance(values[other], str) and 2 in (keys[one][0], keys[other][0])
        )
        by: list[Any] = values if as_text else keys
        return int(by[one] > by[other]) - int(by[one] < by[other])

    return sorted(range(len(values)), key=cmp_to_key(compare))


def sort_key(values: list[Any]) -> tuple[int, float, str]:
    if not values or values[0] is None:
        return (0, 0.0, "")
    value = values[0]
    if isinstance(value, bool | int | float):
        return (1, float(value), "")
    from minik8s.apimachinery import quantity

    try:
        return (1, quantity.parse(value).milli_value / 1000, "")
    except (ValueError, TypeError):
        return (2, 0.0, str(value))
