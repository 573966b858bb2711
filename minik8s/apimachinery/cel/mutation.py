"""The results of mutating policies, such as ``Object{spec: Object.spec{replicas: 1}}``: their check and JSON form."""

import base64
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.cel.errors import Budget, EvaluationError
from minik8s.apimachinery.cel.formatting import format_duration, format_timestamp
from minik8s.apimachinery.cel.values import Duration, Optional, Struct, Timestamp, type_name

#: The steps of work for each value of a result, which is copied several times.
_VALUE_STEPS = 10


def to_json(value: Any, budget: Budget) -> Any:
    """Convert a CEL value to JSON. Raises EvaluationError if it has no JSON form."""
    budget.count_steps(_VALUE_STEPS + (len(value) if isinstance(value, str | bytes) else 0))
    if isinstance(value, Optional) and value.present:
        return to_json(value.value, budget)
    if isinstance(value, dict):
        if bad_key := next((key for key in value if not isinstance(key, str)), None):
            raise EvaluationError(f'map key "{bad_key}" is of type {type_name(bad_key)}, not string')
        return {key: to_json(item, budget) for key, item in value.items()}
    if isinstance(value, list):
        return [to_json(item, budget) for item in value]
    if isinstance(value, Timestamp):
        return format_timestamp(value)
    if isinstance(value, Duration):
        return format_duration(value)
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, float):
        return int(value) if value.is_integer() else value
    if value is None or isinstance(value, str | int):
        return value
    raise EvaluationError(f"a value of type {type_name(value)} has no form in JSON")


def type_name_errors(value: Any, budget: Budget, path: str = "") -> Iterator[str]:
    """Yield an error for each nested object whose type name does not match its field path."""
    budget.count_steps(_VALUE_STEPS)
    if isinstance(value, Struct):
        path = path or value.name
        if value.name != path:
            yield (
                f'unexpected type name "{value.name}", expected "{path}", '
                "which matches field name path from root Object type"
            )
        for field, item in value.items():
            yield from type_name_errors(item, budget, f"{path}.{field}")
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from type_name_errors(item, budget, path)
