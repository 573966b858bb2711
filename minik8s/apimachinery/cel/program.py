"""One expression, checked once and evaluated as often as there are objects."""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel.environment import Pool, check
from minik8s.apimachinery.cel.errors import Budget, CompileError, OutOfBudget
from minik8s.apimachinery.cel.evaluation import MISSING, build
from minik8s.apimachinery.cel.tree import read


class Program:
    """``Program("self.a < b", {"self": "dyn", "b": "int"})``; the types are written as CEL writes them.

    Raises CompileError with upstream's text. The messages of a ``pool`` are types too.
    ``type`` is that of the value (``bool``, ``dyn``, ``list<string>``), ``used`` the variables that the expression looks at.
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
        """The value, in the types that ``values.py`` names. Raises EvaluationError."""
        frame = self._frame.copy()
        frame[0] = budget
        for name, place in self._variables:
            frame[place] = values.get(name, MISSING)
        try:
            return self._run(frame)
        except RecursionError:
            raise OutOfBudget("operation cancelled: nested too deeply") from None
