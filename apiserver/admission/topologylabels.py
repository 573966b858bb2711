"""The PodTopologyLabels plugin: copies a node's zone and region labels to its pods, for use through the downward API
(KEP-4742).
"""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission_chain import Attributes, Plugin

_LABELS = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")


class PodTopologyLabels(Plugin):
    resources = frozenset({"pods"})
    handles = frozenset({"CREATE"})

    def __init__(self, nodes: Lister) -> None:
        self._nodes = nodes

    async def admit(self, attributes: Attributes) -> None:
        obj = attributes.obj or {}
        if attributes.resource_path == "pods/binding":
            self._label(obj, (obj.get("target") or {}).get("name") or "")
        elif attributes.resource_path == "pods":
            self._label(obj, obj["spec"].get("nodeName") or "")

    def _label(self, obj: Object, node: str) -> None:
        """Copy the node's topology labels to the object, keeping labels that are already set."""
        found = self._nodes.get(node) if node else None
        there = meta.labels(found) if found is not None else {}
        if known := {name: there[name] for name in _LABELS if name in there}:
            metadata = obj.setdefault("metadata", {})
            metadata["labels"] = {**known, **(metadata.get("labels") or {})}
