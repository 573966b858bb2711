"""The pods that the built-in Ingress controller counts as in NetworkPolicies, without I/O.

It serves the classes ``nginx`` and ``traefik`` while they have no IngressClass. A chart that uses one admits the real
controller by its namespace or labels, so the built-in one gets those of the real one's default installation.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_NAME = "app.kubernetes.io/name"
_INSTANCE = "app.kubernetes.io/instance"


class StandIn(NamedTuple):
    """A controller's pod. ``namespace_labels`` are those that its installation would give its namespace."""

    namespace: str
    labels: Mapping[str, str]
    namespace_labels: Mapping[str, str]


_NGINX = {_NAME: "ingress-nginx", _INSTANCE: "ingress-nginx"}
#: By class. Helm adds the label ``name`` to a namespace that it creates.
_BY_CLASS = {
    "nginx": StandIn(
        "ingress-nginx",
        _NGINX | {"app.kubernetes.io/component": "controller", "app.kubernetes.io/part-of": "ingress-nginx"},
        _NGINX | {"name": "ingress-nginx"},
    ),
    "traefik": StandIn("traefik", {_NAME: "traefik", _INSTANCE: "traefik-traefik"}, {"name": "traefik"}),
}


def active(ingresses: Iterable[Object], classes: Iterable[Object]) -> list[StandIn]:
    """Return the pods of the controllers whose class an Ingress uses, although no such IngressClass exists."""
    missing = set(map(class_of, ingresses)) - set(map(meta.name, classes))
    return needed(missing.__contains__)


def needed(is_missing: Callable[[str], bool]) -> list[StandIn]:
    """Like :func:`active`, given the test of whether a class is used and does not exist."""
    return [stand_in for name, stand_in in _BY_CLASS.items() if is_missing(name)]


def class_of(ingress: Object) -> str:
    return (ingress.get("spec") or {}).get("ingressClassName") or meta.annotations(ingress).get(CLASS_ANNOTATION) or ""


def with_namespaces(
    namespaces: Mapping[str, Mapping[str, str]], stand_ins: Iterable[StandIn]
) -> dict[str, Mapping[str, str]]:
    """Return the labels of each namespace by its name, with those of the ``stand_ins`` that do not exist."""
    missing = {
        each.namespace: {**each.namespace_labels, "kubernetes.io/metadata.name": each.namespace} for each in stand_ins
    }
    return {**missing, **namespaces}
