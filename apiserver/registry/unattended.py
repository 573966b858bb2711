"""Lists the kinds that are served but that no built-in component acts on. Creating such an object returns a ``Warning``
header.

Remove a kind from ``TABLE`` when a component starts to act on it.
"""

from collections.abc import Callable, Sized
from typing import Any, NamedTuple

from minik8s.apiserver.registry.strategy import Strategy


class Row(NamedTuple):
    """A kind that no built-in controller acts on, and the warning ``text`` for creating an object of it.

    ``unless`` names a resource of the same group, such as ``ingressclasses``. If it has any object, a controller is
    taken to be installed and the warning is left out.
    """

    group: str
    plural: str
    text: str
    unless: str = ""


TABLE = (
    Row(
        "networking.k8s.io",
        "ingresses",
        "nothing in this cluster serves Ingresses: it has no ingress controller with an IngressClass",
        unless="ingressclasses",
    ),
    Row(
        "storage.k8s.io",
        "volumeattributesclasses",
        "nothing in this cluster changes the attributes of volumes: it has no CSI driver",
        unless="csidrivers",
    ),
)
#: For a cluster that was started with ``--network-policies-enforced=false``.
NETWORK_POLICIES = Row(
    "networking.k8s.io",
    "networkpolicies",
    "NetworkPolicies are switched off in this cluster, so this one has no effect",
)


def warnings(row: Row, strategy: Strategy, evidence: Sized) -> Callable[[Any], list[str]]:
    """Return a function that gives the warnings for a new object: those of its ``strategy``, plus ``row.text`` as long
    as ``evidence`` is empty. ``evidence`` is the watch cache of the resource ``row.unless``.
    """
    return lambda obj: [*strategy.warnings(obj), *([] if evidence else [row.text])]
