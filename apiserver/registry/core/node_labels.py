"""Deprecated node labels: their replacements, and warnings for selectors that use them. Upstream: ``pkg/api/node``."""

from collections.abc import Iterator

from minik8s.apimachinery import v1

#: Each beta label with the label that replaced it.
REPLACEMENTS = {
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/os": "kubernetes.io/os",
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
}
#: What a warning says about each deprecated label.
DEPRECATIONS = {
    **{
        label: f'deprecated since {"v1.14" if label.endswith(("/arch", "/os")) else "v1.17"}; use "{new}" instead'
        for label, new in REPLACEMENTS.items()
    },
    "app.kubernetes.io/created-by": "deprecated since v1.9",
    "scheduler.alpha.kubernetes.io/preferAvoidPods": "deprecated since v1.22; use Taints and Tolerations instead",
    "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
}


def selector_warnings(selector: v1.NodeSelector | None, path: str) -> Iterator[str]:
    """Yield a warning for each deprecated label in a node selector's terms."""
    for i, term in enumerate((selector or {}).get("nodeSelectorTerms") or ()):
        yield from term_warnings(term, f"{path}.nodeSelectorTerms[{i}]")


def term_warnings(term: v1.NodeSelectorTerm, path: str) -> Iterator[str]:
    for i, expression in enumerate(term.get("matchExpressions") or ()):
        if (key := expression.get("key", "")) in DEPRECATIONS:
            yield f"{path}.matchExpressions[{i}].key: {key} is {DEPRECATIONS[key]}"
