"""Orders groups and versions in discovery by APIService priority, with upstream's numbers for the built-in ones."""

from collections.abc import Iterable
from typing import NamedTuple

from minik8s.apimachinery.versions import rank

_GROUPS = {
    "apiregistration.k8s.io": 20_001,
    "": 18_000,
    "apps": 17_800,
    "events.k8s.io": 17_750,
    "authentication.k8s.io": 17_700,
    "authorization.k8s.io": 17_600,
    "autoscaling": 17_500,
    "batch": 17_400,
    "certificates.k8s.io": 17_300,
    "networking.k8s.io": 17_200,
    "policy": 17_100,
    "rbac.authorization.k8s.io": 17_000,
    "storage.k8s.io": 16_800,
    "admissionregistration.k8s.io": 16_700,
    "apiextensions.k8s.io": 16_700,
    "scheduling.k8s.io": 16_600,
    "coordination.k8s.io": 16_500,
    "node.k8s.io": 16_300,
    "discovery.k8s.io": 16_200,
    "flowcontrol.apiserver.k8s.io": 16_100,
    "metrics.k8s.io": 100,
}
_VERSIONS = {
    ("", "v1"): 1,
    ("autoscaling", "v2"): 30,
    ("flowcontrol.apiserver.k8s.io", "v1"): 21,
    ("metrics.k8s.io", "v1beta1"): 100,
}
_DEFAULT_VERSION = 15
_CUSTOM_GROUP = 1000
_CUSTOM_VERSION = 100


class Priority(NamedTuple):
    """An APIService's ``groupPriorityMinimum`` and ``versionPriority``."""

    group: int
    version: int


def own(group: str, version: str) -> Priority:
    """Return the priority of a built-in or custom group version that this server serves itself."""
    if group not in _GROUPS:
        return Priority(_CUSTOM_GROUP, _CUSTOM_VERSION)
    return Priority(_GROUPS[group], _VERSIONS.get((group, version), _DEFAULT_VERSION))


def ordered(group_versions: Iterable[tuple[str, str, Priority]]) -> dict[str, list[str]]:
    """Map each group to its versions, both with the highest priority first. Takes (group, version, priority)."""

    def group_order(entry: tuple[str, str, Priority]) -> tuple[int, str]:
        group, version, priority = entry
        return -priority.group, f"{version}.{group}"

    by_group: dict[str, list[tuple[int, tuple[object, ...], str]]] = {}
    for group, version, priority in sorted(group_versions, key=group_order):
        by_group.setdefault(group, []).append((-priority.version, rank(version), version))
    return {group: [version for _, _, version in sorted(ranked)] for group, ranked in by_group.items()}
