"""Merges pod and container security contexts into the runtime's form."""

import re
from dataclasses import replace
from functools import cache
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubelet import nodeview
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.container.spec import full_name
from minik8s.kubelet.criapi import MASKED_PATHS, READONLY_PATHS, Image, SecurityContext

_MAX_USER_ID = 2**31 - 1
#: A sensitivity or a range of them, and categories. containerd checks it also on a machine without SELinux.
_CATEGORIES = r"c[0-9]{1,4}(\.c[0-9]{1,4})?"
_SELINUX_LEVEL = rf"s[0-9](-s[0-9])?(:{_CATEGORIES}(,{_CATEGORIES})*)?"
_APPARMOR_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/"


def effective(pod: v1.Pod, container: v1.Container) -> Object:
    """Return a container's effective security context; its own fields override the pod's."""
    pod_context: ReadOnlyObject = pod["spec"].get("securityContext") or {}
    container_context = container.get("securityContext") or {}
    names = ("runAsUser", "runAsGroup", "runAsNonRoot", "seccompProfile", "appArmorProfile")
    merged = {name: pod_context[name] for name in names if pod_context.get(name) is not None}
    merged.update({name: value for name, value in container_context.items() if value is not None})
    return merged


def common_user(pod: v1.Pod) -> int | None:
    """Return the ``runAsUser`` that all containers share, or None if there is none. Upstream: ``FsUserFrom``."""
    containers = (*spec.init_containers(pod), *spec.containers(pod))
    users = {effective(pod, container).get("runAsUser") for container in containers}
    return users.pop() if len(users) == 1 else None


def fs_group(pod: v1.Pod) -> int | None:
    return (pod["spec"].get("securityContext") or {}).get("fsGroup")


def named_ids(pod: v1.Pod) -> set[int]:
    """Return the users and groups that the security contexts of a pod and its containers name."""
    contexts = [effective(pod, container) for container in spec.every_container(pod)]
    named = [context.get(field) for context in contexts for field in ("runAsUser", "runAsGroup")]
    named += [fs_group(pod), *((pod["spec"].get("securityContext") or {}).get("supplementalGroups") or ())]
    return {number for number in named if number is not None}


def security_context(
    pod: v1.Pod, container: v1.Container, profiles: Path, *, seccomp_default: bool | None = None
) -> SecurityContext:
    """Build a container's CRI security context.

    ``profiles`` is the directory of ``Localhost`` seccomp profiles. A container that names no seccomp profile gets
    ``RuntimeDefault`` if ``seccomp_default`` is true, and ``Unconfined`` if it is false. If it is not set, the
    container is denied only the keyrings of the machine's users (:mod:`kubelet.cri.keyrings`).
    """
    context = effective(pod, container)
    seccomp = context.get("seccompProfile")
    unmasked = context.get("procMount") == "Unmasked"
    pod_context = pod["spec"].get("securityContext") or {}
    _check_selinux_level(pod_context)
    _check_selinux_level(context)
    group = fs_group(pod)
    capabilities = context.get("capabilities") or {}
    groups = [] if group is None else [group]
    groups += pod_context.get("supplementalGroups") or []
    return SecurityContext(
        privileged=bool(context.get("privileged")),
        run_as_user=context.get("runAsUser"),
        run_as_group=context.get("runAsGroup"),
        supplemental_groups=groups,
        strict_groups=pod_context.get("supplementalGroupsPolicy") == "Strict",
        readonly_rootfs=bool(context.get("readOnlyRootFilesystem")),
        add_capabilities=list(capabilities.get("add") or []),
        drop_capabilities=list(capabilities.get("drop") or []),
        no_new_privs=context.get("allowPrivilegeEscalation") is False,
        seccomp_profile=_seccomp(seccomp, profiles)
        if seccomp
        else _default_seccomp(pod, seccomp_default=seccomp_default),
        apparmor_profile=_annotated_apparmor(pod, container) or _apparmor(context.get("appArmorProfile")),
        masked_paths=[] if unmasked else _masked_paths(),
        readonly_paths=[] if unmasked else list(READONLY_PATHS),
    )


def _check_selinux_level(context: ReadOnlyObject) -> None:
    level = (context.get("seLinuxOptions") or {}).get("level")
    if level and not re.fullmatch(_SELINUX_LEVEL, level):
        raise config_error(f"the format of seLinuxOptions.level {level!r} is not correct: write it like s0:c123,c456")


def with_image_user(security: SecurityContext, image: Image) -> SecurityContext:
    """Return the context with the image's user, unless it names one itself.

    As upstream, the group in ``USER app:staff`` is left out, so the runtime takes the one in ``/etc/passwd``, or 0.
    """
    if security.run_as_user is not None or not image.user:
        return security
    name = image.user.partition(":")[0] or "0"
    if name.isascii() and name.isdigit() and len(name) <= len(str(_MAX_USER_ID)):
        return replace(security, run_as_user=int(name))
    return replace(security, run_as_username=name)


@cache
def _thermal_throttle_paths() -> list[str]:
    """Return the CPUs' thermal throttle paths, which are masked because they leak the activity of other workloads."""
    return [str(path) for path in Path("/sys/devices/system/cpu").glob("cpu[0-9]*/thermal_throttle")]


def _masked_paths() -> list[str]:
    return [*MASKED_PATHS, *_thermal_throttle_paths()]


def _default_seccomp(pod: v1.Pod, *, seccomp_default: bool | None) -> str:
    if seccomp_default:
        return "runtime/default"
    has_own_users = pod["spec"].get("hostUsers") is False
    return "keyrings/denied" if seccomp_default is None and not has_own_users else "unconfined"


def _seccomp(profile: ReadOnlyObject, profiles: Path) -> str:
    if profile["type"] != "Localhost":
        return "runtime/default" if profile["type"] == "RuntimeDefault" else "unconfined"
    name = profile.get("localhostProfile") or ""
    if not name or name.startswith("/") or ".." in name.split("/"):
        raise config_error(f"localhostProfile {name!r} must be a path below {profiles}")
    return f"localhost/{nodeview.find(profiles / name)}"


def _annotated_apparmor(pod: v1.Pod, container: v1.Container) -> str:
    """Return the profile of the deprecated annotation, which only the container's own field overrides."""
    if (container.get("securityContext") or {}).get("appArmorProfile"):
        return ""
    return (pod["metadata"].get("annotations") or {}).get(_APPARMOR_ANNOTATION + container["name"], "")


def _apparmor(profile: ReadOnlyObject | None) -> str:
    if not profile:
        return ""
    if profile.get("type") == "Localhost":
        return f"localhost/{profile.get('localhostProfile', '')}"
    return "runtime/default" if profile.get("type") == "RuntimeDefault" else "unconfined"


def check_non_root(pod: v1.Pod, container: v1.Container, image: Image) -> None:
    """Raise ContainerFailure if runAsNonRoot is set and the user is root or cannot be verified."""
    context = effective(pod, container)
    if not context.get("runAsNonRoot"):
        return
    location = f'(pod: "{full_name(pod)}", container: {container["name"]})'
    user = context.get("runAsUser")
    if user is not None:
        if user == 0:
            raise config_error(f"container's runAsUser breaks non-root policy {location}")
        return
    name = image.user.split(":")[0]
    is_number = name.isascii() and name.isdigit()
    if not name or (is_number and not name.strip("0")):
        raise config_error(f"container has runAsNonRoot and image will run as root {location}")
    if not is_number:
        raise config_error(
            f"container has runAsNonRoot and image has non-numeric user ({name}), "
            f"cannot verify user is non-root {location}"
        )
    digits = name.lstrip("0")
    if len(digits) > len(str(_MAX_USER_ID)) or int(digits) > _MAX_USER_ID:  # a runtime may wrap it around to 0
        raise config_error(
            f"container has runAsNonRoot and image has an invalid user id ({digits}). (Must be 1-({_MAX_USER_ID})): "
            f"must be between 0 and {_MAX_USER_ID}, inclusive {location}"
        )
