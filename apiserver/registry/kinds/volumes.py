"""Validation of a pod's volumes, and of the volume sources that PersistentVolumes share with them."""

import posixpath
import re

from minik8s.apimachinery import names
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
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.environment import validate_field_ref, validate_resource_field_ref
from minik8s.apiserver.registry.kinds.pvc_rules import validate_claim_template
from minik8s.apiserver.registry.kinds.trust_projections import (
    TRUST_FILES,
    validate_pod_certificate,
    validate_trust_bundle,
)
from minik8s.apiserver.registry.rules import Field, Items, Rule, Table

#: In upstream's order: if a volume has several sources, the first is validated and the others are rejected.
SOURCES = (
    "emptyDir", "hostPath", "gitRepo", "gcePersistentDisk", "awsElasticBlockStore", "secret", "nfs", "iscsi", "glusterfs",
    "flocker", "persistentVolumeClaim", "rbd", "cinder", "cephfs", "quobyte", "downwardAPI", "fc", "flexVolume", "configMap",
    "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume", "azureDisk", "storageos", "projected", "scaleIO",
    "csi", "ephemeral", "image",
)  # fmt: skip
_ORDER = {source: i for i, source in enumerate(SOURCES)}
#: Sources that upstream's errors name differently from the field; kept for clients that match on them.
_SHOWN = {"gcePersistentDisk": "persistentDisk"}
_SHOWN_TWICE = {"cephfs": "cephFS", "downwardAPI": "downwarAPI"}
_HOST_PATH_TYPES = ("", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket")
_FIELDS = ("metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid")
MODE_RANGE = "must be a number between 0 and 0777 (octal), both inclusive"
ONE_TYPE = "may not specify more than 1 volume type"


def validate_volumes(
    volumes: list[Object], path: str, pod_name: str = ""
) -> tuple[dict[str, Object], list[FieldError]]:
    """Validate a pod's volumes. Return the volumes by name, against which the containers' mounts are checked, and the
    list of errors.
    """
    by_name: dict[str, Object] = {}
    found: list[FieldError] = []
    for i, volume in enumerate(volumes):
        where = f"{path}[{i}]"
        name = volume.get("name", "")
        wrong = _source(volume, where, pod_name)
        if not name:
            wrong.append(required(f"{where}.name"))
        else:
            wrong += [invalid_value(f"{where}.name", name, p) for p in names.dns1123_label(name)]
        if name in by_name:
            wrong.append(duplicate(f"{where}.name", name))
        found += wrong
        by_name.setdefault(name, volume)
    owned = {f"{pod_name}-{v.get('name', '')}" for v in volumes if "ephemeral" in v and pod_name}
    for i, volume in enumerate(volumes):
        claim = (volume.get("persistentVolumeClaim") or {}).get("claimName", "")
        if claim in owned:
            detail = "must not reference a PVC that gets created for an ephemeral volume"
            found.append(invalid_value(f"{path}[{i}].persistentVolumeClaim.claimName", claim, detail))
    return by_name, found


def _source(volume: Object, path: str, pod_name: str) -> list[FieldError]:
    given = sorted(_ORDER.keys() & volume.keys(), key=_ORDER.__getitem__)
    if not given:
        return [required(path, "must specify a volume type")]
    found = validate_source(given[0], volume[given[0]], path)
    found += [forbidden_field(f"{path}.{_SHOWN_TWICE.get(s, s)}", ONE_TYPE) for s in given[1:]]
    name = volume.get("name", "")
    if given[0] == "ephemeral" and pod_name and name:
        claim = f"{pod_name}-{name}"
        problems = names.dns1123_subdomain(claim)
        found += [invalid_value(f"{path}.name", name, f"PVC name {quote(claim)}: {p}") for p in problems]
    portal = (volume.get("iscsi") or {}).get("targetPortal", "")
    if "initiatorName" in (volume.get("iscsi") or {}) and len(f"{name}:{portal}") > 64:
        detail = (
            "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is "
            "specified."
        )
        found.append(invalid_value(f"{path}.name", name, detail))
    return found


def validate_source(kind: str, source: Object, path: str) -> list[FieldError]:
    """Validate one volume source; ``path`` is the path of the object that holds it."""
    rule = _RULES.get(kind)
    return rule(source, f"{path}.{_SHOWN.get(kind, kind)}") if rule else []


# --- paths and modes --------------------------------------------------------------------------------------------


def has_backsteps(where: str) -> bool:
    return ".." in where.split("/")


def local_path(where: str, path: str) -> list[FieldError]:
    """Validate a path inside a volume: it must be relative and contain no ``..`` segment."""
    found = no_backsteps(where, path) if ".." in where else []
    if where.startswith("/"):
        found.insert(0, invalid_value(path, where, "must be a relative path"))
    return found


def no_backsteps(where: str, path: str) -> list[FieldError]:
    return [invalid_value(path, where, "must not contain '..'")] if has_backsteps(where) else []


def _free_path(where: str, path: str) -> list[FieldError]:
    """Validate a path inside a volume that also must not start with ``..``, which the kubelet reserves."""
    found = local_path(where, path)
    if where.startswith("..") and not where.startswith("../"):
        found.append(invalid_value(path, where, "must not start with '..'"))
    return found


def _mode(field: str) -> Field:
    return Field(field, within=(0, 0o777), why=MODE_RANGE)


def _require(*fields: str) -> Table:
    return Table(*(Field(name, need=True) for name in fields))


# --- sources of configuration -----------------------------------------------------------------------------------


_FILE = Field("path", need=True, rule=_free_path)
_ITEMS = Items("items", rule=Table(Field("key", need=True), _FILE, _mode("mode")))


def _downward_source(item: Object, path: str) -> list[FieldError]:
    if "fieldRef" in item:
        found = validate_field_ref(item["fieldRef"], _FIELDS, f"{path}.fieldRef")
        if "resourceFieldRef" in item:
            detail = "fieldRef and resourceFieldRef can not be specified simultaneously"
            found.append(invalid_value(path, "resource", detail))
        return found
    if "resourceFieldRef" in item:
        return validate_resource_field_ref(item["resourceFieldRef"], f"{path}.resourceFieldRef", volume=True)
    return [required(path, "one of fieldRef and resourceFieldRef is required")]


_DOWNWARD_FILE = Table(_FILE, _downward_source, _mode("mode"))


def _downward(source: Object, path: str) -> list[FieldError]:
    """Validate the items of a downward API source. As upstream, errors name the source rather than the item."""
    return [error for item in source.get("items") or () for error in _DOWNWARD_FILE(item, path)]


_PROJECTIONS = ("secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle", "podCertificate")
_NAMED_ITEMS = Table(Field("name", need=True), _ITEMS)
_PROJECTED: dict[str, Rule] = {
    "secret": _NAMED_ITEMS,
    "configMap": _NAMED_ITEMS,
    "downwardAPI": _downward,
    "clusterTrustBundle": validate_trust_bundle,
    "podCertificate": validate_pod_certificate,
}


def _projected(source: Object, path: str) -> list[FieldError]:
    found = _DEFAULT_MODE(source, path)
    paths: set[str] = set()
    for i, projection in enumerate(source.get("sources") or []):
        where = f"{path}.sources[{i}]"
        given = [p for p in _PROJECTIONS if p in projection]
        for kind in given:
            inner = projection[kind]
            if kind in _PROJECTED:
                found += _PROJECTED[kind](inner, f"{where}.{kind}")
            elif kind == "serviceAccountToken":
                found += _token(inner, f"{where}.{kind}", path)
            for field in TRUST_FILES.get(kind, ()):
                at = inner.get(field, "")
                found += _free_path(at, f"{where}.{kind}.{field}") + _path_is_new(at, None, paths, path)
            for item in inner.get("items") or ():
                found += _path_is_new(item.get("path", ""), inner.get("name"), paths, path)
        if len(given) > 1:
            found.append(forbidden_field(where, "may not specify more than 1 volume type per source"))
    return found


_DEFAULT_MODE = Table(_mode("defaultMode"))


def _path_is_new(at: str, holder: str | None, paths: set[str], path: str) -> list[FieldError]:
    if not at:
        return []
    taken = at in paths
    paths.add(at)
    return [invalid_value(path, at if holder is None else holder, "conflicting duplicate paths")] if taken else []


def _token(source: Object, path: str, volume: str) -> list[FieldError]:
    found = []
    seconds = source.get("expirationSeconds", 0)
    if seconds < 600:
        detail = "may not specify a duration less than 10 minutes"
        found.append(invalid_value(f"{path}.expirationSeconds", seconds, detail))
    elif seconds > 1 << 32:
        detail = "may not specify a duration larger than 2^32 seconds"
        found.append(invalid_value(f"{path}.expirationSeconds", seconds, detail))
    at = source.get("path", "")
    return found + (_free_path(at, f"{volume}.path") if at else [required(f"{volume}.path")])


# --- storage ----------------------------------------------------------------------------------------------------


def _host_path(source: Object, path: str) -> list[FieldError]:
    where = source.get("path", "")
    if not where:
        return [required(f"{path}.path")]
    found = no_backsteps(where, f"{path}.path")
    if source.get("type", "") not in _HOST_PATH_TYPES:
        found.append(not_supported(f"{path}.type", source["type"], _HOST_PATH_TYPES))
    return found


def _empty_dir(source: Object, path: str) -> list[FieldError]:
    if str(source.get("sizeLimit", "0")).startswith("-"):
        return [forbidden_field(f"{path}.sizeLimit", "SizeLimit field must be a valid resource quantity")]
    return []


def _nfs(source: Object, path: str) -> list[FieldError]:
    found = [required(f"{path}.{f}") for f in ("server", "path") if not source.get(f)]
    if not posixpath.isabs(source.get("path", "")):
        found.append(invalid_value(f"{path}.path", source.get("path", ""), "must be an absolute path"))
    return found


_ISCSI_NAMES = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([A-Za-z0-9\-.]+)(:[^,;*&$|\s]+)").fullmatch,
    "eui": re.compile(r"eui.[A-Za-z0-9]{16}").fullmatch,
    "naa": re.compile(r"naa.[A-Za-z0-9]{32}").fullmatch,
}


def _initiator(source: Object, path: str) -> list[FieldError]:
    secretive = source.get("chapAuthDiscovery") or source.get("chapAuthSession")
    found = [required(f"{path}.secretRef")] if secretive and "secretRef" not in source else []
    # The lower-case path is upstream's.
    return found + (_iscsi_name(source["initiatorName"], f"{path}.initiatorname") if "initiatorName" in source else [])


def _iscsi_name(name: str, path: str) -> list[FieldError]:
    is_name = _ISCSI_NAMES.get(name[:3])
    if is_name is None:
        return [invalid_value(path, name, "must be valid format starting with iqn, eui, or naa")]
    return [] if is_name(name) else [invalid_value(path, name, "must be valid format")]


def _fc(source: Object, path: str) -> list[FieldError]:
    targets = source.get("targetWWNs") or []
    ids = source.get("wwids") or []
    lun = source.get("lun")
    found = []
    if not targets and not ids:
        found.append(required(f"{path}.targetWWNs", "must specify either targetWWNs or wwids, but not both"))
    if targets and ids:
        detail = "targetWWNs and wwids can not be specified simultaneously"
        found.append(invalid_value(f"{path}.targetWWNs", targets, detail))
    if targets and lun is None:
        found.append(required(f"{path}.lun", "lun is required if targetWWNs is specified"))
    elif targets and lun is not None and not 0 <= lun <= 255:
        found.append(invalid_value(f"{path}.lun", lun, names.between(0, 255)))
    return found


def _partitioned(field: str) -> Table:
    return Table(Field(field, need=True), Field("partition", within=(0, 255), why=names.between(1, 255)))


def _flex(source: Object, path: str) -> list[FieldError]:
    found = [] if source.get("driver") else [required(f"{path}.driver")]
    for key in source.get("options") or {}:
        domain = "." + key.partition("/")[0].lower()
        if domain.endswith((".kubernetes.io", ".k8s.io")):
            detail = "kubernetes.io and k8s.io namespaces are reserved"
            found.append(invalid_value(f"{path}.options[{key}]", key, detail))
    return found


def _flocker(source: Object, path: str) -> list[FieldError]:
    name = source.get("datasetName")
    uuid = source.get("datasetUUID")
    if not name and not uuid:
        return [required(path, "one of datasetName and datasetUUID is required")]
    found = []
    if name and uuid:
        detail = "datasetName and datasetUUID can not be specified simultaneously"
        found.append(invalid_value(path, "resource", detail))
    if name and "/" in name:
        found.append(invalid_value(f"{path}.datasetName", name, "must not contain '/'"))
    return found


def _azure_disk(source: Object, path: str) -> list[FieldError]:
    found = _AZURE_DISK(source, path)
    kind = source.get("kind")
    uri = source.get("diskURI", "")
    if kind == "Managed" and not uri.startswith("/subscriptions/"):
        form = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
        found.append(not_supported(f"{path}.diskURI", uri, (form,)))
    if kind not in (None, "Managed") and not uri.startswith("https://"):
        form = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
        found.append(not_supported(f"{path}.diskURI", uri, (form,)))
    return found


_AZURE_DISK = Table(
    Field("diskName", need=True),
    Field("diskURI", need=True),
    Field("cachingMode", choices=("None", "ReadOnly", "ReadWrite")),
    Field("kind", choices=("Dedicated", "Managed", "Shared")),
)


def csi_driver_name(name: str, path: str) -> list[FieldError]:
    found = [] if name else [required(path)]
    if len(name) > 63:
        found.append(too_long(path, 63))
    return found + [invalid_value(path, name, p) for p in names.dns1123_subdomain(name.lower())]


def _csi(source: Object, path: str) -> list[FieldError]:
    found = csi_driver_name(source.get("driver", ""), f"{path}.driver")
    secret = source.get("nodePublishSecretRef")
    if secret is not None and not secret.get("name"):
        found.append(required(f"{path}.nodePublishSecretRef.name"))
    elif secret is not None:
        found += [invalid_value(f"{path}.name", secret["name"], p) for p in names.dns1123_subdomain(secret["name"])]
    return found


_RULES: dict[str, Rule] = {
    "hostPath": _host_path,
    "emptyDir": _empty_dir,
    "gitRepo": Table(Field("repository", need=True), Field("directory", rule=local_path)),
    "gcePersistentDisk": _partitioned("pdName"),
    "awsElasticBlockStore": _partitioned("volumeID"),
    "secret": Table(Field("secretName", need=True), _mode("defaultMode"), _ITEMS),
    "configMap": Table(Field("name", need=True), _mode("defaultMode"), _ITEMS),
    "downwardAPI": Table(_mode("defaultMode"), _downward),
    "persistentVolumeClaim": _require("claimName"),
    "projected": _projected,
    "nfs": _nfs,
    "iscsi": Table(
        Field("targetPortal", need=True),
        Field("iqn", need=True, rule=_iscsi_name),
        Field("lun", within=(0, 255), why=names.between(0, 255)),
        _initiator,
    ),
    "fc": _fc,
    "glusterfs": _require("endpoints", "path"),
    "flocker": _flocker,
    "rbd": _require("monitors", "image"),
    "cinder": _require("volumeID"),
    "cephfs": _require("monitors"),
    "quobyte": _require("registry", "volume"),
    "flexVolume": _flex,
    "azureFile": _require("secretName", "shareName"),
    "azureDisk": _azure_disk,
    "vsphereVolume": _require("volumePath"),
    "photonPersistentDisk": _require("pdID"),
    "portworxVolume": _require("volumeID"),
    "scaleIO": _require("gateway", "system", "volumeName"),
    "storageos": _require("volumeName"),
    "csi": _csi,
    "ephemeral": Table(Field("volumeClaimTemplate", need=True, rule=validate_claim_template)),
    "image": Table(Field("pullPolicy", need=True, choices=("Always", "IfNotPresent", "Never"))),
}
