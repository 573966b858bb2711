"""Validation of standard ``metav1.Condition`` lists: unique types, each with a reason and a transition time."""

import re
from math import inf

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value, too_long

_REASON = re.compile(r"[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?")
_BAD_REASON = (
    "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric "
    "characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or "
    "'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is "
    "'[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')"
)
_MAX_REASON = 1024
_MAX_MESSAGE = 32 * 1024


def _validate_reason(reason: str, path: str) -> list[FieldError]:
    errors = [] if _REASON.fullmatch(reason) else [invalid_value(path, reason, _BAD_REASON)]
    if len(reason) > _MAX_REASON:
        errors.append(too_long(path, _MAX_REASON))
    return errors


def _validate_message(message: str, path: str) -> list[FieldError]:
    return [too_long(path, _MAX_MESSAGE)] if len(message.encode()) > _MAX_MESSAGE else []


_CONDITION = Table(
    Field("type", form=names.qualified_name, unset=""),
    Field("status", choices=("False", "True", "Unknown"), unset=""),
    Field("observedGeneration", within=(0, inf), why="must be greater than or equal to zero"),
    Field("lastTransitionTime", need=True),
    Field("reason", need=True, rule=_validate_reason),
    Field("message", rule=_validate_message),
)


def validate_conditions(conditions: list[v1.Condition], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, is_duplicate in enumerate(repeated(c.get("type", "") for c in conditions)):
        if is_duplicate:
            errors.append(duplicate(f"{path}[{i}].type", conditions[i].get("type", "")))
        errors += _CONDITION(conditions[i], f"{path}[{i}]")
    return errors
