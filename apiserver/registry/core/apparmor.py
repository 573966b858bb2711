"""Translates a pod's deprecated AppArmor annotations into fields. Upstream: ``applyAppArmorVersionSkew``."""

from collections.abc import Iterator

from minik8s.api.poddefaults import containers_of
from minik8s.apimachinery import v1

_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
_TYPES = {"unconfined": "Unconfined", "runtime/default": "RuntimeDefault"}
_MAX_PROFILE_LENGTH = 4095


def set_profiles(pod: v1.Pod) -> None:
    """Give each container without an ``appArmorProfile`` the one that its annotation names, unless the pod has it."""
    if (pod["spec"].get("os") or {}).get("name") == "windows":
        return
    for container, profile in _annotated_profiles(pod):
        if profile is not None:
            container.setdefault("securityContext", {})["appArmorProfile"] = profile


def apparmor_warnings(pod: v1.Pod | v1.PodTemplateSpec, path: str) -> list[str]:
    """Return a warning for each annotation that says more than the fields. ``path`` is that of the metadata."""
    advice = 'deprecated since v1.30; use the "appArmorProfile" field instead'
    return [f"{path}.annotations[{_PREFIX}{c.get('name', '')}]: {advice}" for c, _ in _annotated_profiles(pod)]


def _annotated_profiles(pod: v1.Pod | v1.PodTemplateSpec) -> Iterator[tuple[v1.Container, v1.AppArmorProfile | None]]:
    """Yield each container of a pod or template whose annotation says more than the fields, with the profile that it
    names, or None if it names no valid one.
    """
    annotations = (pod.get("metadata") or {}).get("annotations")
    if not annotations:
        return
    pod_profile = (pod["spec"].get("securityContext") or {}).get("appArmorProfile")
    for container in containers_of(pod["spec"]):
        annotation = annotations.get(_PREFIX + container.get("name", ""))
        if annotation is None or "appArmorProfile" in (container.get("securityContext") or {}):
            continue
        profile = _profile_of(annotation)
        if profile is None or profile != pod_profile:
            yield container, profile


def _profile_of(annotation: str) -> v1.AppArmorProfile | None:
    if annotation in _TYPES:
        return {"type": _TYPES[annotation]}
    scheme, _, name = annotation.partition("/")
    is_valid_name = name == name.strip() and 0 < len(name.encode()) <= _MAX_PROFILE_LENGTH
    return {"type": "Localhost", "localhostProfile": name} if scheme == "localhost" and is_valid_name else None
