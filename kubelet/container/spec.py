"""Accessors and predicates for pod specs."""

from collections.abc import Iterator

from minik8s.api import restarts as rules
from minik8s.api.podresources import is_sidecar as is_sidecar  # the course's answers call it here
from minik8s.apimachinery import v1

CONFIG_SOURCE = "kubernetes.io/config.source"
CONFIG_SEEN = "kubernetes.io/config.seen"
_SYSTEM_CRITICAL_PRIORITY = 2_000_000_000
_DEFAULT_GRACE_SECONDS = 30


def init_containers(pod: v1.Pod) -> list[v1.Container]:
    return pod["spec"].get("initContainers") or []


def containers(pod: v1.Pod) -> list[v1.Container]:
    return pod["spec"]["containers"]


def ephemeral_containers(pod: v1.Pod) -> list[v1.Container]:
    return pod["spec"].get("ephemeralContainers") or []


def every_container(pod: v1.Pod) -> Iterator[v1.Container]:
    yield from init_containers(pod)
    yield from containers(pod)
    yield from ephemeral_containers(pod)


def container_statuses(status: v1.PodStatus) -> Iterator[v1.ContainerStatus]:
    """Yield the statuses of a pod's init, regular and ephemeral containers."""
    yield from status.get("initContainerStatuses") or ()
    yield from status.get("containerStatuses") or ()
    yield from status.get("ephemeralContainerStatuses") or ()


def container_named(pod: v1.Pod, name: str) -> v1.Container | None:
    return next((c for c in every_container(pod) if c["name"] == name), None)


def image_volumes(pod: v1.Pod, container: v1.Container) -> list[v1.Container]:
    """Return the image volumes that a container mounts, each as a container-like dict with ``image`` and
    ``imagePullPolicy``.
    """
    mounted = {mount["name"] for mount in container.get("volumeMounts") or []}
    sources = {v["name"]: v["image"] for v in pod["spec"].get("volumes") or [] if "image" in v and v["name"] in mounted}
    return [
        {"name": name, "image": source.get("reference", ""), "imagePullPolicy": source.get("pullPolicy", "")}
        for name, source in sources.items()
    ]


def restart_policy(pod: v1.Pod) -> str:
    return pod["spec"].get("restartPolicy") or "Always"


def restarts(pod: v1.Pod, container: v1.Container, exit_code: int) -> bool:
    """Return whether a container that exited with this code is restarted."""
    return rules.restarts(container, restart_policy(pod), exit_code)


def runs_once(pod: v1.Pod, container: v1.Container) -> bool:
    """Return whether a container is never restarted, whatever its exit code."""
    policy = container.get("restartPolicy") or restart_policy(pod)
    return policy == "Never" and not container.get("restartPolicyRules")


def is_host_network(pod: v1.Pod) -> bool:
    return bool(pod["spec"].get("hostNetwork"))


def is_mirror(pod: v1.Pod) -> bool:
    """Return whether this is the mirror pod of a static pod.

    The kubelet must never run a mirror pod itself, since a drain would not evict it.
    """
    return "kubernetes.io/config.mirror" in (pod["metadata"].get("annotations") or {})


def is_static(pod: v1.Pod) -> bool:
    """Return whether the pod comes from a file or URL, and not from the API server. Then its UID is its hash."""
    return (pod["metadata"].get("annotations") or {}).get("kubernetes.io/config.hash") == pod["metadata"]["uid"]


def is_critical(pod: v1.Pod) -> bool:
    """Return whether the pod has a system-critical priority."""
    return (pod["spec"].get("priority") or 0) >= _SYSTEM_CRITICAL_PRIORITY


def is_deleting(pod: v1.Pod) -> bool:
    return bool(pod["metadata"].get("deletionTimestamp"))


def phase(pod: v1.Pod) -> str:
    return (pod.get("status") or {}).get("phase") or "Pending"


def full_name(pod: v1.Pod) -> str:
    """Return ``name_namespace(uid)``, the form used in events and logs."""
    meta = pod["metadata"]
    return f"{meta['name']}_{meta['namespace']}({meta['uid']})"


def field_path(pod: v1.Pod, container: v1.Container) -> str:
    """Return the ``fieldPath`` that identifies a container in an event."""
    name = container["name"]
    if any(c["name"] == name for c in init_containers(pod)):
        return f"spec.initContainers{{{name}}}"
    if any(c["name"] == name for c in ephemeral_containers(pod)):
        return f"spec.ephemeralContainers{{{name}}}"
    return f"spec.containers{{{name}}}"


def termination_message_path(container: v1.Container) -> str:
    path = container.get("terminationMessagePath") or "/dev/termination-log"
    return path if path.startswith("/") else f"/{path}"


def termination_grace(pod: v1.Pod) -> int:
    """Return the seconds between SIGTERM and SIGKILL; as upstream, at least one."""
    grace = pod["metadata"].get("deletionGracePeriodSeconds")
    if grace is None:
        grace = pod["spec"].get("terminationGracePeriodSeconds")
    return max(1, _DEFAULT_GRACE_SECONDS if grace is None else int(grace))
