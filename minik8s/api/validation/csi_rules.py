"""Validation of VolumeAttachments, CSIDrivers, CSINodes and CSIStorageCapacities. Upstream:
``pkg/apis/storage/validation``.
"""

from math import inf

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.objectmeta import IMMUTABLE, NON_NEGATIVE
from minik8s.api.validation.rules import Field, Table
from minik8s.api.validation.volumes import validate_csi_driver_name
from minik8s.apimachinery import names, quantity, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)
from minik8s.apimachinery.selectors import validate_label_selector

_MAX_METADATA = 256 * 1024
_MAX_MESSAGE = 1024
_MAX_NODE_ID = 256
_LIFECYCLES = ("Persistent", "Ephemeral")
_ONE_SOURCE = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"


# --- VolumeAttachment -------------------------------------------------------------------------------------------


def validate_attachment(obj: v1.VolumeAttachment) -> list[FieldError]:
    """Validate the spec and status of a VolumeAttachment."""
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}
    errors = [] if spec.get("attacher") else [required("spec.attacher")]
    source = spec.get("source") or {}
    if ("inlineVolumeSpec" in source) == ("persistentVolumeName" in source):
        make_error = forbidden_field if source else required
        errors.append(make_error("spec.source", _ONE_SOURCE))
    elif source.get("persistentVolumeName") == "":
        detail = "must specify non empty persistentVolumeName"
        errors.append(required("spec.source.persistentVolumeName", detail))

    node = spec.get("nodeName", "")
    errors += [invalid_value("spec.nodeName", node, problem) for problem in names.dns1123_subdomain(node)]
    metadata = status.get("attachmentMetadata") or {}
    if sum(len((k + v).encode()) for k, v in metadata.items()) > _MAX_METADATA:
        errors.append(too_long("status.attachmentMetadata", _MAX_METADATA))
    for field in ("attachError", "detachError"):
        if len((status.get(field) or {}).get("message", "").encode()) > _MAX_MESSAGE:
            # Upstream's message names a different limit from the one that it checks.
            errors.append(too_long(f"status.{field}.message", _MAX_METADATA))
        if (code := (status.get(field) or {}).get("errorCode", 0)) < 0:
            errors.append(invalid_value(f"status.{field}.errorCode", code, names.between(0, 2**31 - 1)))
    return errors


def validate_new_attachment(obj: v1.VolumeAttachment) -> list[FieldError]:
    """Apply the extra checks that storage/v1 has for new VolumeAttachments only."""
    spec = obj.get("spec") or {}
    errors = validate_csi_driver_name(spec.get("attacher", ""), "spec.attacher")
    volume = (spec.get("source") or {}).get("persistentVolumeName")
    if volume is not None:
        field_path = "spec.source.persistentVolumeName"
        errors += [invalid_value(field_path, volume, problem) for problem in names.dns1123_subdomain(volume)]
    return errors


# --- CSIDriver --------------------------------------------------------------------------------------------------


def _validate_tokens(tokens: list[v1.CSITokenRequest], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, is_duplicate in enumerate(repeated(token.get("audience", "") for token in tokens)):
        if is_duplicate:
            errors.append(duplicate(f"{path}[{i}].audience", tokens[i].get("audience", "")))
        else:
            errors += _TOKEN(tokens[i], f"{path}[{i}]")
    return errors


def _validate_tokens_in_secrets(spec: v1.CSIDriverSpec, path: str) -> list[FieldError]:
    enabled = spec.get("serviceAccountTokenInSecrets")
    if enabled is None or spec.get("tokenRequests"):
        return []
    detail = "serviceAccountTokenInSecrets is set but no tokenRequests are specified"
    return [invalid_value(f"{path}.serviceAccountTokenInSecrets", enabled, detail)]


def _validate_lifecycles(modes: list[str], path: str) -> list[FieldError]:
    """Validate ``volumeLifecycleModes``. As upstream, errors name the list rather than the entry."""
    return [not_supported(path, mode, _LIFECYCLES) for mode in modes if mode not in _LIFECYCLES]


_TOKEN = Table(
    Field("expirationSeconds", within=(600, inf), why="may not specify a duration less than 10 minutes"),
    Field("expirationSeconds", within=(-inf, 1 << 32), why="may not specify a duration larger than 2^32 seconds"),
)
validate_driver = Table(
    Field("fsGroupPolicy", choices=("File", "None", "ReadWriteOnceWithFSType")),
    Field("tokenRequests", rule=_validate_tokens),
    Field("volumeLifecycleModes", rule=_validate_lifecycles),
    Field("nodeAllocatableUpdatePeriodSeconds", within=(10, inf), why="must be greater than or equal to 10 seconds"),
    _validate_tokens_in_secrets,
)


def validate_driver_update(spec: v1.CSIDriverSpec, before: v1.CSIDriverSpec, path: str) -> list[FieldError]:
    # The misspelt first path is upstream's.
    reported_names = {"attachRequired": "attachedRequired", "volumeLifecycleModes": "volumeLifecycleModes"}
    return [
        invalid_value(f"{path}.{reported_name}", spec.get(field), IMMUTABLE)
        for field, reported_name in reported_names.items()
        if spec.get(field) != before.get(field)
    ]


# --- CSINode ----------------------------------------------------------------------------------------------------


def validate_csi_node(drivers: list[v1.CSINodeDriver], path: str) -> list[FieldError]:
    """Validate the driver entries of a CSINode."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, driver in enumerate(drivers):
        item_path = f"{path}[{i}]"
        name = driver.get("name", "")
        node_id = driver.get("nodeID", "")
        errors += validate_csi_driver_name(name, f"{item_path}.name")
        if not node_id:
            errors.append(required(f"{item_path}.nodeID"))
        if len(node_id.encode()) > _MAX_NODE_ID:
            errors.append(invalid_value(f"{item_path}.nodeID", node_id, f"must be {_MAX_NODE_ID} characters or less"))
        count = (driver.get("allocatable") or {}).get("count", 0)
        if count < 0:
            errors.append(invalid_value(f"{item_path}.allocatable.count", count, NON_NEGATIVE))
        if name in seen:
            errors.append(duplicate(f"{item_path}.name", name))
        seen.add(name)
        errors += _validate_topology_keys(driver.get("topologyKeys") or [], item_path)
    return errors


def _validate_topology_keys(keys: list[str], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for key, is_duplicate in zip(keys, repeated(keys), strict=True):
        if not key:
            errors.append(required(path))
        if is_duplicate:
            errors.append(duplicate(path, key))
        errors += [invalid_value(path, key, problem) for problem in names.qualified_name(key)]
    return errors


def validate_csi_node_update(
    drivers: list[v1.CSINodeDriver], before: list[v1.CSINodeDriver], path: str
) -> list[FieldError]:
    """Validate a CSINode update: drivers may be added and removed, but of an entry only ``allocatable`` may change."""
    stored = {driver.get("name"): driver | {"allocatable": None} for driver in before}
    return [
        invalid_value(path, driver, IMMUTABLE)
        for driver in drivers
        if driver.get("name") in stored
        and not semantic_equal(driver | {"allocatable": None}, stored[driver.get("name")], "storage.v1.CSINodeDriver")
    ]


# --- CSIStorageCapacity -----------------------------------------------------------------------------------------


validate_capacity = Table(
    Field("nodeTopology", rule=validate_label_selector),
    Field("storageClassName", form=names.dns1123_subdomain, unset=""),
    Field("capacity", form=lambda amount: [NON_NEGATIVE] if quantity.parse(amount).sign < 0 else []),
)


def validate_capacity_update(new: v1.CSIStorageCapacity, old: v1.CSIStorageCapacity) -> list[FieldError]:
    """Reject changes to a CSIStorageCapacity's topology and storage class."""
    return [
        invalid_value(field, new.get(field), IMMUTABLE)
        for field in ("nodeTopology", "storageClassName")
        if not semantic_equal(new.get(field), old.get(field), "storage.v1.CSIStorageCapacity", field)
    ]
