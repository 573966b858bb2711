"""Merges the ``matchLabelKeys`` and ``mismatchLabelKeys`` of a new pod's affinity terms and spread constraints into
their label selectors. Upstream: ``mutatePodAffinity`` and ``mutateTopologySpreadConstraints``.
"""

from collections.abc import Iterator

from minik8s.apimachinery import v1


def merge_label_keys(pod: v1.Pod) -> None:
    """For each key in a term's or constraint's ``matchLabelKeys`` or ``mismatchLabelKeys``, add an ``In`` or ``NotIn``
    requirement with the pod's own label value to its ``labelSelector``.

    Schedulers read only the selector.
    """
    labels = pod["metadata"].get("labels") or {}
    # After a collision of generated names this runs again, and must not add the same expression twice.
    may_repeat = bool(pod["metadata"].get("generateName"))
    spec = pod["spec"]
    for term in (*_terms(spec.get("affinity") or {}), *(spec.get("topologySpreadConstraints") or ())):
        selector = term.get("labelSelector")
        if selector is None:
            continue
        for field, operator in (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")):
            for key in term.get(field) or ():
                if key not in labels:
                    continue
                expression: v1.LabelSelectorRequirement = {"key": key, "operator": operator, "values": [labels[key]]}
                expressions = selector.setdefault("matchExpressions", [])
                if not (may_repeat and expression in expressions):
                    expressions.append(expression)


def _terms(affinity: v1.Affinity) -> Iterator[v1.PodAffinityTerm]:
    for kind in ("podAffinity", "podAntiAffinity"):
        rules = affinity.get(kind) or {}
        yield from rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ()
        for weighted in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ():
            yield weighted.get("podAffinityTerm") or {}
