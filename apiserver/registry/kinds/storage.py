"""The strategies of PersistentVolumes, their claims, StorageClasses, VolumeAttachments and the CSI kinds."""

from collections.abc import Sequence

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)
from minik8s.apimachinery.meta import Object, now_rfc3339
from minik8s.apimachinery.poddefaults import round_resources
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.kinds._diff import diff
from minik8s.apiserver.registry.kinds.csi_rules import (
    validate_attachment,
    validate_capacity,
    validate_capacity_update,
    validate_csi_node,
    validate_csi_node_update,
    validate_driver,
    validate_driver_update,
    validate_new_attachment,
)
from minik8s.apiserver.registry.kinds.pvc_rules import (
    VOLUME_MODES,
    normalize_data_sources,
    validate_access_modes,
    validate_claim_spec,
)
from minik8s.apiserver.registry.kinds.scheduling_rules import validate_node_selector
from minik8s.apiserver.registry.kinds.storage_class_rules import validate_parameters, validate_topologies
from minik8s.apiserver.registry.kinds.volumes import ONE_TYPE, SOURCES, csi_driver_name, no_backsteps, validate_source
from minik8s.apiserver.registry.objectmeta import IMMUTABLE, keep_for_status
from minik8s.apiserver.registry.rules import Field, Table, unchanged
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_SHORT_MODES = (
    ("ReadWriteOnce", "RWO"),
    ("ReadOnlyMany", "ROX"),
    ("ReadWriteMany", "RWX"),
    ("ReadWriteOncePod", "RWOP"),
)
_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_DEFAULT_CLASS = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")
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


def _phase(obj: Object, now: float) -> str:
    return "Terminating" if obj["metadata"].get("deletionTimestamp") else (obj.get("status") or {}).get("phase", "")


def _class(obj: Object, now: float) -> str:
    annotated = (obj["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION)
    return annotated if annotated is not None else (obj.get("spec") or {}).get("storageClassName", "")


def _claim(claim: Object) -> str:
    return f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else ""


def _if_bound(cell: Cell) -> Cell:
    return lambda obj, now: cell(obj, now) if (obj.get("spec") or {}).get("volumeName") else ""


# --- PersistentVolumeClaim --------------------------------------------------------------------------------------


class PersistentVolumeClaimStrategy(Strategy):
    has_status = True
    columns = (
        NAME,
        Column("Status", _phase, description="The claim's phase."),
        Column("Volume", at("spec.volumeName"), description="The bound PersistentVolume."),
        Column("Capacity", _if_bound(at("status.capacity.storage", "0")), description="The size of the bound volume."),
        Column("Access Modes", _if_bound(at("status.accessModes", (), _modes_cell)),
               description="The access modes of the bound volume."),
        Column("StorageClass", _class, description="The name of the StorageClass."),
        _ATTRIBUTES_CLASS,
        AGE,
        _VOLUME_MODE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        obj.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
        obj.setdefault("status", {}).setdefault("phase", "Pending")

    def prepare_for_create(self, obj: Object) -> None:
        obj["status"] = {"phase": "Pending"}
        normalize_data_sources(obj["spec"])

    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        spec = new["spec"]
        if spec != old["spec"]:
            if "dataSource" in spec and old["spec"].keys() & {"dataSource", "dataSourceRef"}:
                # A client that does not know dataSourceRef keeps the source, of whatever kind.
                spec.setdefault("dataSourceRef", dict(spec["dataSource"]))
            normalize_data_sources(spec)

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_claim_spec(obj["spec"], "spec")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        """Validate an update of a PersistentVolumeClaim's spec, which is immutable with these exceptions:

        - ``volumeName`` and ``storageClassName`` may be set if they were unset.
        - Once the claim is bound, its storage request and ``volumeAttributesClassName`` may change.
        """
        spec = dict(new["spec"])
        before = dict(old["spec"])
        if spec != before:
            normalize_data_sources(before)  # an older server may have stored it without this defaulting
        found = _class_annotation_is_kept(new, old)
        if not before.get("volumeName") and "volumeName" in spec:
            spec.pop("volumeName")
        if "storageClassName" not in before:
            spec.pop("storageClassName", None)
        wanted = _storage(spec)
        had = _storage(before)
        status = old.get("status") or {}
        if status.get("phase") == "Bound" and wanted is not None:
            spec["resources"] = _with_storage(spec["resources"], had)
            for each in (spec, before):
                each.pop("volumeAttributesClassName", None)
        if spec != before:
            detail = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
            found.append(forbidden_field("spec", f"{detail}\n{diff(before, spec, 'spec')}"))
        if had and quantity.compare(wanted or "0", had) < 0:
            # A failed expansion may be reduced, down to the current capacity.
            there = (status.get("capacity") or {}).get("storage", "0")
            if quantity.compare(wanted or "0", there) <= 0:
                detail = "field can not be less than status.capacity"
                found.append(forbidden_field("spec.resources.requests.storage", detail))
        return found + unchanged(new["spec"], before, "", "volumeMode")


def _storage(spec: Object) -> str | None:
    return ((spec.get("resources") or {}).get("requests") or {}).get("storage")


def _class_annotation_is_kept(new: Object, old: Object) -> list[FieldError]:
    """Reject changes to the legacy storage class annotation, except its replacement by an equal ``storageClassName``."""
    now, before = ((o["metadata"].get("annotations") or {}).get(_CLASS_ANNOTATION, "") for o in (new, old))
    moved = before and "storageClassName" not in old["spec"] and new["spec"].get("storageClassName") == before
    if now == before or (moved and not now):
        return []
    return [invalid_value(f"metadata.annotations.{_CLASS_ANNOTATION}", now, IMMUTABLE)]


def _with_storage(resources: Object, amount: str | None) -> Object:
    return {**resources, "requests": {**resources["requests"], "storage": amount}}


# --- PersistentVolume -------------------------------------------------------------------------------------------

_VOLUME_SOURCES = (*SOURCES, "local")
_BOOKKEEPING = frozenset(
    (
        "capacity", "accessModes", "claimRef", "persistentVolumeReclaimPolicy", "storageClassName", "mountOptions",
        "volumeMode", "nodeAffinity", "volumeAttributesClassName",
    )
)  # fmt: skip


def _volume_source(spec: Object) -> list[FieldError]:
    given = [s for s in _VOLUME_SOURCES if s in spec]
    if not given:
        return [required("spec", "must specify a volume type")]
    kind = given[0]
    source = spec[given[0]]
    if kind == "csi":
        found = _CSI(source, "spec.csi")
    elif kind == "local":
        path = source.get("path", "")
        found = no_backsteps(path, "spec.local.path") if path else [required("spec.local.path")]
        if "nodeAffinity" not in spec:
            found.append(required("spec.nodeAffinity", "Local volume requires node affinity"))
    else:
        found = validate_source(kind, source, "spec")
    return found + [forbidden_field(f"spec.{s}", ONE_TYPE) for s in given[1:]]


_SECRET = Table(
    Field("name", need=True, form=names.dns1123_subdomain),
    Field("namespace", need=True, form=names.dns1123_label),
)
_CSI = Table(
    Field("driver", rule=csi_driver_name, unset=""),
    Field("volumeHandle", need=True),
    *(
        Field(f"{verb}SecretRef", rule=_SECRET)
        for verb in ("controllerPublish", "controllerExpand", "nodePublish", "nodeExpand")
    ),
)


def _without_late_secret(spec: Object, before: Object) -> Object:
    """Return the spec without a newly added ``controllerExpandSecretRef``, which may be set after creation."""
    field = "controllerExpandSecretRef"
    if field not in (spec.get("csi") or {}) or "csi" not in before or field in before["csi"]:
        return spec
    return {**spec, "csi": {k: v for k, v in spec["csi"].items() if k != field}}


_RECLAIM = Table(Field("persistentVolumeReclaimPolicy", choices=("Delete", "Recycle", "Retain")))


class PersistentVolumeStrategy(Strategy):
    has_status = True
    selectable = ("name",)
    field_complaint = None
    columns = (
        NAME,
        Column("Capacity", at("spec.capacity.storage", "0"), description="The size of the volume."),
        Column("Access Modes", at("spec.accessModes", (), _modes_cell), description="How the volume can be mounted."),
        Column("Reclaim Policy", at("spec.persistentVolumeReclaimPolicy"),
               description="What happens to the volume after its claim is deleted."),
        Column("Status", _phase, description="The volume's phase."),
        Column("Claim", at("spec.claimRef", {}, _claim), description="The bound claim."),
        Column("StorageClass", _class, description="The name of the StorageClass."),
        _ATTRIBUTES_CLASS,
        Column("Reason", at("status.reason"), description="A short code for a failure."),
        AGE,
        _VOLUME_MODE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("persistentVolumeReclaimPolicy"):
            spec["persistentVolumeReclaimPolicy"] = "Retain"
        spec.setdefault("volumeMode", "Filesystem")
        if "hostPath" in spec:
            spec["hostPath"].setdefault("type", "")
        if amounts := spec.get("capacity"):
            round_resources(amounts)
        obj.setdefault("status", {}).setdefault("phase", "Pending")

    def prepare_for_create(self, obj: Object) -> None:
        obj["status"] = {"phase": "Pending", "lastPhaseTransitionTime": now_rfc3339()}

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Set ``lastPhaseTransitionTime`` when the phase changes, unless the client did."""
        super().prepare_for_status_update(new, old)
        status = new["status"]
        before = old["status"]
        field = "lastPhaseTransitionTime"
        if status["phase"] != before["phase"] and status.get(field) in (None, before.get(field)):
            status[field] = now_rfc3339()
        elif field in before:
            status.setdefault(field, before[field])

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        field = "persistentVolumeReclaimPolicy"
        why = "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning."
        return [f"spec.{field}: {why}"] if obj["spec"].get(field) == "Recycle" else []

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found = [] if spec.get("accessModes") else [required("spec.accessModes")]
        found += validate_access_modes(spec.get("accessModes"), "spec.accessModes")
        capacity = spec.get("capacity") or {}
        if not capacity:
            found.append(required("spec.capacity"))
        if set(capacity) != {"storage"}:
            found.append(not_supported("spec.capacity", capacity or None, ("storage",)))
        for name, amount in capacity.items():
            if quantity.parse(amount).sign <= 0:
                found.append(invalid_value(f"spec.capacity[{name}]", amount, "must be greater than zero"))
        found += _RECLAIM(spec, "spec")
        if "nodeAffinity" in spec:
            if "required" in spec["nodeAffinity"]:
                found += validate_node_selector(spec["nodeAffinity"]["required"], "spec.nodeAffinity.required")
            else:
                found.append(required("spec.nodeAffinity.required", "must specify required node constraints"))
        found += _volume_source(spec)
        if (spec.get("hostPath") or {}).get("path") == "/" and spec["persistentVolumeReclaimPolicy"] == "Recycle":
            detail = "may not be 'recycle' for a hostPath mount of '/'"
            found.append(forbidden_field("spec.persistentVolumeReclaimPolicy", detail))
        if name := spec.get("storageClassName"):
            found += [invalid_value("spec.storageClassName", name, p) for p in names.dns1123_subdomain(name)]
        if spec.get("volumeMode", "Filesystem") not in VOLUME_MODES:
            found.append(not_supported("spec.volumeMode", spec["volumeMode"], VOLUME_MODES))
        return found

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        spec = new["spec"]
        before = old["spec"]
        found: list[FieldError] = []
        sources = (spec.keys() | before.keys()) - _BOOKKEEPING
        now, then = ({f: s[f] for f in sources if f in s} for s in (_without_late_secret(spec, before), before))
        if now != then:
            detail = f"spec.persistentvolumesource is immutable after creation\n{diff(then, now, 'spec')}"
            found.append(forbidden_field("spec.persistentvolumesource", detail))
        fields = ("volumeMode", "nodeAffinity") if "nodeAffinity" in before else ("volumeMode",)
        return found + unchanged(spec, before, "", *fields)

    def check_field_label(self, label: str) -> str:
        return "metadata.name" if label == "name" else super().check_field_label(label)


# --- StorageClass and friends -----------------------------------------------------------------------------------


def _provisioner(name: str) -> list[str]:
    return names.qualified_name(name.lower())


def _marked_name(obj: Object, now: float) -> str:
    annotations = obj["metadata"].get("annotations") or {}
    return obj["metadata"].get("name", "") + (
        " (default)" if any(annotations.get(a) == "true" for a in _DEFAULT_CLASS) else ""
    )


class StorageClassStrategy(Strategy):
    table = Table(
        Field("provisioner", need=True, form=_provisioner),
        Field("parameters", rule=validate_parameters),
        Field("reclaimPolicy", choices=("Delete", "Retain")),
        Field("volumeBindingMode", choices=("Immediate", "WaitForFirstConsumer")),
        Field("allowedTopologies", rule=validate_topologies),
    )
    columns = (
        NAME._replace(cell=_marked_name),
        Column("Provisioner", at("provisioner"), description="The provisioner that creates volumes."),
        Column("ReclaimPolicy", lambda obj, now: obj.get("reclaimPolicy", "Delete"),
               description="The reclaim policy of new volumes."),
        Column("VolumeBindingMode", lambda obj, now: obj.get("volumeBindingMode", "Immediate"),
               description="Whether binding waits for a pod."),
        Column("AllowVolumeExpansion", at("allowVolumeExpansion", False), description="Whether claims can grow."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        obj.setdefault("reclaimPolicy", "Delete")
        obj.setdefault("volumeBindingMode", "Immediate")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        found = [
            forbidden_field(f, f"updates to {f} are forbidden.")
            for f in ("parameters", "provisioner", "reclaimPolicy")
            if new.get(f) != old.get(f)
        ]
        return found + unchanged(new, old, "", "volumeBindingMode")


class VolumeAttributesClassStrategy(Strategy):
    table = Table(
        Field("driverName", need=True, form=_provisioner),
        Field("parameters", need="must contain at least one key/value pair", rule=validate_parameters),
    )
    columns = (
        NAME,
        Column("DriverName", at("driverName"), description="The CSI driver that applies the attributes."),
        AGE,
    )  # fmt: skip

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        changed = (f for f in ("driverName", "parameters") if new.get(f) != old.get(f))
        return [forbidden_field(f, f"updates to {f} are forbidden.") for f in changed]


class VolumeAttachmentStrategy(Strategy):
    allow_unconditional_update = False
    has_status = True
    columns = (
        NAME,
        Column("Attacher", at("spec.attacher"), description="The driver that attaches the volume."),
        Column("PV", at("spec.source.persistentVolumeName"), description="The PersistentVolume to attach."),
        Column("Node", at("spec.nodeName"), description="The node to attach it to."),
        Column("Attached", at("status.attached", False), "boolean", description="Whether the volume is attached."),
        AGE,
    )  # fmt: skip

    def prepare_for_create(self, obj: Object) -> None:
        obj["status"] = {"attached": False}

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        keep_for_status(new["metadata"], old["metadata"])

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + validate_new_attachment(obj)

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_attachment(obj)

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return unchanged(new, old, "", "spec")

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return validate_attachment(new)


def _audiences(tokens: Sequence[Object]) -> str:
    return ",".join(t.get("audience", "") for t in tokens) or "<unset>"


class CSIDriverStrategy(Strategy):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("AttachRequired", at("spec", {}, lambda spec: spec.get("attachRequired", True)), "boolean",
               description="Whether volumes are attached before mounting."),
        Column("PodInfoOnMount", at("spec.podInfoOnMount", False), "boolean",
               description="Whether the driver gets pod details when mounting."),
        Column("StorageCapacity", at("spec.storageCapacity", False), "boolean",
               description="Whether the scheduler considers the driver's capacity."),
        Column("TokenRequests", at("spec.tokenRequests", (), _audiences), description="The audiences of the tokens passed to the driver."),
        Column("RequiresRepublish", at("spec.requiresRepublish", False), "boolean",
               description="Whether mounted volumes are published again periodically."),
        Column("Modes", at("spec.volumeLifecycleModes", ("<none>",), ",".join), description="The supported volume lifecycles."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("attachRequired", True)
        for field in (
            "podInfoOnMount",
            "storageCapacity",
            "requiresRepublish",
            "seLinuxMount",
            "preventPodSchedulingIfMissing",
        ):
            spec.setdefault(field, False)
        if not spec.get("volumeLifecycleModes"):
            spec["volumeLifecycleModes"] = ["Persistent"]
        spec.setdefault("fsGroupPolicy", "ReadWriteOnceWithFSType")

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Increment the generation when the spec changes. As upstream, a new CSIDriver has none."""
        if new["spec"] != old["spec"]:
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_driver(obj["spec"], "spec")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return validate_driver_update(new["spec"], old["spec"], "spec")


class CSINodeStrategy(Strategy):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("Drivers", at("spec.drivers", (), len), "integer", description="The number of CSI drivers on the node."),
        AGE,
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_csi_node((obj.get("spec") or {}).get("drivers") or [], "spec.drivers")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        drivers, before = ((o.get("spec") or {}).get("drivers") or [] for o in (new, old))
        return validate_csi_node_update(drivers, before, "spec.drivers")


class StorageCapacityStrategy(Strategy):
    allow_unconditional_update = False
    columns = (
        NAME,
        Column("StorageClassName", at("storageClassName"), description="The StorageClass that the capacity is for."),
        Column("Capacity", at("capacity"), description="The free capacity."),
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_capacity(obj)

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return validate_capacity_update(new, old)
