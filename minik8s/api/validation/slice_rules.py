"""Validation of ResourceSlices, in which drivers publish devices, and of the status of ResourceClaims."""

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from minik8s.api.validation.conditions import validate_conditions
from minik8s.api.validation.device_rules import (
    MAX_RESULTS,
    request_names,
    request_reference,
    validate_configuration,
    validate_dns_label,
    validate_json_object,
    validate_label_name,
    validate_list,
    validate_pool_name,
    validate_qualified_name,
    validate_taint,
    validate_tolerations,
)
from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.rules import Field, Table, unchanged
from minik8s.api.validation.scheduling_rules import validate_node_selector
from minik8s.api.validation.volumes import validate_csi_driver_name
from minik8s.apimachinery import names, quantity, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    required,
    too_long,
    too_many,
)
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.util.formats import jsonvalue

_MAX_DEVICES = 128
_MAX_DEVICES_WITH_EXTRAS = 64
_MAX_ATTRIBUTES_AND_CAPACITIES = 32
_MAX_TEXT = 64
_MAX_TAINTS = 16
_MAX_COUNTER_SETS = 8
_MAX_COUNTERS = 32
_MAX_CONSUMED = 2
_MAX_BINDING = 4
_MAX_CONSUMERS = 256
_MAX_CONDITIONS = 8
_MAX_VALID_VALUES = 10
_NODE_SELECTION: Final = ("nodeName", "nodeSelector", "allNodes")
_NUMBER = r"(0|[1-9]\d*)"
_PRERELEASE = r"(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)"
_SEMVER = re.compile(
    rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(-{_PRERELEASE}(\.{_PRERELEASE})*)?(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?",
    re.ASCII,
)


# --- node selection ---------------------------------------------------------------------------------------------


def _node_selection(holder: ReadOnlyObject, path: str, fields: Sequence[str]) -> tuple[list[str], list[FieldError]]:
    """Check the node selection ``fields`` of a ResourceSlice or device, such as ``nodeName`` and ``allNodes``. Return
    the names of those that are set, in backquotes for messages, and the errors in their values.
    """
    set_fields = []
    errors: list[FieldError] = []
    for name in fields:
        value = holder.get(name)
        field_path = f"{path}.{name}"
        if value is None:
            continue
        if not value and value != {}:
            expected = "set to a non-empty string" if name == "nodeName" else "set to true"
            errors.append(invalid_value(field_path, value, f"must be either unset or {expected}"))
            continue
        set_fields.append(f"`{name}`")
        if name == "nodeName":
            errors += [invalid_value(field_path, value, problem) for problem in names.dns1123_subdomain(value)]
        elif name == "nodeSelector":
            errors += validate_node_selector(value, field_path)
    return set_fields, errors


def validate_slice(spec: v1.ResourceSliceSpec, path: str) -> list[FieldError]:
    """Validate the spec of a ResourceSlice."""
    errors = validate_csi_driver_name(spec.get("driver", ""), f"{path}.driver")
    errors += _POOL(spec.get("pool") or {}, f"{path}.pool")
    errors += _validate_slice_nodes(spec, path)
    if spec.get("sharedCounters") and spec.get("devices"):
        errors.append(invalid_value(path, "", "only one of `sharedCounters` or `devices` is allowed"))

    has_extras = any(device.get("taints") or device.get("consumesCounters") for device in spec.get("devices") or ())
    max_devices = _MAX_DEVICES_WITH_EXTRAS if has_extras else _MAX_DEVICES
    validate_device = partial(_validate_device, per_device_nodes=bool(spec.get("perDeviceNodeSelection")))
    errors += validate_list(spec, "devices", path, max_devices, validate_device, _key("name"))
    validate_counter_set = partial(_validate_counters, field="name")
    return errors + validate_list(spec, "sharedCounters", path, _MAX_COUNTER_SETS, validate_counter_set, _key("name"))


def _validate_slice_nodes(spec: v1.ResourceSliceSpec, path: str) -> list[FieldError]:
    """Validate that a ResourceSlice selects its nodes in exactly one way."""
    set_fields, errors = _node_selection(spec, path, (*_NODE_SELECTION, "perDeviceNodeSelection"))
    terms = (spec.get("nodeSelector") or {}).get("nodeSelectorTerms") or []
    if "nodeSelector" in spec and len(terms) != 1:
        field_path = f"{path}.nodeSelector.nodeSelectorTerms"
        errors.append(invalid_value(field_path, terms, "must have exactly one node selector term"))
    detail = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
    if not set_fields:
        errors.append(required(path, detail))
    elif len(set_fields) > 1:
        errors.append(invalid_value(path, f"{{{', '.join(set_fields)}}}", f"{detail}, but multiple fields are set"))
    return errors


def _key(field: str) -> Callable[[ReadOnlyObject], str]:
    """Return the function that identifies a list item by this field."""
    return lambda item: item.get(field, "")


_POOL = Table(
    Field("name", rule=validate_pool_name, unset=""),
    Field("resourceSliceCount", within=(1, float("inf")), why="must be greater than zero", unset=0),
    Field("generation", within=(0, float("inf")), why="must be greater than or equal to zero"),
)


def validate_slice_update(spec: v1.ResourceSliceSpec, before: v1.ResourceSliceSpec, path: str) -> list[FieldError]:
    pool = spec.get("pool") or {}
    old_pool = before.get("pool") or {}
    return unchanged(pool, old_pool, f"{path}.pool", "name") + unchanged(spec, before, path, "driver", "nodeName")


# --- devices ----------------------------------------------------------------------------------------------------


def _validate_device(device: v1.Device, path: str, *, per_device_nodes: bool) -> list[FieldError]:
    """Validate one device of a ResourceSlice. ``per_device_nodes`` is the slice's ``perDeviceNodeSelection``."""
    errors = validate_dns_label(device.get("name", ""), f"{path}.name")
    attributes = device.get("attributes") or {}
    capacity = device.get("capacity") or {}
    count = len(attributes) + len(capacity)
    if count > _MAX_ATTRIBUTES_AND_CAPACITIES:
        detail = f"the total number of attributes and capacities must not exceed {_MAX_ATTRIBUTES_AND_CAPACITIES}"
        errors.append(invalid_value(path, count, detail))

    for name, attribute in attributes.items():
        errors += validate_qualified_name(name, f"{path}.attributes") + _validate_attribute(
            attribute, f"{path}.attributes[{name}]"
        )
    shared = bool(device.get("allowMultipleAllocations"))
    for name, amount in capacity.items():
        item_path = f"{path}.capacity[{name}]"
        errors += validate_qualified_name(name, f"{path}.capacity") + _validate_capacity(
            amount, item_path, shared=shared
        )
    errors += validate_list(device, "taints", path, _MAX_TAINTS, validate_taint)
    validate_consumption = partial(_validate_counters, field="counterSet")
    errors += validate_list(device, "consumesCounters", path, _MAX_CONSUMED, validate_consumption, _key("counterSet"))
    return (
        errors
        + _validate_device_nodes(device, path, per_device_nodes=per_device_nodes)
        + _validate_binding_conditions(device, path)
    )


def _validate_device_nodes(device: v1.Device, path: str, *, per_device_nodes: bool) -> list[FieldError]:
    if not per_device_nodes:
        if not any(name in device for name in _NODE_SELECTION):
            return []
        detail = "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true"
        return [invalid_value(path, None, f"{detail} in the ResourceSlice spec")]
    set_fields, errors = _node_selection(device, path, _NODE_SELECTION)
    if len(set_fields) == 1:
        return errors
    detail = (
        "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` "
        "is set to true in the ResourceSlice spec"
    )
    return [
        *errors,
        invalid_value(path, f"{{{', '.join(set_fields)}}}", detail) if set_fields else required(path, detail),
    ]


def _validate_attribute(attribute: v1.DeviceAttribute, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    version = attribute.get("version")
    if version is not None and not _SEMVER.fullmatch(version):
        detail = "must be a string compatible with semver.org spec 2.0.0"
        errors.append(invalid_value(f"{path}.version", version, detail))
    for kind in ("string", "version"):
        if len(attribute.get(kind, "").encode()) > _MAX_TEXT:
            errors.append(too_long(f"{path}.{kind}", _MAX_TEXT))
    if len(attribute) != 1:
        errors.append(invalid_value(path, "", "exactly one value must be specified"))
    return errors


def _validate_counters(holder: v1.CounterSet | v1.DeviceCounterConsumption, path: str, field: str) -> list[FieldError]:
    """Validate a counter set, or a device's consumption of one."""
    set_name = holder.get(field, "")
    counters = holder.get("counters") or {}
    errors = validate_dns_label(set_name, f"{path}.{field}") if set_name else [required(f"{path}.{field}")]
    counters_path = f"{path}.counters"
    if not counters:
        return [*errors, required(counters_path)]
    if len(counters) > _MAX_COUNTERS:
        return [*errors, too_many(counters_path, len(counters), _MAX_COUNTERS)]
    for counter in counters:
        errors += validate_dns_label(counter, counters_path)
    return errors


def _validate_capacity(capacity: v1.DeviceCapacity, path: str, *, shared: bool) -> list[FieldError]:
    """Validate a capacity's request policy. ``shared`` means that the device allows multiple allocations."""
    policy = capacity.get("requestPolicy")
    request_policy_path = f"{path}.requestPolicy"
    if policy is None:
        return []
    if not shared:
        return [forbidden_field(request_policy_path, "allowMultipleAllocations must be true")]
    values = policy.get("validValues") or []
    valid_range = policy.get("validRange")
    if values and valid_range is not None:
        detail = 'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time'
        return [forbidden_field(request_policy_path, detail)]
    if not values and valid_range is None:
        return []
    kind = "validValues" if values else "validRange"
    if "default" not in policy:
        return [required(f"{request_policy_path}.default", f"required when {kind} is defined")]
    kind_path = f"{request_policy_path}.{kind}"
    if valid_range is None:
        return list(_valid_values_errors(policy["default"], capacity["value"], values, kind_path))
    return list(_valid_range_errors(policy["default"], capacity["value"], valid_range, kind_path))


def _valid_values_errors(default: str, capacity: str, values: list[str], path: str) -> Iterator[FieldError]:
    if len(values) > _MAX_VALID_VALUES:
        yield too_many(path, len(values), _MAX_VALID_VALUES)
        return
    for i, value in enumerate(values):
        order = quantity.compare(values[i - 1], value) if i else -1
        if order > 0:
            yield invalid_value(f"{path}[{i}]", value, "values must be sorted in ascending order")
        elif order == 0:
            yield duplicate(f"{path}[{i}]", value)
        if quantity.compare(value, capacity) > 0:
            yield invalid_value(f"{path}[{i}]", value, f"option is larger than capacity value: {capacity}")
    if all(quantity.compare(value, default) for value in values):
        yield invalid_value(path, default, "default value is not valid according to the requestPolicy")


def _valid_range_errors(
    default: str, capacity: str, valid_range: v1.CapacityRequestPolicyRange, path: str
) -> Iterator[FieldError]:
    """Yield the errors in a request policy's ``validRange``, given its default and the device's capacity."""
    low = valid_range.get("min")
    high = valid_range.get("max")
    step = valid_range.get("step")
    if low is None:
        yield required(f"{path}.min", "required when validRange is defined")
        return
    if quantity.compare(low, capacity) > 0:
        yield invalid_value(f"{path}.min", low, f"min is larger than capacity value: {capacity}")
    if quantity.compare(default, low) < 0:
        yield invalid_value(f"{path}.default", default, f"default is less than min: {low}")

    if high is not None:
        if quantity.compare(low, high) > 0:
            yield invalid_value(f"{path}.max", low, f"min is larger than max: {high}")
        if quantity.compare(high, capacity) > 0:
            yield invalid_value(f"{path}.max", high, f"max is larger than capacity value: {capacity}")
        if quantity.compare(default, high) > 0:
            yield invalid_value(f"{path}.default", default, f"default is more than max: {high}")
    if step is None:
        return

    step_milli = quantity.milli(step)
    if step_milli <= 0:
        yield invalid_value(f"{path}.step", step, "must be greater than zero")
        return
    for value in filter(None, (default, high)):
        if (quantity.milli(value) - quantity.milli(low)) % step_milli:
            detail = f"value is not a multiple of a given step ({step}) from ({low})"
            yield invalid_value(f"{path}.step", value, detail)


def _validate_binding_conditions(holder: v1.Device | v1.DeviceRequestAllocationResult, path: str) -> list[FieldError]:
    """Validate ``bindingConditions`` and ``bindingFailureConditions``, which need each other and may not overlap."""
    errors = validate_list(holder, "bindingConditions", path, _MAX_BINDING, validate_label_name, str)
    errors += validate_list(holder, "bindingFailureConditions", path, _MAX_BINDING, validate_label_name, str)
    conditions = set(holder.get("bindingConditions") or ())
    failure_conditions = holder.get("bindingFailureConditions") or []
    for i, name in enumerate(failure_conditions):
        if name in conditions:
            detail = "bindingFailureConditions must not overlap with bindingConditions"
            errors.append(invalid_value(f"{path}.bindingFailureConditions[{i}]", name, detail))
    if failure_conditions and not conditions:
        detail = "bindingConditions are required to use bindingFailureConditions"
        errors.append(invalid_value(f"{path}.bindingConditions", [], detail))
    if conditions and not failure_conditions:
        detail = "bindingFailureConditions are required to use bindingConditions"
        errors.append(invalid_value(f"{path}.bindingFailureConditions", [], detail))
    return errors


# --- ResourceClaim status ---------------------------------------------------------------------------------------


def validate_claim_status(new: v1.ResourceClaim, old: v1.ResourceClaim) -> list[FieldError]:
    """Validate a ResourceClaim's status update. An allocation may be set or cleared, but not changed."""
    status = new.get("status") or {}
    old_status = old.get("status") or {}
    path = "status"
    errors = validate_list(status, "reservedFor", path, _MAX_CONSUMERS, _CONSUMER, _key("uid"))
    allocation = status.get("allocation")
    results = ((allocation or {}).get("devices") or {}).get("results") or []
    allocated = {_device_id(result) for result in results}
    errors += validate_list(
        status, "devices", path, None, partial(_validate_device_status, allocated=allocated), _device_id
    )
    if status.get("reservedFor") and allocation is None:
        detail = "may not be specified when `allocated` is not set"
        errors.append(forbidden_field(f"{path}.reservedFor", detail))
    elif new["metadata"].get("deletionTimestamp") and _adds_consumer(status, old_status):
        detail = "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set"
        errors.append(forbidden_field(f"{path}.reservedFor", detail))
    if allocation is None:
        return errors

    if "allocation" in old_status:
        same = jsonvalue.equal(allocation, old_status["allocation"])
        if not same:
            errors.append(invalid_value(f"{path}.allocation", allocation, IMMUTABLE))
        return errors
    return errors + _validate_allocation(allocation, f"{path}.allocation", (new.get("spec") or {}).get("devices") or {})


_CONSUMER = Table(Field("resource", need=True), Field("name", need=True), Field("uid", need=True))


def _adds_consumer(status: v1.ResourceClaimStatus, old_status: v1.ResourceClaimStatus) -> bool:
    old_consumers = old_status.get("reservedFor") or ()
    return any(consumer not in old_consumers for consumer in status.get("reservedFor") or ())


def _device_id(device: v1.AllocatedDeviceStatus | v1.DeviceRequestAllocationResult) -> str:
    device_id = "/".join(device.get(name, "") for name in ("driver", "pool", "device"))
    return f"{device_id}/{device['shareID']}" if device.get("shareID") else device_id


def _validate_device_status(device: v1.AllocatedDeviceStatus, path: str, allocated: set[str]) -> list[FieldError]:
    errors = _DEVICE_NAME(device, path)
    if _device_id(device) not in allocated:
        errors.append(invalid_value(path, _device_id(device), "must be an allocated device in the claim"))
    conditions = device.get("conditions") or []
    if len(conditions) > _MAX_CONDITIONS:
        errors.append(too_many(f"{path}.conditions", len(conditions), _MAX_CONDITIONS))
    errors += validate_conditions(conditions, f"{path}.conditions")
    return errors + (validate_json_object(device["data"], f"{path}.data") if device.get("data") is not None else [])


_DEVICE_NAME = Table(
    Field("driver", rule=validate_csi_driver_name, unset=""),
    Field("pool", rule=validate_pool_name, unset=""),
    Field("device", rule=validate_dns_label, unset=""),
)


def _validate_allocation(allocation: v1.AllocationResult, path: str, claim_devices: v1.DeviceClaim) -> list[FieldError]:
    devices = allocation.get("devices") or {}
    devices_path = f"{path}.devices"
    known_requests = request_names(claim_devices)
    validate_request = request_reference(known_requests)

    def validate_result(entry: v1.DeviceRequestAllocationResult, entry_path: str) -> list[FieldError]:
        errors = validate_request(entry.get("request", ""), f"{entry_path}.request") + _DEVICE_NAME(entry, entry_path)
        return errors + _validate_binding_conditions(entry, entry_path) + validate_tolerations(entry, entry_path)

    def validate_config(entry: v1.DeviceAllocationConfiguration, entry_path: str) -> list[FieldError]:
        return _SOURCE(entry, entry_path) + validate_configuration(entry, entry_path, known_requests)

    errors = validate_list(devices, "results", devices_path, MAX_RESULTS, validate_result)
    errors += validate_list(devices, "config", devices_path, 2 * MAX_RESULTS, validate_config)
    selector = allocation.get("nodeSelector")
    return errors if selector is None else errors + validate_node_selector(selector, f"{path}.nodeSelector")


_SOURCE = Table(Field("source", need=True, choices=("FromClaim", "FromClass")))
