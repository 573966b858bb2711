"""Encodes v2's metrics and behavior for the annotations of an autoscaling/v1 HorizontalPodAutoscaler.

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
    """Convert a v2 field to the JSON value of its v1 annotation."""
    if field == "behavior":
        return _capitalized(value, _BEHAVIOR)
    if field == "conditions":
        return value
    return [_flat_metric(metric, _value_field(field)) for metric in value]


def from_annotation(field: str, value: Any) -> Any:
    """Undo ``to_annotation``. A value in any other form is returned unchanged, for the schema to judge."""
    if field == "behavior":
        return _uncapitalized(value, depth=4)
    if field == "conditions" or not isinstance(value, list):
        return value
    return [_nested_metric(item, _value_field(field)) if isinstance(item, dict) else item for item in value]


def _value_field(field: str) -> str:
    """Return the field that holds a metric's values: ``target`` in a spec, ``current`` in a status."""
    return "target" if field == "metrics" else "current"


def _flat_metric(metric: Object, value_field: str) -> Object:
    """Convert a v2 metric to v1's flat form."""
    flat: Object = {"type": metric.get("type", "")}
    for source, fields in _FIELDS.items():
        if source not in metric:
            continue
        flat[source] = {}
        for name_template, path in fields.items():
            name = name_template.format(value_field)
            parent, _, leaf = path.format(value_field).rpartition(".")
            holder = metric[source].get(parent, {}) if parent else metric[source]
            if leaf in holder or name in _REQUIRED[source]:
                flat[source][name] = holder.get(leaf, "0")
    return flat


def _nested_metric(metric: Object, value_field: str) -> Object:
    """Convert a flat v1 metric to v2's nested form."""
    nested = dict(metric)
    for source, fields in _FIELDS.items():
        flat = metric.get(source)
        v2_only_field = "metric" if source == "object" else value_field
        if not isinstance(flat, dict) or v2_only_field in flat:
            continue
        nested[source] = {value_field: {}}
        for name, path in fields.items():
            parent, _, leaf = path.format(value_field).rpartition(".")
            if name.format(value_field) in flat:
                holder = nested[source].setdefault(parent, {}) if parent else nested[source]
                holder[leaf] = flat[name.format(value_field)]
        if value_field == "target":
            _set_target_type(source, nested[source]["target"])
    return nested


def _set_target_type(source: str, target: Object) -> None:
    """Infer a target's ``type``, which v1 lacks, from the values that it has."""
    if source == "object" and "averageValue" in target:
        target["type"] = "AverageValue"
        if target.get("value") == "0":  # v1 cannot omit it, and validation would refuse it
            del target["value"]
    elif source == "object" or "value" in target:
        target["type"] = "Value"
    else:
        target["type"] = "Utilization" if "averageUtilization" in target else "AverageValue"


def _capitalized(obj: Object, names: tuple[str, ...]) -> Object:
    capitalized = {}
    for name in names:
        value = obj.get(name)
        if isinstance(value, dict):
            value = _capitalized(value, _RULES)
        elif isinstance(value, list):
            value = [_capitalized(policy, _POLICY) for policy in value]
        capitalized[name[0].upper() + name[1:]] = value
    return capitalized


def _uncapitalized(value: Any, depth: int) -> Any:
    """Restore v2's spelling of the keys, down to ``depth`` levels."""
    if depth and isinstance(value, list):
        return [_uncapitalized(item, depth - 1) for item in value]
    if depth and isinstance(value, dict):
        return {_BY_LOWER_CASE.get(key.lower(), key): _uncapitalized(item, depth - 1) for key, item in value.items()}
    return value
