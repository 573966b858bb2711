"""A CEL program: compiled once, evaluated many times."""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel.environment import Pool, check
from minik8s.apimachinery.cel.errors import CALL_LIMIT, Budget, CompileError, OutOfBudget
from minik8s.apimachinery.cel.evaluation import MISSING, Frame, build
from minik8s.apimachinery.cel.tree import read
from minik8s.util.preemption import checkpoint


class Program:
    """A compiled expression, such as ``Program("self.a < b", {"self": "dyn", "b": "int"})``.

    Variable types are CEL type names or messages in ``pool``. ``type`` is the result type, such as ``list<string>``.
    The expression becomes a Python function of one *frame*: a list with the budget, and then a slot for each variable.
    ``used`` maps the variables that it reads to their slots. Raises CompileError with upstream's message.
    """

    def __init__(self, expression: str, variables: Mapping[str, str], pool: Pool | None = None) -> None:
        self.expression = expression
        checked = check(expression, variables, pool)
        self.type = checked.type
        try:
            self._run, frame_size, self.used = build(read(checked.data, checked.around), variables)
        except RecursionError:
            raise CompileError("expression is nested too deeply") from None
        self._empty_frame: Frame = [None] * frame_size
        self._variable_slots = tuple(self.used.items())

    def evaluate(self, values: Mapping[str, Any], budget: Budget) -> Any:
        """Evaluate the expression; ``values.py`` lists the result types. Raises EvaluationError."""
        frame = self._empty_frame.copy()
        frame[0] = budget
        for name, slot in self._variable_slots:
            frame[slot] = values.get(name, MISSING)
        checkpoint()  # lets other requests run
        previous_cap = budget.cap(CALL_LIMIT)  # one expression may use only part of a shared budget
        try:
            return self._run(frame)
        except RecursionError:
            raise OutOfBudget("operation cancelled: nested too deeply") from None
        finally:
            budget.cap(previous_cap)
