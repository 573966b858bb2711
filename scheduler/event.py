"""The cluster events that may make an unschedulable pod schedulable. Upstream: ``ClusterEvent``."""

from enum import IntFlag, auto


class Event(IntFlag):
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
    #: About the waiting pod itself.
    OWN_CHANGE = auto()

    FREED = POD_SCALED_DOWN | POD_DELETE

    @property
    def label(self) -> str:
        """The event's metrics label; for a combination of events, the first one's."""
        return next(text for event, text in _LABELS.items() if event & self)


_LABELS = {
    Event.NODE_ADD: "NodeAdd",
    Event.NODE_TAINTS: "NodeTaintChange",
    Event.NODE_ALLOCATABLE: "NodeAllocatableChange",
    Event.NODE_LABELS: "NodeLabelChange",
    Event.POD_ADD: "AssignedPodAdd",
    Event.POD_LABELS: "AssignedPodUpdate",
    Event.POD_SCALED_DOWN: "AssignedPodUpdate",
    Event.POD_DELETE: "AssignedPodDelete",
    Event.NAMESPACE_LABELS: "NamespaceUpdate",
    Event.CLAIM: "PersistentVolumeClaimUpdate",
    Event.VOLUME: "PersistentVolumeUpdate",
    Event.STORAGE_CLASS: "StorageClassUpdate",
    Event.CSI_NODE: "CSINodeUpdate",
    Event.CSI_DRIVER: "CSIDriverUpdate",
    Event.CSI_CAPACITY: "CSIStorageCapacityUpdate",
    Event.DEVICE_CLAIM: "ResourceClaimUpdate",
    Event.DEVICE_CLASS: "DeviceClassUpdate",
    Event.DEVICE_SLICE: "ResourceSliceUpdate",
    Event.DEVICE_TAINT: "DeviceTaintRuleUpdate",
    Event.OWN_CHANGE: "PodUpdate",
}
