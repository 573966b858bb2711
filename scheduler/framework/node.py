"""NodeInfo: a node with its allocatable resources, its pods and their total requests."""

import itertools

from minik8s.api.hostports import HostPort
from minik8s.apimachinery import v1
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.resources import Allocatable

type Taint = tuple[str, str, str]  # (key, value, effect)

ZONE_LABEL = "topology.kubernetes.io/zone"
REGION_LABEL = "topology.kubernetes.io/region"

_next_generation = itertools.count(1).__next__


class NodeInfo:
    """A node and the aggregated state of its pods. ``generation`` increases with every change, which invalidates cached
    results.

    ``node`` is None while only its pods are known: their events came first, or the Node was deleted before them.
    """

    __slots__ = (
        "affinity_pods",
        "allocatable",
        "anti_affinity_pods",
        "cpu",
        "ephemeral",
        "extended",
        "generation",
        "images",
        "labels",
        "memory",
        "name",
        "node",
        "nonzero_cpu",
        "nonzero_memory",
        "pods",
        "ports",
        "taints",
        "unschedulable",
    )

    def __init__(self, name: str) -> None:
        self.name = name
        self.pods: dict[str, PodInfo] = {}
        self.affinity_pods: dict[str, PodInfo] = {}
        self.anti_affinity_pods: dict[str, PodInfo] = {}
        self.ports: dict[HostPort, int] = {}
        self.cpu = 0
        self.memory = 0
        self.ephemeral = 0
        self.nonzero_cpu = 0
        self.nonzero_memory = 0
        self.extended: dict[str, int] = {}
        self.set_node(None)

    def set_node(self, node: v1.Node | None) -> None:
        self.node = node
        self.allocatable = Allocatable(node)
        metadata = node["metadata"] if node else {}
        spec = (node.get("spec") if node else None) or {}
        self.labels: dict[str, str] = metadata.get("labels") or {}
        self.unschedulable: bool = bool(spec.get("unschedulable"))
        self.taints: tuple[Taint, ...] = tuple(
            (taint["key"], taint.get("value") or "", taint["effect"]) for taint in spec.get("taints") or ()
        )
        self.images = node_images(node)
        self.generation = _next_generation()

    def changes(self, newer: NodeInfo) -> ClusterEvent:
        """Return the events that describe how the Node differs in ``newer``, ignoring its pods."""
        if self.node is None:
            return ClusterEvent.NODE_ADD
        change = ClusterEvent(0)
        if self.allocatable != newer.allocatable:
            change |= ClusterEvent.NODE_ALLOCATABLE
        if self.labels != newer.labels:
            change |= ClusterEvent.NODE_LABELS
        if self.taints != newer.taints or self.unschedulable != newer.unschedulable:
            change |= ClusterEvent.NODE_TAINTS
        return change

    @property
    def zone(self) -> str:
        return f"{self.labels.get(REGION_LABEL, '')}:{self.labels.get(ZONE_LABEL, '')}"

    def add(self, pod: PodInfo) -> None:
        self.pods[pod.uid] = pod
        if pod.has_affinity:
            if pod.attracts:
                self.affinity_pods[pod.uid] = pod
            if pod.required_anti_affinity:
                self.anti_affinity_pods[pod.uid] = pod
        for port in pod.ports:
            self.ports[port] = self.ports.get(port, 0) + 1
        self._account(pod, 1)

    def remove(self, uid: str) -> None:
        pod = self.pods.pop(uid)
        self.affinity_pods.pop(uid, None)
        self.anti_affinity_pods.pop(uid, None)
        for port in pod.ports:
            self.ports[port] -= 1
            if not self.ports[port]:
                del self.ports[port]
        self._account(pod, -1)

    def _account(self, pod: PodInfo, sign: int) -> None:
        """Add the pod's requests to the node's totals (``sign`` 1), or subtract them (``sign`` -1)."""
        requests = pod.requests
        self.cpu += sign * requests.cpu
        self.memory += sign * requests.memory
        self.ephemeral += sign * requests.ephemeral
        self.nonzero_cpu += sign * requests.nonzero_cpu
        self.nonzero_memory += sign * requests.nonzero_memory
        for name, value in requests.extended.items():
            self.extended[name] = self.extended.get(name, 0) + sign * value
        self.generation = _next_generation()

    def copy(self) -> NodeInfo:
        """Return a copy for dry runs, to which pods may be added and from which they may be removed."""
        clone = NodeInfo.__new__(NodeInfo)
        for field in NodeInfo.__slots__:
            value = getattr(self, field)
            setattr(clone, field, dict(value) if isinstance(value, dict) and field != "node" else value)
        clone.generation = _next_generation()
        return clone


def node_images(node: v1.Node | None) -> dict[str, int]:
    """Return the size in bytes of each container image in the Node's status, keyed by each of the image's names."""
    images = ((node.get("status") or {}).get("images") if node else None) or ()
    return {name: image.get("sizeBytes") or 0 for image in images for name in image.get("names") or ()}
