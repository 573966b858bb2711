"""The strategy of HorizontalPodAutoscalers, which are stored as autoscaling/v2 and also served as v1."""

from math import inf
from typing import Any, cast, override

import orjson

from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.api.validation.resource_rules import validate_container_resource_name
from minik8s.api.validation.rules import Field, Items, Table, validate_non_negative
from minik8s.apimachinery import meta, names, quantity, v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.schema import DecodeError, decode, schema_of_kind
from minik8s.apimachinery.table import Column
from minik8s.apiserver.registry.autoscaling.hpa_annotations import from_annotation, to_annotation
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy, age

_V1 = "autoscaling/v1"
_V2 = "autoscaling/v2"
_ANNOTATIONS = {
    "metrics": "autoscaling.alpha.kubernetes.io/metrics",
    "behavior": "autoscaling.alpha.kubernetes.io/behavior",
    "conditions": "autoscaling.alpha.kubernetes.io/conditions",
    "currentMetrics": "autoscaling.alpha.kubernetes.io/current-metrics",
}
_SOURCES = {
    "Resource": "resource",
    "Pods": "pods",
    "Object": "object",
    "External": "external",
    "ContainerResource": "containerResource",
}
_DEFAULT_UTILIZATION = 80
_MAX_WINDOW_SECONDS = 3600
_MAX_PERIOD_SECONDS = 1800


type _AnyAutoscaler = v1.HorizontalPodAutoscaler | v1.HorizontalPodAutoscalerV1
type _MetricSource = (
    v1.ObjectMetricSource
    | v1.ExternalMetricSource
    | v1.PodsMetricSource
    | v1.ResourceMetricSource
    | v1.ContainerResourceMetricSource
)


class AutoscalerStrategy(Strategy[v1.HorizontalPodAutoscaler]):
    has_status = True
    has_generation = True
    columns = (
        NAME,
        Column("Reference", description="The workload that is scaled."),
        Column("Targets", description="Current and target value of each metric."),
        Column("MinPods", description="The fewest replicas to scale down to."),
        Column("MaxPods", description="The most replicas to scale up to."),
        Column("Replicas", description="The number of replicas now."),
        AGE,
    )

    @override
    def default(self, obj: v1.HorizontalPodAutoscaler) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("minReplicas", 1)
        if obj.get("apiVersion") == _V1:
            return
        if not spec.get("metrics"):
            target: v1.MetricTarget = {"type": "Utilization", "averageUtilization": _DEFAULT_UTILIZATION}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]
        if "behavior" in spec:
            _default_behavior(spec["behavior"])

    @override
    def keep_stored_defaults(self, new: v1.HorizontalPodAutoscaler, old: v1.HorizontalPodAutoscaler) -> None:
        old_behavior = old["spec"].get("behavior") or {}
        behavior = (new.get("spec") or {}).get("behavior") or {}
        for direction in ("scaleUp", "scaleDown"):
            rules = behavior.get(direction) or {}
            had_defaults = (old_behavior.get(direction) or {}).get("policies") == _default_policies(direction)
            if rules.get("policies") == [] and had_defaults:  # stored by <= 0.6.0
                del rules["policies"]

    @override
    def empty_status(self) -> v1.HorizontalPodAutoscalerStatus:
        return {"desiredReplicas": 0, "currentMetrics": []}  # that of the storage version, whichever is served

    @override
    def rules(self, obj: v1.HorizontalPodAutoscaler) -> list[FieldError]:
        spec = obj["spec"]
        minimum = spec.get("minReplicas", 1)
        maximum = spec.get("maxReplicas", 0)
        metrics = spec.get("metrics") or []
        errors: list[FieldError] = []
        if minimum < 0:
            errors.append(invalid_value("spec.minReplicas", minimum, "must be greater than or equal to 0"))
        if not maximum:
            errors.append(required("spec.maxReplicas", "must be set and greater than 0"))
        elif maximum < 0:
            errors.append(invalid_value("spec.maxReplicas", maximum, "must be greater than or equal to 1"))
        if maximum < minimum:
            errors.append(invalid_value("spec.maxReplicas", maximum, "must be greater than or equal to `minReplicas`"))
        errors += REFERENCE(spec.get("scaleTargetRef") or {}, "spec.scaleTargetRef")
        for i, metric in enumerate(metrics):
            errors += _validate_metric(metric, f"spec.metrics[{i}]")
        if not minimum and not any(metric.get("type") in ("Object", "External") for metric in metrics):
            detail = "must specify at least one Object or External metric to support scaling to zero replicas"
            errors.append(forbidden_field("spec.metrics", detail))
        for direction in ("scaleUp", "scaleDown"):
            if rules := (spec.get("behavior") or {}).get(direction):
                errors += _SCALING_RULES(rules, f"spec.behavior.{direction}")
        return errors

    @override
    def validate(self, obj: v1.HorizontalPodAutoscaler) -> list[FieldError]:
        return super().validate(obj) + _validate_target_group(obj["spec"].get("scaleTargetRef") or {})

    @override
    def update_rules(self, new: v1.HorizontalPodAutoscaler, old: v1.HorizontalPodAutoscaler) -> list[FieldError]:
        target = new["spec"].get("scaleTargetRef") or {}
        old_target = old["spec"].get("scaleTargetRef") or {}
        is_same = all(target.get(field) == old_target.get(field) for field in ("apiVersion", "kind"))
        return [] if is_same else _validate_target_group(target)

    @override
    def status_rules(self, new: v1.HorizontalPodAutoscaler, old: v1.HorizontalPodAutoscaler) -> list[FieldError]:
        return validate_non_negative(new.get("status") or {}, "status", "currentReplicas", "desiredReplicas")

    @override
    def cells(self, obj: v1.HorizontalPodAutoscaler, now: float) -> list[Any]:
        hpa = to_v2(obj)
        spec = hpa.get("spec") or {}
        status = hpa.get("status") or {}
        target = spec.get("scaleTargetRef") or {}
        return [
            obj["metadata"]["name"],
            f"{target.get('kind', '')}/{target.get('name', '')}",
            _targets_cell(spec.get("metrics") or [], status.get("currentMetrics") or []),
            str(spec["minReplicas"]) if "minReplicas" in spec else "<unset>",
            spec.get("maxReplicas", 0),
            status.get("currentReplicas", 0),
            age(obj, now),
        ]


def _validate_target_group(target: v1.CrossVersionObjectReference) -> list[FieldError]:
    """Validate the API version of a scale target; in the core group only ReplicationController is scalable."""
    version = target.get("apiVersion", "")
    if version.count("/") > 1:
        why = f"unexpected GroupVersion string: {version}"
    elif not version.rpartition("/")[0] and target.get("kind") != "ReplicationController":
        why = "apiVersion must specify API group"
    else:
        return []
    return [invalid_value("spec.scaleTargetRef.apiVersion", version, why)]


def _default_behavior(behavior: v1.HorizontalPodAutoscalerBehavior) -> None:
    behavior.setdefault("scaleUp", {}).setdefault("stabilizationWindowSeconds", 0)
    behavior.setdefault("scaleDown", {})
    for direction in ("scaleUp", "scaleDown"):
        rules = behavior[direction]
        rules.setdefault("policies", _default_policies(direction))
        rules.setdefault("selectPolicy", "Max")


def _default_policies(direction: str) -> list[v1.HPAScalingPolicy]:
    by_percent: v1.HPAScalingPolicy = {"type": "Percent", "value": 100, "periodSeconds": 15}
    return [{"type": "Pods", "value": 4, "periodSeconds": 15}, by_percent] if direction == "scaleUp" else [by_percent]


#: Validates a reference to an object by kind and name.
REFERENCE = Table(
    Field("kind", need=True, form=names.path_segment_name),
    Field("name", need=True, form=names.path_segment_name),
)


_POLICY = Table(
    Field("type", choices=("Percent", "Pods"), unset=""),
    Field("value", within=(1, inf), why="must be greater than zero", unset=0),
    Field("periodSeconds", within=(1, inf), why="must be greater than zero", unset=0),
    Field(
        "periodSeconds", within=(-inf, _MAX_PERIOD_SECONDS), why=f"must be less than or equal to {_MAX_PERIOD_SECONDS}"
    ),
)
_SCALING_RULES = Table(
    Field("stabilizationWindowSeconds", within=(0, inf), why="must be greater than or equal to zero"),
    Field(
        "stabilizationWindowSeconds",
        within=(-inf, _MAX_WINDOW_SECONDS),
        why=f"must be less than or equal to {_MAX_WINDOW_SECONDS}",
    ),
    Field("selectPolicy", choices=("Disabled", "Max", "Min")),
    Items("policies", need="must specify at least one Policy", rule=_POLICY),
    Field("tolerance", form=lambda amount: [NON_NEGATIVE] if quantity.parse(amount).sign < 0 else []),
)


def _validate_metric(metric: v1.MetricSpec, path: str) -> list[FieldError]:
    """Validate that a metric has exactly the source that its ``type`` names, and validate that source."""
    kind = metric.get("type", "")
    errors: list[FieldError] = []
    if not kind:
        errors.append(required(f"{path}.type", "must specify a metric source type"))
    if kind not in _SOURCES:
        errors.append(not_supported(f"{path}.type", kind, sorted(_SOURCES)))
    sources = [field for field in ("object", "external", "pods", "resource", "containerResource") if field in metric]
    if sources:
        errors += _validate_source(sources[0], metric[sources[0]], f"{path}.{sources[0]}")
    expected = _SOURCES.get(kind)
    if expected and expected not in sources:
        errors.append(required(f"{path}.{expected}", "must populate information for the given metric source"))
    if expected is None:
        errors.append(not_supported(f"{path}.type", kind, sorted(_SOURCES)))
    if len(sources) != 1:
        detail = "must populate the given metric source only"
        errors += [forbidden_field(f"{path}.{field}", detail) for field in sources if field != expected]
    return errors


_CONTAINER = Table(Field("container", need="must specify a container", form=names.dns1123_label))


def _validate_source(kind: str, source: _MetricSource, path: str) -> list[FieldError]:
    """Validate a metric source. ``kind`` is its field name in the metric, such as ``containerResource``."""
    errors: list[FieldError] = []
    if kind == "object":
        errors += REFERENCE(source.get("describedObject") or {}, f"{path}.describedObject")
        version = (source.get("describedObject") or {}).get("apiVersion", "")
        if version.count("/") > 1:
            detail = f"unexpected GroupVersion string: {version}"
            errors.append(invalid_value(f"{path}.describedObject.apiVersion", version, detail))
    if kind in ("resource", "containerResource"):
        if not (name := source.get("name", "")):
            errors.append(required(f"{path}.name", "must specify a resource name"))
        elif kind == "containerResource":
            errors += validate_container_resource_name(name, f"{path}.name")
        if kind == "containerResource":
            errors += _CONTAINER(source, path)
    else:
        name = (source.get("metric") or {}).get("name", "")
        if not name:
            errors.append(required(f"{path}.metric.name", "must specify a metric name"))
        errors += [invalid_value(f"{path}.metric.name", name, problem) for problem in names.path_segment_name(name)]

    target = source.get("target") or {}
    return (
        errors
        + _validate_target_values(target, f"{path}.target")
        + _validate_target_fields(kind, target, f"{path}.target")
    )


def _validate_target_fields(kind: str, target: v1.MetricTarget, path: str) -> list[FieldError]:
    """Validate that a target sets the fields that its kind of source needs."""
    has_value = "value" in target
    has_average = "averageValue" in target
    has_utilization = "averageUtilization" in target
    match kind:
        case "object" if not has_value and not has_average:
            return [required(f"{path}.averageValue", "must set either a target value or averageValue")]
        case "external" if not has_value and not has_average:
            return [required(f"{path}.averageValue", "must set either a target value for metric or a per-pod target")]
        case "external" if has_value and has_average:
            return [forbidden_field(f"{path}.value", "may not set both a target value for metric and a per-pod target")]
        case "pods" if not has_average:
            return [required(f"{path}.averageValue", "must specify a positive target averageValue")]
        case "resource" | "containerResource" if not has_utilization and not has_average:
            detail = "must set either a target raw value or a target utilization"
            return [required(f"{path}.averageUtilization", detail)]
        case "resource" | "containerResource" if has_utilization and has_average:
            detail = "may not set both a target raw value and a target utilization"
            return [forbidden_field(f"{path}.averageValue", detail)]
    return []


def _validate_target_values(target: v1.MetricTarget, path: str) -> list[FieldError]:
    kind = target.get("type", "")
    errors: list[FieldError] = []
    if not kind:
        errors.append(required(f"{path}.type", "must specify a metric target type"))
    if kind not in ("Utilization", "Value", "AverageValue"):
        errors.append(invalid_value(f"{path}.type", kind, "must be either Utilization, Value, or AverageValue"))
    for field in ("value", "averageValue"):
        if field in target and quantity.parse(target[field]).sign <= 0:
            errors.append(invalid_value(f"{path}.{field}", target[field], "must be positive"))
    if target.get("averageUtilization", 1) < 1:
        detail = "must be greater than 0"
        errors.append(invalid_value(f"{path}.averageUtilization", target["averageUtilization"], detail))
    return errors


def _targets_cell(metrics: list[v1.MetricSpec], current: list[v1.MetricStatus]) -> str:
    if not metrics:
        return "<none>"
    targets = [_format_metric(m, current[i] if i < len(current) else {}) for i, m in enumerate(metrics)]
    text = ", ".join(targets[:2])
    return f"{text} + {len(targets) - 2} more..." if len(targets) > 2 else text


def _format_metric(metric: v1.MetricSpec, current: v1.MetricStatus) -> str:
    """Format a metric as ``current/target`` for the Targets column."""
    field = _SOURCES.get(metric.get("type", ""))
    if field is None:
        return "<unknown type>"
    source = metric.get(field) or {}
    target = source.get("target") or {}
    observed = (current.get(field) or {}).get("current") or {}
    prefix = f"{source.get('name', '')}: " if metric["type"] in ("Resource", "ContainerResource") else ""
    if "averageUtilization" in target:
        used = f"{observed['averageUtilization']}%" if "averageUtilization" in observed else "<unknown>"
        return f"{prefix}{used}/{target['averageUtilization']}%"
    if "averageValue" in target:
        suffix = " (avg)" if metric["type"] in ("Object", "External") else ""
        return f"{prefix}{observed.get('averageValue', '<unknown>')}/{target['averageValue']}{suffix}"
    return f"{prefix}{observed.get('value', '<unknown>')}/{target.get('value', '<auto>')}"


# --- conversion between v1 and v2 -------------------------------------------------------------------------------


def _is_cpu(metric: v1.MetricSpec) -> bool:
    """Return whether a metric is CPU utilization, the only one that v1 has a field for."""
    resource = metric.get("resource") or {}
    return resource.get("name") == "cpu" and "averageUtilization" in (resource.get("target") or {})


def to_v1(obj: _AnyAutoscaler) -> v1.HorizontalPodAutoscalerV1:
    """Convert an HPA to autoscaling/v1. As upstream, fields that v1 lacks go into annotations, so that the round trip
    changes only the order of metrics: CPU utilization comes last.
    """
    if obj.get("apiVersion") == _V1:
        return cast(v1.HorizontalPodAutoscalerV1, obj)
    hpa = cast(v1.HorizontalPodAutoscaler, obj)
    old_spec = hpa.get("spec") or {}
    old_status = hpa.get("status") or {}
    spec = cast(v1.HorizontalPodAutoscalerSpecV1, meta.omit(old_spec, "metrics", "behavior"))
    status = cast(v1.HorizontalPodAutoscalerStatusV1, meta.omit(old_status, "conditions", "currentMetrics"))
    annotations = dict(hpa["metadata"].get("annotations") or {})
    metrics = old_spec.get("metrics") or []
    cpu = next((m for m in metrics if _is_cpu(m)), None)
    others = [m for m in metrics if m is not cpu]
    if cpu is not None:
        spec["targetCPUUtilizationPercentage"] = cpu["resource"]["target"]["averageUtilization"]
    annotated: dict[str, object] = {"metrics": others, "behavior": old_spec.get("behavior")}
    status.setdefault("currentReplicas", 0)  # only v2 omits a zero
    annotated["conditions"] = old_status.get("conditions")
    annotated["currentMetrics"] = old_status.get("currentMetrics")
    for metric in old_status.get("currentMetrics") or ():
        utilization = ((metric.get("resource") or {}).get("current") or {}).get("averageUtilization")
        if utilization is not None and metric["resource"].get("name") == "cpu":
            status["currentCPUUtilizationPercentage"] = utilization
    for field, value in annotated.items():
        if value:
            annotations[_ANNOTATIONS[field]] = orjson.dumps(to_annotation(field, value)).decode()
    return {
        **hpa,
        "apiVersion": _V1,
        "metadata": _metadata_with_annotations(hpa, annotations),
        "spec": spec,
        "status": status,
    }


def to_v2(obj: _AnyAutoscaler) -> v1.HorizontalPodAutoscaler:
    """Convert an HPA to autoscaling/v2, restoring the fields that ``to_v1`` moved into annotations."""
    if obj.get("apiVersion") != _V1:
        return cast(v1.HorizontalPodAutoscaler, obj)
    hpa = cast(v1.HorizontalPodAutoscalerV1, obj)
    old_spec = hpa.get("spec") or {}
    old_status = hpa.get("status") or {}
    spec = cast(v1.HorizontalPodAutoscalerSpec, meta.omit(old_spec, "targetCPUUtilizationPercentage"))
    status = cast(v1.HorizontalPodAutoscalerStatus, meta.omit(old_status, "currentCPUUtilizationPercentage"))
    annotations = dict(hpa["metadata"].get("annotations") or {})
    annotated = {field: _decode_annotation(field, annotations.pop(key, None)) for field, key in _ANNOTATIONS.items()}
    percent = old_spec.get("targetCPUUtilizationPercentage")
    used = old_status.get("currentCPUUtilizationPercentage")
    if used is not None:
        current: v1.MetricValueStatus = {"averageUtilization": used}
        status["currentMetrics"] = [{"type": "Resource", "resource": {"name": "cpu", "current": current}}]

    metrics: list[v1.MetricSpec] = annotated["metrics"] if isinstance(annotated["metrics"], list) else []
    if percent is not None:
        target: v1.MetricTarget = {"type": "Utilization", "averageUtilization": percent}
        metrics = [*metrics, {"type": "Resource", "resource": {"name": "cpu", "target": target}}]
    if metrics:
        spec["metrics"] = metrics
    if isinstance(annotated["behavior"], dict):
        spec["behavior"] = cast(v1.HorizontalPodAutoscalerBehavior, annotated["behavior"])

    for field in ("conditions", "currentMetrics"):
        if isinstance(annotated[field], list):
            status[field] = annotated[field]
    status.setdefault("currentMetrics", [])
    if not status.get("currentReplicas"):
        status.pop("currentReplicas", None)
    return {
        **hpa,
        "apiVersion": _V2,
        "metadata": _metadata_with_annotations(hpa, annotations),
        "spec": spec,
        "status": status,
    }


def _decode_annotation(field: str, text: str | None) -> Any:
    """Decode a v2 field from its round-trip annotation; a value that does not fit the field, such as a hand-edited one,
    is ignored.
    """
    schema = schema_of_kind("autoscaling", "v2", "HorizontalPodAutoscaler")
    if text is None or schema is None:
        return None
    parent = schema.fields["spec" if field in ("metrics", "behavior") else "status"].schema
    try:
        return decode(parent.fields[field].schema, from_annotation(field, orjson.loads(text)))[0]
    except orjson.JSONDecodeError, DecodeError:
        return None


def _metadata_with_annotations(hpa: _AnyAutoscaler, annotations: dict[str, str]) -> v1.ObjectMeta:
    metadata = meta.omit(hpa["metadata"], "annotations")
    if annotations:
        metadata["annotations"] = annotations
    return metadata
