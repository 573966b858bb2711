"""The pod annotations in which the kubelet records who ended a container's last run.

A status cannot say that: exit code 143 follows a failed probe and a node's shutdown alike. Example::

    ended-by.minik8s.io/web: LivenessProbe containerd://3f9c...

The key names the container. The value has its ID, so the record of an earlier run never applies to a later one.
"""

import enum

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import ReadOnlyObject

_PREFIX = "ended-by.minik8s.io/"


class EndedBy(enum.StrEnum):
    """Who ended a container."""

    #: It exited or was killed without the kubelet's doing, which includes a kill for memory.
    PROGRAM = "Program"
    LIVENESS_PROBE = "LivenessProbe"
    STARTUP_PROBE = "StartupProbe"
    POST_START_HOOK = "PostStartHook"
    #: Its node was stopped or lost power, or its sandbox died.
    NODE = "Node"
    #: The kubelet stopped it for another reason, such as a changed image.
    KUBELET = "Kubelet"


def parse(text: str) -> EndedBy | None:
    """Return the member with this value, or None if there is none."""
    return next((member for member in EndedBy if member == text), None)


def annotation(container: str, container_id: str, ended_by: EndedBy) -> dict[str, str]:
    """Return the annotation for a run. ``container_id`` is as in the pod's status."""
    return {_PREFIX + container: f"{ended_by} {container_id}"}


def recorded(pod: ReadOnlyObject, container: str, container_id: str) -> EndedBy | None:
    """Return who ended a run, or None if the pod has no record of it."""
    ended_by, _, recorded_id = meta.annotations(pod).get(_PREFIX + container, "").partition(" ")
    return parse(ended_by) if recorded_id == container_id else None
