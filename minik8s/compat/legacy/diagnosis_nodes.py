"""Applies the rules for nodes to a node that the caller has read."""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts.cluster import Node
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding


def findings(node: Object) -> Iterator[Finding]:
    """Yield why the node is not Ready, and each resource that it is short of."""
    yield from judge(Node(Facts.given(), node), "node_not_ready", "node_pressure")


def notes(node: Object) -> Iterator[str]:
    """Yield what keeps new pods off the node although it works."""
    yield from (each.message for each in judge(Node(Facts.given(), node), "node_closed"))
