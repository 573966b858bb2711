"""Interval arithmetic for sizes and costs, saturating at the largest unsigned 64-bit integer."""

import math
from dataclasses import dataclass
from typing import Final

#: The largest uint64, which stands for an unbounded cost or size.
MOST: Final = (1 << 64) - 1


def times(one: int, other: int) -> int:
    """Multiply two costs or sizes, saturating at ``MOST``."""
    return min(one * other, MOST)


@dataclass(frozen=True, slots=True)
class Bounds:
    """A closed interval, like cel-go's ``CostEstimate`` and ``SizeEstimate``."""

    least: int
    most: int

    def __add__(self, other: Bounds) -> Bounds:
        return Bounds(min(self.least + other.least, MOST), min(self.most + other.most, MOST))

    def __mul__(self, other: Bounds) -> Bounds:
        return Bounds(times(self.least, other.least), times(self.most, other.most))

    def __or__(self, other: Bounds) -> Bounds:
        """Return the smallest interval that contains both intervals."""
        return Bounds(min(self.least, other.least), max(self.most, other.most))

    def scaled(self, factor: float) -> Bounds:
        """Multiply both bounds by ``factor``, rounding up."""
        return Bounds(_scaled(self.least, factor), _scaled(self.most, factor))


def _scaled(number: int, factor: float) -> int:
    return min(math.ceil(float(number) * factor), MOST)


def exactly(number: int) -> Bounds:
    """Return the interval that contains only ``number``."""
    return Bounds(number, number)


ZERO: Final = exactly(0)
ONE: Final = exactly(1)
UNKNOWN: Final = Bounds(0, MOST)

#: The empty interval, which is the identity element of ``|``.
EMPTY: Final = Bounds(MOST, 0)
