"""The PodTopologyLabels plugin: copies a node's zone and region labels to its pods, for use through the downward API
(KEP-4742).
"""

from typing import Any, override

from minik8s.apimachinery import meta, v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

_LABELS = ("topology.kubernetes.io/region", "topology.kubernetes.io/zone")


class PodTopologyLabels(Plugin):
    resources = frozenset({"pods"})
    handles = frozenset({"CREATE"})

    def __init__(self, nodes: Lister[v1.Node]) -> None:
        self._nodes = nodes

    @override
    async def admit(self, attributes: Attributes[Any]) -> None:
        if attributes.obj is None:
            return
        if attributes.resource_path == "pods/binding":
            binding: v1.Binding = attributes.obj
            target = binding.get("target") or {}
            if target.get("kind") == "Node":  # as upstream, although a Binding may leave the kind out
                self._copy_labels(binding, target.get("name") or "")
        elif attributes.resource_path == "pods":
            pod: v1.Pod = attributes.obj
            self._copy_labels(pod, pod["spec"].get("nodeName") or "")

    def _copy_labels(self, obj: v1.Pod | v1.Binding, node: str) -> None:
        """Copy the node's topology labels to the object, over any that it has."""
        node_object = self._nodes.get(node) if node else None
        node_labels = meta.labels(node_object) if node_object is not None else {}
        if topology := {name: node_labels[name] for name in _LABELS if name in node_labels}:
            metadata = obj.setdefault("metadata", {})
            metadata["labels"] = {**(metadata.get("labels") or {}), **topology}
