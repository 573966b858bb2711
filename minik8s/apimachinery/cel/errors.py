"""CEL errors, and the cost budget that stops expensive expressions.

The budget uses upstream's cost units: one per variable, field or call, and a tenth per character or element scanned.
Upstream charges little for some long work, such as comparing large objects or replacing by a long string. That is
counted apart, in steps of about ten bytes or half a microsecond, so the budget bounds time and memory too. Counting
rather than timing gives the same result on every machine.
"""

from typing import NoReturn, override

from minik8s.util.preemption import checkpoint

#: Upstream's limits: for one object or policy (``RuntimeCELCostBudget``), and for one expression (``PerCallLimit``).
REQUEST_LIMIT = 10_000_000
CALL_LIMIT = 1_000_000


class CompileError(ValueError):
    """The expression is invalid. The message gives the location in upstream's format."""

    stage = "compilation"


class InstantiationError(CompileError):
    """The expression is well typed, but a constant in it is invalid, as in ``int("a")``."""

    stage = "program instantiation"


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

    __slots__ = ("_reserve", "_steps", "left")

    def __init__(self, limit: int = REQUEST_LIMIT) -> None:
        self.left = limit
        self._reserve = 0  # what the running expression may not use
        self._steps = limit

    def spend(self, cost: int) -> None:
        """Charge ``cost`` or raise OutOfBudget. Call before doing the work or allocating its memory."""
        self.left -= cost
        if self.left < 0:
            self.exhausted()

    def spend_scan(self, size: int, passes: int = 1) -> None:
        """Charge for scanning ``size`` characters or elements ``passes`` times."""
        self.spend(-(-size * passes // 10))  # a tenth of a unit each, rounded up

    def count_steps(self, steps: int) -> None:
        """Count work for which upstream charges nothing. Too much of it exhausts the whole budget."""
        checkpoint()
        self._steps -= steps
        if self._steps < 0:
            self.left = -1
            self._reserve = 0
            self.exhausted()

    def cap(self, limit: int) -> int:
        """Make at most ``limit`` of the remaining cost available, and return what was available before."""
        available = self.left
        total = available + self._reserve
        self.left = min(total, limit)
        self._reserve = total - self.left
        return available

    def exhausted(self) -> NoReturn:
        raise OutOfBudget("operation cancelled: actual cost limit exceeded")


class StepBudget(Budget):
    """A view of a budget that counts every charge as steps, for a call whose cost upstream takes to be constant."""

    __slots__ = ("_budget",)

    def __init__(self, budget: Budget) -> None:
        self._budget = budget

    @override
    def spend(self, cost: int) -> None:
        self._budget.count_steps(cost)

    @override
    def count_steps(self, steps: int) -> None:
        self._budget.count_steps(steps)
