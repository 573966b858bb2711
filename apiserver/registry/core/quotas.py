"""The strategies of LimitRanges and ResourceQuotas."""

from typing import Final, override

from minik8s.api.poddefaults import round_resources
from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.resource_rules import (
    QUOTA_NAMES,
    overcommits,
    validate_amount,
    validate_container_resource_name,
    validate_quota_resource_name,
    validate_resource_name,
)
from minik8s.apimachinery import meta, names, quantity, v1
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value, required
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_SCOPES = frozenset({
    "BestEffort", "CrossNamespacePodAffinity", "NotBestEffort", "NotTerminating", "PriorityClass", "Terminating",
    "VolumeAttributesClass",
})  # fmt: skip
_POD_RESOURCES = frozenset({
    "cpu", "limits.cpu", "limits.memory", "memory", "pods", "requests.cpu", "requests.memory",
})  # fmt: skip
#: The resources that a quota may limit under these scopes. The other scopes allow ``_POD_RESOURCES``.
_SCOPE_RESOURCES = {
    "BestEffort": frozenset({"pods"}),
    "VolumeAttributesClass": frozenset({"persistentvolumeclaims", "requests.storage"}),
}
_SCOPES_WITH_VALUES = frozenset({"PriorityClass", "VolumeAttributesClass"})
_ONLY_EXISTS = (
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, "
    "ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_LIMIT_TYPES = ("Pod", "Container", "PersistentVolumeClaim")
_LIMIT_FIELDS: Final = ("max", "min", "default", "defaultRequest", "maxLimitRequestRatio")
_BOUND_NAMES = {"min": "min", "defaultRequest": "default request", "default": "default", "max": "max"}
#: Each entry: a bound, the bound that it may not exceed, the field that the error names, and the field whose value it
#: shows.
_BOUND_ORDER = (
    ("min", "max", "min", "min"),
    ("min", "defaultRequest", "defaultRequest", "defaultRequest"),
    ("defaultRequest", "max", "defaultRequest", "defaultRequest"),
    ("defaultRequest", "default", "defaultRequest", "defaultRequest"),
    ("min", "default", "default", "min"),
    ("default", "max", "default", "max"),
)


class LimitRangeStrategy(Strategy[v1.LimitRange]):
    allow_create_on_update = True
    columns = (NAME, Column("Created At", at("metadata.creationTimestamp", None), "date", description=AGE.description))

    @override
    def prepare_for_create(self, obj: v1.LimitRange) -> None:
        """Generate a name for a LimitRange that has none; no other kind does this."""
        obj["metadata"]["name"] = obj["metadata"].get("name") or meta.new_uid()

    @override
    def default(self, obj: v1.LimitRange) -> None:
        for item in obj.setdefault("spec", {}).get("limits") or ():
            for field in _LIMIT_FIELDS:
                if amounts := item.get(field):
                    round_resources(amounts)
            if item.get("type") != "Container":
                continue
            default = {**(item.get("max") or {}), **(item.get("default") or {})}
            request = {**(item.get("min") or {}), **default, **(item.get("defaultRequest") or {})}
            if default:
                item["default"] = default
            if request:
                item["defaultRequest"] = request

    @override
    def rules(self, obj: v1.LimitRange) -> list[FieldError]:
        errors: list[FieldError] = []
        seen: set[str] = set()
        for i, item in enumerate((obj.get("spec") or {}).get("limits") or ()):
            item_path = f"spec.limits[{i}]"
            kind = item.get("type", "")
            if problems := names.qualified_name(kind):
                errors += [invalid_value(f"{item_path}.type", kind, problem) for problem in problems]
            elif "/" not in kind and kind not in _LIMIT_TYPES:
                detail = "must be a standard limit type or fully qualified"
                errors.append(invalid_value(f"{item_path}.type", kind, detail))
            if kind in seen:
                errors.append(duplicate(f"{item_path}.type", kind))
            seen.add(kind)
            errors += _validate_limit_item(kind, item, item_path)
        return errors


def _validate_limit_item(kind: str, item: v1.LimitRangeItem, path: str) -> list[FieldError]:
    """Validate one entry of a LimitRange: its resource names, then the bounds of each resource."""
    validate_name = validate_container_resource_name if kind in ("Pod", "Container") else validate_resource_name
    limits = {field: item.get(field) or {} for field in _LIMIT_FIELDS}
    errors: list[FieldError] = []
    for field in ("max", "min", "default", "defaultRequest"):
        if kind == "Pod" and field in ("default", "defaultRequest") and limits[field]:
            errors.append(forbidden_field(f"{path}.{field}", "may not be specified when `type` is 'Pod'"))
            continue
        for name in limits[field]:
            errors += validate_name(name, f"{path}.{field}[{name}]")
    if kind == "PersistentVolumeClaim" and "storage" not in limits["min"] | limits["max"]:
        detail = "either minimum or maximum storage value is required, but neither was provided"
        errors.append(required(f"{path}.limits", detail))
    for name in limits["maxLimitRequestRatio"]:
        errors += validate_name(name, f"{path}.maxLimitRequestRatio[{name}]")

    bounds_by_resource: dict[str, dict[str, str]] = {}
    for field, amounts in limits.items():
        for name, amount in amounts.items():
            bounds_by_resource.setdefault(name, {})[field] = amount
    for name, bounds in bounds_by_resource.items():
        errors += _validate_limit_order(name, bounds, path)
    return errors


def _validate_limit_order(name: str, amounts: dict[str, str], path: str) -> list[FieldError]:
    """Validate a LimitRange's bounds for one resource: min <= defaultRequest <= default <= max, and
    ``maxLimitRequestRatio`` between 1 and max/min.
    """
    errors: list[FieldError] = []
    for low, high, error_field, value_field in _BOUND_ORDER:
        if low in amounts and high in amounts and quantity.compare(amounts[low], amounts[high]) > 0:
            high_name = _BOUND_NAMES[high] if (low, high) != ("defaultRequest", "default") else "default limit"
            detail = f"{_BOUND_NAMES[low]} value {amounts[low]} is greater than {high_name} value {amounts[high]}"
            errors.append(invalid_value(f"{path}.{error_field}[{name}]", amounts[value_field], detail))
    errors += _validate_ratio(amounts, f"{path}.maxLimitRequestRatio[{name}]")
    default = amounts.get("default")
    request = amounts.get("defaultRequest")
    if default and request and not overcommits(name) and quantity.compare(default, request):
        detail = f"default value {default} must equal to defaultRequest value {request} in {name}"
        errors.append(invalid_value(f"{path}.defaultRequest[{name}]", request, detail))
    return errors


def _validate_ratio(amounts: dict[str, str], path: str) -> list[FieldError]:
    ratio = amounts.get("maxLimitRequestRatio")
    if ratio is None:
        return []
    errors: list[FieldError] = []
    if quantity.compare(ratio, "1") < 0:
        errors.append(invalid_value(path, ratio, f"ratio {ratio} is less than 1"))
    low = quantity.parse(amounts["min"]).milli_value if "min" in amounts else 0
    if low and "max" in amounts:
        limit = quantity.parse(amounts["max"]).milli_value / low
        if quantity.parse(ratio).milli_value / 1000 > limit:
            errors.append(invalid_value(path, ratio, f"ratio {ratio} is greater than max/min = {limit:f}"))
    return errors


def _usage_cell(limits: bool) -> Cell:
    """Return the function that fills a ResourceQuota's table cell with ``name: used/hard`` entries: for the
    ``limits.*`` resources if ``limits`` is true, else for all others.
    """

    def cell(obj: v1.ResourceQuota, now: float) -> str:
        hard = at("status.hard", {})(obj, now)
        used = at("status.used", {})(obj, now)
        resource_names = (name for name in sorted(hard) if name.startswith("limits.") == limits)
        return ", ".join(f"{name}: {used.get(name, '0')}/{hard[name]}" for name in resource_names)

    return cell


class ResourceQuotaStrategy(Strategy[v1.ResourceQuota]):
    has_status = True
    columns = (
        NAME,
        Column("Request", _usage_cell(limits=False), description="Used and hard amounts of requests."),
        Column("Limit", _usage_cell(limits=True), description="Used and hard amounts of limits."),
        AGE,
    )

    @override
    def default(self, obj: v1.ResourceQuota) -> None:
        if hard := obj.setdefault("spec", {}).get("hard"):
            round_resources(hard)

    @override
    def rules(self, obj: v1.ResourceQuota) -> list[FieldError]:
        spec = obj["spec"]
        hard = spec.get("hard") or {}
        scopes = spec.get("scopes") or []
        selector = spec.get("scopeSelector")
        errors = _validate_amounts(hard, "spec.hard")
        for scope in scopes:
            if scope in _SCOPES:
                errors += _validate_scoped_resources(scope, hard, scopes, "spec.scopes")
            else:
                errors.append(invalid_value("spec.scopes", scopes, "unsupported scope"))
        errors += _validate_scope_conflicts(scopes, scopes, "spec.scopes")
        if selector is not None:
            path = "spec.scopeSelector.matchExpressions"
            expressions = selector.get("matchExpressions") or ()
            for expression in expressions:
                errors += _validate_scope_expression(expression, hard, selector, path)
            errors += _validate_scope_conflicts([e.get("scopeName", "") for e in expressions], scopes, path)
        return errors

    @override
    def status_rules(self, new: v1.ResourceQuota, old: v1.ResourceQuota) -> list[FieldError]:
        status = new.get("status") or {}
        return _validate_amounts(status.get("hard") or {}, "status.hard") + _validate_amounts(
            status.get("used") or {}, "status.used"
        )

    @override
    def warnings(self, obj: v1.ResourceQuota, old: v1.ResourceQuota | None = None) -> list[str]:
        if old is not None:
            return []
        hard = obj["spec"].get("hard") or {}
        warnings = []
        for name in ("cpu", "memory", "ephemeral-storage"):
            has_short_name = name != "ephemeral-storage" and f"requests.{name}" not in hard
            request = name if has_short_name else f"requests.{name}"
            limit = f"limits.{name}"
            if request in hard and limit in hard and quantity.compare(hard[request], hard[limit]) > 0:
                warnings.append(
                    f"ResourceQuota {request} ({hard[request]}) should be less than {limit} ({hard[limit]})"
                )
        return warnings

    @override
    def update_rules(self, new: v1.ResourceQuota, old: v1.ResourceQuota) -> list[FieldError]:
        if set(new["spec"].get("scopes") or ()) != set(old["spec"].get("scopes") or ()):
            return [invalid_value("spec.scopes", new["spec"].get("scopes") or None, IMMUTABLE)]
        return []


def _validate_amounts(amounts: dict[str, str], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for name, amount in amounts.items():
        errors += validate_quota_resource_name(name, f"{path}[{name}]")
        errors += validate_amount(name, amount, f"{path}[{name}]")
    return errors


def _validate_scoped_resources(
    scope: str, hard: dict[str, str], bad_value: v1.ScopeSelector | list[str], path: str
) -> list[FieldError]:
    """Return an error for each limited resource that a known scope does not apply to."""
    standard = {name for name in hard if name in QUOTA_NAMES or name.startswith(("hugepages-", "requests.hugepages-"))}
    unsupported = standard - _SCOPE_RESOURCES.get(scope, _POD_RESOURCES)
    return [invalid_value(path, bad_value, "unsupported scope applied to resource") for _ in unsupported]


def _validate_scope_expression(
    expression: v1.ScopedResourceSelectorRequirement, hard: dict[str, str], selector: v1.ScopeSelector, path: str
) -> list[FieldError]:
    """Validate one expression of a quota's ``scopeSelector`` against the resources in ``hard``."""
    scope = expression.get("scopeName", "")
    operator = expression.get("operator", "")
    values = expression.get("values") or []
    if scope in _SCOPES:
        errors = _validate_scoped_resources(scope, hard, selector, path)
    else:
        errors = [invalid_value(f"{path}.scopeName", scope, "unsupported scope")]
    if scope in _SCOPES - _SCOPES_WITH_VALUES and operator != "Exists":
        errors.append(invalid_value(f"{path}.operator", operator, _ONLY_EXISTS))

    if operator in ("In", "NotIn"):
        if not values:
            detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
            errors.append(required(f"{path}.values", detail))
    elif operator in ("Exists", "DoesNotExist"):
        if values:
            detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
            errors.append(invalid_value(f"{path}.values", values, detail))
    else:
        errors.append(invalid_value(f"{path}.operator", operator, "not a valid selector operator"))
    return errors


def _validate_scope_conflicts(scopes: list[str], bad_value: list[str], path: str) -> list[FieldError]:
    pairs = (("BestEffort", "NotBestEffort"), ("Terminating", "NotTerminating"))
    return [invalid_value(path, bad_value, "conflicting scopes") for pair in pairs if set(pair) <= set(scopes)]
