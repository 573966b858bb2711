"""Validation of DeviceClasses, ResourceClaims and their templates, and DeviceTaintRules. Upstream:
``pkg/apis/resource/validation``.
"""

import re
from collections.abc import Callable, Hashable
from typing import Any

import orjson

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import Field, Rule, Table
from minik8s.api.validation.volumes import validate_csi_driver_name
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
    too_many,
)
from minik8s.apimachinery.meta import ReadOnlyObject

MAX_RESULTS = 32
_MAX_SELECTORS = 32
_MAX_CONSTRAINTS = 32
_MAX_CONFIG = 32
_MAX_SUBREQUESTS = 8
_MAX_EXPRESSION = 10 * 1024
MAX_PARAMETERS = 10 * 1024
_MAX_ID = 32
_MAX_POOL = 253
_EFFECTS = ("NoExecute", "NoSchedule", "None")
_IDENTIFIER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NO_IDENTIFIER = (
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric "
    "characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is "
    "'[A-Za-z_][A-Za-z0-9_]*')"
)
_ONE_KIND = "exactly one of `exactly` or `firstAvailable` is required"
_NO_REQUEST = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
_ONE_ATTRIBUTE = 'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'

type Names = dict[str, frozenset[str]]
"""A claim's request names, each with the names of its subrequests."""


type _Request = v1.ExactDeviceRequest | v1.DeviceSubRequest
type _Configuration = v1.DeviceClaimConfiguration | v1.DeviceAllocationConfiguration


def validate_list(
    holder: ReadOnlyObject,
    field: str,
    path: str,
    max_items: int | None,
    rule: Rule,
    key: Callable[[Any], Hashable] | None = None,
) -> list[FieldError]:
    """Validate each item of the list ``holder[name]`` with ``rule``, and reject items with the same ``key``.

    A list with more than ``max_items`` items gets a single error, and its items are not checked.
    """
    items = holder.get(field) or []
    field_path = f"{path}.{field}"
    if max_items is not None and len(items) > max_items:
        return [too_many(field_path, len(items), max_items)]
    errors: list[FieldError] = []
    for i, item in enumerate(items):
        errors += rule(item, f"{field_path}[{i}]")
    if key is not None:
        keys = [key(item) for item in items]
        for i, is_duplicate in enumerate(repeated(keys)):
            if is_duplicate:
                errors.append(duplicate(f"{field_path}[{i}]", keys[i]))
    return errors


def _rule_from_format(form: Callable[[str], list[str]]) -> Rule:
    return lambda value, path: [invalid_value(path, value, problem) for problem in form(value)]


validate_label_name = _rule_from_format(names.qualified_name)
validate_label_value = _rule_from_format(names.label_value)
validate_dns_label = _rule_from_format(names.dns1123_label)


def validate_pool_name(name: str, path: str) -> list[FieldError]:
    if not name:
        return [required(path)]
    errors = [too_long(path, _MAX_POOL)] if len(name) > _MAX_POOL else []
    for part in name.split("/"):
        errors += [invalid_value(path, part, problem) for problem in names.dns1123_subdomain(part)]
    return errors


def validate_qualified_name(name: str, path: str) -> list[FieldError]:
    """Validate an attribute or capacity name: ``gpu.example.com/model``, or ``model`` in the driver's own domain."""
    domain, slash, identifier = name.rpartition("/")
    errors: list[FieldError] = []
    if slash:
        if domain:
            errors += validate_csi_driver_name(domain, path)
        else:
            errors += [invalid_value(path, "", "the domain must not be empty")]
        if not identifier:
            return [*errors, invalid_value(path, "", "the name must not be empty")]
    if len(identifier) > _MAX_ID:
        errors.append(too_long(path, _MAX_ID))
    if not _IDENTIFIER.fullmatch(identifier):
        errors.append(invalid_value(path, identifier, _NO_IDENTIFIER))
    return errors


def _validate_fully_qualified_name(name: str, path: str) -> list[FieldError]:
    errors = validate_qualified_name(name, path)
    if "/" not in name:
        detail = "a fully qualified name must be a domain and a name separated by a slash"
        errors.append(invalid_value(path, name, detail))
    return errors


def validate_json_object(value: Any, path: str) -> list[FieldError]:
    """Validate opaque driver parameters, which must be a JSON object of limited size."""
    if value is None:
        return [required(path)]
    if len(orjson.dumps(value)) > MAX_PARAMETERS:
        return [too_long(path, MAX_PARAMETERS)]
    return [] if isinstance(value, dict) else [invalid_value(path, "<value omitted>", "must be a valid JSON object")]


# --- taints -----------------------------------------------------------------------------------------------------


validate_taint = Table(
    Field("key", rule=validate_label_name, unset=""),
    Field("value", rule=validate_label_value),
    Field("effect", need=True, choices=_EFFECTS),
)


def validate_toleration(item: v1.DeviceToleration, path: str) -> list[FieldError]:
    errors = validate_label_name(item["key"], f"{path}.key") if item.get("key") else []
    operator = item.get("operator", "")
    value = item.get("value", "")
    if operator == "Exists":
        if value:
            errors.append(invalid_value(f"{path}.value", value, "must be empty for operator `Exists`"))
    elif operator == "Equal":
        errors += validate_label_value(value, f"{path}.value")
    elif operator:
        errors.append(not_supported(f"{path}.operator", operator, ("Equal", "Exists")))
    else:
        errors.append(required(f"{path}.operator"))
    if item.get("effect") and item["effect"] not in _EFFECTS:
        errors.append(not_supported(f"{path}.effect", item["effect"], _EFFECTS))
    return errors


def validate_tolerations(holder: _Request | v1.DeviceRequestAllocationResult, path: str) -> list[FieldError]:
    return validate_list(holder, "tolerations", path, None, validate_toleration)


validate_taint_selector = Table(
    Field("driver", rule=validate_csi_driver_name),
    Field("pool", rule=validate_pool_name),
    Field("device", rule=validate_dns_label),
)


# --- shared by classes and claims -------------------------------------------------------------------------------


def validate_selectors(holder: _Request | v1.DeviceClassSpec, path: str) -> list[FieldError]:
    return validate_list(holder, "selectors", path, _MAX_SELECTORS, _validate_selector)


def _validate_selector(selector: v1.DeviceSelector, path: str) -> list[FieldError]:
    if "cel" not in selector:
        return [required(f"{path}.cel")]
    expression = selector["cel"].get("expression", "")
    expression_path = f"{path}.cel.expression"
    if len(expression.encode()) > _MAX_EXPRESSION:
        return [too_long(expression_path, _MAX_EXPRESSION)]
    from minik8s.apimachinery.cel.devices import is_too_costly, selector_error  # noqa: PLC0415 - loads CEL

    if problem := selector_error(expression):
        return [invalid_value(expression_path, expression, problem)]
    return [forbidden_field(expression_path, "too complex, exceeds cost limit")] if is_too_costly(expression) else []


def _validate_opaque_config(config: _Configuration | v1.DeviceClassConfiguration, path: str) -> list[FieldError]:
    opaque_path = f"{path}.opaque"
    if "opaque" not in config:
        return [required(opaque_path)]
    opaque = config["opaque"]
    errors = validate_csi_driver_name(opaque.get("driver", ""), f"{opaque_path}.driver")
    return errors + validate_json_object(opaque.get("parameters"), f"{opaque_path}.parameters")


def validate_class(spec: v1.DeviceClassSpec, path: str) -> list[FieldError]:
    """Validate the spec of a DeviceClass."""
    errors = validate_selectors(spec, path) + validate_list(spec, "config", path, _MAX_CONFIG, _validate_opaque_config)
    name = spec.get("extendedResourceName")
    if name is not None and not _is_extended_resource(name):
        errors.append(invalid_value(f"{path}.extendedResourceName", name, "must be a valid extended resource name"))
    return errors


def _is_extended_resource(name: str) -> bool:
    is_native = "/" not in name or "kubernetes.io/" in name
    return not is_native and not name.startswith("requests.") and not names.qualified_name(name)


# --- claims -----------------------------------------------------------------------------------------------------


def request_names(devices: v1.DeviceClaim) -> Names:
    known_requests = {}
    for request in devices.get("requests") or ():
        subrequests = request.get("firstAvailable") or ()
        known_requests[request.get("name", "")] = frozenset(map(_name, subrequests))
    return known_requests


def request_reference(known_requests: Names) -> Rule:
    """Return a rule that accepts only ``request`` or ``request/subrequest`` names that the claim has."""

    def check(name: str, path: str) -> list[FieldError]:
        request, *subrequests = name.split("/")
        if len(subrequests) > 1:
            return [invalid_value(path, name, _NO_REQUEST)]
        errors: list[FieldError] = []
        for part in (request, *subrequests):
            errors += validate_dns_label(part, path)
        if request not in known_requests or not known_requests[request].issuperset(subrequests):
            errors.append(invalid_value(path, name, _NO_REQUEST))
        return errors

    return check


def validate_request_names(
    holder: _Configuration | v1.DeviceConstraint, path: str, known_requests: Names
) -> list[FieldError]:
    return validate_list(holder, "requests", path, MAX_RESULTS, request_reference(known_requests), str)


def validate_claim(spec: v1.ResourceClaimSpec, path: str) -> list[FieldError]:
    """Validate the spec of a ResourceClaim."""
    devices = spec.get("devices") or {}
    devices_path = f"{path}.devices"
    known_requests = request_names(devices)

    def validate_constraint(constraint: v1.DeviceConstraint, path: str) -> list[FieldError]:
        errors = validate_request_names(constraint, path, known_requests)
        return errors + _validate_constraint_attribute(constraint, path)

    def validate_config(config: v1.DeviceClaimConfiguration, path: str) -> list[FieldError]:
        return validate_configuration(config, path, known_requests)

    errors = validate_list(devices, "requests", devices_path, MAX_RESULTS, _validate_request, _name)
    errors += validate_list(devices, "constraints", devices_path, _MAX_CONSTRAINTS, validate_constraint)
    return errors + validate_list(devices, "config", devices_path, _MAX_CONFIG, validate_config)


def validate_configuration(config: _Configuration, path: str, known_requests: Names) -> list[FieldError]:
    return validate_request_names(config, path, known_requests) + _validate_opaque_config(config, path)


def _name(item: v1.DeviceRequest | v1.DeviceSubRequest) -> str:
    return str(item.get("name", ""))


def _validate_constraint_attribute(constraint: v1.DeviceConstraint, path: str) -> list[FieldError]:
    for name in ("matchAttribute", "distinctAttribute"):
        if name in constraint:
            return _validate_fully_qualified_name(constraint[name], f"{path}.{name}")
    return [required(path, _ONE_ATTRIBUTE)]


def _validate_request(request: v1.DeviceRequest, path: str) -> list[FieldError]:
    errors = validate_dns_label(request.get("name", ""), f"{path}.name")
    exactly = request.get("exactly")
    first_available = request.get("firstAvailable")
    if exactly is None and not first_available:
        return [*errors, required(path, _ONE_KIND)]
    if exactly is not None and first_available:
        return [*errors, invalid_value(path, None, f"{_ONE_KIND}, but multiple fields are set")]
    if exactly is not None:
        return errors + _validate_device_request(exactly, f"{path}.exactly")
    return errors + validate_list(request, "firstAvailable", path, _MAX_SUBREQUESTS, _validate_subrequest, _name)


def _validate_subrequest(request: v1.DeviceSubRequest, path: str) -> list[FieldError]:
    return validate_dns_label(request.get("name", ""), f"{path}.name") + _validate_device_request(request, path)


def _validate_device_request(request: _Request, path: str) -> list[FieldError]:
    """Validate what a request or subrequest asks for: a class, selectors, a count and tolerations."""
    name = request.get("deviceClassName", "")
    field_path = f"{path}.deviceClassName"
    if name:
        errors = [invalid_value(field_path, name, problem) for problem in names.dns1123_subdomain(name)]
    else:
        errors = [required(field_path)]
    errors += validate_selectors(request, path)
    mode = request.get("allocationMode", "")
    count = request.get("count", 0)
    if mode == "All":
        if count:
            detail = "must not be specified when allocationMode is 'All'"
            errors.append(invalid_value(f"{path}.count", count, detail))
    elif mode != "ExactCount":
        errors.append(not_supported(f"{path}.allocationMode", mode, ("All", "ExactCount")))
    elif count <= 0:
        errors.append(invalid_value(f"{path}.count", count, "must be greater than zero"))
    return errors + validate_tolerations(request, path)


def default_claim(spec: v1.ResourceClaimSpec) -> None:
    """Set the defaults of a ResourceClaim's spec; each request defaults to exactly one device."""
    for request in (spec.get("devices") or {}).get("requests") or ():
        for device_request in (request.get("exactly"), *(request.get("firstAvailable") or ())):
            if device_request is None:
                continue
            if device_request.setdefault("allocationMode", "ExactCount") == "ExactCount":
                device_request.setdefault("count", 1)
            default_tolerations(device_request)


def default_tolerations(holder: _Request) -> None:
    for item in holder.get("tolerations") or ():
        item.setdefault("operator", "Equal")


def default_taint(taint: v1.DeviceTaint) -> None:
    if not taint.get("timeAdded"):
        taint["timeAdded"] = meta.now_rfc3339()
