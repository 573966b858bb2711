"""Validation of well-known pod annotations: mirror pods, deletion cost, and legacy seccomp and AppArmor profiles."""

import re

from minik8s.api.validation.security import containers_with_path
from minik8s.api.validation.volumes import validate_local_path
from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, quote

type Annotations = dict[str, str]

MIRROR = "kubernetes.io/config.mirror"
_DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_PREFIX = "container.seccomp.security.alpha.kubernetes.io/"
_APPARMOR_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
_PREFIXES = (MIRROR, _DELETION_COST, _SECCOMP_POD, _SECCOMP_PREFIX, _APPARMOR_PREFIX)
_COST = re.compile(r"0|[1-9][0-9]{0,9}|-[0-9]{1,99}")
_INT32 = range(-(2**31), 2**31)


def validate_annotations(annotations: Annotations, spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate the well-known annotations of a pod or template."""
    errors: list[FieldError] = []
    well_known = {key: value for key, value in annotations.items() if key.startswith(_PREFIXES)}
    containers = {container.get("name") for container, _ in containers_with_path(spec, "")} if well_known else set()
    for key, value in well_known.items():
        if key == MIRROR and not spec.get("nodeName"):
            detail = "must set spec.nodeName if mirror pod annotation is set"
            errors.append(invalid_value(f"{path}[{key}]", value, detail))
        elif key == _DELETION_COST and not _is_deletion_cost(value):
            errors.append(invalid_value(f"{path}[{key}]", value, "must be a 32bit integer"))
        elif key == _SECCOMP_POD or key.startswith(_SECCOMP_PREFIX):
            errors += _validate_seccomp(value, f"{path}.{key}")
        elif key.startswith(_APPARMOR_PREFIX):
            errors += _validate_apparmor(key, value, containers, f"{path}[{key}]")
    return errors


def _is_deletion_cost(value: str) -> bool:
    """Return whether a deletion cost is an int32 that starts with neither a plus sign nor a needless zero."""
    return _COST.fullmatch(value) is not None and int(value) in _INT32


def _validate_seccomp(profile: str, path: str) -> list[FieldError]:
    if profile in ("runtime/default", "docker/default", "unconfined"):
        return []
    if profile.startswith("localhost/"):
        return validate_local_path(profile.removeprefix("localhost/"), path)
    return [invalid_value(path, profile, "must be a valid seccomp profile")]


def _validate_apparmor(key: str, profile: str, containers: set[str], path: str) -> list[FieldError]:
    name = key.removeprefix(_APPARMOR_PREFIX)
    errors: list[FieldError] = []
    if name not in containers:
        errors.append(invalid_value(path, name, "container not found"))
    if profile not in ("", "runtime/default", "unconfined") and not profile.startswith("localhost/"):
        errors.append(invalid_value(path, profile, f"invalid AppArmor profile name: {quote(profile)}"))
    return errors


def validate_annotations_update(new: Annotations, old: Annotations, path: str) -> list[FieldError]:
    """Reject changes to a pod's mirror and security profile annotations."""
    errors: list[FieldError] = []
    for key in (*old, *(k for k in new if k not in old)):
        noun = "AppArmor annotations" if key.startswith(_APPARMOR_PREFIX) else "mirror pod annotation"
        if new.get(key) == old.get(key) or not (key == MIRROR or key.startswith(_APPARMOR_PREFIX)):
            continue
        rule = "may not remove or update" if key in old else "may not add"
        errors.append(forbidden_field(f"{path}[{key}]", f"{rule} {noun}"))
    return errors


# --- annotations and fields -------------------------------------------------------------------------------------


def validate_profile_annotations(annotations: Annotations, spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate that seccomp and AppArmor profiles given both as an annotation and as a field agree."""
    if not any(key.startswith((_SECCOMP_POD, _SECCOMP_PREFIX, _APPARMOR_PREFIX)) for key in annotations):
        return []
    context = spec.get("securityContext") or {}
    errors = _validate_profile_match(
        annotations.get(_SECCOMP_POD), context.get("seccompProfile"), "seccomp", f"{path}.securityContext"
    )
    for container, field_path in containers_with_path(spec, path):
        field_profile = (container.get("securityContext") or {}).get("seccompProfile")
        annotated = annotations.get(_SECCOMP_PREFIX + container.get("name", ""))
        errors += _validate_profile_match(annotated, field_profile, "seccomp", f"{field_path}.securityContext")
    if (spec.get("os") or {}).get("name") == "windows":
        return errors
    for container, field_path in containers_with_path(spec, path):
        field_profile = (container.get("securityContext") or {}).get("appArmorProfile") or context.get(
            "appArmorProfile"
        )
        annotated = annotations.get(_APPARMOR_PREFIX + container.get("name", ""))
        errors += _validate_profile_match(annotated, field_profile, "apparmor", f"{field_path}.securityContext")
    return errors


_ANNOTATION_VALUES = {"Unconfined": ("unconfined",), "RuntimeDefault": ("runtime/default", "docker/default")}
_PROFILE_FIELDS = {"seccomp": "seccompProfile", "apparmor": "appArmorProfile"}


def _validate_profile_match(
    annotation: str | None, profile: v1.SeccompProfile | v1.AppArmorProfile | None, feature: str, path: str
) -> list[FieldError]:
    """Validate that an annotation and a field name the same profile. ``feature`` is seccomp or apparmor."""
    if annotation is None or profile is None:
        return []
    field_path = f"{path}.{_PROFILE_FIELDS[feature]}"
    kind = profile.get("type")
    type_mismatch = [forbidden_field(f"{field_path}.type", f"{feature} type in annotation and field must match")]
    if kind in _ANNOTATION_VALUES:
        allowed = _ANNOTATION_VALUES[kind] if feature == "seccomp" else _ANNOTATION_VALUES[kind][:1]
        return [] if annotation in allowed else type_mismatch
    if kind != "Localhost":
        return []
    if not annotation.startswith("localhost/"):
        return type_mismatch
    if annotation.removeprefix("localhost/") == profile.get("localhostProfile"):
        return []
    return [forbidden_field(f"{field_path}.localhostProfile", f"{feature} profile in annotation and field must match")]
