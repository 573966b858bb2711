"""Matches policies against templates and members. Pure. Upstream: Karmada's ``pkg/detector``."""

from collections.abc import Iterable

from minik8s.addons.federation.kinds import Kind
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.kubeclient.federation import selects_cluster

__all__ = ["best_policy", "precision", "selects_cluster"]

_NO_MATCH, _BY_KIND, _BY_LABELS, _BY_NAME = range(4)


def precision(selectors: Iterable[Object], obj: Object) -> int:
    """Return how precisely ``resourceSelectors`` select an object: 0 not at all, then by kind, labels and name."""
    return max((_precision(selector, obj) for selector in selectors), default=_NO_MATCH)


def _precision(selector: Object, obj: Object) -> int:
    if Kind.from_object(selector) != Kind.from_object(obj):
        return _NO_MATCH
    if selector.get("name"):
        return _BY_NAME if selector["name"] == meta.name(obj) else _NO_MATCH
    if "labelSelector" in selector:
        return _BY_LABELS if from_label_selector(selector["labelSelector"]).matches(meta.labels(obj)) else _NO_MATCH
    return _BY_KIND


def best_policy(policies: Iterable[Object], template: Object) -> Object | None:
    """Return the PropagationPolicy that governs a template: by priority, then precision, then name."""

    def precision_of(policy: Object) -> int:
        return precision(policy["spec"]["resourceSelectors"], template)

    def rank(policy: Object) -> tuple[int, int, str]:
        return -policy["spec"].get("priority", 0), -precision_of(policy), meta.name(policy)

    return min(filter(precision_of, policies), key=rank, default=None)
