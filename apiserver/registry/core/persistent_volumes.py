"""The strategies of PersistentVolumes and their claims."""

import copy
import posixpath
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, override

from minik8s.api.poddefaults import default_network_volume, round_resources
from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.pvc_rules import (
    VOLUME_MODES,
    as_reference,
    normalize_data_sources,
    validate_access_modes,
    validate_claim_spec,
)
from minik8s.api.validation.rules import Field, Table, unchanged
from minik8s.api.validation.scheduling_rules import validate_node_selector
from minik8s.api.validation.volumes import ONE_TYPE, validate_csi_driver_name, validate_no_backsteps, validate_source
from minik8s.apimachinery import meta, names, quantity, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)
from minik8s.apimachinery.meta import now_rfc3339
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.core.claim_status import validate_claim_status
from minik8s.apiserver.registry.core.node_labels import REPLACEMENTS, selector_warnings
from minik8s.apiserver.registry.core.volume_warnings import claim_warnings, plugin_warnings
from minik8s.apiserver.registry.diff import diff
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_SHORT_MODES = (
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    ("ReadWriteOncePod", "RWOP"),
)
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_OPTIONS_ANNOTATION = "volume.beta.kubernetes.io/mount-options"
_DEPRECATED_ANNOTATIONS = {
    _CLASS_ANNOTATION: 'deprecated since v1.8; use "storageClassName" attribute instead',
    _OPTIONS_ANNOTATION: 'deprecated since v1.31; use "mountOptions" attribute instead',
}
_VOLUME_MODE = Column(
    "VolumeMode",
    at("spec.volumeMode", "<unset>"),
    description="Filesystem or Block.",
    priority=1,
)
_ATTRIBUTES_CLASS = Column(
    "VolumeAttributesClass",
    at("spec.volumeAttributesClassName", "<unset>"),
    description="The name of the VolumeAttributesClass.",
)


def _modes_cell(modes: Sequence[str]) -> str:
    return ",".join(short for mode, short in _SHORT_MODES if mode in modes)


def _phase_cell(obj: v1.PersistentVolume | v1.PersistentVolumeClaim, now: float) -> str:
    return "Terminating" if obj["metadata"].get("deletionTimestamp") else (obj.get("status") or {}).get("phase", "")


def _class_cell(obj: v1.PersistentVolume | v1.PersistentVolumeClaim, now: float) -> str:
    annotated = (obj["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
    return annotated if annotated is not None else (obj.get("spec") or {}).get("storageClassName", "")


def _claim_cell(claim: v1.ObjectReference) -> str:
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def _annotation_warnings(obj: v1.PersistentVolume | v1.PersistentVolumeClaim, *keys: str) -> list[str]:
    annotations = obj["metadata"].get("annotations") or {}
    return [f"metadata.annotations[{key}]: {_DEPRECATED_ANNOTATIONS[key]}" for key in keys if key in annotations]


def _if_bound(cell: Cell) -> Cell:
    return lambda obj, now: cell(obj, now) if (obj.get("spec") or {}).get("volumeName") else ""


# --- PersistentVolumeClaim --------------------------------------------------------------------------------------


class PersistentVolumeClaimStrategy(Strategy[v1.PersistentVolumeClaim]):
    has_status = True
    columns = (
        NAME,
        Column("Status", _phase_cell, description="The claim's phase."),
        Column("Volume", at("spec.volumeName"), description="The bound PersistentVolume."),
        Column("Capacity", _if_bound(at("status.capacity.storage", "0")), description="The size of the bound volume."),
        Column(
            "Access Modes",
            _if_bound(at("status.accessModes", (), _modes_cell)),
            description="The access modes of the bound volume.",
        ),
        Column("StorageClass", _class_cell, description="The name of the StorageClass."),
        _ATTRIBUTES_CLASS,
        AGE,
        _VOLUME_MODE,
    )

    @override
    def default(self, obj: v1.PersistentVolumeClaim) -> None:
        obj.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
        obj.setdefault("status", {}).setdefault("phase", "Pending")

    @override
    def prepare_for_create(self, obj: v1.PersistentVolumeClaim) -> None:
        obj["status"] = {"phase": "Pending"}
        _drop_cross_namespace_source(obj["spec"])
        normalize_data_sources(obj["spec"])

    @override
    def prepare_for_update(self, new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim) -> None:
        super().prepare_for_update(new, old)
        spec = new["spec"]
        if spec != old["spec"]:
            if "dataSourceRef" not in old["spec"]:
                _drop_cross_namespace_source(spec)
            if "dataSource" in spec and old["spec"].keys() & {"dataSource", "dataSourceRef"}:
                # A client that does not know dataSourceRef keeps the source, of whatever kind.
                spec.setdefault("dataSourceRef", as_reference(spec["dataSource"]))
            normalize_data_sources(spec)

    @override
    def rules(self, obj: v1.PersistentVolumeClaim) -> list[FieldError]:
        return validate_claim_spec(obj["spec"], "spec")

    @override
    def update_rules(self, new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim) -> list[FieldError]:
        """Validate an update of a PersistentVolumeClaim's spec, which is immutable with these exceptions:

        - ``volumeName`` and ``storageClassName`` may be set if they were unset.
        - Once the claim is bound, its storage request and ``volumeAttributesClassName`` may change.
        """
        spec = new["spec"].copy()
        old_spec = old["spec"].copy()
        if spec != old_spec:
            normalize_data_sources(old_spec)  # stored by <= 0.6.0: without this defaulting
        errors = _validate_class_annotation_update(new, old)
        if not old_spec.get("volumeName") and "volumeName" in spec:
            spec.pop("volumeName")
        annotated_class = (old["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
        if "storageClassName" not in old_spec and annotated_class in (None, spec.get("storageClassName")):
            spec.pop("storageClassName", None)

        size = _requested_storage(spec)
        old_size = _requested_storage(old_spec)
        status = old.get("status") or {}
        if status.get("phase") == "Bound" and size is not None:
            spec["resources"] = _with_storage(spec["resources"], old_size)
            spec.pop("volumeAttributesClassName", None)
            old_spec.pop("volumeAttributesClassName", None)

        if self.differs(spec, old_spec, "spec"):
            detail = (
                "spec is immutable after creation except resources.requests "
                "and volumeAttributesClassName for bound claims"
            )
            errors.append(forbidden_field("spec", f"{detail}\n{diff(old_spec, spec, 'spec')}"))
        if old_size and quantity.compare(size or "0", old_size) < 0:
            # A failed expansion may be reduced, down to the current capacity.
            capacity = (status.get("capacity") or {}).get("storage", "0")
            if quantity.compare(size or "0", capacity) <= 0:
                detail = "field can not be less than status.capacity"
                errors.append(forbidden_field("spec.resources.requests.storage", detail))
        errors += unchanged(new["spec"], old_spec, "", "volumeMode")
        return errors + _validate_attributes_class_update(new, old)

    @override
    def status_rules(self, new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim) -> list[FieldError]:
        return validate_claim_status(new.get("status") or {})

    @override
    def warnings(self, obj: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim | None = None) -> list[str]:
        return [*_annotation_warnings(obj, _CLASS_ANNOTATION), *claim_warnings(obj["spec"], "spec")]


def _drop_cross_namespace_source(spec: v1.PersistentVolumeClaimSpec) -> None:
    """Drop a ``dataSourceRef`` with a namespace, because the gate CrossNamespaceVolumeDataSource is off."""
    if (spec.get("dataSourceRef") or {}).get("namespace"):
        del spec["dataSourceRef"]


def _validate_attributes_class_update(new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim) -> list[FieldError]:
    """Reject the removal of a claim's VolumeAttributesClass once its volume has one."""
    name = new["spec"].get("volumeAttributesClassName")
    is_removed = not name and name != old["spec"].get("volumeAttributesClassName")
    if not is_removed or "currentVolumeAttributesClassName" not in (old.get("status") or {}):
        return []
    value = "nil" if name is None else "empty string"
    detail = f"update to {value} is forbidden when status.currentVolumeAttributesClassName is not nil"
    return [forbidden_field("spec.volumeAttributesClassName", detail)]


def _requested_storage(spec: v1.PersistentVolumeClaimSpec) -> str | None:
    return ((spec.get("resources") or {}).get("requests") or {}).get("storage")


def _validate_class_annotation_update(new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim) -> list[FieldError]:
    """Reject changes to the legacy storage class annotation, unless an equal ``storageClassName`` replaces it."""
    name = (new["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION, "")
    old_name = (old["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION, "")
    moved_to_spec = "storageClassName" not in old["spec"] and new["spec"].get("storageClassName") == old_name
    if name == old_name or (moved_to_spec and not name):
        return []
    return [invalid_value(f"metadata.annotations.{_CLASS_ANNOTATION}", name, IMMUTABLE)]


def _with_storage(resources: v1.VolumeResourceRequirements, amount: str | None) -> v1.VolumeResourceRequirements:
    requests = resources["requests"] | {"storage": amount}
    return {**resources, "requests": {name: value for name, value in requests.items() if value is not None}}


# --- PersistentVolume -------------------------------------------------------------------------------------------

#: In upstream's order, which is not that of a pod's volumes.
_VOLUME_SOURCES: Final = (
    "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "glusterfs", "flocker", "nfs", "rbd", "quobyte", "cephfs",
    "iscsi", "cinder", "fc", "flexVolume", "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume",
    "azureDisk", "scaleIO", "local", "storageos", "csi",
)  # fmt: skip
_MAX_ISCSI_INTERFACE = 64


def _validate_secret_namespace(source: v1.AzureFilePersistentVolumeSource, path: str) -> list[FieldError]:
    return [required(f"{path}.secretNamespace")] if source.get("secretNamespace") == "" else []


def _validate_iscsi_interface(volume: v1.PersistentVolume) -> list[FieldError]:
    """Validate the length of the interface name that an iSCSI volume with its own initiator gets."""
    source = volume["spec"].get("iscsi") or {}
    portal = source.get("targetPortal", "")
    if "initiatorName" not in source or len(f"{volume['metadata'].get('name', '')}:{portal}") <= _MAX_ISCSI_INTERFACE:
        return []
    detail = (
        f"Total length of <volume name>:<iscsi.targetPortal> must be under {_MAX_ISCSI_INTERFACE} characters if "
        "iscsi.initiatorName is specified."
    )
    return [invalid_value("spec.iscsi.targetportal", portal, detail)]


#: The rules that a PersistentVolume's source has beyond those of the same source in a pod.
_PERSISTENT_SOURCES = Table(
    Field("iscsi", rule=Table(Field("secretRef", rule=Table(Field("name", need=True))))),
    Field("azureFile", rule=_validate_secret_namespace),
    Field("glusterfs", rule=Table(Field("endpointsNamespace", form=names.dns1123_label))),
    *(
        Field(kind, rule=Table(Field("secretRef", rule=Table(Field("namespace", need=True)))))
        for kind in ("cinder", "storageos")
    ),
)
_NON_SOURCE_FIELDS: Final = (
    "capacity", "accessModes", "claimRef", "persistentVolumeReclaimPolicy", "storageClassName", "mountOptions",
    "volumeMode", "nodeAffinity", "volumeAttributesClassName",
)  # fmt: skip


def _validate_volume_source(spec: v1.PersistentVolumeSpec) -> list[FieldError]:
    kinds = [other for other in _VOLUME_SOURCES if other in spec]
    if not kinds:
        return [required("spec", "must specify a volume type")]
    kind = kinds[0]
    source = spec[kind]
    if kind == "csi":
        errors = _CSI(source, "spec.csi")
    elif kind == "local":
        path = source.get("path", "")
        errors = validate_no_backsteps(path, "spec.local.path") if path else [required("spec.local.path")]
        if "nodeAffinity" not in spec:
            errors.append(required("spec.nodeAffinity", "Local volume requires node affinity"))
    else:
        errors = validate_source(kind, source, "spec") + _PERSISTENT_SOURCES({kind: source}, "spec")
    return errors + [forbidden_field(f"spec.{other}", ONE_TYPE) for other in kinds[1:]]


_SECRET = Table(
    Field("name", need=True, form=names.dns1123_subdomain),
    Field("namespace", need=True, form=names.dns1123_label),
)
_CSI = Table(
    Field("driver", rule=validate_csi_driver_name, unset=""),
    Field("volumeHandle", need=True),
    *(
        Field(f"{verb}SecretRef", rule=_SECRET)
        for verb in ("controllerPublish", "controllerExpand", "nodePublish", "nodeExpand")
    ),
)


def _without_added_expand_secret(
    spec: v1.PersistentVolumeSpec, old_spec: v1.PersistentVolumeSpec
) -> v1.PersistentVolumeSpec:
    """Return the spec without a newly added ``controllerExpandSecretRef``, which may be set after creation."""
    field: Final = "controllerExpandSecretRef"
    if field not in (spec.get("csi") or {}) or "csi" not in old_spec or field in old_spec["csi"]:
        return spec
    return {**spec, "csi": meta.omit(spec["csi"], field)}


def _validate_attributes_class(spec: v1.PersistentVolumeSpec) -> list[FieldError]:
    if "volumeAttributesClassName" not in spec:
        return []
    errors = _ATTRIBUTES_CLASS_NAME(spec, "spec")
    if "csi" not in spec:
        errors.append(required("spec.csi", "has to be specified when using volumeAttributesClassName"))
    return errors


def _validate_node_affinity_update(
    affinity: v1.VolumeNodeAffinity | None, old_affinity: v1.VolumeNodeAffinity
) -> list[FieldError]:
    """Reject any change of a volume's node affinity but that of a beta label to its replacement."""
    expected = copy.deepcopy(old_affinity)
    for old, new in zip(_requirements(expected), _requirements(affinity or {}), strict=False):
        if REPLACEMENTS.get(old.get("key", "")) == new.get("key", ""):
            old["key"] = new["key"]
    if semantic_equal(affinity, expected, "core.v1.PersistentVolumeSpec", "nodeAffinity"):
        return []
    return [invalid_value("nodeAffinity", affinity, f"{IMMUTABLE}, except for updating from beta label to GA")]


def _requirements(affinity: v1.VolumeNodeAffinity) -> list[v1.NodeSelectorRequirement]:
    terms = (affinity.get("required") or {}).get("nodeSelectorTerms") or ()
    return [requirement for term in terms for requirement in term.get("matchExpressions") or ()]


_ATTRIBUTES_CLASS_NAME = Table(
    Field("volumeAttributesClassName", need="an empty string is disallowed", form=names.dns1123_subdomain)
)
_RECLAIM = Table(Field("persistentVolumeReclaimPolicy", choices=("Delete", "Recycle", "Retain")))


class PersistentVolumeStrategy(Strategy[v1.PersistentVolume]):
    has_status = True
    selectable = ("name",)
    field_complaint = None
    columns = (
        NAME,
        Column("Capacity", at("spec.capacity.storage", "0"), description="The size of the volume."),
        Column("Access Modes", at("spec.accessModes", (), _modes_cell), description="How the volume can be mounted."),
        Column(
            "Reclaim Policy",
            at("spec.persistentVolumeReclaimPolicy"),
            description="What happens to the volume after its claim is deleted.",
        ),
        Column("Status", _phase_cell, description="The volume's phase."),
        Column("Claim", at("spec.claimRef", {}, _claim_cell), description="The bound claim."),
        Column("StorageClass", _class_cell, description="The name of the StorageClass."),
        _ATTRIBUTES_CLASS,
        Column("Reason", at("status.reason"), description="A short code for a failure."),
        AGE,
        _VOLUME_MODE,
    )

    @override
    def default(self, obj: v1.PersistentVolume) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("persistentVolumeReclaimPolicy"):
            spec["persistentVolumeReclaimPolicy"] = "Retain"
        spec.setdefault("volumeMode", "Filesystem")
        if "hostPath" in spec:
            spec["hostPath"].setdefault("type", "")
        default_network_volume(spec)
        if amounts := spec.get("capacity"):
            round_resources(amounts)
        obj.setdefault("status", {}).setdefault("phase", "Pending")

    @override
    def prepare_for_create(self, obj: v1.PersistentVolume) -> None:
        obj["status"] = {"phase": "Pending", "lastPhaseTransitionTime": now_rfc3339()}

    @override
    def prepare_for_status_update(self, new: v1.PersistentVolume, old: v1.PersistentVolume) -> None:
        """Set ``lastPhaseTransitionTime`` when the phase changes, unless the client did."""
        super().prepare_for_status_update(new, old)
        status = new["status"]
        old_status = old["status"]
        field: Final = "lastPhaseTransitionTime"
        if status["phase"] != old_status["phase"] and status.get(field) in (None, old_status.get(field)):
            status[field] = now_rfc3339()
        elif field in old_status:
            status.setdefault(field, old_status[field])

    @override
    def warnings(self, obj: v1.PersistentVolume, old: v1.PersistentVolume | None = None) -> list[str]:
        spec = obj["spec"]
        warnings = _annotation_warnings(obj, _CLASS_ANNOTATION, _OPTIONS_ANNOTATION)
        if spec.get("persistentVolumeReclaimPolicy") == "Recycle":
            warnings.append(
                "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. "
                "Instead, the recommended approach is to use dynamic provisioning."
            )
        warnings += selector_warnings((spec.get("nodeAffinity") or {}).get("required"), "spec.nodeAffinity.required")
        return [*warnings, *plugin_warnings(spec, "spec")]

    @override
    def rules(self, obj: v1.PersistentVolume) -> list[FieldError]:
        spec = obj["spec"]
        errors = [] if spec.get("accessModes") else [required("spec.accessModes")]
        errors += validate_access_modes(spec.get("accessModes"), "spec.accessModes")
        capacity = spec.get("capacity") or {}
        if not capacity:
            errors.append(required("spec.capacity"))
        if set(capacity) != {"storage"}:
            errors.append(not_supported("spec.capacity", capacity or None, ("storage",)))

        for name, amount in capacity.items():
            if quantity.parse(amount).sign <= 0:
                errors.append(invalid_value(f"spec.capacity[{name}]", amount, "must be greater than zero"))
        errors += _RECLAIM(spec, "spec")
        if "nodeAffinity" in spec:
            if "required" in spec["nodeAffinity"]:
                errors += validate_node_selector(spec["nodeAffinity"]["required"], "spec.nodeAffinity.required")
            else:
                errors.append(required("spec.nodeAffinity.required", "must specify required node constraints"))
        errors += _validate_volume_source(spec) + _validate_iscsi_interface(obj)
        is_root = posixpath.normpath((spec.get("hostPath") or {}).get("path", "")) in ("/", "//")
        if is_root and spec["persistentVolumeReclaimPolicy"] == "Recycle":
            detail = "may not be 'recycle' for a hostPath mount of '/'"
            errors.append(forbidden_field("spec.persistentVolumeReclaimPolicy", detail))
        if class_name := spec.get("storageClassName"):
            for problem in names.dns1123_subdomain(class_name):
                errors.append(invalid_value("spec.storageClassName", class_name, problem))
        if spec.get("volumeMode", "Filesystem") not in VOLUME_MODES:
            errors.append(not_supported("spec.volumeMode", spec["volumeMode"], VOLUME_MODES))
        return errors + _validate_attributes_class(spec)

    @override
    def update_rules(self, new: v1.PersistentVolume, old: v1.PersistentVolume) -> list[FieldError]:
        spec = new["spec"]
        old_spec = copy.deepcopy(old["spec"])
        default_network_volume(old_spec)  # stored by <= 0.6.0: without these defaults
        errors: list[FieldError] = []
        source = meta.omit(_without_added_expand_secret(spec, old_spec), *_NON_SOURCE_FIELDS)
        old_source = meta.omit(old_spec, *_NON_SOURCE_FIELDS)
        if self.differs(source, old_source, "spec"):
            detail = f"spec.persistentvolumesource is immutable after creation\n{diff(old_source, source, 'spec')}"
            errors.append(forbidden_field("spec.persistentvolumesource", detail))
        errors += unchanged(spec, old_spec, "", "volumeMode")
        if "nodeAffinity" in old_spec:
            errors += _validate_node_affinity_update(spec.get("nodeAffinity"), old_spec["nodeAffinity"])
        if "volumeAttributesClassName" in old_spec and "volumeAttributesClassName" not in spec:
            detail = "update from non-nil value to nil is forbidden"
            errors.append(forbidden_field("spec.volumeAttributesClassName", detail))
        return errors

    @override
    def check_field_label(self, label: str) -> str:
        return "metadata.name" if label == "name" else super().check_field_label(label)


def validate_inline_volume(spec: v1.PersistentVolumeSpec, path: str) -> list[FieldError]:
    """Validate the volume's spec in a VolumeAttachment, which may have only some of its fields."""
    errors = [] if spec.get("accessModes") else [required("spec.accessModes")]
    errors += validate_access_modes(spec.get("accessModes"), "spec.accessModes")
    errors += _validate_volume_source(spec) + _validate_attributes_class(spec)
    if "csi" not in spec:
        errors.append(required("spec.csi", "has to be specified in the context of inline volumes"))
    unwanted: list[str] = [field for field in ("claimRef", "nodeAffinity") if field in spec]
    unwanted += [field for field in ("capacity", "storageClassName") if spec.get(field)]
    errors += [forbidden_field(f"spec.{f}", "may not be specified in the context of inline volumes") for f in unwanted]
    for field, only in (("persistentVolumeReclaimPolicy", "Retain"), ("volumeMode", "Filesystem")):
        if (spec.get(field) or only) != only:
            errors.append(forbidden_field(f"spec.{field}", f"may only be {only} in the context of inline volumes"))
    return [replace(error, field=path + error.field.removeprefix("spec")) for error in errors]
