"""The VolumeRestrictions plugin: keeps a second pod from using a ReadWriteOncePod claim."""

from minik8s.apimachinery import volumes
from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.pod import PodInfo
from minik8s.scheduler.volumes import Storage

_NAME = "VolumeRestrictions"
_IN_USE = Rejection(
    _NAME,
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod",
    resolvable=True,
)


class VolumeRestrictions(Plugin):
    name = _NAME
    events = ClusterEvent.POD_DELETE | ClusterEvent.CLAIM

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        exclusive_claims = {
            name
            for name in volumes.claims_of(pod.pod).values()
            if self._is_read_write_once_pod(f"{pod.namespace}/{name}")
        }
        if not exclusive_claims:
            return None
        for node in cluster.nodes:
            for other in node.pods.values():
                if other.uid == pod.uid or other.namespace != pod.namespace:
                    continue
                if not exclusive_claims.isdisjoint(volumes.claims_of(other.pod).values()):
                    return lambda _: _IN_USE
        return None

    def _is_read_write_once_pod(self, key: str) -> bool:
        claim = self._storage.claims.get(key)
        return claim is not None and "ReadWriteOncePod" in (claim["spec"].get("accessModes") or ())
