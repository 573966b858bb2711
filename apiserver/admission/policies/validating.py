"""A compiled ValidatingAdmissionPolicy and its evaluation. Upstream: ``policy/validating/validator.go``."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from minik8s.apimachinery.cel import Budget, EvaluationError, OutOfBudget
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, Scope
from minik8s.apiserver.admission.policies.policy import Policy

_MAX_MESSAGE: Final = 5 * 1024


class Denial(NamedTuple):
    """A failed validation. ``place`` is its index in the policy; ``reason`` is empty if the evaluation itself failed."""

    message: str
    reason: str = ""
    place: int = 0


class Validation:
    def __init__(self, validation: Object, scope: Scope) -> None:
        self.expression = Expression(validation["expression"], scope, "bool")
        message = validation.get("messageExpression")
        self._computed = Expression(message, scope, "string", authorizer=False) if message else None
        self._message: str = (validation.get("message") or "").strip()
        self.reason: str = validation.get("reason") or "Invalid"

    def message(self, values: Mapping[str, Any], budget: Budget) -> str:
        """Return the denial message: ``messageExpression`` if it yields one line, else ``message``, else the
        expression's text.
        """
        if self._computed is not None:
            try:
                text = self._computed.evaluate(values, budget)
            except OutOfBudget:
                raise
            except EvaluationError:
                text = ""
            text = text.strip() if isinstance(text, str) else ""
            if text and len(text.encode()) <= _MAX_MESSAGE and "\n" not in text:
                return text
        return self._message or f"failed expression: {self.expression.text.strip()}"


class ValidatingPolicy(Policy):
    def compile(self, spec: Object, scope: Scope) -> None:
        self._validations = [Validation(validation, scope) for validation in spec.get("validations") or ()]
        self._annotations = [
            (annotation["key"], Expression(annotation["valueExpression"], scope, "string", "null_type"))
            for annotation in spec.get("auditAnnotations") or ()
        ]

    def evaluate(self, values: Mapping[str, Any]) -> tuple[list[Denial], dict[str, str]]:
        """Evaluate the policy for a request and return its denials and audit annotations."""
        budget = Budget()
        known = self.known(values, budget)
        try:
            if not self.conditions.hold(known):
                return [], {}
            results = (self._denial(place, known, budget) for place in range(len(self._validations)))
            found = [denial for denial in results if denial is not None]
            annotations, failed = self._annotated(known, budget)
        except EvaluationError as error:  # a match condition failed, or the cost budget is exhausted
            return self._failed(str(error)), {}
        return found + failed, annotations

    def _failed(self, message: str, place: int = 0) -> list[Denial]:
        return [] if self.may_fail else [Denial(message, place=place)]

    def _denial(self, place: int, values: Mapping[str, Any], budget: Budget) -> Denial | None:
        validation = self._validations[place]
        try:
            if validation.expression.evaluate(values, budget) is True:
                return None
        except OutOfBudget:
            raise
        except EvaluationError as error:
            return next(iter(self._failed(str(error), place)), None)
        return Denial(validation.message(values, budget), validation.reason, place)

    def _annotated(self, values: Mapping[str, Any], budget: Budget) -> tuple[dict[str, str], list[Denial]]:
        annotations: dict[str, str] = {}
        failed: list[Denial] = []
        for key, expression in self._annotations:
            try:
                value = expression.evaluate(values, budget)
            except OutOfBudget:
                raise
            except EvaluationError as error:
                failed += self._failed(str(error))
                continue
            if isinstance(value, str) and value.strip():
                annotations[f"{self.name}/{key}"] = value.strip()[:10240]
        return annotations, failed
