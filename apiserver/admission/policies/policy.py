"""The base class of compiled admission policies: match criteria, parameter kind, variables and conditions. Built once
per revision.
"""

from collections.abc import Mapping
from typing import Any

from minik8s.apimachinery.cel import Budget, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, MatchConditions, Scope, for_match_conditions, scope_of
from minik8s.apiserver.admission.matching import of_resources


class Variables:
    """A policy's ``variables``, each evaluated lazily on first access."""

    def __init__(self, expressions: Mapping[str, Expression], values: Mapping[str, Any], budget: Budget) -> None:
        self._expressions = expressions
        self._values = values
        self._budget = budget
        self._results: dict[str, Any] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._expressions

    def __getitem__(self, name: str) -> Any:
        if name not in self._results:
            try:
                self._results[name] = self._expressions[name].evaluate(self._values, self._budget)
            except OutOfBudget:
                raise
            except EvaluationError as error:
                reason = error.__cause__ or error
                self._results[name] = Failure(f'composited variable "{name}" fails to evaluate: {reason}')
        result = self._results[name]
        if isinstance(result, Failure):
            raise result.with_traceback(None)
        return result


class Policy:
    """A compiled admission policy. Subclasses add their own expressions in ``compile``."""

    def __init__(self, policy: Object) -> None:
        spec = policy["spec"]
        self.name: str = policy["metadata"]["name"]
        self.ignores_failures: bool = spec.get("failurePolicy") == "Ignore"
        self.param_kind: Object | None = spec.get("paramKind")
        self.criteria = of_resources(spec.get("matchConstraints"))
        scope = scope_of(spec)
        self._variables = {variable["name"]: scope.add_variable(variable) for variable in spec.get("variables") or ()}
        self._conditions = MatchConditions(spec.get("matchConditions") or (), scope)
        self.has_conditions = bool(spec.get("matchConditions"))
        self.compile(spec, scope)

    def compile(self, spec: Object, scope: Scope) -> None:
        """Compile the expressions specific to the subclass."""

    def matches(self, values: Mapping[str, Any]) -> bool:
        """Return whether the policy's match conditions hold. Raises EvaluationError."""
        return self._conditions.hold(self.with_variables(for_match_conditions(values), Budget()))

    def with_variables(self, values: Mapping[str, Any], budget: Budget) -> dict[str, Any]:
        """Return the CEL variable values with the policy's own ``variables`` added."""
        extended = dict(values)
        extended["variables"] = Variables(self._variables, extended, budget)
        return extended
