"""Checks that the CEL expressions of an admission policy or webhook compile, when the object is written.

The functions are pure. The module is imported only when the first expression is written.
"""

from collections.abc import Iterable, Iterator

from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.expressions import Expression, Scope, patch_expression, scope_of


def compile_errors_of_policy(spec: Object, path: str) -> list[FieldError]:
    """Return the CEL compile errors in the ``spec`` of an otherwise valid ValidatingAdmissionPolicy."""
    scope = scope_of(spec)
    found = _common_errors(spec, path, scope)
    for place, validation in enumerate(spec.get("validations") or ()):
        where = f"{path}.validations[{place}]"
        found += _compile_error(Expression(validation["expression"], scope, "bool"), f"{where}.expression")
        if message := validation.get("messageExpression"):
            computed = Expression(message, scope, "string", authorizer=False)
            found += _compile_error(computed, f"{where}.messageExpression")
    for place, annotation in enumerate(spec.get("auditAnnotations") or ()):
        expression = Expression(annotation["valueExpression"], scope, "string", "null_type")
        found += _compile_error(expression, f"{path}.auditAnnotations[{place}].valueExpression")
    return found


def compile_errors_of_mutating_policy(spec: Object, path: str) -> list[FieldError]:
    """Return the CEL compile errors in the ``spec`` of an otherwise valid MutatingAdmissionPolicy."""
    scope = scope_of(spec)
    found = _common_errors(spec, path, scope)
    for place, mutation in enumerate(spec["mutations"]):
        field, expression = patch_expression(mutation, scope)
        found += _compile_error(expression, f"{path}.mutations[{place}].{field}.expression")
    return found


def _common_errors(spec: Object, path: str, scope: Scope) -> list[FieldError]:
    """Return the compile errors in a policy's match conditions and variables."""
    found = list(compile_errors_of_conditions(spec.get("matchConditions") or (), f"{path}.matchConditions", scope))
    for place, variable in enumerate(spec.get("variables") or ()):
        expression = Expression(variable["expression"], scope, before=place)
        found += _compile_error(expression, f"{path}.variables[{place}].expression")
    return found


def compile_errors_of_conditions(
    conditions: Iterable[Object], path: str, scope: Scope | None = None
) -> Iterator[FieldError]:
    """Yield the CEL compile errors in a list of ``matchConditions``."""
    scope = scope or Scope()
    for place, condition in enumerate(conditions):
        yield from _compile_error(Expression(condition["expression"], scope, "bool"), f"{path}[{place}].expression")


def _compile_error(expression: Expression, path: str) -> list[FieldError]:
    return [invalid_value(path, expression.text, expression.error)] if expression.error else []
