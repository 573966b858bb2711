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
    """Return a kind's sort key: those in ``first`` get negative places, those in ``last`` positive ones, others 0."""
    kind = gvk.kind
    place = 0
    if kind in last:
        place = last.index(kind) + 1
    elif kind in first:
        place = first.index(kind) - len(first)
    # kustomize's placeholders make empty parts sort last.
    return place, f"{gvk.group or '~G'}_{gvk.version or '~V'}_{kind or '~K'}"


def rank(
    resource_id: ResourceId, first: Sequence[str] = _FIRST, last: Sequence[str] = _LAST
) -> tuple[int, str, str, str]:
    """Return an object's sort key: by kind, then by namespace and name."""
    place, gvk = kind_rank(resource_id.gvk, first, last)
    core_namespace = resource_id.gvk.kind == "Namespace" and not resource_id.gvk.group and place != 0
    return place, "" if core_namespace else gvk, f"{resource_id.namespace or '~X'}|", resource_id.name


def ordered(resources: list[Resource], options: Spec | None) -> list[Resource]:
    """Sort the resources according to ``sortOptions``."""
    order = options["order"] if options else "legacy"
    custom = options["legacySortOptions"] if options else None
    if order not in ("fifo", "legacy"):
        raise BuildError("the field 'sortOptions.order' must be one of [fifo, legacy]")
    if order == "fifo":
        if custom:
            raise BuildError("the field 'sortOptions.legacySortOptions' needs the order 'legacy'")
        return resources
    first = custom["orderFirst"] if custom else _FIRST
    last = custom["orderLast"] if custom else _LAST
    return sorted(resources, key=lambda resource: rank(resource.id, first, last))
