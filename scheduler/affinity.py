"""Parsed pod affinity and anti-affinity terms, ready to be matched against pods."""

from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple, Protocol

import orjson

from minik8s.apimachinery import v1
from minik8s.apimachinery.selectors import Selector, from_label_selector

type NamespaceLabels = Mapping[str, Mapping[str, str]]


class Labelled(Protocol):
    """The pod attributes that affinity terms match on: namespace and labels."""

    namespace: str
    labels: dict[str, str]


class PodAffinityTerm:
    """A parsed (anti-)affinity term. It selects pods, and the node label ``topology_key`` defines co-location."""

    __slots__ = ("namespace_selector", "namespaces", "selector", "topology_key")

    def __init__(self, owner_namespace: str, term: v1.PodAffinityTerm) -> None:
        self.topology_key: str = term["topologyKey"]
        # No selector at all matches nothing, an empty one everything.
        self.selector: Selector | None = (
            from_label_selector(term["labelSelector"]) if term.get("labelSelector") is not None else None
        )
        namespaces = term.get("namespaces") or []
        selector = term.get("namespaceSelector")
        if not namespaces and selector is None:
            namespaces = [owner_namespace]
        self.namespaces = frozenset(namespaces)
        self.namespace_selector: Selector | None = from_label_selector(selector) if selector is not None else None

    def matches(self, pod: Labelled, namespace_labels: NamespaceLabels) -> bool:
        if self.selector is None:
            return False
        if pod.namespace not in self.namespaces and (
            self.namespace_selector is None
            or not self.namespace_selector.matches(namespace_labels.get(pod.namespace, {}))
        ):
            return False
        return self.selector.matches(pod.labels)


class WeightedTerm(NamedTuple):
    weight: int
    term: PodAffinityTerm


#: Longer terms are not cached, to bound memory.
_MAX_CACHED_BYTES = 4096


@lru_cache(maxsize=1024)
def _cached_term(owner_namespace: str, term: bytes) -> PodAffinityTerm:
    return PodAffinityTerm(owner_namespace, orjson.loads(term))


def _term(owner: Labelled, term: v1.PodAffinityTerm) -> PodAffinityTerm:
    """Return the parsed term from a cache, so that replicas share one object and it is matched only once."""
    text = orjson.dumps(term, option=orjson.OPT_SORT_KEYS)
    return (
        _cached_term(owner.namespace, text)
        if len(text) <= _MAX_CACHED_BYTES
        else PodAffinityTerm(owner.namespace, term)
    )


def affinity_terms(owner: Labelled, affinity: v1.PodAffinity | v1.PodAntiAffinity | None) -> list[PodAffinityTerm]:
    terms = (affinity or {}).get("requiredDuringSchedulingIgnoredDuringExecution") or ()
    return [_term(owner, term) for term in terms]


def weighted_terms(owner: Labelled, affinity: v1.PodAffinity | v1.PodAntiAffinity | None) -> list[WeightedTerm]:
    terms = (affinity or {}).get("preferredDuringSchedulingIgnoredDuringExecution") or ()
    return [WeightedTerm(term["weight"], _term(owner, term["podAffinityTerm"])) for term in terms]
