"""The base class of compiled admission policies: match criteria, parameter kind, variables and conditions. Built once
per revision.
"""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel import Budget, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, MatchConditions, Scope, scope_of
from minik8s.apiserver.admission.matching import of_resources


class Variables:
    """A policy's ``variables``, each evaluated lazily on first access."""

    def __init__(self, expressions: Mapping[str, Expression], values: Mapping[str, Any], budget: Budget) -> None:
        self._expressions = expressions
        self._values = values
        self._budget = budget
        self._known: dict[str, Any] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._expressions

    def __getitem__(self, name: str) -> Any:
        if name not in self._known:
            try:
                self._known[name] = self._expressions[name].evaluate(self._values, self._budget)
            except OutOfBudget:
                raise
            except EvaluationError as error:
                self._known[name] = Failure(f'composited variable "{name}" fails to evaluate: {error}')
        found = self._known[name]
        if isinstance(found, Failure):
            raise found.with_traceback(None)
        return found


class Policy:
    def __init__(self, policy: Object) -> None:
        spec = policy["spec"]
        self.name: str = policy["metadata"]["name"]
        self.may_fail: bool = spec.get("failurePolicy") == "Ignore"
        self.param_kind: Object | None = spec.get("paramKind")
        self.criteria = of_resources(spec.get("matchConstraints"))
        scope = scope_of(spec)
        self._variables = {
            variable["name"]: Expression(variable["expression"], scope, before=place)
            for place, variable in enumerate(spec.get("variables") or ())
        }
        self.conditions = MatchConditions(spec.get("matchConditions") or (), scope)
        self.compile(spec, scope)

    def compile(self, spec: Object, scope: Scope) -> None:
        """Compile the expressions specific to the subclass. Do not keep ``scope``, which is large."""

    def known(self, values: Mapping[str, Any], budget: Budget) -> dict[str, Any]:
        """Return the CEL variable values with the policy's own ``variables`` added."""
        known = dict(values)
        known["variables"] = Variables(self._variables, known, budget)
        return known
