"""Validation of pod and container security contexts, and of fields specific to an operating system."""

import re
from collections.abc import Iterator
from typing import Final

from minik8s.api.validation import capabilities
from minik8s.api.validation.volumes import validate_local_path
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)
from minik8s.apimachinery.meta import ReadOnlyObject

MAX_ID = 0x7FFFFFFF
_MAX_SYSCTL_LENGTH = 253
_MAX_PROFILE_LENGTH = 4095
_CONTAINER_LISTS: Final = ("initContainers", "containers", "ephemeralContainers")


def containers_with_path(spec: v1.PodSpec, path: str) -> Iterator[tuple[v1.Container, str]]:
    """Yield each container of a pod spec with its field path, in upstream's order."""
    for field in _CONTAINER_LISTS:
        for i, container in enumerate(spec.get(field) or ()):
            yield container, f"{path}.{field}[{i}]"


def _validate_ids(context: ReadOnlyObject, path: str, *fields: str) -> list[FieldError]:
    """Validate the user and group IDs in these fields of a security context."""
    return [
        invalid_value(f"{path}.{field}", context[field], names.between(0, MAX_ID))
        for field in fields
        if not 0 <= (context.get(field) or 0) <= MAX_ID
    ]


# --- containers -------------------------------------------------------------------------------------------------


def validate_container_security(context: v1.SecurityContext, path: str, *, host_users: bool) -> list[FieldError]:
    errors = _validate_ids(context, path, "runAsUser", "runAsGroup")
    if context.get("privileged") and not capabilities.allow_privileged:
        errors.insert(0, forbidden_field(f"{path}.privileged", "disallowed by cluster policy"))
    proc_mount = context.get("procMount")
    if proc_mount is not None and proc_mount not in ("Default", "Unmasked"):
        errors.append(not_supported(f"{path}.procMount", proc_mount, ("Default", "Unmasked")))
    if proc_mount == "Unmasked" and host_users:
        errors.append(invalid_value(f"{path}.procMount", proc_mount, "`hostUsers` must be false to use `Unmasked`"))
    errors += validate_seccomp(context.get("seccompProfile"), f"{path}.seccompProfile")
    if context.get("allowPrivilegeEscalation") is False:
        if context.get("privileged"):
            detail = "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"
            errors.append(invalid_value(path, context, detail))
        if "CAP_SYS_ADMIN" in ((context.get("capabilities") or {}).get("add") or ()):
            detail = "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN"
            errors.append(invalid_value(path, context, detail))
    errors += _validate_windows_options(context.get("windowsOptions"), f"{path}.windowsOptions")
    return errors + _validate_apparmor(context.get("appArmorProfile"), f"{path}.appArmorProfile")


# --- pods -------------------------------------------------------------------------------------------------------

_SYSCTL_SEGMENT = r"[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SYSCTL_PATTERN = f"^({_SYSCTL_SEGMENT}[\\./])*{_SYSCTL_SEGMENT}$"
_SYSCTL = re.compile(_SYSCTL_PATTERN)
_IPC_SYSCTLS = re.compile(r"kernel\.(shm.*|msg.*|sem)|fs\.mqueue\..*")
_CHOICES = {
    "fsGroupChangePolicy": ("Always", "OnRootMismatch"),
    "supplementalGroupsPolicy": ("Merge", "Strict"),
    "seLinuxChangePolicy": ("MountOption", "Recursive"),
}


def validate_pod_security(spec: v1.PodSpec, path: str) -> list[FieldError]:
    context = spec.get("securityContext") or {}
    if not context and not spec.get("shareProcessNamespace"):
        return []
    field_path = f"{path}.securityContext"
    errors = _validate_ids(context, field_path, "fsGroup", "runAsUser", "runAsGroup")
    for i, group in enumerate(context.get("supplementalGroups") or ()):
        if not 0 <= group <= MAX_ID:
            errors.append(invalid_value(f"{field_path}.supplementalGroups[{i}]", group, names.between(0, MAX_ID)))
    if spec.get("shareProcessNamespace") and spec.get("hostPID"):
        detail = "ShareProcessNamespace and HostPID cannot both be enabled"
        errors.append(invalid_value(f"{field_path}.shareProcessNamespace", True, detail))
    errors += _validate_sysctls(spec, context.get("sysctls") or [], f"{field_path}.sysctls")
    errors += _validate_choice(context, "fsGroupChangePolicy", field_path)
    errors += validate_seccomp(context.get("seccompProfile"), f"{field_path}.seccompProfile")
    errors += _validate_windows_options(context.get("windowsOptions"), f"{field_path}.windowsOptions")
    errors += _validate_apparmor(context.get("appArmorProfile"), f"{field_path}.appArmorProfile")
    return (
        errors
        + _validate_choice(context, "supplementalGroupsPolicy", field_path)
        + _validate_choice(context, "seLinuxChangePolicy", field_path)
    )


def _validate_choice(context: ReadOnlyObject, field: str, path: str) -> list[FieldError]:
    value = context.get(field)
    if value is None or value in _CHOICES[field]:
        return []
    return [not_supported(f"{path}.{field}", value, _CHOICES[field])]


def _validate_sysctls(spec: v1.PodSpec, sysctls: list[v1.Sysctl], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, sysctl in enumerate(sysctls):
        name_path = f"{path}[{i}].name"
        name = sysctl.get("name", "")
        if not name:
            errors.append(required(name_path))
        elif len(name) > _MAX_SYSCTL_LENGTH or not _SYSCTL.fullmatch(name):
            detail = f"must have at most {_MAX_SYSCTL_LENGTH} characters and match regex {_SYSCTL_PATTERN}"
            errors.append(invalid_value(name_path, name, detail))
        elif name in seen:
            errors.append(duplicate(name_path, name))
        dotted = name.replace("/", ".")
        if spec.get("hostNetwork") and dotted.startswith("net."):
            errors.append(invalid_value(name_path, name, "may not be specified when 'hostNetwork' is true"))
        elif spec.get("hostIPC") and _IPC_SYSCTLS.fullmatch(dotted):
            errors.append(invalid_value(name_path, name, "may not be specified when 'hostIPC' is true"))
        seen.add(name)
    return errors


def validate_host_users(spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate that a pod with ``hostUsers: false`` shares no other namespace with the host."""
    if spec.get("hostUsers") is not False:
        return []
    fields = (("hostNetwork", "hostNetwork"), ("hostPID", "HostPID"), ("hostIPC", "HostIPC"))
    detail = "when `hostUsers` is false"
    return [forbidden_field(f"{path}.{reported_name}", detail) for field, reported_name in fields if spec.get(field)]


# --- profiles ---------------------------------------------------------------------------------------------------

_PROFILES = ("Localhost", "RuntimeDefault", "Unconfined")


def validate_seccomp(profile: v1.SeccompProfile | None, path: str) -> list[FieldError]:
    if profile is None:
        return []
    kind = profile.get("type", "")
    local_profile = profile.get("localhostProfile")
    errors: list[FieldError] = []
    if not kind:
        errors.append(required(f"{path}.type", "type is required when seccompProfile is set"))
    elif kind not in _PROFILES:
        errors.append(not_supported(f"{path}.type", kind, _PROFILES))
    if kind == "Localhost":
        if local_profile is None:
            errors.append(required(f"{path}.localhostProfile", "must be set when seccomp type is Localhost"))
        else:
            errors += validate_local_path(local_profile, f"{path}.localhostProfile")
    elif local_profile is not None:
        detail = "can only be set when seccomp type is Localhost"
        errors.append(invalid_value(f"{path}.localhostProfile", profile, detail))
    return errors


def _validate_apparmor(profile: v1.AppArmorProfile | None, path: str) -> list[FieldError]:
    if profile is None:
        return []
    kind = profile.get("type", "")
    local_profile = profile.get("localhostProfile")
    field_path = f"{path}.localhostProfile"
    if not kind:
        return [required(f"{path}.type", "type is required when appArmorProfile is set")]
    if kind not in _PROFILES:
        return [not_supported(f"{path}.type", kind, _PROFILES)]
    if kind != "Localhost":
        detail = "can only be set when AppArmor type is Localhost"
        return [] if local_profile is None else [invalid_value(field_path, local_profile, detail)]
    if not local_profile:
        return [required(field_path, "must be set when AppArmor type is Localhost")]
    if local_profile.strip() == local_profile:
        errors = []
    else:
        errors = [invalid_value(field_path, local_profile, "must not be padded with whitespace")]
    if len(local_profile.encode()) > _MAX_PROFILE_LENGTH:
        errors.append(too_long(field_path, _MAX_PROFILE_LENGTH))
    return errors


# --- Windows ----------------------------------------------------------------------------------------------------

_NETBIOS = re.compile(r'[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}')
_DNS = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?(?:\.[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?)*")
_BAD_USER = re.compile(r'["/\\:;|=,+*?<>@\[\]]')
_CONTROL_CHARACTER = re.compile(r"[\x00-\x1f\x7f]")
_MAX_CREDENTIAL_KIB = 64
_DOMAIN_LENGTH_LIMIT = 256
_MAX_USER_LENGTH = 104


def _validate_windows_options(options: v1.WindowsSecurityContextOptions | None, path: str) -> list[FieldError]:
    if options is None:
        return []
    errors: list[FieldError] = []
    name = options.get("gmsaCredentialSpecName")
    spec = options.get("gmsaCredentialSpec")
    if name is not None:
        errors += [invalid_value(f"{path}.gmsaCredentialSpecName", name, p) for p in names.dns1123_subdomain(name)]
    if spec == "":
        detail = "gmsaCredentialSpec cannot be an empty string"
        errors.append(invalid_value(f"{path}.gmsaCredentialSpec", spec, detail))
    elif spec is not None and len(spec.encode()) > _MAX_CREDENTIAL_KIB * 1024:
        detail = f"gmsaCredentialSpec size must be under {_MAX_CREDENTIAL_KIB} KiB"
        errors.append(invalid_value(f"{path}.gmsaCredentialSpec", spec, detail))
    user = options.get("runAsUserName")
    if user is not None:
        errors += [invalid_value(f"{path}.runAsUserName", user, f"runAsUserName{p}") for p in _user_problems(user)]
    return errors


def _user_problems(name: str) -> list[str]:
    r"""Return the problems with a Windows user name of the form ``user`` or ``DOMAIN\\user``."""
    parts = name.split("\\")
    if not name:
        return [" cannot be an empty string"]
    if _CONTROL_CHARACTER.search(name):
        return [" cannot contain control characters"]
    if len(parts) > 2:
        return [" cannot contain more than one backslash"]

    domain = parts[0] if len(parts) == 2 else None
    user = parts[-1]
    problems = []
    if domain is not None and len(domain.encode()) >= _DOMAIN_LENGTH_LIMIT:
        problems.append(f"'s Domain length must be under {_DOMAIN_LENGTH_LIMIT} characters")
    if domain is not None and not _NETBIOS.fullmatch(domain) and not _DNS.fullmatch(domain):
        problems.append("'s Domain doesn't match the NetBios nor the DNS format")
    if not user:
        problems.append("'s User cannot be empty")
    elif len(user.encode()) > _MAX_USER_LENGTH:
        problems.append(f"'s User length must not be longer than {_MAX_USER_LENGTH} characters")
    if user and not user.strip(". "):
        problems.append("'s User cannot contain only periods or spaces")
    if _BAD_USER.search(user):
        problems.append("'s User cannot contain the following characters: \"/\\:;|=,+*?<>@[]")
    return problems


def validate_host_process(spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate that either all or none of a Windows pod's containers are host processes."""
    pod_setting = _host_process(spec)
    errors: list[FieldError] = []
    is_host_process: list[bool] = []
    for container, field_path in containers_with_path(spec, path):
        container_setting = _host_process(container)
        if pod_setting is not None and container_setting is not None and pod_setting != container_setting:
            detail = f"pod hostProcess value must be identical if both are specified, was {str(pod_setting).lower()}"
            errors.append(
                invalid_value(f"{field_path}.securityContext.windowsOptions.hostProcess", container_setting, detail)
            )
        is_host_process.append(bool(pod_setting if container_setting is None else container_setting))
    if any(is_host_process):
        if not all(is_host_process):
            detail = "If pod contains any hostProcess containers then all containers must be HostProcess containers"
            errors.append(invalid_value(path, "", detail))
        if not spec.get("hostNetwork"):
            detail = "hostNetwork must be true if pod contains any hostProcess containers"
            errors.append(invalid_value(f"{path}.hostNetwork", False, detail))
    return errors


def _host_process(holder: v1.PodSpec | v1.Container) -> bool | None:
    value: bool | None = ((holder.get("securityContext") or {}).get("windowsOptions") or {}).get("hostProcess")
    return value


_NOT_ON_WINDOWS = (
    "securityContext.appArmorProfile", "securityContext.seLinuxOptions", "hostUsers", "hostPID", "hostIPC",
    "securityContext.seccompProfile", "securityContext.fsGroup", "securityContext.fsGroupChangePolicy",
    "securityContext.sysctls", "shareProcessNamespace", "securityContext.runAsUser", "securityContext.runAsGroup",
    "securityContext.supplementalGroups", "securityContext.supplementalGroupsPolicy",
    "securityContext.seLinuxChangePolicy",
)  # fmt: skip
_NOT_IN_WINDOWS_CONTAINERS: Final = (
    "appArmorProfile", "seLinuxOptions", "seccompProfile", "capabilities", "readOnlyRootFilesystem", "privileged",
    "allowPrivilegeEscalation", "procMount", "runAsUser", "runAsGroup",
)  # fmt: skip


def validate_os(spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Reject the fields that the operating system in ``spec.os`` does not support."""
    if "os" not in spec:
        return []
    name = spec["os"].get("name", "")
    if not name:
        return [required(f"{path}.os.name", "cannot be empty")]
    if name not in ("linux", "windows"):
        return [not_supported(f"{path}.os", name, ("linux", "windows"))]
    return _validate_linux_pod(spec, path) if name == "linux" else _validate_windows_pod(spec, path)


def _validate_linux_pod(spec: v1.PodSpec, path: str) -> list[FieldError]:
    holders = [(spec, path), *containers_with_path(spec, path)]
    return [
        forbidden_field(f"{field_path}.securityContext.windowsOptions", "windows options cannot be set for a linux pod")
        for holder, field_path in holders
        if "windowsOptions" in (holder.get("securityContext") or {})
    ]


def _validate_windows_pod(spec: v1.PodSpec, path: str) -> list[FieldError]:
    detail = "cannot be set for a windows pod"
    errors = [forbidden_field(f"{path}.{field}", detail) for field in _NOT_ON_WINDOWS if _is_set(spec, field)]
    for container, container_path in containers_with_path(spec, path):
        context = container.get("securityContext") or {}
        for field in _NOT_IN_WINDOWS_CONTAINERS:
            if field in context:
                errors.append(forbidden_field(f"{container_path}.securityContext.{field}", detail))
    return errors


def _is_set(spec: ReadOnlyObject, field: str) -> bool:
    """Return whether a pod spec sets one of the fields in ``_NOT_ON_WINDOWS``."""
    if field.startswith("securityContext."):
        return field.removeprefix("securityContext.") in (spec.get("securityContext") or {})
    if field in ("hostPID", "hostIPC"):  # not pointers upstream, so false is the same as unset
        return bool(spec.get(field))
    return field in spec
