"""Validation of a StorageClass's ``parameters`` and ``allowedTopologies``."""

from minik8s.api.validation.duplicates import repeated
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value, required, too_long

_MAX_PARAMETERS = 512
_MAX_PARAMETERS_SIZE = 256 * 1024


def validate_parameters(parameters: dict[str, str], path: str) -> list[FieldError]:
    if len(parameters) > _MAX_PARAMETERS:
        return [too_long(path, _MAX_PARAMETERS)]
    errors = [invalid_value(path, key, "field can not be empty.") for key in parameters if not key]
    if sum(len((k + v).encode()) for k, v in parameters.items()) > _MAX_PARAMETERS_SIZE:
        errors.append(too_long(path, _MAX_PARAMETERS_SIZE))
    return errors


def validate_topologies(terms: list[v1.TopologySelectorTerm], path: str) -> list[FieldError]:
    """Validate ``allowedTopologies``, in which each expression is a label key with a list of values."""
    errors: list[FieldError] = []
    seen: set[frozenset[tuple[str, frozenset[str]]]] = set()
    for i, term in enumerate(terms):
        field_path = f"{path}[{i}].matchLabelExpressions"
        values_by_key = dict[str, frozenset[str]]()
        for j, expression in enumerate(term.get("matchLabelExpressions") or ()):
            key = expression.get("key", "")
            values = expression.get("values") or []
            if not values:
                errors.append(required(f"{field_path}[{j}].values"))
            for k, is_duplicate in enumerate(repeated(values)):
                if is_duplicate:
                    errors.append(duplicate(f"{field_path}[{j}].values[{k}]", values[k]))
            errors += [invalid_value(f"{field_path}[{j}].key", key, problem) for problem in names.qualified_name(key)]
            if key in values_by_key:
                errors.append(duplicate(f"{field_path}[{j}].key", key))
            values_by_key[key] = frozenset(values)
        requirements = frozenset(values_by_key.items())
        if requirements in seen or not requirements:  # upstream reports an empty term as a duplicate
            errors.append(duplicate(field_path, ""))
        seen.add(requirements)
    return errors
