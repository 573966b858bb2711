"""The callback through which the kubelet's parts record events."""

from collections.abc import Callable

from minik8s.apimachinery.meta import Object

#: ``(object, type, reason, message, *, field_path="")``; the kubelet passes ``EventRecorder.event``.
type RecordEvent = Callable[..., None]
#: ``(type, reason, message)``, for an event about the node.
type RecordNodeEvent = Callable[[str, str, str], None]


def node_reference(name: str) -> Object:
    """Return the object of a node's events. As upstream, its UID is its name, for which kubectl describe searches."""
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name}}
