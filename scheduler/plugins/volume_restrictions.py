"""The VolumeRestrictions plugin: keeps a second pod from a ReadWriteOncePod claim, or from an inline disk on a node."""

from collections.abc import Iterable
from typing import override

from minik8s.api import volumes
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.volumes import Storage

_NAME = "VolumeRestrictions"
_IN_USE = Rejection(
    _NAME,
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod",
    resolvable=True,
)
_DISK_CONFLICT = Rejection(_NAME, "node(s) had no available disk", resolvable=True)
#: The inline volume types that are disks, and the fields that identify one.
_DISK_FIELDS = {
    "awsElasticBlockStore": ("volumeID",),
    "gcePersistentDisk": ("pdName",),
    "iscsi": ("iqn",),
    "rbd": ("pool", "image"),
}


class VolumeRestrictions(Plugin):
    name = _NAME
    events = ClusterEvent.POD_DELETE | ClusterEvent.CLAIM | ClusterEvent.NODE_ADD

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        if self._claim_is_in_use(pod, cluster):
            return lambda _: _IN_USE
        disks = _disks(pod)
        if not disks:
            return None

        def check(node: NodeInfo) -> Rejection | None:
            in_use = (disk for other in node.pods.values() for disk in _disks(other))
            return _DISK_CONFLICT if any(_conflict(disk, other) for other in in_use for disk in disks) else None

        return check

    def _claim_is_in_use(self, pod: PodInfo, cluster: ClusterView) -> bool:
        """Return whether another pod uses one of this pod's ReadWriteOncePod claims."""
        exclusive_claims = {
            name
            for name in volumes.claims_of(pod.pod).values()
            if self._is_read_write_once_pod(f"{pod.namespace}/{name}")
        }
        if not exclusive_claims:
            return False
        for node in cluster.nodes:
            for other in node.pods.values():
                if other.uid == pod.uid or other.namespace != pod.namespace:
                    continue
                if not exclusive_claims.isdisjoint(volumes.claims_of(other.pod).values()):
                    return True
        return False

    def _is_read_write_once_pod(self, key: str) -> bool:
        claim = self._storage.claims.get(key)
        return claim is not None and "ReadWriteOncePod" in (claim["spec"].get("accessModes") or ())


def _disks(pod: PodInfo) -> list[tuple[str, ReadOnlyObject]]:
    """Return the type and the source of each of the pod's inline disks."""
    pod_volumes: Iterable[ReadOnlyObject] = pod.spec.get("volumes") or ()
    return [(kind, volume[kind]) for volume in pod_volumes for kind in volume if kind in _DISK_FIELDS]


def _conflict(first: tuple[str, ReadOnlyObject], second: tuple[str, ReadOnlyObject]) -> bool:
    """Return whether two inline disks are the same one, and cannot be shared. Readers can, except on EBS."""
    kind, disk = first
    other_kind, other = second
    if kind != other_kind or any(disk.get(field) != other.get(field) for field in _DISK_FIELDS[kind]):
        return False
    if kind == "rbd" and set(disk["monitors"]).isdisjoint(other["monitors"]):
        return False
    return kind == "awsElasticBlockStore" or not (disk.get("readOnly") and other.get("readOnly"))
