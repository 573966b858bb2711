"""Validation of DeviceClasses, ResourceClaims and their templates, and DeviceTaintRules. Upstream:
``pkg/apis/resource/validation``.
"""

import re
from collections.abc import Callable, Hashable
from typing import Any

import orjson

from minik8s.apimachinery import meta, names
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    invalid_value,
    not_supported,
    required,
    too_long,
    too_many,
)
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.kinds.volumes import csi_driver_name
from minik8s.apiserver.registry.rules import Field, Rule, Table

MAX_RESULTS = 32
_MAX_SELECTORS = 32
_MAX_CONSTRAINTS = 32
_MAX_CONFIG = 32
_MAX_ALTERNATIVES = 8
_MAX_EXPRESSION = 10 * 1024
MAX_PARAMETERS = 10 * 1024
_MAX_ID = 32
_MAX_POOL = 253
_EFFECTS = ("NoExecute", "NoSchedule", "None")
_IDENTIFIER = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NO_IDENTIFIER = (
    "a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or "
    "'_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is '[A-Za-z_][A-Za-z0-9_]*')"
)
_ONE_KIND = "exactly one of `exactly` or `firstAvailable` is required"
_NO_REQUEST = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
_ONE_ATTRIBUTE = 'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'

Names = dict[str, frozenset[str]]
"""A claim's request names, each with the names of its subrequests."""


def listed(
    holder: Object, name: str, path: str, most: int | None, rule: Rule, key: Callable[[Any], Hashable] | None = None
) -> list[FieldError]:
    """Validate each item of the list ``holder[name]`` with ``rule``, and reject items with the same ``key``.

    A list with more than ``most`` items gets a single error, and its items are not checked.
    """
    items = holder.get(name) or []
    where = f"{path}.{name}"
    if most is not None and len(items) > most:
        return [too_many(where, len(items), most)]
    found = [error for i, item in enumerate(items) for error in rule(item, f"{where}[{i}]")]
    if key is not None:
        keys = [key(item) for item in items]
        found += [duplicate(f"{where}[{i}]", keys[i]) for i, again in enumerate(repeated(keys)) if again]
    return found


def _formed(form: Callable[[str], list[str]]) -> Rule:
    return lambda value, path: [invalid_value(path, value, problem) for problem in form(value)]


label_name, label_value, short_name = map(_formed, (names.qualified_name, names.label_value, names.dns1123_label))


def pool_name(name: str, path: str) -> list[FieldError]:
    if not name:
        return [required(path)]
    found = [too_long(path, _MAX_POOL)] if len(name) > _MAX_POOL else []
    return found + [invalid_value(path, part, p) for part in name.split("/") for p in names.dns1123_subdomain(part)]


def qualified_name(name: str, path: str) -> list[FieldError]:
    """Validate an attribute or capacity name: ``gpu.example.com/model``, or ``model`` in the driver's own domain."""
    domain, slash, own = name.rpartition("/")
    found: list[FieldError] = []
    if slash:
        found += csi_driver_name(domain, path) if domain else [invalid_value(path, "", "the domain must not be empty")]
        if not own:
            return [*found, invalid_value(path, "", "the name must not be empty")]
    if len(own) > _MAX_ID:
        found.append(too_long(path, _MAX_ID))
    return found if _IDENTIFIER.fullmatch(own) else [*found, invalid_value(path, own, _NO_IDENTIFIER)]


def _with_domain(name: str, path: str) -> list[FieldError]:
    found = qualified_name(name, path)
    if "/" not in name:
        found.append(
            invalid_value(path, name, "a fully qualified name must be a domain and a name separated by a slash")
        )
    return found


def json_object(value: Any, path: str) -> list[FieldError]:
    """Validate opaque driver parameters, which must be a JSON object of limited size."""
    if value is None:
        return [required(path)]
    if len(orjson.dumps(value)) > MAX_PARAMETERS:
        return [too_long(path, MAX_PARAMETERS)]
    return [] if isinstance(value, dict) else [invalid_value(path, "<value omitted>", "must be a valid JSON object")]


# --- taints -----------------------------------------------------------------------------------------------------


validate_taint = Table(
    Field("key", rule=label_name, unset=""),
    Field("value", rule=label_value),
    Field("effect", need=True, choices=_EFFECTS),
)


def toleration(item: Object, path: str) -> list[FieldError]:
    found = label_name(item["key"], f"{path}.key") if item.get("key") else []
    operator = item.get("operator", "")
    value = item.get("value", "")
    if operator == "Exists":
        if value:
            found.append(invalid_value(f"{path}.value", value, "must be empty for operator `Exists`"))
    elif operator == "Equal":
        found += label_value(value, f"{path}.value")
    else:
        wrong = not_supported(f"{path}.operator", operator, ("Equal", "Exists"))
        found.append(wrong if operator else required(f"{path}.operator"))
    if item.get("effect") and item["effect"] not in _EFFECTS:
        found.append(not_supported(f"{path}.effect", item["effect"], _EFFECTS))
    return found


def tolerations(holder: Object, path: str) -> list[FieldError]:
    return listed(holder, "tolerations", path, None, toleration)


validate_taint_selector = Table(
    Field("driver", rule=csi_driver_name), Field("pool", rule=pool_name), Field("device", rule=short_name)
)


# --- shared by classes and claims -------------------------------------------------------------------------------


def selectors(holder: Object, path: str) -> list[FieldError]:
    return listed(holder, "selectors", path, _MAX_SELECTORS, _selector)


def _selector(selector: Object, path: str) -> list[FieldError]:
    if "cel" not in selector:
        return [required(f"{path}.cel")]
    expression = selector["cel"].get("expression", "")
    where = f"{path}.cel.expression"
    if len(expression) > _MAX_EXPRESSION:
        return [too_long(where, _MAX_EXPRESSION)]
    from minik8s.apimachinery.cel.devices import selector_error  # loads the type checker

    problem = selector_error(expression)
    return [invalid_value(where, expression, problem)] if problem else []


def _opaque(config: Object, path: str) -> list[FieldError]:
    if "opaque" not in config:
        return [required(f"{path}.opaque")]
    opaque = config["opaque"]
    where = f"{path}.opaque"
    return csi_driver_name(opaque.get("driver", ""), f"{where}.driver") + json_object(
        opaque.get("parameters"), f"{where}.parameters"
    )


def validate_class(spec: Object, path: str) -> list[FieldError]:
    found = selectors(spec, path) + listed(spec, "config", path, _MAX_CONFIG, _opaque)
    name = spec.get("extendedResourceName")
    if name is not None and (
        "/" not in name or "kubernetes.io/" in name or names.qualified_name(name) or name.startswith("requests.")
    ):
        found.append(invalid_value(f"{path}.extendedResourceName", name, "must be a valid extended resource name"))
    return found


# --- claims -----------------------------------------------------------------------------------------------------


def request_names(devices: Object) -> Names:
    return {
        request.get("name", ""): frozenset(one.get("name", "") for one in request.get("firstAvailable") or ())
        for request in devices.get("requests") or ()
    }


def request_reference(known: Names) -> Rule:
    def check(name: str, path: str) -> list[FieldError]:
        request, *alternative = name.split("/")
        if len(alternative) > 1:
            return [invalid_value(path, name, _NO_REQUEST)]
        found = [error for part in (request, *alternative) for error in short_name(part, path)]
        there = request in known and known[request].issuperset(alternative)
        return found if there else [*found, invalid_value(path, name, _NO_REQUEST)]

    return check


def requests(holder: Object, path: str, known: Names) -> list[FieldError]:
    return listed(holder, "requests", path, MAX_RESULTS, request_reference(known), str)


def validate_claim(spec: Object, path: str) -> list[FieldError]:
    devices = spec.get("devices") or {}
    where = f"{path}.devices"
    known = request_names(devices)
    found = listed(devices, "requests", where, MAX_RESULTS, _request, _name)
    found += listed(
        devices, "constraints", where, _MAX_CONSTRAINTS, lambda c, p: requests(c, p, known) + _attribute(c, p)
    )
    return found + listed(devices, "config", where, _MAX_CONFIG, lambda c, p: configuration(c, p, known))


def configuration(config: Object, path: str, known: Names) -> list[FieldError]:
    return requests(config, path, known) + _opaque(config, path)


def _name(item: Object) -> str:
    return str(item.get("name", ""))


def _attribute(constraint: Object, path: str) -> list[FieldError]:
    for name in ("matchAttribute", "distinctAttribute"):
        if name in constraint:
            return _with_domain(constraint[name], f"{path}.{name}")
    return [required(path, _ONE_ATTRIBUTE)]


def _request(request: Object, path: str) -> list[FieldError]:
    found = short_name(request.get("name", ""), f"{path}.name")
    exactly = request.get("exactly")
    first = request.get("firstAvailable")
    if exactly is None and not first:
        return [*found, required(path, _ONE_KIND)]
    if exactly is not None and first:
        return [*found, invalid_value(path, None, f"{_ONE_KIND}, but multiple fields are set")]
    if exactly is not None:
        return found + _validate_device_request(exactly, f"{path}.exactly")
    return found + listed(request, "firstAvailable", path, _MAX_ALTERNATIVES, _alternative, _name)


def _alternative(request: Object, path: str) -> list[FieldError]:
    return short_name(request.get("name", ""), f"{path}.name") + _validate_device_request(request, path)


def _validate_device_request(request: Object, path: str) -> list[FieldError]:
    name = request.get("deviceClassName", "")
    where = f"{path}.deviceClassName"
    found = [invalid_value(where, name, p) for p in names.dns1123_subdomain(name)] if name else [required(where)]
    found += selectors(request, path)
    mode = request.get("allocationMode", "")
    count = request.get("count", 0)
    if mode == "All":
        if count:
            detail = "must not be specified when allocationMode is 'All'"
            found.append(invalid_value(f"{path}.count", count, detail))
    elif mode != "ExactCount":
        found.append(not_supported(f"{path}.allocationMode", mode, ("All", "ExactCount")))
    elif count <= 0:
        found.append(invalid_value(f"{path}.count", count, "must be greater than zero"))
    return found + tolerations(request, path)


def default_claim(spec: Object) -> None:
    """Set the defaults of a ResourceClaim's spec; each request defaults to exactly one device."""
    for request in (spec.get("devices") or {}).get("requests") or ():
        for wanted in (request.get("exactly"), *(request.get("firstAvailable") or ())):
            if wanted is None:
                continue
            if wanted.setdefault("allocationMode", "ExactCount") == "ExactCount":
                wanted.setdefault("count", 1)
            default_tolerations(wanted)


def default_tolerations(holder: Object) -> None:
    for item in holder.get("tolerations") or ():
        item.setdefault("operator", "Equal")


def default_taint(taint: Object) -> None:
    if not taint.get("timeAdded"):
        taint["timeAdded"] = meta.now_rfc3339()
