"""Validation of ResourceSlices, in which drivers publish devices, and of the status of ResourceClaims."""

import re
from collections.abc import Iterator, Sequence

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    required,
    too_long,
    too_many,
)
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.conditions import validate_conditions
from minik8s.apiserver.registry.kinds.device_rules import (
    MAX_RESULTS,
    configuration,
    json_object,
    label_name,
    listed,
    pool_name,
    qualified_name,
    request_names,
    request_reference,
    short_name,
    tolerations,
    validate_taint,
)
from minik8s.apiserver.registry.kinds.scheduling_rules import validate_node_selector
from minik8s.apiserver.registry.kinds.volumes import csi_driver_name
from minik8s.apiserver.registry.objectmeta import IMMUTABLE
from minik8s.apiserver.registry.rules import Field, Table, unchanged

_MAX_DEVICES = 128
_MAX_RICH_DEVICES = 64
_MAX_PROPERTIES = 32
_MAX_TEXT = 64
_MAX_TAINTS = 16
_MAX_COUNTER_SETS = 8
_MAX_COUNTERS = 32
_MAX_CONSUMED = 2
_MAX_BINDING = 4
_MAX_CONSUMERS = 256
_MAX_CONDITIONS = 8
_MAX_CHOICES = 10
_PLACES = ("nodeName", "nodeSelector", "allNodes")
_NUMBER = r"(0|[1-9]\d*)"
_PART = r"(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)"
_VERSION = re.compile(
    rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PART}(\.{_PART})*)?(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?", re.ASCII
)


# --- node selection ---------------------------------------------------------------------------------------------


def _places(holder: Object, path: str, fields: Sequence[str]) -> tuple[list[str], list[FieldError]]:
    """Check the node selection ``fields`` of a ResourceSlice or device, such as ``nodeName`` and ``allNodes``. Return
    the names of those that are set, in backquotes for messages, and the errors in their values.
    """
    said = []
    found = list[FieldError]()
    for name in fields:
        value = holder.get(name)
        where = f"{path}.{name}"
        if value is None:
            continue
        if not value and value != {}:
            wanted = "set to a non-empty string" if name == "nodeName" else "set to true"
            found.append(invalid_value(where, value, f"must be either unset or {wanted}"))
            continue
        said.append(f"`{name}`")
        if name == "nodeName":
            found += [invalid_value(where, value, p) for p in names.dns1123_subdomain(value)]
        elif name == "nodeSelector":
            found += validate_node_selector(value, where)
    return said, found


def validate_slice(spec: Object, path: str) -> list[FieldError]:
    found = csi_driver_name(spec.get("driver", ""), f"{path}.driver")
    found += _POOL(spec.get("pool") or {}, f"{path}.pool")
    said, wrong = _places(spec, path, (*_PLACES, "perDeviceNodeSelection"))
    found += wrong
    terms = (spec.get("nodeSelector") or {}).get("nodeSelectorTerms") or []
    if "nodeSelector" in spec and len(terms) != 1:
        where = f"{path}.nodeSelector.nodeSelectorTerms"
        found.append(invalid_value(where, terms, "must have exactly one node selector term"))
    detail = f"exactly one of {', '.join(f'`{p}`' for p in (*_PLACES, 'perDeviceNodeSelection'))} is required"
    if not said:
        found.append(required(path, detail))
    elif len(said) > 1:
        found.append(invalid_value(path, f"{{{', '.join(said)}}}", f"{detail}, but multiple fields are set"))
    if spec.get("sharedCounters") and spec.get("devices"):
        found.append(invalid_value(path, "", "only one of `sharedCounters` or `devices` is allowed"))
    rich = any(d.get("taints") or d.get("consumesCounters") for d in spec.get("devices") or ())
    apart = bool(spec.get("perDeviceNodeSelection"))
    most = _MAX_RICH_DEVICES if rich else _MAX_DEVICES
    found += listed(spec, "devices", path, most, lambda d, p: _device(d, p, apart=apart), lambda d: d.get("name", ""))
    return found + listed(
        spec,
        "sharedCounters",
        path,
        _MAX_COUNTER_SETS,
        lambda c, p: _counters(c, p, "name"),
        lambda c: c.get("name", ""),
    )


_POOL = Table(
    Field("name", rule=pool_name, unset=""),
    Field("resourceSliceCount", within=(1, float("inf")), why="must be greater than zero", unset=0),
    Field("generation", within=(0, float("inf")), why="must be greater than or equal to zero"),
)


def validate_slice_update(spec: Object, before: Object, path: str) -> list[FieldError]:
    pool = spec.get("pool") or {}
    had = before.get("pool") or {}
    return unchanged(pool, had, f"{path}.pool", "name") + unchanged(spec, before, path, "driver", "nodeName")


# --- devices ----------------------------------------------------------------------------------------------------


def _device(device: Object, path: str, *, apart: bool) -> list[FieldError]:
    """Validate one device of a ResourceSlice. ``apart`` means that the slice uses per-device node selection."""
    found = short_name(device.get("name", ""), f"{path}.name")
    attributes = device.get("attributes") or {}
    capacity = device.get("capacity") or {}
    count = len(attributes) + len(capacity)
    if count > _MAX_PROPERTIES:
        detail = f"the total number of attributes and capacities must not exceed {_MAX_PROPERTIES}"
        found.append(invalid_value(path, count, detail))
    for name, attribute in attributes.items():
        found += qualified_name(name, f"{path}.attributes") + _attribute(attribute, f"{path}.attributes[{name}]")
    shared = bool(device.get("allowMultipleAllocations"))
    for name, amount in capacity.items():
        where = f"{path}.capacity[{name}]"
        found += qualified_name(name, f"{path}.capacity") + _capacity(amount, where, shared=shared)
    found += listed(device, "taints", path, _MAX_TAINTS, validate_taint)
    found += listed(
        device, "consumesCounters", path, _MAX_CONSUMED, lambda c, p: _counters(c, p, "counterSet"),
        lambda c: c.get("counterSet", ""),
    )  # fmt: skip
    return found + _device_place(device, path, apart=apart) + _binding(device, path)


def _device_place(device: Object, path: str, *, apart: bool) -> list[FieldError]:
    if not apart:
        if not any(name in device for name in _PLACES):
            return []
        detail = "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true"
        return [invalid_value(path, None, f"{detail} in the ResourceSlice spec")]
    said, found = _places(device, path, _PLACES)
    if len(said) == 1:
        return found
    detail = (
        "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true "
        "in the ResourceSlice spec"
    )
    return [*found, invalid_value(path, f"{{{', '.join(said)}}}", detail) if said else required(path, detail)]


def _attribute(attribute: Object, path: str) -> list[FieldError]:
    found: list[FieldError] = []
    version = attribute.get("version")
    if version is not None and not _VERSION.fullmatch(version):
        found.append(
            invalid_value(f"{path}.version", version, "must be a string compatible with semver.org spec 2.0.0")
        )
    found += [
        too_long(f"{path}.{kind}", _MAX_TEXT)
        for kind in ("string", "version")
        if len(attribute.get(kind, "")) > _MAX_TEXT
    ]
    return found if len(attribute) == 1 else [*found, invalid_value(path, "", "exactly one value must be specified")]


def _counters(holder: Object, path: str, name: str) -> list[FieldError]:
    """Validate a counter set, or a device's consumption of one."""
    called = holder.get(name, "")
    counters = holder.get("counters") or {}
    found = short_name(called, f"{path}.{name}") if called else [required(f"{path}.{name}")]
    where = f"{path}.counters"
    if not counters:
        return [*found, required(where)]
    if len(counters) > _MAX_COUNTERS:
        return [*found, too_many(where, len(counters), _MAX_COUNTERS)]
    return found + [error for counter in counters for error in short_name(counter, where)]


def _capacity(capacity: Object, path: str, *, shared: bool) -> list[FieldError]:
    """Validate a device capacity and its request policy. ``shared`` means that the device allows multiple allocations."""
    policy = capacity.get("requestPolicy")
    where = f"{path}.requestPolicy"
    if policy is None:
        return []
    if not shared:
        return [forbidden_field(where, "allowMultipleAllocations must be true")]
    values = policy.get("validValues") or []
    span = policy.get("validRange")
    if values and span is not None:
        detail = 'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time'
        return [forbidden_field(where, detail)]
    if not values and span is None:
        return []
    kind = "validValues" if values else "validRange"
    if "default" not in policy:
        return [required(f"{where}.default", f"required when {kind} is defined")]
    check = (
        _choices(policy["default"], capacity["value"], values, f"{where}.{kind}")
        if values
        else _span(policy["default"], capacity["value"], span or {}, f"{where}.{kind}")
    )
    return list(check)


def _choices(default: str, most: str, values: list[str], path: str) -> Iterator[FieldError]:
    if len(values) > _MAX_CHOICES:
        yield too_many(path, len(values), _MAX_CHOICES)
        return
    for i, value in enumerate(values):
        order = quantity.compare(values[i - 1], value) if i else -1
        if order > 0:
            yield invalid_value(f"{path}[{i}]", value, "values must be sorted in ascending order")
        elif order == 0:
            yield duplicate(f"{path}[{i}]", value)
        if quantity.compare(value, most) > 0:
            yield invalid_value(f"{path}[{i}]", value, f"option is larger than capacity value: {most}")
    if all(quantity.compare(value, default) for value in values):
        yield invalid_value(path, default, "default value is not valid according to the requestPolicy")


def _span(default: str, most: str, span: Object, path: str) -> Iterator[FieldError]:
    low = span.get("min")
    high = span.get("max")
    step = span.get("step")
    if low is None:
        yield required(f"{path}.min", "required when validRange is defined")
        return
    if quantity.compare(low, most) > 0:
        yield invalid_value(f"{path}.min", low, f"min is larger than capacity value: {most}")
    if quantity.compare(default, low) < 0:
        yield invalid_value(f"{path}.default", default, f"default is less than min: {low}")
    if high is not None:
        if quantity.compare(low, high) > 0:
            yield invalid_value(f"{path}.max", low, f"min is larger than max: {high}")
        if quantity.compare(high, most) > 0:
            yield invalid_value(f"{path}.max", high, f"max is larger than capacity value: {most}")
        if quantity.compare(default, high) > 0:
            yield invalid_value(f"{path}.default", default, f"default is more than max: {high}")
    if step is None:
        return
    width = quantity.milli(step)
    if width <= 0:
        yield invalid_value(f"{path}.step", step, "must be greater than zero")
        return
    for value in filter(None, (default, high)):
        if (quantity.milli(value) - quantity.milli(low)) % width:
            detail = f"value is not a multiple of a given step ({step}) from ({low})"
            yield invalid_value(f"{path}.step", value, detail)


def _binding(holder: Object, path: str) -> list[FieldError]:
    """Validate a device's ``bindingConditions`` and ``bindingFailureConditions``."""
    good = "bindingConditions"
    bad = "bindingFailureConditions"
    found = [e for name in (good, bad) for e in listed(holder, name, path, _MAX_BINDING, label_name, str)]
    wanted = set(holder.get(good) or ())
    failed = holder.get(bad) or []
    found += [
        invalid_value(f"{path}.{bad}[{i}]", name, f"{bad} must not overlap with {good}")
        for i, name in enumerate(failed)
        if name in wanted
    ]
    if bool(wanted) != bool(failed):
        missing, there = (good, bad) if failed else (bad, good)
        found.append(invalid_value(f"{path}.{missing}", [], f"{missing} are required to use {there}"))
    return found


# --- ResourceClaim status ---------------------------------------------------------------------------------------


def validate_claim_status(new: Object, old: Object) -> list[FieldError]:
    status = new.get("status") or {}
    before = old.get("status") or {}
    path = "status"
    found = listed(status, "reservedFor", path, _MAX_CONSUMERS, _CONSUMER, lambda c: c.get("uid", ""))
    allocation = status.get("allocation")
    results = ((allocation or {}).get("devices") or {}).get("results") or []
    there = {_identity(result) for result in results}
    found += listed(status, "devices", path, None, lambda d, p: _reported(d, p, there), _identity)
    if status.get("reservedFor") and allocation is None:
        detail = "may not be specified when `allocated` is not set"
        found.append(forbidden_field(f"{path}.reservedFor", detail))
    elif new["metadata"].get("deletionTimestamp") and any(
        consumer not in (before.get("reservedFor") or ()) for consumer in status.get("reservedFor") or ()
    ):
        detail = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"
        found.append(forbidden_field(f"{path}.reservedFor", detail))
    if allocation is None:
        return found
    if "allocation" in before:
        same = allocation == before["allocation"]
        return found if same else [*found, invalid_value(f"{path}.allocation", allocation, IMMUTABLE)]
    return found + _allocation(allocation, f"{path}.allocation", (new.get("spec") or {}).get("devices") or {})


_CONSUMER = Table(Field("resource", need=True), Field("name", need=True), Field("uid", need=True))


def _identity(device: Object) -> str:
    shown = "/".join(device.get(name, "") for name in ("driver", "pool", "device"))
    return f"{shown}/{device['shareID']}" if device.get("shareID") else shown


def _reported(device: Object, path: str, there: set[str]) -> list[FieldError]:
    found = _NAMED(device, path)
    if _identity(device) not in there:
        found.append(invalid_value(path, _identity(device), "must be an allocated device in the claim"))
    conditions = device.get("conditions") or []
    if len(conditions) > _MAX_CONDITIONS:
        found.append(too_many(f"{path}.conditions", len(conditions), _MAX_CONDITIONS))
    found += validate_conditions(conditions, f"{path}.conditions")
    return found + (json_object(device["data"], f"{path}.data") if device.get("data") is not None else [])


_NAMED = Table(
    Field("driver", rule=csi_driver_name, unset=""),
    Field("pool", rule=pool_name, unset=""),
    Field("device", rule=short_name, unset=""),
)


def _allocation(allocation: Object, path: str, asked: Object) -> list[FieldError]:
    devices = allocation.get("devices") or {}
    where = f"{path}.devices"
    known = request_names(asked)
    reference = request_reference(known)

    def result(one: Object, at: str) -> list[FieldError]:
        found = reference(one.get("request", ""), f"{at}.request") + _NAMED(one, at)
        return found + _binding(one, at) + tolerations(one, at)

    def config(one: Object, at: str) -> list[FieldError]:
        return _SOURCE(one, at) + configuration(one, at, known)

    found = listed(devices, "results", where, MAX_RESULTS, result)
    found += listed(devices, "config", where, 2 * MAX_RESULTS, config)
    selector = allocation.get("nodeSelector")
    return found if selector is None else found + validate_node_selector(selector, f"{path}.nodeSelector")


_SOURCE = Table(Field("source", need=True, choices=("FromClaim", "FromClass")))
