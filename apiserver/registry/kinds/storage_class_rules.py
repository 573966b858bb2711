"""Validation of a StorageClass's ``parameters`` and ``allowedTopologies``."""

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value, required, too_long
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.duplicates import repeated

_MAX_PARAMETERS = 512
_MAX_PARAMETERS_SIZE = 256 * 1024


def validate_parameters(parameters: Object, path: str) -> list[FieldError]:
    if len(parameters) > _MAX_PARAMETERS:
        return [too_long(path, _MAX_PARAMETERS)]
    found = [invalid_value(path, key, "field can not be empty.") for key in parameters if not key]
    if sum(len(k) + len(v) for k, v in parameters.items()) > _MAX_PARAMETERS_SIZE:
        found.append(too_long(path, _MAX_PARAMETERS_SIZE))
    return found


def validate_topologies(terms: list[Object], path: str) -> list[FieldError]:
    """Validate ``allowedTopologies``, in which each expression is a label key with a list of values."""
    found: list[FieldError] = []
    seen: set[frozenset[tuple[str, frozenset[str]]]] = set()
    for i, term in enumerate(terms):
        where = f"{path}[{i}].matchLabelExpressions"
        chosen = dict[str, frozenset[str]]()
        for j, expression in enumerate(term.get("matchLabelExpressions") or ()):
            key = expression.get("key", "")
            values = expression.get("values") or []
            if not values:
                found.append(required(f"{where}[{j}].values"))
            again = [k for k, is_again in enumerate(repeated(values)) if is_again]
            found += [duplicate(f"{where}[{j}].values[{k}]", values[k]) for k in again]
            found += [invalid_value(f"{where}[{j}].key", key, p) for p in names.qualified_name(key)]
            if key in chosen:
                found.append(duplicate(f"{where}[{j}].key", key))
            chosen[key] = frozenset(values)
        whole = frozenset(chosen.items())
        if whole in seen:
            found.append(duplicate(where, ""))
        seen.add(whole)
    return found
