"""Interval arithmetic for sizes and costs, saturating at the largest unsigned 64-bit integer."""

import math
from dataclasses import dataclass
from typing import Final

MOST: Final = (1 << 64) - 1


def times(one: int, other: int) -> int:
    return min(one * other, MOST)


@dataclass(frozen=True, slots=True)
class Bounds:
    least: int
    most: int

    def __add__(self, other: "Bounds") -> "Bounds":
        return Bounds(min(self.least + other.least, MOST), min(self.most + other.most, MOST))

    def __mul__(self, other: "Bounds") -> "Bounds":
        return Bounds(times(self.least, other.least), times(self.most, other.most))

    def __or__(self, other: "Bounds") -> "Bounds":
        """Return the smallest interval that contains both intervals."""
        return Bounds(min(self.least, other.least), max(self.most, other.most))

    def scaled(self, factor: float) -> "Bounds":
        """Multiply both bounds by ``factor``, rounding up."""
        return Bounds(_scaled(self.least, factor), _scaled(self.most, factor))


def _scaled(number: int, factor: float) -> int:
    return min(math.ceil(float(number) * factor), MOST)


def exactly(number: int) -> Bounds:
    return Bounds(number, number)


NOTHING: Final = exactly(0)
ONE: Final = exactly(1)
UNKNOWN: Final = Bounds(0, MOST)

#: The identity element of ``|``.
NONE_YET: Final = Bounds(MOST, 0)
