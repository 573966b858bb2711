"""Whether a pod has ended, is active or is ready. Upstream: ``pkg/api/v1/pod``."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import ReadOnlyObject

TERMINAL_PHASES = ("Succeeded", "Failed")


def is_terminal(pod: ReadOnlyObject) -> bool:
    return (pod.get("status") or {}).get("phase") in TERMINAL_PHASES


def is_active(pod: ReadOnlyObject) -> bool:
    """Return whether the pod counts as a replica: it is neither terminal nor being deleted."""
    return not is_terminal(pod) and not meta.is_deleting(pod)


def is_ready(pod: ReadOnlyObject) -> bool:
    return meta.condition_is_true(pod, "Ready")
