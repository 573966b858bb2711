"""A compiled ValidatingAdmissionPolicy and its evaluation. Upstream: ``policy/validating/validator.go``."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple, override

from minik8s.apimachinery.cel import Budget, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.types import BOOL, NULL, STRING
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, Scope, without_authorizer
from minik8s.apiserver.admission.policies.policy import Policy

_MAX_MESSAGE: Final = 5 * 1024
_MAX_ANNOTATION: Final = 10 * 1024


class Denial(NamedTuple):
    """A failed validation. ``place`` is its index in the policy; ``reason`` is empty if evaluating it failed.

    A failed audit annotation ``is_unconditional``: it rejects the request whatever the binding's actions are.
    """

    message: str
    reason: str = ""
    place: int = 0
    is_unconditional: bool = False


class Validation:
    def __init__(self, validation: Object, scope: Scope) -> None:
        self.expression = Expression(validation["expression"], scope, BOOL)
        message = validation.get("messageExpression")
        self._message_expression = Expression(message, scope, STRING, authorizer=False) if message else None
        self._message: str = (validation.get("message") or "").strip()
        self.reason: str = validation.get("reason") or "Invalid"

    def result(self, values: Mapping[str, Any], budget: Budget) -> bool | EvaluationError:
        """Return whether the request is valid, or the expression's error. Raises OutOfBudget."""
        try:
            return self.expression.evaluate(values, budget) is True
        except OutOfBudget:
            raise
        except EvaluationError as error:
            return error

    def message(self, values: Mapping[str, Any], budget: Budget) -> str:
        """Return the denial message: ``messageExpression`` if it yields one line, else ``message``, else the
        expression's text.
        """
        if self._message_expression is not None:
            try:
                text = self._message_expression.evaluate(values, budget)
            except OutOfBudget:
                raise
            except EvaluationError:
                text = ""
            text = text.strip() if isinstance(text, str) else ""
            if text and len(text.encode()) <= _MAX_MESSAGE and "\n" not in text:
                return text
        return self._message or f"failed expression: {self.expression.text.strip()}"


class ValidatingPolicy(Policy):
    @override
    def compile(self, spec: Object, scope: Scope) -> None:
        self._validations = [Validation(validation, scope) for validation in spec.get("validations") or ()]
        self._annotations = [
            (annotation["key"], Expression(annotation["valueExpression"], scope, STRING, NULL))
            for annotation in spec.get("auditAnnotations") or ()
        ]

    def evaluate(self, values: Mapping[str, Any]) -> tuple[list[Denial], dict[str, str]]:
        """Evaluate the policy for a request and return its denials and audit annotations."""
        budget = Budget()
        variables = self.with_variables(values, budget)
        reporting = without_authorizer(values)
        for_messages = self.with_variables(reporting, budget)
        try:
            if not self.matches(values):
                return [], {}
            denials = self._denials(variables, for_messages, budget)
            annotations, annotation_failures = self._audit_annotations(reporting)
        except EvaluationError as error:  # a match condition failed, or the cost budget is exhausted
            return self._failure_denials(str(error)), {}
        return denials + annotation_failures, annotations

    def _failure_denials(self, message: str, place: int = 0) -> list[Denial]:
        """Return the denial for an evaluation error, or none if the ``failurePolicy`` is ``Ignore``."""
        return [] if self.ignores_failures else [Denial(message, place=place)]

    def _denials(self, values: Mapping[str, Any], for_messages: Mapping[str, Any], budget: Budget) -> list[Denial]:
        """Evaluate the validations, and then all their messages: as upstream, those of the valid ones cost too."""
        results = [validation.result(values, budget) for validation in self._validations]
        messages: list[str] = []
        try:
            messages = [validation.message(for_messages, budget) for validation in self._validations]
        except OutOfBudget as error:
            failure = EvaluationError(f"failed messageExpression: {error}")
            results = [result if isinstance(result, EvaluationError) else failure for result in results]
        denials: list[Denial] = []
        for place, result in enumerate(results):
            if isinstance(result, EvaluationError):
                denials += self._failure_denials(str(result), place)
            elif not result:
                denials.append(Denial(messages[place], self._validations[place].reason, place))
        return denials

    def _audit_annotations(self, values: Mapping[str, Any]) -> tuple[dict[str, str], list[Denial]]:
        budget = Budget()
        values = self.with_variables(values, budget)
        annotations: dict[str, str] = {}
        failures: list[Denial] = []
        for key, expression in self._annotations:
            try:
                value = expression.evaluate(values, budget)
            except OutOfBudget:
                raise
            except EvaluationError as error:
                failures += [] if self.ignores_failures else [Denial(str(error), is_unconditional=True)]
                continue
            if isinstance(value, str) and value.strip():
                annotations[f"{self.name}/{key}"] = value.strip()[:_MAX_ANNOTATION]
        return annotations, failures
