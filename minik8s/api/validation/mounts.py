"""Validation of a container's ``volumeMounts`` and ``volumeDevices``."""

from minik8s.api.validation.volumes import has_backsteps, validate_local_path
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_found_value,
    not_supported,
    required,
)

type Volumes = dict[str, v1.Volume]

_PROPAGATION = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE = ("Disabled", "Enabled", "IfPossible")


def validate_mounts(container: v1.Container, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate a container's volume mounts. As upstream, some error paths omit the index."""
    devices = {d.get("name", ""): d.get("devicePath", "") for d in container.get("volumeDevices") or ()}
    device_paths = set(devices.values())
    errors: list[FieldError] = []
    seen_paths: set[str] = set()
    for i, mount in enumerate(container.get("volumeMounts") or ()):
        item_path = f"{path}[{i}]"
        name = mount.get("name", "")
        mount_path = mount.get("mountPath", "")
        if not name:
            errors.append(required(f"{item_path}.name"))
        if name not in volumes:
            errors.append(not_found_value(f"{item_path}.name", name))
        if not mount_path:
            errors.append(required(f"{item_path}.mountPath"))
        if mount_path in seen_paths:
            errors.append(invalid_value(f"{item_path}.mountPath", mount_path, "must be unique"))
        seen_paths.add(mount_path)
        if name in devices:
            errors.append(invalid_value(f"{item_path}.name", name, "must not already exist in volumeDevices"))
        if mount_path in device_paths:
            detail = "must not already exist as a path in volumeDevices"
            errors.append(invalid_value(f"{item_path}.mountPath", mount_path, detail))
        errors += _validate_sub_paths(mount, path, item_path)
        errors += _validate_propagation(mount, container, f"{path}.mountPropagation")
        errors += _validate_recursive_read_only(mount, f"{path}.recursiveReadOnly")
    return errors


def _validate_sub_paths(mount: v1.VolumeMount, list_path: str, item_path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if mount.get("subPath"):
        errors += validate_local_path(mount["subPath"], f"{list_path}.subPath")
    if mount.get("subPathExpr"):
        if mount.get("subPath"):
            detail = "subPathExpr and subPath are mutually exclusive"
            errors.append(invalid_value(f"{item_path}.subPathExpr", mount["subPathExpr"], detail))
        errors += validate_local_path(mount["subPathExpr"], f"{list_path}.subPathExpr")
    return errors


def _validate_propagation(mount: v1.VolumeMount, container: v1.Container, path: str) -> list[FieldError]:
    propagation = mount.get("mountPropagation")
    if propagation is None:
        return []
    if propagation not in _PROPAGATION:
        return [not_supported(path, propagation, _PROPAGATION)]
    if propagation == "Bidirectional" and not (container.get("securityContext") or {}).get("privileged"):
        detail = "Bidirectional mount propagation is available only to privileged containers"
        return [forbidden_field(path, detail)]
    return []


def _validate_recursive_read_only(mount: v1.VolumeMount, path: str) -> list[FieldError]:
    mode = mount.get("recursiveReadOnly")
    if mode in (None, "Disabled"):
        return []
    if mode not in _RECURSIVE:
        return [not_supported(path, mode, _RECURSIVE)]
    errors: list[FieldError] = []
    if not mount.get("readOnly"):
        errors.append(forbidden_field(path, "may only be specified when readOnly is true"))
    if mount.get("mountPropagation", "None") != "None":
        detail = "may only be specified when mountPropagation is None or not specified"
        errors.append(forbidden_field(path, detail))
    return errors


def validate_devices(container: v1.Container, volumes: Volumes, path: str) -> list[FieldError]:
    """Validate a container's raw block devices, which must be claims that it does not also mount."""
    mounts = {m.get("name", ""): m.get("mountPath", "") for m in container.get("volumeMounts") or ()}
    mount_paths = set(mounts.values())
    errors: list[FieldError] = []
    seen_names: set[str] = set()
    seen_paths: set[str] = set()
    for i, device in enumerate(container.get("volumeDevices") or ()):
        item_path = f"{path}[{i}]"
        name = device.get("name", "")
        device_path = device.get("devicePath", "")
        if not name:
            errors.append(required(f"{item_path}.name"))
        if name in seen_names:
            errors.append(invalid_value(f"{item_path}.name", name, "must be unique"))

        if name not in volumes:
            errors.append(not_found_value(f"{item_path}.name", name))
        elif not {"persistentVolumeClaim", "ephemeral"} & volumes[name].keys():
            detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            errors.append(invalid_value(f"{item_path}.name", name, detail))
        if not device_path:
            errors.append(required(f"{item_path}.devicePath"))
        if device_path in seen_paths:
            errors.append(invalid_value(f"{item_path}.devicePath", device_path, "must be unique"))
        if has_backsteps(device_path):
            errors.append(invalid_value(f"{item_path}.devicePath", device_path, "can not contain backsteps ('..')"))
        else:
            seen_paths.add(device_path)
        if name in mounts:
            errors.append(invalid_value(f"{item_path}.name", name, "must not already exist in volumeMounts"))
        if device_path in mount_paths:
            detail = "must not already exist as a path in volumeMounts"
            errors.append(invalid_value(f"{item_path}.devicePath", device_path, detail))
        if name:
            seen_names.add(name)
    return errors
