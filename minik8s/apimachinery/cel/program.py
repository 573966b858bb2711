"""A CEL program: compiled once, evaluated many times."""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel.environment import Pool, check
from minik8s.apimachinery.cel.errors import Budget, CompileError, OutOfBudget
from minik8s.apimachinery.cel.evaluation import MISSING, build
from minik8s.apimachinery.cel.tree import read
from minik8s.componentbase.preemption import checkpoint


class Program:
    """A compiled expression, such as ``Program("self.a < b", {"self": "dyn", "b": "int"})``.

    Variable types are CEL type names or messages in ``pool``. ``type`` is the result type (``bool``, ``dyn``,
    ``list<string>``) and ``used`` the variables that the expression reads. The constructor raises CompileError with
    upstream's message.
    """

    def __init__(self, expression: str, variables: Mapping[str, str], pool: Pool | None = None) -> None:
        self.expression = expression
        checked = check(expression, variables, pool)
        self.type = checked.type
        try:
            self._run, size, self.used = build(read(checked.data, checked.around), variables)
        except RecursionError:
            raise CompileError("expression is nested too deeply") from None
        self._frame: list[Any] = [None] * size
        self._variables = tuple(self.used.items())

    def evaluate(self, values: Mapping[str, Any], budget: Budget) -> Any:
        """Evaluate the expression; ``values.py`` lists the result types. Raises EvaluationError."""
        frame = self._frame.copy()
        frame[0] = budget
        for name, slot in self._variables:
            frame[slot] = values.get(name, MISSING)
        checkpoint()
        available = budget.cap()
        try:
            return self._run(frame)
        except RecursionError:
            raise OutOfBudget("operation cancelled: nested too deeply") from None
        finally:
            budget.cap(available)
