"""Table columns of a custom kind, built from the JSONPath expressions in its ``additionalPrinterColumns``."""

from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any

from minik8s.api.validation.objectmeta import CREATED_DESCRIPTION
from minik8s.apimachinery import duration
from minik8s.apimachinery.jsonpath import JSONPath, JSONPathError, show
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.formats import canonical_time
from minik8s.apimachinery.table import Cell, Column
from minik8s.apiserver.registry.strategy import NAME

_INT64 = 1 << 63
_AGE = {"name": "Age", "type": "date", "description": CREATED_DESCRIPTION, "jsonPath": ".metadata.creationTimestamp"}


def columns(version: Object) -> tuple[Column, ...]:
    """Return the table columns of a CRD version: Name, then its ``additionalPrinterColumns``, or Age if it has none.

    Validation only demands that a path starts with a dot. As upstream, the columns end before one that does not parse.
    """
    built = [NAME]
    with suppress(JSONPathError):
        for column in version.get("additionalPrinterColumns") or (_AGE,):
            built.append(_column(column))
    return tuple(built)


def _column(column: Object) -> Column:
    path = column["jsonPath"]
    kind = column["type"]
    description = column.get("description") or f"Custom resource definition column (in JSONPath format): {path}"
    return Column(
        column["name"], _cell(path, kind), kind, column.get("format", ""), description, column.get("priority", 0)
    )


@lru_cache(256)
def _cell(path: str, kind: str) -> Cell:
    """Return the cell function for a JSONPath and column type. Cached, so that kinds with equal columns share it."""
    expression = JSONPath(f"{{{path}}}")
    format_cell = _FORMATTERS[kind]

    def cell(obj: Object, now: float) -> Any:
        try:
            matches = expression.values(obj, missing_ok=True)
        except JSONPathError, ValueError, TypeError:
            return None
        return format_cell(matches[0], now) if matches else None

    return cell


def _integer(value: Any, now: float) -> int | None:
    return int(value) if type(value) in (int, float) and -_INT64 <= value < _INT64 else None


def _number(value: Any, now: float) -> float | None:
    return value if type(value) in (int, float) else None


def _boolean(value: Any, now: float) -> bool | None:
    return value if isinstance(value, bool) else None


def _date(value: Any, now: float) -> str | None:
    if not isinstance(value, str):
        return None
    try:
        return duration.age(value and canonical_time(value), now)
    except ValueError:
        return duration.INVALID


_FORMATTERS: dict[str, Callable[[Any, float], Any]] = {
    "string": lambda value, now: "<no value>" if value is None else show(value),
    "integer": _integer,
    "number": _number,
    "boolean": _boolean,
    "date": _date,
}
