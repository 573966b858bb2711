"""CEL errors, and the cost budget that stops expensive expressions.

The budget uses upstream's cost units: one per variable, field or call, and a tenth per character or element scanned.
A unit takes less than half a microsecond. Functions that are slower here cost more than upstream's, so the budget
bounds time. Counting steps rather than seconds gives the same result on every machine.
"""

from typing import NoReturn

#: The budget per request, about 20 to 50 ms. Upstream allows 10,000,000, about a second, but on a separate thread.
REQUEST_LIMIT = 100_000


class CompileError(ValueError):
    """The expression is invalid. The message gives the location in upstream's format."""


class EvaluationError(ValueError):
    """Evaluating the expression failed for the given variables."""


class Failure(EvaluationError):
    """An evaluation error that ``&&`` and ``||`` ignore if the other operand determines the result."""


class NoSuchKey(Failure):
    """A map or object lacks the selected key."""


class OutOfBudget(EvaluationError):
    """Evaluation exceeded its cost budget. Logical operators never ignore this error."""


class Budget:
    """The remaining evaluation cost, in cost units. Several expressions may share one budget."""

    __slots__ = ("left",)

    def __init__(self, limit: int = REQUEST_LIMIT) -> None:
        self.left = limit

    def spend(self, cost: int) -> None:
        """Charge ``cost`` or raise OutOfBudget. Call before doing the work or allocating its memory."""
        self.left -= cost
        if self.left < 0:
            self.exhausted()

    def spend_scan(self, size: int, passes: int = 1) -> None:
        """Charge for scanning ``size`` characters or elements ``passes`` times."""
        self.spend(-(-size * passes // 10))  # a tenth of a unit each, rounded up

    def exhausted(self) -> NoReturn:
        raise OutOfBudget("operation cancelled: actual cost limit exceeded")
