"""Finds the volumes that a pod needs. Upstream: ``GetPodVolumeNames`` and the desired state of the world."""

from collections.abc import Iterable

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.container import spec


def volumes_in_use(pod: v1.Pod) -> list[ReadOnlyObject]:
    """Return the volumes that one of the pod's containers, of any kind, mounts or uses as a device."""
    names = volume_names(spec.every_container(pod))
    return [volume for volume in pod["spec"].get("volumes") or () if volume["name"] in names]


def volume_names(containers: Iterable[v1.Container]) -> set[str]:
    """Return the names in the ``volumeMounts`` and ``volumeDevices`` of some containers."""
    names: set[str] = set()
    for container in containers:
        names.update(mount["name"] for mount in container.get("volumeMounts") or ())
        names.update(device["name"] for device in container.get("volumeDevices") or ())
    return names
