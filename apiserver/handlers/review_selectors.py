"""Validates the field and label selectors in an access review's ``resourceAttributes``."""

from minik8s.apimachinery import errors, selectors
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object

_PARSERS = {"fieldSelector": selectors.parse_fields, "labelSelector": selectors.parse_labels}
_PATH = "spec.resourceAttributes"
_LABEL_OPERATORS = ("In", "NotIn", "Exists", "DoesNotExist")


def validate(attributes: Object) -> list[FieldError]:
    field_errors = []
    for field in _PARSERS:
        selector = attributes.get(field)
        if selector is None:
            continue
        path = f"{_PATH}.{field}"
        raw = selector.get("rawSelector")
        requirements = selector.get("requirements") or ()
        if raw and requirements:
            detail = "may not specified at the same time as requirements"  # upstream's wording
            field_errors.append(errors.invalid_value(f"{path}.rawSelector", raw, detail))
        if not raw and not requirements:
            detail = f"when {path} is specified, requirements or rawSelector is required"
            field_errors.append(errors.required(f"{path}.requirements", detail))
        for index, requirement in enumerate(requirements):
            field_errors += _validate_requirement(
                requirement, f"{path}.requirements[{index}]", field == "labelSelector"
            )
    return field_errors


def _validate_requirement(requirement: Object, path: str, is_label: bool) -> list[FieldError]:
    """Validate a selector requirement, but accept an unknown operator, which a newer client may send."""
    field_errors = selectors.validate_expression(requirement, path)
    if is_label:
        return [error for error in field_errors if error.field != f"{path}.operator"]
    missing = [] if requirement.get("key") else [errors.required(f"{path}.key", "must be specified")]
    return missing + [error for error in field_errors if error.field == f"{path}.values"]


def evaluation_error(attributes: Object) -> str:
    """Return the review's ``evaluationError``: which selectors the authorizer ignores, wholly or in part."""
    problems = []
    for field, parse in _PARSERS.items():
        selector = attributes.get(field) or {}
        usable = [
            _is_usable(requirement, field == "labelSelector") for requirement in selector.get("requirements") or ()
        ]
        try:
            parse(selector.get("rawSelector") or "")
        except selectors.SelectorError:
            usable = [False]
        if not all(usable):
            extent = "partially ignored" if any(usable) else "ignored"
            problems.append(f"{_PATH}.{field} {extent} due to parse error")
    return "; ".join(problems)


def _is_usable(requirement: Object, is_label: bool) -> bool:
    if is_label:
        return requirement.get("operator") in _LABEL_OPERATORS
    return requirement.get("operator") in ("In", "NotIn") and len(requirement["values"]) == 1
