"""Node state that the kubelet's managers share."""

import asyncio
from dataclasses import dataclass, field
from typing import cast

from minik8s.apimachinery import v1
from minik8s.kubelet.criapi import RuntimeFeatures


@dataclass
class NodeState:
    """The latest Node object and the runtime's state. It has no dependencies, so it is built before the managers."""

    #: Empty until the node is registered.
    node: v1.Node = field(default_factory=lambda: cast(v1.Node, {}))
    features: RuntimeFeatures = field(default_factory=RuntimeFeatures)
    #: Empty when the pod network is ready.
    network_error: str = "container runtime network not ready: the runtime has not been queried yet"
    update_requested: asyncio.Event = field(default_factory=asyncio.Event)

    def get_node(self) -> v1.Node:
        return self.node

    def get_network_error(self) -> str:
        return self.network_error

    def request_update(self) -> None:
        """Ask for a node status update now, ahead of the next period."""
        self.update_requested.set()
