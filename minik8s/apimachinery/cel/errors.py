"""What can go wrong with an expression, and the budget that ends one that takes too long.

A budget is counted in upstream's units of cost: one for each variable, field or call, a tenth for each character or element
that a function walks over; a unit is less than half a microsecond. Functions that take longer here cost more than upstream's, so that
a budget is a bound on time. Counting steps and not seconds makes the same request succeed or fail everywhere.
"""

from typing import NoReturn

#: What one request may spend: some 20 to 50 ms. Upstream allows 10,000,000, which is a second there, on a thread of its own.
REQUEST_LIMIT = 100_000


class CompileError(ValueError):
    """The text is no valid expression; the message says where, as upstream does."""


class EvaluationError(ValueError):
    """An expression has no value for these variables."""


class Failure(EvaluationError):
    """An error that ``&&`` and ``||`` absorb when the other side decides."""


class OutOfBudget(EvaluationError):
    """The expression was stopped. Nothing absorbs this."""


class Budget:
    """What evaluations may still spend, in units of cost; one budget may serve several expressions."""

    __slots__ = ("left",)

    def __init__(self, limit: int = REQUEST_LIMIT) -> None:
        self.left = limit

    def spend(self, cost: int) -> None:
        """Raises OutOfBudget. Called before the work is done and the memory is taken."""
        self.left -= cost
        if self.left < 0:
            self.exhausted()

    def walk(self, size: int, passes: int = 1) -> None:
        """Pays for walking over so many characters or elements."""
        self.spend(-(-size * passes // 10))

    def exhausted(self) -> NoReturn:
        raise OutOfBudget("operation cancelled: actual cost limit exceeded")
