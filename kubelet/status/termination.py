"""Helpers for the status of a pod that ends before all its containers have started."""

from minik8s.apimachinery import v1
from minik8s.kubelet.container import spec

#: The message of a container that is reported as terminated although it never started.
NEVER_STARTED = "The container could not be located when the pod was terminated"


def is_initialized(pod: v1.Pod, status: v1.PodStatus) -> bool:
    """Return whether the pod's last init container, if any, has succeeded or, if it is a sidecar, has started."""
    init = spec.init_containers(pod)
    if not init:
        return True
    last = (status.get("initContainerStatuses") or [{}])[-1]
    return bool(last.get("started" if spec.is_sidecar(init[-1]) else "ready"))
