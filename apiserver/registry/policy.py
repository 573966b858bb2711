"""The strategies of PodDisruptionBudgets, PriorityClasses and RuntimeClasses."""

from typing import Final, Literal, override

from minik8s.api.validation.conditions import validate_conditions
from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.objectmeta import validate_labels
from minik8s.api.validation.objectmeta import validate_update as validate_metadata_update
from minik8s.api.validation.resource_rules import validate_resources
from minik8s.api.validation.rules import Field, Table, validate_non_negative
from minik8s.api.validation.scheduling_rules import validate_tolerations
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.apps.rolling import validate_at_most_100_percent, validate_int_or_percent
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_HIGHEST_USER_PRIORITY = 1_000_000_000
_SYSTEM_CLASSES = {"system-node-critical": 2_000_001_000, "system-cluster-critical": 2_000_000_000}


_EVICTION = Table(Field("unhealthyPodEvictionPolicy", choices=("AlwaysAllow", "IfHealthyBudget")))


def _limit_cell(field: Literal["minAvailable", "maxUnavailable"]) -> Cell:
    return at("spec", {}, lambda spec: str(spec.get(field, "N/A")))


class DisruptionBudgetStrategy(Strategy[v1.PodDisruptionBudget]):
    has_status = True
    has_generation = True
    allow_unconditional_update = False
    columns = (
        NAME,
        Column(
            "Min Available",
            _limit_cell("minAvailable"),
            description="How many pods must stay available.",
        ),
        Column(
            "Max Unavailable",
            _limit_cell("maxUnavailable"),
            description="How many pods can be down at once.",
        ),
        Column(
            "Allowed Disruptions",
            at("status.disruptionsAllowed", 0),
            "integer",
            description="How many pods can be evicted now.",
        ),
        AGE,
    )

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        return []  # upstream applies only the generic name rules

    @override
    def rules(self, obj: v1.PodDisruptionBudget) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors: list[FieldError] = []
        if "minAvailable" in spec and "maxUnavailable" in spec:
            detail = "minAvailable and maxUnavailable cannot be both set"
            errors.append(invalid_value("spec", spec, detail))
        for field in ("minAvailable", "maxUnavailable"):
            errors += validate_int_or_percent(spec.get(field), f"spec.{field}")
            errors += validate_at_most_100_percent(spec.get(field), f"spec.{field}")
        errors += validate_label_selector(spec.get("selector"), "spec.selector")
        return errors + _EVICTION(spec, "spec")

    @override
    def status_rules(self, new: v1.PodDisruptionBudget, old: v1.PodDisruptionBudget) -> list[FieldError]:
        status = new.get("status") or {}
        errors = validate_conditions(status.get("conditions") or [], "status.conditions")
        counts: Final = ("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods")
        return errors + validate_non_negative(status, "status", *counts)


_PREEMPTION = Table(Field("preemptionPolicy", need=True, choices=("PreemptLowerPriority", "Never")))


class PriorityClassStrategy(Strategy[v1.PriorityClass]):
    columns = (
        NAME,
        Column("Value", at("value", 0), "integer", description="The priority of pods in this class."),
        Column(
            "Global-Default",
            at("globalDefault", False),
            "boolean",
            description="Whether pods without a class get this one.",
        ),
        AGE,
        Column("PreemptionPolicy", at("preemptionPolicy"), description="Whether the class's pods preempt others."),
    )

    @override
    def default(self, obj: v1.PriorityClass) -> None:
        obj.setdefault("preemptionPolicy", "PreemptLowerPriority")

    @override
    def prepare_for_create(self, obj: v1.PriorityClass) -> None:
        obj["metadata"]["generation"] = 1

    @override
    def rules(self, obj: v1.PriorityClass) -> list[FieldError]:
        name = obj["metadata"].get("name", "")
        value = obj.get("value", 0)
        errors: list[FieldError] = []
        if name.startswith("system-"):
            if problem := _system_class_problem(obj, name, value):
                detail = "priority class names with 'system-' prefix are reserved for system use only. error: "
                errors.append(forbidden_field("metadata.name", detail + problem))
        elif value > _HIGHEST_USER_PRIORITY:
            detail = f"maximum allowed value of a user defined priority is {_HIGHEST_USER_PRIORITY}"
            errors.append(forbidden_field("value", detail))
        return errors + _PREEMPTION(obj)

    @override
    def validate_update(self, new: v1.PriorityClass, old: v1.PriorityClass) -> list[FieldError]:
        # Immutable fields need no second validation.
        errors = validate_metadata_update(new["metadata"], old["metadata"])
        if new.get("value", 0) != old.get("value", 0):
            errors.append(forbidden_field("value", "may not be changed in an update."))
        return errors + self.immutable(new, old, "preemptionPolicy")


def _system_class_problem(obj: v1.PriorityClass, name: str, value: int) -> str:
    if name not in _SYSTEM_CLASSES:
        return f"{name} is not a known system priority class"
    if value != _SYSTEM_CLASSES[name]:
        return f"value of {name} PriorityClass must be {_SYSTEM_CLASSES[name]}"
    return f"globalDefault of {name} PriorityClass must be false" if obj.get("globalDefault") else ""


_HANDLER = Table(Field("handler", form=names.dns1123_label, unset=""))


class RuntimeClassStrategy(Strategy[v1.RuntimeClass]):
    allow_unconditional_update = False
    allow_create_on_update = True
    columns = (
        NAME,
        Column("Handler", at("handler"), description="The runtime handler that runs the class's pods."),
        AGE,
    )

    @override
    def rules(self, obj: v1.RuntimeClass) -> list[FieldError]:
        scheduling = obj.get("scheduling") or {}
        errors = _HANDLER(obj)
        errors += validate_resources({"limits": (obj.get("overhead") or {}).get("podFixed") or {}}, "overhead")
        errors += validate_labels(scheduling.get("nodeSelector") or {}, "scheduling.nodeSelector")
        tolerations = scheduling.get("tolerations") or []
        errors += validate_tolerations(tolerations, "scheduling.tolerations")
        identities = [tuple(t.get(field) for field in ("key", "operator", "value", "effect")) for t in tolerations]
        duplicates = [i for i, is_duplicate in enumerate(repeated(identities)) if is_duplicate]
        return errors + [duplicate(f"scheduling.tolerations[{i}]", tolerations[i]) for i in duplicates]

    @override
    def validate_update(self, new: v1.RuntimeClass, old: v1.RuntimeClass) -> list[FieldError]:
        errors = validate_metadata_update(new["metadata"], old["metadata"]) + self.rules(new)
        return errors + self.immutable(new, old, "handler")
