"""A CEL program: compiled once, evaluated many times."""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel.checker import Checker
from minik8s.apimachinery.cel.diagnostics import format_issues
from minik8s.apimachinery.cel.environment import Dialect
from minik8s.apimachinery.cel.errors import CALL_LIMIT, Budget, CompileError, InstantiationError, OutOfBudget
from minik8s.apimachinery.cel.evaluation import MISSING, Frame, build
from minik8s.apimachinery.cel.literals import constant_error, literal_issues
from minik8s.apimachinery.cel.parsing import parse, refuse_quoted_identifiers
from minik8s.apimachinery.cel.tree import Call, Node, walk
from minik8s.apimachinery.cel.types import DYN, CelType, parse_type
from minik8s.util.preemption import checkpoint

#: The types of variables by name, each a ``CelType`` or written as in a signature, such as ``list<string>``.
type Variables = Mapping[str, CelType | str]


def check(expression: str, variables: Variables, dialect: Dialect = Dialect.BASE, *, stored: bool = False) -> Node:
    """Parse and type-check an expression, and return its AST. Raises CompileError with upstream's message.

    An expression that is ``stored`` may date from a release that checked less, and has to keep working. It is refused
    only if it cannot be evaluated at all.
    """
    declared = {name: parse_type(kind) if isinstance(kind, str) else kind for name, kind in variables.items()}
    checker = Checker(declared, dialect)
    tree = checker.check(parse(expression, bindings=dialect is Dialect.DEVICES))
    if stored and not checker.has_undeclared:
        return tree
    refuse_quoted_identifiers(expression)
    if issues := checker.issues or list(literal_issues(tree)):
        raise CompileError(format_issues(expression, issues))
    if error := constant_error(tree):
        raise InstantiationError(error)
    return tree


def _is_dynamic(node: Node) -> bool:
    return node.type == DYN or (isinstance(node, Call) and node.function == "optional.ofNonZeroValue")


class Program:
    """A compiled expression, such as ``Program("self.a < b", {"self": "dyn", "b": "int"})``. See ``check``.

    ``type`` is the result type. The expression becomes a Python function of one *frame*: a list with the budget, and
    then a slot for each variable. ``used`` maps the variables that it reads to their slots.
    """

    def __init__(
        self, expression: str, variables: Variables, dialect: Dialect = Dialect.BASE, *, stored: bool = False
    ) -> None:
        self.expression = expression
        try:
            tree = check(expression, variables, dialect, stored=stored)
            self._run, frame_size, self.used = build(tree, variables)
        except RecursionError:
            raise CompileError("expression is nested too deeply") from None
        self.type = tree.type
        self.is_dynamic = any(map(_is_dynamic, walk(tree)))
        """Whether the result can depend on how lists and maps are represented. See ``values.InputList``."""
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
