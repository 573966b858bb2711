"""CEL, the Common Expression Language, as Kubernetes speaks it: rules of custom resources, admission policies, match conditions.

Parsing and type checking are Google's (``cel-expr-python``), so what does not compile is told in upstream's words. It evaluates
without a limit on time or memory, so the checked tree is evaluated here, where every step is paid for out of a budget.

``program.py`` is what others call. ``environment.py`` declares the libraries to the type checker, ``tree.py`` reads what it
hands back, ``evaluation.py`` turns that into closures, and ``library/`` has the functions, one file for each of upstream's
libraries. ``values.py`` says which Python type stands for which of CEL's, ``schemas.py`` tells the type checker what a schema says.
``costs/`` tells beforehand what an expression may cost. Nothing here is imported before the first expression.
"""

from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.program import Program

__all__ = ["Budget", "CompileError", "EvaluationError", "OutOfBudget", "Program"]
