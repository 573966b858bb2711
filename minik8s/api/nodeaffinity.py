"""Matches node selectors and node affinity against a node. Upstream: ``nodeaffinity`` in component-helpers.

A selector is compiled into a predicate once, because the scheduler applies it to thousands of nodes.
"""

from collections.abc import Callable, Mapping, Sequence

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import ReadOnlyObject

#: Takes a node's labels and its name.
type NodePredicate = Callable[[Mapping[str, str], str], bool]
#: Takes a label's value, or None if the node lacks the label.
type _ValuePredicate = Callable[[str | None], bool]

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def matches(pod_spec: ReadOnlyObject, node: ReadOnlyObject) -> bool:
    """Return whether the Node satisfies the pod's ``nodeSelector`` and its required node affinity."""
    predicate = compile_required(pod_spec)
    return predicate is None or predicate(meta.labels(node), meta.name(node))


def compile_required(pod_spec: ReadOnlyObject) -> NodePredicate | None:
    """Compile a pod's ``nodeSelector`` and required node affinity. Return None if it has neither."""
    node_affinity = (pod_spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = node_affinity.get(_REQUIRED)
    matches_affinity = None if required is None else compile_selector(required)
    required_labels = list((pod_spec.get("nodeSelector") or {}).items())
    if not required_labels:
        return matches_affinity

    def matches_both(labels: Mapping[str, str], name: str) -> bool:
        for key, value in required_labels:
            if labels.get(key) != value:
                return False
        return matches_affinity is None or matches_affinity(labels, name)

    return matches_both


def compile_selector(selector: ReadOnlyObject) -> NodePredicate:
    """Compile a ``NodeSelector``, which matches if any of its terms does."""
    terms = [compile_term(term) for term in selector.get("nodeSelectorTerms") or ()]
    if len(terms) == 1:
        return terms[0]
    return lambda labels, name: any(term(labels, name) for term in terms)


def compile_term(term: ReadOnlyObject) -> NodePredicate:
    """Compile a ``NodeSelectorTerm``, which needs all of its expressions and fields. An empty one matches nothing."""
    label_tests = [(expression["key"], _compile_test(expression)) for expression in term.get("matchExpressions") or ()]
    name_tests = [_compile_test(field) for field in term.get("matchFields") or () if field["key"] == "metadata.name"]
    if not label_tests and not name_tests:
        return lambda labels, name: False

    def matches_term(labels: Mapping[str, str], name: str) -> bool:
        for key, test in label_tests:
            if not test(labels.get(key)):
                return False
        return not name_tests or all(test(name) for test in name_tests)

    return matches_term


def _compile_test(requirement: ReadOnlyObject) -> _ValuePredicate:
    """Compile a ``NodeSelectorRequirement``. One that is malformed matches nothing."""
    operator = requirement.get("operator")
    values: Sequence[str] = requirement.get("values") or ()
    members = frozenset(values)
    match operator:
        case "In":
            return members.__contains__
        case "NotIn":
            return lambda value: value not in members
        case "Exists":
            return lambda value: value is not None
        case "DoesNotExist":
            return lambda value: value is None

    bound = _integer(values[0]) if len(values) == 1 else None
    if bound is None or operator not in ("Gt", "Lt"):
        return lambda value: False

    def compares(value: str | None) -> bool:
        number = _integer(value)
        if number is None:
            return False
        return number > bound if operator == "Gt" else number < bound

    return compares


def _integer(text: str | None) -> int | None:
    """Parse a decimal integer as Go does, which allows no underscores. Return None for anything else."""
    if text is None or "_" in text:
        return None
    try:
        return int(text)
    except ValueError:
        return None
