"""Informer indexes that match label selectors with objects without scanning a namespace, in both directions."""

from collections.abc import Callable, Mapping

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.selectors import EQUALS, IN, Selector
from minik8s.kubeclient.informer import Lister

_LABELS = "labels"
_SELECTOR = "selector"


def index_labels(lister: Lister[ObjectT]) -> None:
    """Add the index that ``selected`` reads."""
    lister.add_index(_LABELS, _label_values)


def selected(lister: Lister[ObjectT], namespace: str, selector: Selector) -> list[ObjectT]:
    """Return the objects in a namespace that match a selector. Only those with its rarest required label are tested."""
    values = [f"{namespace}/{key}={value}" for key, value in required_labels(selector).items()]
    rarest = min(values, key=lambda value: lister.count(_LABELS, value), default=f"{namespace}/")
    return [obj for obj in lister.by_index(_LABELS, rarest) if selector.matches(meta.labels(obj))]


def index_selectors(lister: Lister[ObjectT], required: Callable[[ObjectT], Mapping[str, str]]) -> None:
    """Add the index that ``may_select`` reads. ``required(obj)`` returns the labels that its selector requires."""

    def index_values(obj: ObjectT) -> list[str]:
        # Of labels such as `app` and `tier`, the longest value is the likeliest to be particular to this object.
        pairs = sorted(required(obj).items(), key=lambda pair: (-len(pair[1]), pair[0]))
        label = "=".join(pairs[0]) if pairs else ""
        return [f"{meta.namespace(obj)}/{label}"]

    lister.add_index(_SELECTOR, index_values)


def may_select(lister: Lister[ObjectT], obj: ReadOnlyObject) -> list[ObjectT]:
    """Return the objects in the namespace of ``obj`` whose selector may match it. The caller tests each."""
    if not lister.count():
        return []
    candidates: list[ObjectT] = []
    for value in _label_values(obj):
        candidates += lister.by_index(_SELECTOR, value)
    return candidates


def required_labels(selector: Selector) -> dict[str, str]:
    """Return the labels for which a selector accepts only one value."""
    return {
        requirement.key: requirement.values[0]
        for requirement in selector.requirements
        if requirement.operator in (EQUALS, IN) and len(requirement.values) == 1
    }


def _label_values(obj: ReadOnlyObject) -> list[str]:
    """Return an object's index values: ``NAMESPACE/``, and ``NAMESPACE/KEY=VALUE`` for each label."""
    prefix = f"{meta.namespace(obj)}/"
    return [prefix, *(f"{prefix}{key}={value}" for key, value in meta.labels(obj).items())]
