"""The ordering of ``--sort-by``: missing values first, numbers and quantities by size, anything else as text."""

from functools import cmp_to_key
from typing import Any

from minik8s.apimachinery import quantity

#: The classes of values, in the order in which they sort.
_MISSING = 0
_NUMBER = 1
_TEXT = 2


def order(values: list[Any]) -> list[int]:
    """Return the indexes of the values in kubectl's sort order, None first. Raises TypeError for lists and mappings."""
    present = [value for value in values if value is not None]
    if len(present) > 1 and any(isinstance(value, dict | list) for value in present):
        raise TypeError("unsortable type: the path must lead to a string, a number or a quantity")
    keys = [sort_key([value]) for value in values]

    def compare(left: int, right: int) -> int:
        # Two strings compare by size only if both are quantities.
        are_strings = isinstance(values[left], str) and isinstance(values[right], str)
        as_text = are_strings and _TEXT in (keys[left][0], keys[right][0])
        operands: list[Any] = values if as_text else keys
        return int(operands[left] > operands[right]) - int(operands[left] < operands[right])

    return sorted(range(len(values)), key=cmp_to_key(compare))


def sort_key(values: list[Any]) -> tuple[int, float, str]:
    """Return the class, the size and the text by which the first of the values sorts."""
    if not values or values[0] is None:
        return (_MISSING, 0.0, "")
    value = values[0]
    if isinstance(value, bool | int | float):
        return (_NUMBER, float(value), "")
    try:
        return (_NUMBER, quantity.parse(value).milli_value / 1000, "")
    except ValueError, TypeError:
        return (_TEXT, 0.0, str(value))
