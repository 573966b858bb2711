"""Kubernetes' dialect of CEL, for CRD validation rules, admission policies and match conditions.

``cel-expr-python`` parses and type-checks, so compile errors match upstream's. Its evaluator has no time or memory
limit, so the checked AST is evaluated here, against a cost budget.

``program.py`` is the entry point. ``environment.py`` declares the libraries to the type checker, ``tree.py`` decodes
the checked AST, ``evaluation.py`` compiles it to closures, and ``library/`` has one module per upstream function
library. ``values.py`` maps CEL types to Python types, ``schemas.py`` maps OpenAPI schemas to CEL types, and
``costs/`` estimates cost statically. Nothing is imported before the first expression.
"""

from minik8s.apimachinery.cel.errors import Budget, CompileError, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.program import Program

__all__ = ["Budget", "CompileError", "EvaluationError", "OutOfBudget", "Program"]
