"""Validation of a pod's volumes, and of the volume sources that PersistentVolumes share with them."""

import posixpath
import re
from typing import Final

from minik8s.api.poddefaults import TOKEN_PROJECTION
from minik8s.api.validation.environment import validate_field_ref, validate_resource_field_ref
from minik8s.api.validation.pvc_rules import validate_claim_template
from minik8s.api.validation.rules import Field, Items, Rule, Table
from minik8s.api.validation.trust_projections import validate_pod_certificate, validate_trust_bundle
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    quote,
    required,
    too_long,
)

#: In upstream's order: if a volume has several sources, the first is validated and the others are rejected.
SOURCES = (
    "emptyDir", "hostPath", "gitRepo", "gcePersistentDisk", "awsElasticBlockStore", "secret", "nfs", "iscsi",
    "glusterfs", "flocker", "persistentVolumeClaim", "rbd", "cinder", "cephfs", "quobyte", "downwardAPI", "fc",
    "flexVolume", "configMap", "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume", "azureDisk",
    "storageos", "projected", "scaleIO", "csi", "ephemeral", "image",
)  # fmt: skip
_ORDER = {source: i for i, source in enumerate(SOURCES)}
#: Sources that upstream's errors name differently from the field; kept for clients that match on them.
_REPORTED_NAMES = {"gcePersistentDisk": "persistentDisk"}
_REPORTED_NAMES_IF_EXTRA = {"cephfs": "cephFS", "downwardAPI": "downwarAPI"}
_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_DOWNWARD_FIELDS = ("metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid")
_MIN_TOKEN_SECONDS = 600
_MAX_TOKEN_SECONDS = 2**32
_MAX_DRIVER_NAME = 63
_MAX_LUN = 255
_MAX_TENANT = 64
MODE_RANGE = "must be a number between 0 and 0777 (octal), both inclusive"
ONE_TYPE = "may not specify more than 1 volume type"
_NAME = Table(Field("name", need=True, form=names.dns1123_label))


_TRUST_FILES = {
    "clusterTrustBundle": ("path",),
    "podCertificate": ("credentialBundlePath", "keyPath", "certificateChainPath"),
}


def validate_volumes(
    volumes: list[v1.Volume], path: str, pod_name: str = ""
) -> tuple[dict[str, v1.Volume], list[FieldError]]:
    """Validate a pod's volumes. Return the valid ones by name, against which the containers' mounts are checked, and
    the list of errors.
    """
    by_name: dict[str, v1.Volume] = {}
    errors: list[FieldError] = []
    for i, volume in enumerate(volumes):
        item_path = f"{path}[{i}]"
        name = volume.get("name", "")
        volume_errors = _validate_volume_source(volume, item_path, pod_name) + _NAME(volume, item_path)
        if name in by_name:
            volume_errors.append(duplicate(f"{item_path}.name", name))
        if not volume_errors:
            by_name[name] = volume
        errors += volume_errors

    ephemeral_claims = {f"{pod_name}-{v.get('name', '')}" for v in volumes if "ephemeral" in v and pod_name}
    for i, volume in enumerate(volumes):
        claim = (volume.get("persistentVolumeClaim") or {}).get("claimName", "")
        if claim in ephemeral_claims:
            detail = "must not reference a PVC that gets created for an ephemeral volume"
            errors.append(invalid_value(f"{path}[{i}].persistentVolumeClaim.claimName", claim, detail))
    return by_name, errors


def _validate_volume_source(volume: v1.Volume, path: str, pod_name: str) -> list[FieldError]:
    """Validate that a volume has exactly one source, and the names that are derived from the volume's."""
    kinds = sorted(_ORDER.keys() & volume.keys(), key=_ORDER.__getitem__)
    if not kinds:
        return [required(path, "must specify a volume type")]
    kind, *extra_kinds = kinds
    errors = validate_source(kind, meta.untyped(volume)[kind], path)
    for extra in extra_kinds:
        errors.append(forbidden_field(f"{path}.{_REPORTED_NAMES_IF_EXTRA.get(extra, extra)}", ONE_TYPE))

    name = volume.get("name", "")
    if kind == "ephemeral" and pod_name and name:
        claim = f"{pod_name}-{name}"
        problems = names.dns1123_subdomain(claim)
        errors += [invalid_value(f"{path}.name", name, f"PVC name {quote(claim)}: {problem}") for problem in problems]
    portal = (volume.get("iscsi") or {}).get("targetPortal", "")
    if "initiatorName" in (volume.get("iscsi") or {}) and len(f"{name}:{portal}") > 64:
        detail = (
            "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is "
            "specified."
        )
        errors.append(invalid_value(f"{path}.name", name, detail))
    return errors


def validate_source(kind: str, source: object, path: str) -> list[FieldError]:
    """Validate one volume source; ``path`` is the path of the object that holds it."""
    rule = _RULES.get(kind)
    return rule(source, f"{path}.{_REPORTED_NAMES.get(kind, kind)}") if rule else []


# --- paths and modes --------------------------------------------------------------------------------------------


def has_backsteps(where: str) -> bool:
    return ".." in where.split("/")


def validate_local_path(where: str, path: str) -> list[FieldError]:
    """Validate ``where``, a path inside a volume: it must be relative and contain no ``..`` segment."""
    errors = validate_no_backsteps(where, path) if ".." in where else []
    if where.startswith("/"):
        errors.insert(0, invalid_value(path, where, "must be a relative path"))
    return errors


def validate_no_backsteps(where: str, path: str) -> list[FieldError]:
    return [invalid_value(path, where, "must not contain '..'")] if has_backsteps(where) else []


def _validate_unreserved_path(target: str, path: str) -> list[FieldError]:
    """Validate a path inside a volume that also must not start with ``..``, which the kubelet reserves."""
    errors = validate_local_path(target, path)
    if target.startswith("..") and not target.startswith("../"):
        errors.append(invalid_value(path, target, "must not start with '..'"))
    return errors


def _mode(field: str) -> Field:
    return Field(field, within=(0, 0o777), why=MODE_RANGE)


def _require(*fields: str) -> Table:
    return Table(*(Field(name, need=True) for name in fields))


# --- sources of configuration -----------------------------------------------------------------------------------


_FILE = Field("path", need=True, rule=_validate_unreserved_path)
_ITEMS = Items("items", rule=Table(Field("key", need=True), _FILE, _mode("mode")))


def _validate_downward_source(item: v1.DownwardAPIVolumeFile, path: str) -> list[FieldError]:
    if "fieldRef" in item:
        errors = validate_field_ref(item["fieldRef"], _DOWNWARD_FIELDS, f"{path}.fieldRef")
        if "resourceFieldRef" in item:
            detail = "fieldRef and resourceFieldRef can not be specified simultaneously"
            errors.append(invalid_value(path, "resource", detail))
        return errors
    if "resourceFieldRef" in item:
        return validate_resource_field_ref(item["resourceFieldRef"], f"{path}.resourceFieldRef", volume=True)
    return [required(path, "one of fieldRef and resourceFieldRef is required")]


_DOWNWARD_FILE = Table(_FILE, _validate_downward_source, _mode("mode"))


def _validate_downward_items(
    source: v1.DownwardAPIVolumeSource | v1.DownwardAPIProjection, path: str
) -> list[FieldError]:
    """Validate the items of a downward API source. As upstream, errors name the source rather than the item."""
    errors: list[FieldError] = []
    for item in source.get("items") or ():
        errors += _DOWNWARD_FILE(item, path)
    return errors


_PROJECTIONS: Final = (
    "secret",
    "configMap",
    "downwardAPI",
    "serviceAccountToken",
    "clusterTrustBundle",
    "podCertificate",
)
_NAMED_ITEMS = Table(Field("name", need=True), _ITEMS)
_PROJECTED: dict[str, Rule] = {
    "secret": _NAMED_ITEMS,
    "configMap": _NAMED_ITEMS,
    "downwardAPI": _validate_downward_items,
    "clusterTrustBundle": validate_trust_bundle,
    "podCertificate": validate_pod_certificate,
}


def _validate_projected(source: v1.ProjectedVolumeSource, path: str) -> list[FieldError]:
    """Validate the sources of a projected volume, whose files must have distinct paths."""
    if source == TOKEN_PROJECTION:
        return []
    errors = _DEFAULT_MODE(source, path)
    paths: set[str] = set()
    for i, projection in enumerate(source.get("sources") or []):
        item_path = f"{path}.sources[{i}]"
        kinds = [name for name in _PROJECTIONS if name in projection]
        for kind in kinds:
            details = projection[kind]
            if kind in _PROJECTED:
                errors += _PROJECTED[kind](details, f"{item_path}.{kind}")
            elif kind == "serviceAccountToken":
                errors += _validate_token(projection["serviceAccountToken"], f"{item_path}.{kind}", path)
            for field in _TRUST_FILES.get(kind, ()):
                file_path = details.get(field, "")
                errors += _validate_unreserved_path(file_path, f"{item_path}.{kind}.{field}") + _validate_unique_path(
                    file_path, None, paths, path
                )
            for item in details.get("items") or ():
                errors += _validate_unique_path(item.get("path", ""), details.get("name"), paths, path)
        if len(kinds) > 1:
            errors.append(forbidden_field(item_path, "may not specify more than 1 volume type per source"))
    return errors


_DEFAULT_MODE = Table(_mode("defaultMode"))


def _validate_unique_path(file_path: str, source_name: str | None, seen: set[str], path: str) -> list[FieldError]:
    """Reject a projected file whose path is in ``seen``, and otherwise add it."""
    if file_path in seen:
        return [invalid_value(path, file_path if source_name is None else source_name, "conflicting duplicate paths")]
    if file_path:
        seen.add(file_path)
    return []


def _validate_token(source: v1.ServiceAccountTokenProjection, path: str, volume_path: str) -> list[FieldError]:
    errors = []
    seconds = source.get("expirationSeconds", 0)
    if seconds < _MIN_TOKEN_SECONDS:
        detail = "may not specify a duration less than 10 minutes"
        errors.append(invalid_value(f"{path}.expirationSeconds", seconds, detail))
    elif seconds > _MAX_TOKEN_SECONDS:
        detail = "may not specify a duration larger than 2^32 seconds"
        errors.append(invalid_value(f"{path}.expirationSeconds", seconds, detail))
    file_path = source.get("path", "")
    return errors + (
        _validate_unreserved_path(file_path, f"{volume_path}.path") if file_path else [required(f"{volume_path}.path")]
    )


# --- storage ----------------------------------------------------------------------------------------------------


def _validate_host_path(source: v1.HostPathVolumeSource, path: str) -> list[FieldError]:
    target = source.get("path", "")
    if not target:
        return [required(f"{path}.path")]
    errors = validate_no_backsteps(target, f"{path}.path")
    if source.get("type", "") not in _HOST_PATH_TYPES:
        errors.append(not_supported(f"{path}.type", source["type"], _HOST_PATH_TYPES))
    return errors


def _validate_empty_dir(source: v1.EmptyDirVolumeSource, path: str) -> list[FieldError]:
    if str(source.get("sizeLimit", "0")).startswith("-"):
        return [forbidden_field(f"{path}.sizeLimit", "SizeLimit field must be a valid resource quantity")]
    return []


def _validate_nfs(source: v1.NFSVolumeSource, path: str) -> list[FieldError]:
    errors = [required(f"{path}.{field}") for field in ("server", "path") if not source.get(field)]
    if not posixpath.isabs(source.get("path", "")):
        errors.append(invalid_value(f"{path}.path", source.get("path", ""), "must be an absolute path"))
    return errors


def _validate_quobyte_registry(registry: str, path: str) -> list[FieldError]:
    if all(":" in address for address in registry.split(",")):
        return []
    return [invalid_value(path, registry, "must be a host:port pair or multiple pairs separated by commas")]


def _validate_quobyte_tenant(tenant: str, path: str) -> list[FieldError]:
    detail = f"must be a UUID and may not exceed a length of {_MAX_TENANT} characters"
    return [required(path, detail)] if len(tenant) > _MAX_TENANT else []


_ISCSI_NAMES = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([A-Za-z0-9\-.]+)(:[^,;*&$|\s]+)").fullmatch,
    "eui": re.compile(r"eui.[A-Za-z0-9]{16}").fullmatch,
    "naa": re.compile(r"naa.[A-Za-z0-9]{32}").fullmatch,
}


def _validate_initiator(source: v1.ISCSIVolumeSource, path: str) -> list[FieldError]:
    uses_chap = source.get("chapAuthDiscovery") or source.get("chapAuthSession")
    errors = [required(f"{path}.secretRef")] if uses_chap and "secretRef" not in source else []
    # The lower-case path is upstream's.
    return errors + (
        _validate_iscsi_name(source["initiatorName"], f"{path}.initiatorname") if "initiatorName" in source else []
    )


def _validate_iscsi_name(name: str, path: str) -> list[FieldError]:
    is_name = _ISCSI_NAMES.get(name[:3])
    if is_name is None:
        return [invalid_value(path, name, "must be valid format starting with iqn, eui, or naa")]
    return [] if is_name(name) else [invalid_value(path, name, "must be valid format")]


def _validate_fc(source: v1.FCVolumeSource, path: str) -> list[FieldError]:
    targets = source.get("targetWWNs") or []
    ids = source.get("wwids") or []
    lun = source.get("lun")
    errors = []
    if not targets and not ids:
        errors.append(required(f"{path}.targetWWNs", "must specify either targetWWNs or wwids, but not both"))
    if targets and ids:
        detail = "targetWWNs and wwids can not be specified simultaneously"
        errors.append(invalid_value(f"{path}.targetWWNs", targets, detail))
    if targets and lun is None:
        errors.append(required(f"{path}.lun", "lun is required if targetWWNs is specified"))
    elif targets and lun is not None and not 0 <= lun <= _MAX_LUN:
        errors.append(invalid_value(f"{path}.lun", lun, names.between(0, _MAX_LUN)))
    return errors


def _partitioned(field: str) -> Table:
    return Table(Field(field, need=True), Field("partition", within=(0, 255), why=names.between(1, 255)))


def _validate_flex(source: v1.FlexVolumeSource, path: str) -> list[FieldError]:
    errors = [] if source.get("driver") else [required(f"{path}.driver")]
    for key in source.get("options") or {}:
        domain = "." + key.partition("/")[0].lower()
        if domain.endswith((".kubernetes.io", ".k8s.io")):
            detail = "kubernetes.io and k8s.io namespaces are reserved"
            errors.append(invalid_value(f"{path}.options[{key}]", key, detail))
    return errors


def _validate_flocker(source: v1.FlockerVolumeSource, path: str) -> list[FieldError]:
    name = source.get("datasetName")
    uuid = source.get("datasetUUID")
    if not name and not uuid:
        return [required(path, "one of datasetName and datasetUUID is required")]
    errors = []
    if name and uuid:
        detail = "datasetName and datasetUUID can not be specified simultaneously"
        errors.append(invalid_value(path, "resource", detail))
    if name and "/" in name:
        errors.append(invalid_value(f"{path}.datasetName", name, "must not contain '/'"))
    return errors


def _validate_azure_disk(source: v1.AzureDiskVolumeSource, path: str) -> list[FieldError]:
    errors = _AZURE_DISK(source, path)
    kind = source.get("kind")
    uri = source.get("diskURI", "")
    if kind == "Managed" and not uri.startswith("/subscriptions/"):
        form = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
        errors.append(not_supported(f"{path}.diskURI", uri, (form,)))
    if kind not in (None, "Managed") and not uri.startswith("https://"):
        form = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
        errors.append(not_supported(f"{path}.diskURI", uri, (form,)))
    return errors


_AZURE_DISK = Table(
    Field("diskName", need=True),
    Field("diskURI", need=True),
    Field("cachingMode", choices=("None", "ReadOnly", "ReadWrite")),
    Field("kind", choices=("Dedicated", "Managed", "Shared")),
)


def validate_csi_driver_name(name: str, path: str) -> list[FieldError]:
    errors = [] if name else [required(path)]
    if len(name) > _MAX_DRIVER_NAME:
        errors.append(too_long(path, _MAX_DRIVER_NAME))
    return errors + [invalid_value(path, name, problem) for problem in names.dns1123_subdomain(name.lower())]


def _validate_csi(source: v1.CSIVolumeSource, path: str) -> list[FieldError]:
    errors = validate_csi_driver_name(source.get("driver", ""), f"{path}.driver")
    secret = source.get("nodePublishSecretRef")
    if secret is not None and not secret.get("name"):
        errors.append(required(f"{path}.nodePublishSecretRef.name"))
    elif secret is not None:
        for problem in names.dns1123_subdomain(secret["name"]):
            errors.append(invalid_value(f"{path}.name", secret["name"], problem))
    return errors


_SECRET_REF = Field("secretRef", rule=_require("name"))
_RULES: dict[str, Rule] = {
    "hostPath": _validate_host_path,
    "emptyDir": _validate_empty_dir,
    "gitRepo": Table(Field("repository", need=True), Field("directory", rule=validate_local_path)),
    "gcePersistentDisk": _partitioned("pdName"),
    "awsElasticBlockStore": _partitioned("volumeID"),
    "secret": Table(Field("secretName", need=True), _mode("defaultMode"), _ITEMS),
    "configMap": Table(Field("name", need=True), _mode("defaultMode"), _ITEMS),
    "downwardAPI": Table(_mode("defaultMode"), _validate_downward_items),
    "persistentVolumeClaim": _require("claimName"),
    "projected": _validate_projected,
    "nfs": _validate_nfs,
    "iscsi": Table(
        Field("targetPortal", need=True),
        Field("iqn", need=True, rule=_validate_iscsi_name),
        Field("lun", within=(0, _MAX_LUN), why=names.between(0, _MAX_LUN)),
        _validate_initiator,
    ),
    "fc": _validate_fc,
    "glusterfs": _require("endpoints", "path"),
    "flocker": _validate_flocker,
    "rbd": _require("monitors", "image"),
    "cinder": Table(Field("volumeID", need=True), _SECRET_REF),
    "cephfs": _require("monitors"),
    "quobyte": Table(
        Field("registry", need=True, rule=_validate_quobyte_registry),
        Field("tenant", rule=_validate_quobyte_tenant),
        Field("volume", need=True),
    ),
    "flexVolume": _validate_flex,
    "azureFile": _require("secretName", "shareName"),
    "azureDisk": _validate_azure_disk,
    "vsphereVolume": _require("volumePath"),
    "photonPersistentDisk": _require("pdID"),
    "portworxVolume": _require("volumeID"),
    "scaleIO": _require("gateway", "system", "volumeName"),
    "storageos": Table(
        Field("volumeName", need=True, form=names.dns1123_label),
        Field("volumeNamespace", form=names.dns1123_label),
        _SECRET_REF,
    ),
    "csi": _validate_csi,
    "ephemeral": Table(Field("volumeClaimTemplate", need=True, rule=validate_claim_template)),
    "image": Table(Field("pullPolicy", need=True, choices=("Always", "IfNotPresent", "Never"))),
}
