"""The NodeVolumeLimits plugin: enforces the CSINode volume limit per driver, and ``preventPodSchedulingIfMissing``."""

from collections.abc import Iterator
from typing import override

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.volumes import Storage

_NAME = "NodeVolumeLimits"
_TOO_MANY = Rejection(_NAME, "node(s) exceed max volume count", resolvable=True)


class NodeVolumeLimits(Plugin):
    name = _NAME
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.POD_DELETE
        | ClusterEvent.CLAIM
        | ClusterEvent.CSI_NODE
        | ClusterEvent.CSI_DRIVER
        | ClusterEvent.VOLUME_ATTACHMENT
    )

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        wanted = set(self._volumes(pod))
        if not wanted:
            return None

        required_drivers = {driver for driver, _ in wanted if self._driver_is_required(driver)}

        def check(node: NodeInfo) -> Rejection | None:
            limits = self._limits(node.name)
            if missing := required_drivers - limits.keys():
                return Rejection(_NAME, f"{min(missing)} CSI driver is not installed on the node", resolvable=True)
            if all(limit is None for limit in limits.values()):
                return None
            in_use = {volume for other in node.pods.values() for volume in self._volumes(other)}
            # A volume keeps its place until it is detached, which may be long after its pod has gone.
            attached = in_use.union(self._attached(node.name))
            for driver in {driver for driver, _ in wanted - in_use}:
                limit = limits.get(driver)
                if limit is not None and sum(name == driver for name, _ in wanted | attached) > limit:
                    return _TOO_MANY
            return None

        return check

    def _driver_is_required(self, driver: str) -> bool:
        csi_driver = self._storage.drivers.get(driver)
        return csi_driver is not None and bool(csi_driver["spec"].get("preventPodSchedulingIfMissing"))

    def _limits(self, node: str) -> dict[str, int | None]:
        """Return the volume limit of each CSI driver installed on the node; None means unlimited."""
        csi_node = self._storage.csi_nodes.get(node) or {"spec": {}}
        return {d["name"]: (d.get("allocatable") or {}).get("count") for d in csi_node["spec"].get("drivers") or ()}

    def _attached(self, node: str) -> Iterator[tuple[str, str]]:
        """Yield (driver, volume id) for the CSI volumes that have a VolumeAttachment for the node."""
        for attachment in self._storage.attachments.by_index("node", node):
            volume = self._storage.volumes.get(attachment["spec"]["source"].get("persistentVolumeName") or "")
            if volume is not None and (source := volume["spec"].get("csi")):
                yield attachment["spec"]["attacher"], source["volumeHandle"]

    def _volumes(self, pod: PodInfo) -> Iterator[tuple[str, str]]:
        """Yield (driver, volume id) for the pod's CSI volumes; an unprovisioned volume is identified by its claim."""
        for name in volumes.claims_of(pod.pod).values():
            claim = self._storage.claims.get(f"{pod.namespace}/{name}")
            if claim is None:
                continue
            volume = self._storage.volumes.get(claim["spec"].get("volumeName") or "")
            if volume is not None:
                if source := volume["spec"].get("csi"):
                    yield source["driver"], source["volumeHandle"]
            elif storage_class := self._storage.classes.get(volumes.class_of(claim)):
                yield storage_class["provisioner"], meta.key(claim)
