"""Plugins that add taints and tolerations: new nodes are tainted not-ready, and pods tolerate a failed node for five
minutes.
"""

from typing import override

from minik8s.apimachinery import v1
from minik8s.apiserver.admission.chain import Attributes, Plugin

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"
_TOLERATION_SECONDS = 300


class TaintNodesByCondition(Plugin):
    """Taints a new node as not ready, so that it gets no pods until the node lifecycle controller sees it ready."""

    resources = frozenset({"nodes"})
    handles = frozenset({"CREATE"})

    @override
    async def admit(self, attributes: Attributes[v1.Node]) -> None:
        if attributes.resource_path != "nodes" or attributes.obj is None:
            return
        taints = attributes.obj.setdefault("spec", {}).setdefault("taints", [])
        if all(t.get("key") != NOT_READY or t.get("effect") != "NoSchedule" for t in taints):
            taints.append({"key": NOT_READY, "effect": "NoSchedule"})


class DefaultTolerationSeconds(Plugin):
    """Adds five-minute tolerations for not-ready and unreachable nodes to pods that have none for those taints."""

    resources = frozenset({"pods"})
    handles = frozenset({"CREATE", "UPDATE"})

    @override
    async def admit(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        tolerations: list[v1.Toleration] = attributes.obj["spec"].setdefault("tolerations", [])
        for key in (NOT_READY, UNREACHABLE):
            if not any(_tolerates(t, key) for t in tolerations):
                tolerations.append(
                    {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": _TOLERATION_SECONDS}
                )


def _tolerates(toleration: v1.Toleration, key: str) -> bool:
    return toleration.get("key", "") in (key, "") and toleration.get("effect", "") in ("NoExecute", "")
