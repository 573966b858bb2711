"""The strategies of dynamic resource allocation: DeviceClasses, DeviceTaintRules, ResourceClaims, their templates, and
ResourceSlices.
"""

from typing import override

from minik8s.api.resourceclaims import DeviceId
from minik8s.api.validation import objectmeta
from minik8s.api.validation.conditions import validate_conditions
from minik8s.api.validation.device_rules import (
    default_claim,
    default_taint,
    validate_claim,
    validate_class,
    validate_taint,
    validate_taint_selector,
)
from minik8s.api.validation.rules import Field, Table
from minik8s.api.validation.slice_rules import validate_claim_status, validate_slice, validate_slice_update
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import FieldError, too_many
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_MAX_CONDITIONS = 8


class DeviceClassStrategy(Strategy[v1.DeviceClass]):
    has_generation = True
    table = Table(Field("spec", rule=validate_class))

    @override
    def validate_update(self, new: v1.DeviceClass, old: v1.DeviceClass) -> list[FieldError]:
        """Leave an unchanged spec alone: an earlier release checked its selectors less."""
        if self.differs(new.get("spec"), old.get("spec"), "spec"):
            return super().validate_update(new, old)
        return objectmeta.validate_update(new["metadata"], old["metadata"])

    @override
    def warnings(self, obj: v1.DeviceClass, old: v1.DeviceClass | None = None) -> list[str]:
        if not obj["spec"].get("extendedResourceName"):
            return []
        return [
            "spec.extendedResourceName: nothing in this cluster makes claims of extended resources; "
            "name the class in a ResourceClaim"
        ]


class DeviceTaintRuleStrategy(Strategy[v1.DeviceTaintRule]):
    has_status = True
    has_generation = True
    table = Table(
        Field(
            "spec",
            rule=Table(Field("deviceSelector", rule=validate_taint_selector), Field("taint", rule=validate_taint)),
        )
    )

    @override
    def default(self, obj: v1.DeviceTaintRule) -> None:
        default_taint(obj.setdefault("spec", {}).setdefault("taint", {}))

    @override
    def prepare_for_update(self, new: v1.DeviceTaintRule, old: v1.DeviceTaintRule) -> None:
        """Reset the taint's ``timeAdded`` to now when its effect changes, unless the client sets a new time."""
        taint = new["spec"]["taint"]
        old_taint = (old.get("spec") or {}).get("taint") or {}
        if taint.get("effect") != old_taint.get("effect") and taint.get("timeAdded") == old_taint.get("timeAdded"):
            taint["timeAdded"] = meta.now_rfc3339()
        super().prepare_for_update(new, old)

    @override
    def prepare_for_status_update(self, new: v1.DeviceTaintRule, old: v1.DeviceTaintRule) -> None:
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])

    @override
    def status_rules(self, new: v1.DeviceTaintRule, old: v1.DeviceTaintRule) -> list[FieldError]:
        conditions = (new.get("status") or {}).get("conditions") or []
        errors = validate_conditions(conditions, "status.conditions")
        if len(conditions) > _MAX_CONDITIONS:
            errors.append(too_many("status.conditions", len(conditions), _MAX_CONDITIONS))
        return errors


def _state_cell(claim: v1.ResourceClaim, now: float) -> str:
    is_deleted = bool(claim["metadata"].get("deletionTimestamp"))
    status = claim.get("status") or {}
    states = ["deleted"] if is_deleted else []
    if "allocation" in status:
        states += ["allocated", "reserved"] if status.get("reservedFor") else ["allocated"]
    elif not is_deleted:
        states.append("pending")
    return ",".join(states)


def _device_id(entry: v1.AllocatedDeviceStatus | v1.DeviceRequestAllocationResult) -> DeviceId:
    return entry["driver"], entry["pool"], entry["device"]


def _allocated_devices(status: v1.ResourceClaimStatus) -> set[DeviceId]:
    return set(map(_device_id, ((status.get("allocation") or {}).get("devices") or {}).get("results") or ()))


class ResourceClaimStrategy(Strategy[v1.ResourceClaim]):
    has_status = True
    columns = (
        NAME,
        Column("State", _state_cell, description="Whether the claim is pending, allocated or reserved."),
        AGE,
    )
    table = Table(Field("spec", rule=validate_claim))

    @override
    def default(self, obj: v1.ResourceClaim) -> None:
        default_claim(obj.setdefault("spec", {}))

    @override
    def validate_update(self, new: v1.ResourceClaim, old: v1.ResourceClaim) -> list[FieldError]:
        return objectmeta.validate_update(new["metadata"], old["metadata"]) + self.immutable(new, old, "spec")

    @override
    def prepare_for_status_update(self, new: v1.ResourceClaim, old: v1.ResourceClaim) -> None:
        """Drop the status entries of devices that are no longer allocated."""
        super().prepare_for_status_update(new, old)
        objectmeta.keep_for_status(new["metadata"], old["metadata"])
        status = new.get("status") or {}
        deallocated = _allocated_devices(old.get("status") or {}) - _allocated_devices(status)
        if deallocated and status.get("devices"):
            status["devices"] = [entry for entry in status["devices"] if _device_id(entry) not in deallocated]
            if not status["devices"]:
                del status["devices"]

    @override
    def status_rules(self, new: v1.ResourceClaim, old: v1.ResourceClaim) -> list[FieldError]:
        return validate_claim_status(new, old)


class ResourceClaimTemplateStrategy(Strategy[v1.ResourceClaimTemplate]):
    table = Table(Field("spec", rule=Table(Field("spec", rule=validate_claim))))

    @override
    def default(self, obj: v1.ResourceClaimTemplate) -> None:
        default_claim(obj.setdefault("spec", {}).setdefault("spec", {}))

    @override
    def rules(self, obj: v1.ResourceClaimTemplate) -> list[FieldError]:
        metadata = (obj.get("spec") or {}).get("metadata") or {}
        errors = objectmeta.validate_labels(metadata.get("labels") or {}, "spec.metadata.labels")
        errors += objectmeta.validate_annotations(metadata.get("annotations") or {}, "spec.metadata.annotations")
        return errors + super().rules(obj)

    @override
    def validate_update(self, new: v1.ResourceClaimTemplate, old: v1.ResourceClaimTemplate) -> list[FieldError]:
        return objectmeta.validate_update(new["metadata"], old["metadata"]) + self.immutable(new, old, "spec")


class ResourceSliceStrategy(Strategy[v1.ResourceSlice]):
    has_generation = True
    selectable = ("spec.nodeName", "spec.driver", "spec.pool.name")
    columns = (
        NAME,
        Column("Node", at("spec.nodeName", "<unset>"), description="The node that has the devices."),
        Column("Driver", at("spec.driver"), description="The driver that publishes the devices."),
        Column("Pool", at("spec.pool.name"), description="The pool that the devices belong to."),
        AGE,
    )
    table = Table(Field("spec", rule=validate_slice))

    @override
    def default(self, obj: v1.ResourceSlice) -> None:
        for device in (obj.get("spec") or {}).get("devices") or ():
            for taint in device.get("taints") or ():
                default_taint(taint)

    @override
    def selectable_fields(self, obj: v1.ResourceSlice) -> dict[str, str]:
        spec = obj.get("spec") or {}
        return super().selectable_fields(obj) | {
            "spec.nodeName": spec.get("nodeName", ""),
            "spec.driver": spec.get("driver", ""),
            "spec.pool.name": (spec.get("pool") or {}).get("name", ""),
        }

    @override
    def update_rules(self, new: v1.ResourceSlice, old: v1.ResourceSlice) -> list[FieldError]:
        return validate_slice_update(new.get("spec") or {}, old.get("spec") or {}, "spec")

    @override
    def warnings(self, obj: v1.ResourceSlice, old: v1.ResourceSlice | None = None) -> list[str]:
        spec = obj.get("spec") or {}
        warnings = [
            f"spec.devices[{i}].bindingConditions: not supported in this cluster: the device is never allocated"
            for i, device in enumerate(spec.get("devices") or ())
            if device.get("bindingConditions")
        ]
        driver = spec.get("driver", "")
        if driver != driver.lower():
            warnings.append(f'spec.driver: driver names should be lowercase; "{driver}" contains uppercase characters')
        return warnings
