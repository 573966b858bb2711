"""Kinds that are served but that no built-in component acts on. Creating such an object returns a ``Warning`` header.

Remove a row when a component starts to act on its kind.
"""

from collections.abc import Callable, Sized
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.strategy import Strategy


class Row(NamedTuple):
    """A kind without a controller. ``unless`` names a kind whose objects show that a third-party controller is
    installed.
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


def warnings(row: Row, strategy: Strategy, evidence: Sized) -> Callable[[Object], list[str]]:
    """Return a function that gives a new object's warnings: the kind's own, plus the row's while ``evidence`` is empty."""
    return lambda obj: [*strategy.warnings(obj), *([] if evidence else [row.text])]
