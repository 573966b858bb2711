"""Sorts the output so that dependencies come first. Upstream: ``SortOrderTransformer``."""

from collections.abc import Sequence

from minik8s.cli.kustomize.errors import BuildError
from minik8s.cli.kustomize.resources import Gvk, Resource, ResourceId
from minik8s.cli.kustomize.spec import Spec

_FIRST = (
    "Namespace", "ResourceQuota", "StorageClass", "CustomResourceDefinition", "ServiceAccount", "PodSecurityPolicy",
    "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding", "ConfigMap", "Secret", "Endpoints", "Service",
    "LimitRange", "PriorityClass", "PersistentVolume", "PersistentVolumeClaim", "Deployment", "StatefulSet", "CronJob",
    "PodDisruptionBudget",
)  # fmt: skip
_LAST = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")


def kind_rank(gvk: Gvk, first: Sequence[str] = _FIRST, last: Sequence[str] = _LAST) -> tuple[int, str]:
    kind = gvk.kind
    place = last.index(kind) + 1 if kind in last else first.index(kind) - len(first) if kind in first else 0
    return place, f"{gvk.group or '~G'}_{gvk.version or '~V'}_{kind or '~K'}"


def rank(one: ResourceId, first: Sequence[str] = _FIRST, last: Sequence[str] = _LAST) -> tuple[int, str, str, str]:
    place, gvk = kind_rank(one.gvk, first, last)
    core_namespace = one.gvk.kind == "Namespace" and not one.gvk.group and place != 0
    return place, "" if core_namespace else gvk, f"{one.namespace or '~X'}|", one.name


def ordered(resources: list[Resource], options: Spec | None) -> list[Resource]:
    """Sort the resources according to ``sortOptions``."""
    order, custom = (options["order"], options["legacySortOptions"]) if options else ("legacy", None)
    if order not in ("fifo", "legacy"):
        raise BuildError("the field 'sortOptions.order' must be one of [fifo, legacy]")
    if order == "fifo":
        if custom:
            raise BuildError("the field 'sortOptions.legacySortOptions' needs the order 'legacy'")
        return resources
    first, last = (custom["orderFirst"], custom["orderLast"]) if custom else (_FIRST, _LAST)
    return sorted(resources, key=lambda resource: rank(resource.id, first, last))
