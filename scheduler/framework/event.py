"""The cluster events that may make an unschedulable pod schedulable. Upstream: ``ClusterEvent``."""

from enum import IntFlag, auto


class ClusterEvent(IntFlag):
    NODE_ADD = auto()
    NODE_ALLOCATABLE = auto()
    NODE_LABELS = auto()
    NODE_TAINTS = auto()
    POD_ADD = auto()
    POD_LABELS = auto()
    POD_SCALED_DOWN = auto()
    POD_DELETE = auto()
    NAMESPACE_LABELS = auto()
    CLAIM = auto()
    VOLUME = auto()
    STORAGE_CLASS = auto()
    CSI_NODE = auto()
    CSI_DRIVER = auto()
    CSI_CAPACITY = auto()
    DEVICE_CLAIM = auto()
    DEVICE_CLASS = auto()
    DEVICE_SLICE = auto()
    DEVICE_TAINT = auto()
    #: An update of the pending pod itself.
    OWN_CHANGE = auto()
    NODE_DELETE = auto()
    #: Updates of a node or a bound pod that have no flag above, such as of an annotation.
    NODE_OTHER = auto()
    POD_OTHER = auto()
    VOLUME_ATTACHMENT = auto()

    FREED = POD_SCALED_DOWN | POD_DELETE

    @property
    def label(self) -> str:
        """The event's metrics label; for a combination of events, the first one's."""
        return next(text for event, text in _LABELS.items() if event & self)


_LABELS = {
    ClusterEvent.NODE_ADD: "NodeAdd",
    ClusterEvent.NODE_TAINTS: "NodeTaintChange",
    ClusterEvent.NODE_ALLOCATABLE: "NodeAllocatableChange",
    ClusterEvent.NODE_LABELS: "NodeLabelChange",
    ClusterEvent.POD_ADD: "AssignedPodAdd",
    ClusterEvent.POD_LABELS: "AssignedPodUpdate",
    ClusterEvent.POD_SCALED_DOWN: "AssignedPodUpdate",
    ClusterEvent.POD_DELETE: "AssignedPodDelete",
    ClusterEvent.NAMESPACE_LABELS: "NamespaceUpdate",
    ClusterEvent.CLAIM: "PersistentVolumeClaimUpdate",
    ClusterEvent.VOLUME: "PersistentVolumeUpdate",
    ClusterEvent.STORAGE_CLASS: "StorageClassUpdate",
    ClusterEvent.CSI_NODE: "CSINodeUpdate",
    ClusterEvent.CSI_DRIVER: "CSIDriverUpdate",
    ClusterEvent.CSI_CAPACITY: "CSIStorageCapacityUpdate",
    ClusterEvent.VOLUME_ATTACHMENT: "VolumeAttachmentDelete",
    ClusterEvent.DEVICE_CLAIM: "ResourceClaimUpdate",
    ClusterEvent.DEVICE_CLASS: "DeviceClassUpdate",
    ClusterEvent.DEVICE_SLICE: "ResourceSliceUpdate",
    ClusterEvent.DEVICE_TAINT: "DeviceTaintRuleUpdate",
    ClusterEvent.OWN_CHANGE: "PodUpdate",
    ClusterEvent.NODE_DELETE: "NodeDelete",
    ClusterEvent.NODE_OTHER: "NodeUpdate",
    ClusterEvent.POD_OTHER: "AssignedPodUpdate",
}
