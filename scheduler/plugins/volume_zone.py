"""The VolumeZone plugin: restricts a pod to the zones and regions in its volumes' labels."""

from minik8s.apimachinery import meta, volumes
from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo
from minik8s.scheduler.volumes import Storage

_NAME = "VolumeZone"
_ZONE_CONFLICT = Rejection(_NAME, "node(s) had no available volume zone", resolvable=False)
#: Topology labels and their deprecated equivalents.
_LABELS = {
    "topology.kubernetes.io/zone": "failure-domain.beta.kubernetes.io/zone",
    "topology.kubernetes.io/region": "failure-domain.beta.kubernetes.io/region",
}


class VolumeZone(Plugin):
    name = _NAME
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_LABELS | ClusterEvent.CLAIM | ClusterEvent.VOLUME

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        wanted = self._required_topology(pod)
        if not wanted:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            topology = {label: _topology_label(node.labels, label) for label in _LABELS}
            if not any(topology.values()):
                return None  # the node has no topology labels
            return None if all(topology[label] in values for label, values in wanted) else _ZONE_CONFLICT

        return check

    def _required_topology(self, pod: PodInfo) -> list[tuple[str, list[str]]]:
        """Return the (label, allowed values) pairs that the pod's volumes require of a node."""
        required: list[tuple[str, list[str]]] = []
        for name in volumes.claims_of(pod.pod).values():
            claim = self._storage.claims.get(f"{pod.namespace}/{name}") or {"spec": {}}
            volume = self._storage.volumes.get(claim["spec"].get("volumeName") or "")
            labels = meta.labels(volume) if volume is not None else {}
            required += [(label, value.split("__")) for label in _LABELS if (value := _topology_label(labels, label))]
        return required


def _topology_label(labels: dict[str, str], label: str) -> str:
    return labels.get(label) or labels.get(_LABELS[label]) or ""
