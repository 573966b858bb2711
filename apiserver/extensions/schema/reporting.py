"""Formats validation errors of custom resources: prints values as Go does, and caps the number and size of errors."""

from collections.abc import Iterable
from decimal import Decimal
from typing import Any, Final

from minik8s.apimachinery.errors import FieldError, Literal, render_value

#: The most errors reported for one value.
MAX_ERRORS: Final = 1000
#: The most characters in all errors together; the first error is always reported.
_MAX_TOTAL_LENGTH: Final = 1 << 20


def limit_errors(errors: Iterable[FieldError]) -> list[FieldError]:
    """Return the leading errors, without duplicates, up to the limits on count and size."""
    unique: dict[tuple[str, str, str], FieldError] = {}
    size = 0
    for error in errors:
        key = error.type, error.field, error.detail
        if key not in unique:
            unique[key] = error
            size += len(error.field) + len(error.detail)
        if size > _MAX_TOTAL_LENGTH or len(unique) >= MAX_ERRORS:
            break
    return list(unique.values())


def literal(value: Any) -> Any:
    """Convert a value to the form in which a ``FieldError`` shows it."""
    if isinstance(value, str | bool) or type(value) is int:
        return value
    return Literal(format_number(value) if isinstance(value, float) else render_value(value, sort=True))


def format_value(value: Any) -> str:
    """Format a JSON value like Go's ``%v``: ``<nil>``, ``[1 2]``, ``map[a:true]``."""
    if isinstance(value, dict):
        return "map[" + " ".join(f"{name}:{format_value(value[name])}" for name in sorted(value)) + "]"
    if isinstance(value, list):
        return "[" + " ".join(map(format_value, value)) + "]"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float):
        return format_number(value)
    return "<nil>" if value is None else str(value)


def format_number(value: float) -> str:
    """Format a number like Go's ``%v``: ``3``, ``0.5``, ``1e+06``."""
    if type(value) is int or 1e-4 <= abs(value) < 1e6 or value == 0:
        return repr(value).removesuffix(".0")
    digits, exponent = f"{Decimal(repr(value)).normalize():e}".split("e")
    return f"{digits}e{int(exponent):+03d}"
