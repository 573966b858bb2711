"""Sizes memory-backed emptyDir volumes."""

from minik8s.api import podresources
from minik8s.apimachinery import quantity, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import limits


def tmpfs_size(pod: v1.Pod, source: ReadOnlyObject, allocatable: dict[str, str]) -> int:
    """Return the bytes of a memory-backed emptyDir: the least of its own limit, the pod's and the node's."""
    size_limit = quantity.value(source.get("sizeLimit") or "0")
    node = quantity.value(allocatable.get("memory", "0"))
    return min(filter(None, (size_limit, pod_memory_limit(pod), node)), default=0)


def pod_memory_limit(pod: v1.Pod) -> int:
    """Return the most bytes that a pod may use, overhead included, or 0 if one of its containers has no limit.

    As upstream, an init container after the first sidecar needs no limit of its own: the sidecar's counts for it.
    """
    init = spec.init_containers(pod)
    limited_count = next((number for number, container in enumerate(init, 1) if spec.is_sidecar(container)), len(init))
    limit = quantity.value(limits(pod["spec"]).get("memory", "0"))
    if not limit and all("memory" in limits(container) for container in (*init[:limited_count], *spec.containers(pod))):
        total = podresources.aggregate_resources(
            pod["spec"], lambda container: podresources.whole_amounts(limits(container))
        )
        limit = total.get("memory", 0)
    if not limit:
        return 0
    return limit + quantity.value((pod["spec"].get("overhead") or {}).get("memory", "0"))
