"""Upstream's labels and annotations, by which a restarted kubelet identifies sandboxes and containers."""

import zlib

import orjson

from minik8s.apimachinery import v1
from minik8s.kubelet import migrations
from minik8s.kubelet.criapi import Container, PodSandbox

POD_NAME = "io.kubernetes.pod.name"
POD_NAMESPACE = "io.kubernetes.pod.namespace"
POD_UID = "io.kubernetes.pod.uid"
CONTAINER_NAME = "io.kubernetes.container.name"

HASH = "io.kubernetes.container.hash"
RESOURCES = "minik8s.io/container.resources"
RESTART_COUNT = "io.kubernetes.container.restartCount"
TERMINATION_MESSAGE_PATH = "io.kubernetes.container.terminationMessagePath"
TERMINATION_MESSAGE_POLICY = "io.kubernetes.container.terminationMessagePolicy"
#: For a volume at that path: as JSON, the directory of the volume and the file's path below it.
TERMINATION_MESSAGE_VOLUME = "minik8s.io/container.terminationMessageVolume"
PRE_STOP = "io.kubernetes.container.preStopHandler"
GRACE_PERIOD = "io.kubernetes.pod.terminationGracePeriod"


def container_hash(container: v1.Container) -> str:
    """Hash a container's name and image. The image is the only mutable field whose change forces a restart."""
    return f"{zlib.crc32(orjson.dumps([container['name'], container.get('image', '')])):08x}"


def sandbox_labels(pod: v1.Pod) -> dict[str, str]:
    meta = pod["metadata"]
    return {
        **(meta.get("labels") or {}),
        POD_NAME: meta["name"],
        POD_NAMESPACE: meta["namespace"],
        POD_UID: meta["uid"],
    }


def container_labels(pod: v1.Pod, container: v1.Container) -> dict[str, str]:
    meta = pod["metadata"]
    return {
        POD_NAME: meta["name"],
        POD_NAMESPACE: meta["namespace"],
        POD_UID: meta["uid"],
        CONTAINER_NAME: container["name"],
    }


def container_annotations(pod: v1.Pod, container: v1.Container, restart_count: int) -> dict[str, str]:
    annotations = {
        HASH: container_hash(container),
        RESOURCES: orjson.dumps(container.get("resources") or {}).decode(),
        **migrations.CONTAINER_ANNOTATIONS,
        RESTART_COUNT: str(restart_count),
        TERMINATION_MESSAGE_PATH: container.get("terminationMessagePath") or "/dev/termination-log",
        TERMINATION_MESSAGE_POLICY: container.get("terminationMessagePolicy") or "File",
        GRACE_PERIOD: str(pod["spec"].get("terminationGracePeriodSeconds", 30)),
    }
    pre_stop = (container.get("lifecycle") or {}).get("preStop")
    if pre_stop:
        annotations[PRE_STOP] = orjson.dumps(pre_stop).decode()
    return annotations


def outdate(container: Container) -> None:
    """Clear a container's hash so that the next sync replaces it, as if its image had changed."""
    container.annotations[HASH] = ""


def restart_count(container: Container) -> int:
    return int(container.annotations.get(RESTART_COUNT, "0"))


def pod_uid(owner: Container | PodSandbox) -> str:
    return owner.labels.get(POD_UID, "")


def container_name(container: Container) -> str:
    return container.labels.get(CONTAINER_NAME) or container.metadata.name


def full_pod_name(container: Container) -> str:
    """Return ``namespace/name`` of a container's pod, or its own name if it was started with crictl."""
    if not pod_uid(container):
        return container.metadata.name
    return f"{container.labels.get(POD_NAMESPACE)}/{container.labels.get(POD_NAME)}"
