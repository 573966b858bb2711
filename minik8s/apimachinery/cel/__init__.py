"""Kubernetes' dialect of CEL, for CRD validation rules, admission policies and match conditions.

``cel-expr-python`` parses. Its type checker cannot be told Kubernetes' types, and its evaluator has no time or memory
limit, so both are done here, by the rules of cel-go.

``program.py`` is the entry point. ``parsing.py`` gives the AST of ``tree.py``, ``checker.py`` and ``literals.py`` check
it, and ``evaluation.py`` compiles it to closures that run against a cost budget. ``library/`` has one module per
upstream function library, and ``environment.py`` collects them. ``types.py`` has the static types, ``values.py`` their
Python values, and ``schemas.py`` derives both from OpenAPI schemas. ``costs/`` estimates cost statically. Nothing is
imported before the first expression.
"""

from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.program import Program

__all__ = ["Budget", "CompileError", "EvaluationError", "OutOfBudget", "Program"]
