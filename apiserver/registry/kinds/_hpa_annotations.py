"""The form that v2's metrics and behavior have in the annotations of an autoscaling/v1 HorizontalPodAutoscaler.

Metrics have v1's flat field names. The behavior has the capitalized names of upstream's internal type.
"""

from typing import Any

from minik8s.apimachinery.meta import Object

#: For each source, v1's fields and their paths in v2. ``{}`` stands for ``target`` in a spec, ``current`` in a status.
_RESOURCE = {"name": "name", "{}AverageUtilization": "{}.averageUtilization", "{}AverageValue": "{}.averageValue"}
_FIELDS = {
    "object": {
        "target": "describedObject", "metricName": "metric.name", "{}Value": "{}.value",
        "selector": "metric.selector", "averageValue": "{}.averageValue",
    },
    "pods": {"metricName": "metric.name", "{}AverageValue": "{}.averageValue", "selector": "metric.selector"},
    "resource": _RESOURCE,
    "containerResource": {**_RESOURCE, "container": "container"},
    "external": {
        "metricName": "metric.name", "metricSelector": "metric.selector", "{}Value": "{}.value",
        "{}AverageValue": "{}.averageValue",
    },
}  # fmt: skip
#: The quantities that v1 shows as zero if they are unset.
_REQUIRED = {
    "object": ("targetValue", "currentValue"),
    "pods": ("targetAverageValue", "currentAverageValue"),
    "resource": ("currentAverageValue",),
    "containerResource": ("currentAverageValue",),
    "external": ("currentValue",),
}
_RULES = ("stabilizationWindowSeconds", "selectPolicy", "policies", "tolerance")
_POLICY = ("type", "value", "periodSeconds")
_BEHAVIOR = ("scaleUp", "scaleDown")
_BY_LOWER_CASE = {name.lower(): name for name in (*_BEHAVIOR, *_RULES, *_POLICY)}


def to_annotation(field: str, value: Any) -> Any:
    """Return what the annotation for a v2 field holds."""
    if field == "behavior":
        return _capitalized(value, _BEHAVIOR)
    if field == "conditions":
        return value
    return [_flat_metric(metric, _amounts(field)) for metric in value]


def from_annotation(field: str, value: Any) -> Any:
    """Undo ``to_annotation`` for any JSON value. What already has v2's form, or neither, is left for the schema."""
    if field == "behavior":
        return _uncapitalized(value, depth=4)
    if field == "conditions" or not isinstance(value, list):
        return value
    return [_nested_metric(each, _amounts(field)) if isinstance(each, dict) else each for each in value]


def _amounts(field: str) -> str:
    return "target" if field == "metrics" else "current"


def _flat_metric(metric: Object, amounts: str) -> Object:
    flat: Object = {"type": metric.get("type", "")}
    for source in filter(metric.__contains__, _FIELDS):
        flat[source] = {}
        for name, path in _FIELDS[source].items():
            parent, _, last = path.format(amounts).rpartition(".")
            holder = metric[source].get(parent, {}) if parent else metric[source]
            if last in holder or name.format(amounts) in _REQUIRED[source]:
                flat[source][name.format(amounts)] = holder.get(last, "0")
    return flat


def _nested_metric(metric: Object, amounts: str) -> Object:
    nested = dict(metric)
    for source, fields in _FIELDS.items():
        flat = metric.get(source)
        if not isinstance(flat, dict) or ("metric" if source == "object" else amounts) in flat:
            continue
        nested[source] = {amounts: {}}
        for name, path in fields.items():
            parent, _, last = path.format(amounts).rpartition(".")
            if name.format(amounts) in flat:
                holder = nested[source].setdefault(parent, {}) if parent else nested[source]
                holder[last] = flat[name.format(amounts)]
        if amounts == "target":
            _set_target_type(source, nested[source]["target"])
    return nested


def _set_target_type(source: str, target: Object) -> None:
    if source == "object" and "averageValue" in target:
        target["type"] = "AverageValue"
        if target.get("value") == "0":  # v1 cannot omit it, and validation would refuse it
            del target["value"]
    elif source == "object" or "value" in target:
        target["type"] = "Value"
    else:
        target["type"] = "Utilization" if "averageUtilization" in target else "AverageValue"


def _capitalized(obj: Object, names: tuple[str, ...]) -> Object:
    shown = {}
    for name in names:
        value = obj.get(name)
        if isinstance(value, dict):
            value = _capitalized(value, _RULES)
        elif isinstance(value, list):
            value = [_capitalized(policy, _POLICY) for policy in value]
        shown[name[0].upper() + name[1:]] = value
    return shown


def _uncapitalized(value: Any, depth: int) -> Any:
    if depth and isinstance(value, list):
        return [_uncapitalized(each, depth - 1) for each in value]
    if depth and isinstance(value, dict):
        return {_BY_LOWER_CASE.get(key.lower(), key): _uncapitalized(each, depth - 1) for key, each in value.items()}
    return value
