"""Checks that the CEL expressions of an admission policy or webhook compile, when the object is written.

The functions are pure. The module is imported only when the first expression is written.
"""

from collections.abc import Iterable, Iterator

from minik8s.apimachinery.cel.types import BOOL, NULL, STRING
from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, Scope, patch_expression, scope_of


def compile_errors_of_policy(spec: Object, path: str) -> list[FieldError]:
    """Return the CEL compile errors in the ``spec`` of an otherwise valid ValidatingAdmissionPolicy."""
    scope = scope_of(spec, stored=False)
    errors = _common_errors(spec, path, scope)
    for index, validation in enumerate(spec.get("validations") or ()):
        item_path = f"{path}.validations[{index}]"
        errors += _compile_error(Expression(validation["expression"], scope, BOOL), f"{item_path}.expression")
        if message := validation.get("messageExpression"):
            message_expression = Expression(message, scope, STRING, authorizer=False)
            errors += _compile_error(message_expression, f"{item_path}.messageExpression")
    for index, annotation in enumerate(spec.get("auditAnnotations") or ()):
        expression = Expression(annotation["valueExpression"], scope, STRING, NULL)
        errors += _compile_error(expression, f"{path}.auditAnnotations[{index}].valueExpression")
    return errors


def compile_errors_of_mutating_policy(spec: Object, path: str) -> list[FieldError]:
    """Return the CEL compile errors in the ``spec`` of an otherwise valid MutatingAdmissionPolicy."""
    scope = scope_of(spec, stored=False)
    errors = _common_errors(spec, path, scope)
    for index, mutation in enumerate(spec["mutations"]):
        field, expression = patch_expression(mutation, scope)
        errors += _compile_error(expression, f"{path}.mutations[{index}].{field}.expression")
    return errors


def _common_errors(spec: Object, path: str, scope: Scope) -> list[FieldError]:
    """Return the compile errors in a policy's match conditions, which cannot use its variables, and in those variables.
    Declares them in ``scope``.
    """
    errors = list(compile_errors_of_conditions(spec.get("matchConditions") or (), f"{path}.matchConditions", scope))
    for index, variable in enumerate(spec.get("variables") or ()):
        expression = scope.add_variable(variable)
        errors += _compile_error(expression, f"{path}.variables[{index}].expression")
    return errors


def compile_errors_of_conditions(
    conditions: Iterable[Object], path: str, scope: Scope | None = None
) -> Iterator[FieldError]:
    """Yield the CEL compile errors in a list of ``matchConditions``."""
    scope = scope or scope_of({}, stored=False)
    for index, condition in enumerate(conditions):
        yield from _compile_error(Expression(condition["expression"], scope, BOOL), f"{path}[{index}].expression")


def _compile_error(expression: Expression, path: str) -> list[FieldError]:
    return [invalid_value(path, expression.text, expression.error)] if expression.error else []
