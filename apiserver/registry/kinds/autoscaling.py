"""The strategy of HorizontalPodAutoscalers, which are stored as autoscaling/v2 and also served as v1."""

from math import inf
from typing import Any

import orjson

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import DecodeError, decode, schema_of_kind
from minik8s.apimachinery.table import Column
from minik8s.apiserver.registry.kinds.templated import non_negative
from minik8s.apiserver.registry.objectmeta import NON_NEGATIVE
from minik8s.apiserver.registry.rules import Field, Items, Table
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
_LONGEST_WINDOW = 3600
_LONGEST_PERIOD = 1800


class AutoscalerStrategy(Strategy):
    has_status = True
    columns = (
        NAME,
        Column("Reference", description="The workload that is scaled."),
        Column("Targets", description="Current and target value of each metric."),
        Column("MinPods", description="The fewest replicas to scale down to."),
        Column("MaxPods", description="The most replicas to scale up to."),
        Column("Replicas", description="The number of replicas now."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("minReplicas", 1)
        if obj.get("apiVersion") == _V1:
            return
        if not spec.get("metrics"):
            target = {"type": "Utilization", "averageUtilization": _DEFAULT_UTILIZATION}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]
        if behavior := spec.get("behavior"):
            _default_behavior(behavior)

    def empty_status(self) -> Object:
        return {"desiredReplicas": 0, "currentMetrics": []}  # that of the storage version, whichever is served

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        minimum = spec.get("minReplicas", 1)
        maximum = spec.get("maxReplicas", 0)
        metrics = spec.get("metrics") or []
        found: list[FieldError] = []
        if minimum < 0:
            found.append(invalid_value("spec.minReplicas", minimum, "must be greater than or equal to 0"))
        if not maximum:
            found.append(required("spec.maxReplicas", "must be set and greater than 0"))
        elif maximum < 0:
            found.append(invalid_value("spec.maxReplicas", maximum, "must be greater than or equal to 1"))
        if maximum < minimum:
            found.append(invalid_value("spec.maxReplicas", maximum, "must be greater than or equal to `minReplicas`"))
        found += REFERENCE(spec.get("scaleTargetRef") or {}, "spec.scaleTargetRef")
        for i, metric in enumerate(metrics):
            found += _metric(metric, f"spec.metrics[{i}]")
        if not minimum and not any(metric.get("type") in ("Object", "External") for metric in metrics):
            detail = "must specify at least one Object or External metric to support scaling to zero replicas"
            found.append(forbidden_field("spec.metrics", detail))
        for direction in ("scaleUp", "scaleDown"):
            if rules := (spec.get("behavior") or {}).get(direction):
                found += _SCALING_RULES(rules, f"spec.behavior.{direction}")
        return found

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + _target_group(obj["spec"].get("scaleTargetRef") or {})

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        target, before = (obj["spec"].get("scaleTargetRef") or {} for obj in (new, old))
        is_same = all(target.get(field) == before.get(field) for field in ("apiVersion", "kind"))
        return [] if is_same else _target_group(target)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return non_negative(new.get("status") or {}, "status", "currentReplicas", "desiredReplicas")

    def cells(self, obj: Object, now: float) -> list[Any]:
        hpa = to_v2(obj)
        spec = hpa.get("spec") or {}
        status = hpa.get("status") or {}
        target = spec.get("scaleTargetRef") or {}
        return [
            obj["metadata"]["name"],
            f"{target.get('kind', '')}/{target.get('name', '')}",
            _targets(spec.get("metrics") or [], status.get("currentMetrics") or []),
            str(spec["minReplicas"]) if "minReplicas" in spec else "<unset>",
            spec.get("maxReplicas", 0),
            status.get("currentReplicas", 0),
            age(obj, now),
        ]


def _target_group(target: Object) -> list[FieldError]:
    """Validate the API version of a scale target; in the core group only ReplicationController is scalable."""
    version = target.get("apiVersion", "")
    if version.count("/") > 1:
        why = f"unexpected GroupVersion string: {version}"
    elif not version.rpartition("/")[0] and target.get("kind") != "ReplicationController":
        why = "apiVersion must specify API group"
    else:
        return []
    return [invalid_value("spec.scaleTargetRef.apiVersion", version, why)]


def _default_behavior(behavior: Object) -> None:
    up = behavior.setdefault("scaleUp", {})
    up.setdefault("stabilizationWindowSeconds", 0)
    if not up.get("policies"):
        up["policies"] = [
            {"type": "Pods", "value": 4, "periodSeconds": 15},
            {"type": "Percent", "value": 100, "periodSeconds": 15},
        ]
    down = behavior.setdefault("scaleDown", {})
    if not down.get("policies"):
        down["policies"] = [{"type": "Percent", "value": 100, "periodSeconds": 15}]
    for rules in (up, down):
        rules.setdefault("selectPolicy", "Max")


#: Validates a reference to an object by kind and name.
REFERENCE = Table(
    Field("kind", need=True, form=names.path_segment_name),
    Field("name", need=True, form=names.path_segment_name),
)


_POLICY = Table(
    Field("type", choices=("Percent", "Pods"), unset=""),
    Field("value", within=(1, inf), why="must be greater than zero", unset=0),
    Field("periodSeconds", within=(1, inf), why="must be greater than zero", unset=0),
    Field("periodSeconds", within=(-inf, _LONGEST_PERIOD), why=f"must be less than or equal to {_LONGEST_PERIOD}"),
)
_SCALING_RULES = Table(
    Field("stabilizationWindowSeconds", within=(0, inf), why="must be greater than or equal to zero"),
    Field(
        "stabilizationWindowSeconds",
        within=(-inf, _LONGEST_WINDOW),
        why=f"must be less than or equal to {_LONGEST_WINDOW}",
    ),
    Field("selectPolicy", choices=("Disabled", "Max", "Min")),
    Items("policies", need="must specify at least one Policy", rule=_POLICY),
    Field("tolerance", form=lambda amount: [NON_NEGATIVE] if quantity.parse(amount).sign < 0 else []),
)


def _metric(metric: Object, path: str) -> list[FieldError]:
    kind = metric.get("type", "")
    found = list[FieldError]()
    if not kind:
        found.append(required(f"{path}.type", "must specify a metric source type"))
    if kind not in _SOURCES:
        found.append(not_supported(f"{path}.type", kind, sorted(_SOURCES)))
    given = [f for f in ("object", "external", "pods", "resource", "containerResource") if f in metric]
    if given:
        found += _source(given[0], metric[given[0]], f"{path}.{given[0]}")
    expected = _SOURCES.get(kind)
    if expected and expected not in given:
        found.append(required(f"{path}.{expected}", "must populate information for the given metric source"))
    if expected is None:
        found.append(not_supported(f"{path}.type", kind, sorted(_SOURCES)))
    if len(given) != 1:
        detail = "must populate the given metric source only"
        found += [forbidden_field(f"{path}.{f}", detail) for f in given if f != expected]
    return found


def _source(kind: str, source: Object, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    target = source.get("target") or {}
    where = f"{path}.target"
    if kind == "object":
        found += REFERENCE(source.get("describedObject") or {}, f"{path}.describedObject")
    if kind in ("resource", "containerResource"):
        if not source.get("name"):
            found.append(required(f"{path}.name", "must specify a resource name"))
        if kind == "containerResource" and not source.get("container"):
            found.append(required(f"{path}.container", "must specify a container"))
    else:
        name = (source.get("metric") or {}).get("name", "")
        if not name:
            found.append(required(f"{path}.metric.name", "must specify a metric name"))
        found += [invalid_value(f"{path}.metric.name", name, p) for p in names.path_segment_name(name)]
    found += _target_amounts(target, where)
    single, average, share = (f in target for f in ("value", "averageValue", "averageUtilization"))
    if kind == "object" and not single and not average:
        found.append(required(f"{where}.averageValue", "must set either a target value or averageValue"))
    elif kind == "external":
        detail = "a target value for metric {} a per-pod target"
        if not single and not average:
            found.append(required(f"{where}.averageValue", "must set either " + detail.format("or")))
        if single and average:
            found.append(forbidden_field(f"{where}.value", "may not set both " + detail.format("and")))
    elif kind == "pods" and (not average or quantity.parse(target["averageValue"]).sign <= 0):
        found.append(required(f"{where}.averageValue", "must specify a positive target averageValue"))
    elif kind in ("resource", "containerResource"):
        if not share and not average:
            detail = "must set either a target raw value or a target utilization"
            found.append(required(f"{where}.averageUtilization", detail))
        if share and average:
            detail = "may not set both a target raw value and a target utilization"
            found.append(forbidden_field(f"{where}.averageValue", detail))
    return found


def _target_amounts(target: Object, path: str) -> list[FieldError]:
    kind = target.get("type", "")
    found = list[FieldError]()
    if not kind:
        found.append(required(f"{path}.type", "must specify a metric target type"))
    if kind not in ("Utilization", "Value", "AverageValue"):
        found.append(invalid_value(f"{path}.type", kind, "must be either Utilization, Value, or AverageValue"))
    for field in ("value", "averageValue"):
        if field in target and quantity.parse(target[field]).sign <= 0:
            found.append(invalid_value(f"{path}.{field}", target[field], "must be positive"))
    if target.get("averageUtilization", 1) < 1:
        detail = "must be greater than 0"
        found.append(invalid_value(f"{path}.averageUtilization", target["averageUtilization"], detail))
    return found


def _targets(metrics: list[Object], current: list[Object]) -> str:
    if not metrics:
        return "<none>"
    shown = [_target(m, current[i] if i < len(current) else {}) for i, m in enumerate(metrics)]
    text = ", ".join(shown[:2])
    return f"{text} + {len(shown) - 2} more..." if len(shown) > 2 else text


def _target(metric: Object, current: Object) -> str:
    field = _SOURCES.get(metric.get("type", ""))
    if field is None:
        return "<unknown type>"
    source = metric.get(field) or {}
    target = source.get("target") or {}
    now = (current.get(field) or {}).get("current") or {}
    named = f"{source.get('name', '')}: " if metric["type"] in ("Resource", "ContainerResource") else ""
    if "averageUtilization" in target:
        used = f"{now['averageUtilization']}%" if "averageUtilization" in now else "<unknown>"
        return f"{named}{used}/{target['averageUtilization']}%"
    if "averageValue" in target:
        average = " (avg)" if metric["type"] in ("Object", "External") else ""
        return f"{named}{now.get('averageValue', '<unknown>')}/{target['averageValue']}{average}"
    return f"{named}{now.get('value', '<unknown>')}/{target.get('value', '<auto>')}"


# --- conversion between v1 and v2 -------------------------------------------------------------------------------


def _is_cpu(metric: Object) -> bool:
    """Return whether a metric is CPU utilization, the only one that v1 has a field for."""
    resource = metric.get("resource") or {}
    return resource.get("name") == "cpu" and "averageUtilization" in (resource.get("target") or {})


def to_v1(hpa: Object) -> Object:
    """Convert an HPA to autoscaling/v1. As upstream, fields that v1 lacks go into annotations, so that the round trip
    changes only the order of metrics: CPU utilization comes last.
    """
    if hpa.get("apiVersion") == _V1:
        return hpa
    from minik8s.apiserver.registry.kinds._hpa_annotations import to_annotation  # few clients use v1

    spec = dict(hpa.get("spec") or {})
    status = dict(hpa.get("status") or {})
    annotations = dict(hpa["metadata"].get("annotations") or {})
    metrics = spec.pop("metrics", None) or []
    cpu = next((m for m in metrics if _is_cpu(m)), None)
    others = [m for m in metrics if m is not cpu]
    if cpu is not None:
        spec["targetCPUUtilizationPercentage"] = cpu["resource"]["target"]["averageUtilization"]
    kept = {"metrics": others, "behavior": spec.pop("behavior", None)}
    status.setdefault("currentReplicas", 0)  # only v2 omits a zero
    kept["conditions"] = status.pop("conditions", None)
    kept["currentMetrics"] = status.pop("currentMetrics", None)
    for metric in kept["currentMetrics"] or ():
        utilization = ((metric.get("resource") or {}).get("current") or {}).get("averageUtilization")
        if utilization is not None and metric["resource"].get("name") == "cpu":
            status["currentCPUUtilizationPercentage"] = utilization
    for field, value in kept.items():
        if value:
            annotations[_ANNOTATIONS[field]] = orjson.dumps(to_annotation(field, value)).decode()
    return {**hpa, "apiVersion": _V1, "metadata": _annotated(hpa, annotations), "spec": spec, "status": status}


def to_v2(hpa: Object) -> Object:
    if hpa.get("apiVersion") != _V1:
        return hpa
    spec = dict(hpa.get("spec") or {})
    status = dict(hpa.get("status") or {})
    annotations = dict(hpa["metadata"].get("annotations") or {})
    kept = {field: _restore(field, annotations.pop(key, None)) for field, key in _ANNOTATIONS.items()}
    percent = spec.pop("targetCPUUtilizationPercentage", None)
    used = status.pop("currentCPUUtilizationPercentage", None)
    if used is not None:
        current = {"averageUtilization": used}
        status["currentMetrics"] = [{"type": "Resource", "resource": {"name": "cpu", "current": current}}]
    metrics = kept["metrics"] if isinstance(kept["metrics"], list) else []
    if percent is not None:
        target = {"type": "Utilization", "averageUtilization": percent}
        metrics = [*metrics, {"type": "Resource", "resource": {"name": "cpu", "target": target}}]
    if metrics:
        spec["metrics"] = metrics
    if isinstance(kept["behavior"], dict):
        spec["behavior"] = kept["behavior"]
    for field in ("conditions", "currentMetrics"):
        if isinstance(kept[field], list):
            status[field] = kept[field]
    status.setdefault("currentMetrics", [])
    if not status.get("currentReplicas"):
        status.pop("currentReplicas", None)
    return {**hpa, "apiVersion": _V2, "metadata": _annotated(hpa, annotations), "spec": spec, "status": status}


def _restore(field: str, text: str | None) -> Any:
    """Decode a v2 field from its round-trip annotation; a value that does not fit the field, such as a hand-edited one,
    is ignored.
    """
    whole = schema_of_kind("autoscaling", "v2", "HorizontalPodAutoscaler")
    if text is None or whole is None:
        return None
    from minik8s.apiserver.registry.kinds._hpa_annotations import from_annotation

    part = whole.fields["spec" if field in ("metrics", "behavior") else "status"].schema
    try:
        return decode(part.fields[field].schema, from_annotation(field, orjson.loads(text)))[0]
    except (orjson.JSONDecodeError, DecodeError):
        return None


def _annotated(hpa: Object, annotations: dict[str, str]) -> Object:
    metadata = {k: v for k, v in hpa["metadata"].items() if k != "annotations"}
    return {**metadata, "annotations": annotations} if annotations else metadata
