"""The strategies of StorageClasses, VolumeAttachments and the CSI kinds."""

from collections.abc import Callable, Sequence
from typing import override

from minik8s.api.validation.csi_rules import (
    validate_attachment,
    validate_capacity,
    validate_capacity_update,
    validate_csi_node,
    validate_csi_node_update,
    validate_driver,
    validate_driver_update,
    validate_new_attachment,
)
from minik8s.api.validation.objectmeta import keep_for_status
from minik8s.api.validation.rules import Field, Table
from minik8s.api.validation.storage_class_rules import validate_parameters, validate_topologies
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    not_supported,
)
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.core.node_labels import DEPRECATIONS
from minik8s.apiserver.registry.core.persistent_volumes import validate_inline_volume
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_DEFAULT_CLASS = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")


def _provisioner_problems(name: str) -> list[str]:
    return names.qualified_name(name.lower())


def _name_cell(obj: v1.StorageClass, now: float) -> str:
    annotations = obj["metadata"].get("annotations") or {}
    is_default = any(annotations.get(key) == "true" for key in _DEFAULT_CLASS)
    return obj["metadata"].get("name", "") + (" (default)" if is_default else "")


def _setting_cell(field: str, default: object) -> Callable[[ReadOnlyObject, float], object]:
    return lambda obj, now: obj.get(field, default)


def _attach_required_cell(spec: v1.CSIDriverSpec) -> bool:
    return spec.get("attachRequired", True)


def _validate_class_reclaim_policy(storage_class: v1.StorageClass, path: str) -> list[FieldError]:
    policy = storage_class.get("reclaimPolicy")
    policies = ("Delete", "Retain")
    return [not_supported("reclaimPolicy", policy, policies)] if policy and policy not in policies else []


class StorageClassStrategy(Strategy[v1.StorageClass]):
    table = Table(
        Field("provisioner", need=True, form=_provisioner_problems),
        Field("parameters", rule=validate_parameters),
        _validate_class_reclaim_policy,
        Field("volumeBindingMode", choices=("Immediate", "WaitForFirstConsumer")),
        Field("allowedTopologies", rule=validate_topologies),
    )
    columns = (
        NAME._replace(cell=_name_cell),
        Column("Provisioner", at("provisioner"), description="The provisioner that creates volumes."),
        Column(
            "ReclaimPolicy",
            _setting_cell("reclaimPolicy", "Delete"),
            description="The reclaim policy of new volumes.",
        ),
        Column(
            "VolumeBindingMode",
            _setting_cell("volumeBindingMode", "Immediate"),
            description="Whether binding waits for a pod.",
        ),
        Column("AllowVolumeExpansion", at("allowVolumeExpansion", False), description="Whether claims can grow."),
        AGE,
    )

    @override
    def default(self, obj: v1.StorageClass) -> None:
        obj.setdefault("reclaimPolicy", "Delete")
        obj.setdefault("volumeBindingMode", "Immediate")

    @override
    def update_rules(self, new: v1.StorageClass, old: v1.StorageClass) -> list[FieldError]:
        errors = [
            forbidden_field(f, f"updates to {f} are forbidden.")
            for f in ("parameters", "provisioner", "reclaimPolicy")
            if self.differs(new.get(f), old.get(f), f)
        ]
        return errors + self.immutable(new, old, "volumeBindingMode")

    @override
    def warnings(self, obj: v1.StorageClass, old: v1.StorageClass | None = None) -> list[str]:
        return [
            f"allowedTopologies[{i}].matchLabelExpressions[{j}].key: {DEPRECATIONS[expression['key']]}"
            for i, term in enumerate(obj.get("allowedTopologies") or ())
            for j, expression in enumerate(term.get("matchLabelExpressions") or ())
            if expression["key"] in DEPRECATIONS
        ]


class VolumeAttributesClassStrategy(Strategy[v1.VolumeAttributesClass]):
    table = Table(
        Field("driverName", need=True, form=_provisioner_problems),
        Field("parameters", need="must contain at least one key/value pair", rule=validate_parameters),
    )
    columns = (
        NAME,
        Column("DriverName", at("driverName"), description="The CSI driver that applies the attributes."),
        AGE,
    )

    @override
    def update_rules(self, new: v1.VolumeAttributesClass, old: v1.VolumeAttributesClass) -> list[FieldError]:
        changed = (f for f in ("driverName", "parameters") if self.differs(new.get(f), old.get(f), f))
        return [forbidden_field(field, f"updates to {field} are forbidden.") for field in changed]


class VolumeAttachmentStrategy(Strategy[v1.VolumeAttachment]):
    allow_unconditional_update = False
    has_status = True
    columns = (
        NAME,
        Column("Attacher", at("spec.attacher"), description="The driver that attaches the volume."),
        Column("PV", at("spec.source.persistentVolumeName"), description="The PersistentVolume to attach."),
        Column("Node", at("spec.nodeName"), description="The node to attach it to."),
        Column("Attached", at("status.attached", False), "boolean", description="Whether the volume is attached."),
        AGE,
    )

    @override
    def prepare_for_create(self, obj: v1.VolumeAttachment) -> None:
        obj["status"] = {"attached": False}

    @override
    def prepare_for_status_update(self, new: v1.VolumeAttachment, old: v1.VolumeAttachment) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    @override
    def validate(self, obj: v1.VolumeAttachment) -> list[FieldError]:
        errors = super().validate(obj) + validate_new_attachment(obj)
        source = (obj.get("spec") or {}).get("source") or {}
        if source.keys() == {"inlineVolumeSpec"}:
            errors += validate_inline_volume(source["inlineVolumeSpec"], "spec.source.inlineVolumeSpec")
        return errors

    @override
    def rules(self, obj: v1.VolumeAttachment) -> list[FieldError]:
        return validate_attachment(obj)

    @override
    def update_rules(self, new: v1.VolumeAttachment, old: v1.VolumeAttachment) -> list[FieldError]:
        return self.immutable(new, old, "spec")

    @override
    def status_rules(self, new: v1.VolumeAttachment, old: v1.VolumeAttachment) -> list[FieldError]:
        return validate_attachment(new)


def _audiences_cell(tokens: Sequence[v1.CSITokenRequest]) -> str:
    return ",".join(t.get("audience", "") for t in tokens) or "<unset>"


class CSIDriverStrategy(Strategy[v1.CSIDriver]):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column(
            "AttachRequired",
            at("spec", {}, _attach_required_cell),
            "boolean",
            description="Whether volumes are attached before mounting.",
        ),
        Column(
            "PodInfoOnMount",
            at("spec.podInfoOnMount", False),
            "boolean",
            description="Whether the driver gets pod details when mounting.",
        ),
        Column(
            "StorageCapacity",
            at("spec.storageCapacity", False),
            "boolean",
            description="Whether the scheduler considers the driver's capacity.",
        ),
        Column(
            "TokenRequests",
            at("spec.tokenRequests", (), _audiences_cell),
            description="The audiences of the tokens passed to the driver.",
        ),
        Column(
            "RequiresRepublish",
            at("spec.requiresRepublish", False),
            "boolean",
            description="Whether mounted volumes are published again periodically.",
        ),
        Column(
            "Modes",
            at("spec.volumeLifecycleModes", ("<none>",), ",".join),
            description="The supported volume lifecycles.",
        ),
        AGE,
    )

    @override
    def default(self, obj: v1.CSIDriver) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("attachRequired", True)
        spec.setdefault("podInfoOnMount", False)
        spec.setdefault("storageCapacity", False)
        spec.setdefault("requiresRepublish", False)
        spec.setdefault("seLinuxMount", False)
        spec.setdefault("preventPodSchedulingIfMissing", False)
        if not spec.get("volumeLifecycleModes"):
            spec["volumeLifecycleModes"] = ["Persistent"]
        spec.setdefault("fsGroupPolicy", "ReadWriteOnceWithFSType")

    @override
    def prepare_for_update(self, new: v1.CSIDriver, old: v1.CSIDriver) -> None:
        """Increment the generation when the spec changes. As upstream, a new CSIDriver has none."""
        if self.differs(new["spec"], old["spec"], "spec"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    @override
    def rules(self, obj: v1.CSIDriver) -> list[FieldError]:
        return validate_driver(obj["spec"], "spec")

    @override
    def warnings(self, obj: v1.CSIDriver, old: v1.CSIDriver | None = None) -> list[str]:
        tokens = obj["spec"].get("tokenRequests")
        is_unchanged = old is not None and old["spec"].get("tokenRequests") == tokens
        if not tokens or is_unchanged or "serviceAccountTokenInSecrets" in obj["spec"]:
            return []
        return [
            "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent "
            "possible logging of tokens in volume attributes"
        ]

    @override
    def update_rules(self, new: v1.CSIDriver, old: v1.CSIDriver) -> list[FieldError]:
        return validate_driver_update(new["spec"], old["spec"], "spec")


class CSINodeStrategy(Strategy[v1.CSINode]):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Drivers", at("spec.drivers", (), len), "integer", description="The number of CSI drivers on the node."),
        AGE,
    )

    @override
    def rules(self, obj: v1.CSINode) -> list[FieldError]:
        return validate_csi_node((obj.get("spec") or {}).get("drivers") or [], "spec.drivers")

    @override
    def update_rules(self, new: v1.CSINode, old: v1.CSINode) -> list[FieldError]:
        drivers = (new.get("spec") or {}).get("drivers") or []
        old_drivers = (old.get("spec") or {}).get("drivers") or []
        return validate_csi_node_update(drivers, old_drivers, "spec.drivers")


class StorageCapacityStrategy(Strategy[v1.CSIStorageCapacity]):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("StorageClassName", at("storageClassName"), description="The StorageClass that the capacity is for."),
        Column("Capacity", at("capacity"), description="The free capacity."),
    )

    @override
    def rules(self, obj: v1.CSIStorageCapacity) -> list[FieldError]:
        return validate_capacity(obj)

    @override
    def update_rules(self, new: v1.CSIStorageCapacity, old: v1.CSIStorageCapacity) -> list[FieldError]:
        return validate_capacity_update(new, old)
