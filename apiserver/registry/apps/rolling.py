"""Validation of rolling update parameters: ``maxUnavailable`` and ``maxSurge``, as counts or percentages."""

from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, required


def validate_int_or_percent(value: int | str | None, path: str) -> list[FieldError]:
    if isinstance(value, str):
        return [invalid_value(path, value, problem) for problem in names.percent(value)]
    return [invalid_value(path, value, NON_NEGATIVE)] if value is not None and value < 0 else []


def amount(value: int | str | None) -> int:
    """Return the number in a count or percentage. Callers only compare it with 0 and 100, so huge values may be
    truncated.
    """
    if isinstance(value, str):
        digits = value.removesuffix("%").lstrip("0")[:9]
        return int(digits) if digits.isdecimal() else 0
    return value or 0


def validate_at_most_100_percent(value: int | str | None, path: str) -> list[FieldError]:
    if isinstance(value, str) and value.endswith("%") and amount(value) > 100:
        return [invalid_value(path, value, "must not be greater than 100%")]
    return []


def validate_rolling_update(rolling: v1.RollingUpdateDeployment, path: str) -> list[FieldError]:
    """Validate a Deployment's rolling update: ``maxUnavailable`` and ``maxSurge`` must be valid and not both zero."""
    unavailable = rolling.get("maxUnavailable")
    surge = rolling.get("maxSurge")
    errors = validate_int_or_percent(unavailable, f"{path}.maxUnavailable")
    errors += validate_int_or_percent(surge, f"{path}.maxSurge")
    if not amount(unavailable) and not amount(surge):
        detail = "may not be 0 when `maxSurge` is 0"
        errors.append(invalid_value(f"{path}.maxUnavailable", unavailable or 0, detail))
    return errors + validate_at_most_100_percent(unavailable, f"{path}.maxUnavailable")


def validate_rolling_daemon_set(rolling: v1.RollingUpdateDaemonSet, path: str) -> list[FieldError]:
    """Validate a DaemonSet's rolling update: exactly one of ``maxUnavailable`` and ``maxSurge`` must be non-zero."""
    unavailable = rolling.get("maxUnavailable")
    surge = rolling.get("maxSurge")
    errors: list[FieldError] = []
    for check in (validate_int_or_percent, validate_at_most_100_percent):
        errors += check(unavailable, f"{path}.maxUnavailable") + check(surge, f"{path}.maxSurge")
    if amount(unavailable) and amount(surge):
        detail = "may not be set when maxUnavailable is non-zero"
        errors.append(invalid_value(f"{path}.maxSurge", surge, detail))
    elif not amount(unavailable) and not amount(surge):
        errors.append(required(f"{path}.maxUnavailable", "cannot be 0 when maxSurge is 0"))
    return errors


def validate_rolling_stateful_set(rolling: v1.RollingUpdateStatefulSetStrategy, path: str) -> list[FieldError]:
    """Validate the ``partition`` and ``maxUnavailable`` of a StatefulSet's rolling update."""
    errors = []
    if rolling.get("partition", 0) < 0:
        errors.append(invalid_value(f"{path}.partition", rolling["partition"], NON_NEGATIVE))
    unavailable = rolling.get("maxUnavailable")
    field_path = f"{path}.maxUnavailable"
    if unavailable is None:
        return errors
    errors += validate_int_or_percent(unavailable, field_path)
    if not amount(unavailable):
        errors.append(invalid_value(field_path, unavailable, "cannot be 0"))
    return errors + validate_at_most_100_percent(unavailable, field_path)
