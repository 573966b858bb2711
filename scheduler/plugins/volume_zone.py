"""The VolumeZone plugin: restricts a pod to the zones and regions in its volumes' labels."""

from typing import override

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import REGION_LABEL, ZONE_LABEL, NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.volumes import Storage

_NAME = "VolumeZone"
_ZONE_CONFLICT = Rejection(_NAME, "node(s) had no available volume zone", resolvable=False)
#: Each topology label of a volume, and the node label that counts if the node lacks that one.
_LABELS = {
    "failure-domain.beta.kubernetes.io/zone": ZONE_LABEL,
    "failure-domain.beta.kubernetes.io/region": REGION_LABEL,
    ZONE_LABEL: ZONE_LABEL,
    REGION_LABEL: REGION_LABEL,
}


class VolumeZone(Plugin):
    name = _NAME
    events = ClusterEvent.NODE_ADD | ClusterEvent.NODE_LABELS | ClusterEvent.CLAIM | ClusterEvent.VOLUME

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        wanted = self._required_topology(pod)
        if not wanted:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            labels = node.labels
            if labels.keys().isdisjoint(_LABELS):
                return None
            matches = all(labels.get(label, labels.get(_LABELS[label])) in values for label, values in wanted)
            return None if matches else _ZONE_CONFLICT

        return check

    def _required_topology(self, pod: PodInfo) -> list[tuple[str, list[str]]]:
        """Return the (label, allowed values) pairs that the pod's volumes require of a node."""
        required: list[tuple[str, list[str]]] = []
        for name in volumes.claims_of(pod.pod).values():
            claim = self._storage.claims.get(f"{pod.namespace}/{name}") or {"spec": {}}
            volume = self._storage.volumes.get(claim["spec"].get("volumeName") or "")
            labels = meta.labels(volume) if volume is not None else {}
            required += [(label, labels[label].split("__")) for label in _LABELS if labels.get(label)]
        return required
