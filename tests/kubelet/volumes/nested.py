"""Sets up volumes that are mounted inside each other."""

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.criapi import Mount
from tests.kubelet.making import container, pod
from tests.kubelet.volumes.harness import Harness

VOLUMES = [
    {"name": "main", "configMap": {"name": "main"}},
    {"name": "keys", "secret": {"secretName": "keys"}},
    {"name": "cache", "emptyDir": {}},
]


def mounting(*mounts: tuple[str, ...], volumes: list[Object] = VOLUMES) -> Object:
    """Build a pod whose container has these ``(volume, mountPath[, subPath])``."""
    fields = ("name", "mountPath", "subPath")
    return pod(container(volumeMounts=[dict(zip(fields, mount, strict=False)) for mount in mounts]), volumes=volumes)


async def set_up(harness: Harness, of: Object, **data: str) -> None:
    harness.references.objects["ConfigMap", "default", "main"] = {"data": data}
    harness.references.objects["Secret", "default", "keys"] = {"data": {"key": "c2VjcmV0"}}
    await harness.volumes.set_up(of)


def mounts_of(harness: Harness, of: Object) -> list[Mount]:
    return harness.volumes.mounts(of, of["spec"]["containers"][0], {})
