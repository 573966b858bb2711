"""Pure checks of ephemeral storage limits. A pod that exceeds one is evicted even without node pressure."""

from collections.abc import Mapping

from minik8s.api import podresources
from minik8s.apimachinery import quantity, v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import limits

_STORAGE = "ephemeral-storage"


def empty_dirs(pod: v1.Pod) -> dict[str, v1.EmptyDirVolumeSource]:
    """Return the pod's ``emptyDir`` sources by volume name."""
    return {v["name"]: v["emptyDir"] or {} for v in pod["spec"].get("volumes") or () if "emptyDir" in v}


def is_limited(pod: v1.Pod) -> bool:
    """Return whether the pod has any ephemeral storage limit or emptyDir size limit."""
    has_size_limit = any(source.get("sizeLimit") for source in empty_dirs(pod).values())
    return has_size_limit or any(_STORAGE in limits(container) for container in spec.every_container(pod))


def exceeded(pod: v1.Pod, volumes: Mapping[str, int], containers: Mapping[str, int]) -> str:
    """Return upstream's eviction message for the first ephemeral storage limit that the pod exceeds, or "".

    ``volumes`` maps emptyDir names, and ``containers`` container names, to the bytes that they use.
    """
    return violation(pod, volumes, containers)[1]


def violation(
    pod: v1.Pod, volumes: Mapping[str, int], containers: Mapping[str, int], files: int = 0
) -> tuple[str, str]:
    """Return the eviction signal and the message of :func:`exceeded`; both are empty if no limit is exceeded.

    ``files`` is the size of the files that the kubelet mounts into the pod, such as ``/etc/hosts``.
    """
    sources = empty_dirs(pod)
    for name, source in sources.items():
        limit = source.get("sizeLimit") or "0"
        if 0 < quantity.value(limit) < volumes.get(name, 0):
            return "emptydirfs.limit", f'Usage of EmptyDir volume "{name}" exceeds the limit "{limit}". '

    on_disk = files + sum(size for name, size in volumes.items() if not sources[name].get("medium"))
    pod_limit = podresources.pod_limits(pod).get(_STORAGE)
    if pod_limit is not None and pod_limit.value < on_disk + sum(containers.values()):
        message = f"Pod ephemeral local storage usage exceeds the total limit of containers {pod_limit}. "
        return "ephemeralpodfs.limit", message
    for container in spec.containers(pod):  # as upstream, init containers count only towards the pod's limit
        name = container["name"]
        limit = limits(container).get(_STORAGE, "0")
        if 0 < quantity.value(limit) < containers.get(name, 0):
            message = f'Container {name} exceeded its local ephemeral storage limit "{limit}". '
            return "ephemeralcontainerfs.limit", message
    return "", ""
