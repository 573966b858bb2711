"""Accessors and predicates for pod specs."""

from collections.abc import Iterator

from minik8s.apimachinery import restarts as rules
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.podresources import is_sidecar as is_sidecar

_SYSTEM_CRITICAL_PRIORITY = 2_000_000_000
_DEFAULT_GRACE_SECONDS = 30


def init_containers(pod: Object) -> list[Object]:
    return pod["spec"].get("initContainers") or []


def containers(pod: Object) -> list[Object]:
    return pod["spec"]["containers"]


def ephemeral_containers(pod: Object) -> list[Object]:
    return pod["spec"].get("ephemeralContainers") or []


def every_container(pod: Object) -> Iterator[Object]:
    yield from init_containers(pod)
    yield from containers(pod)
    yield from ephemeral_containers(pod)


def container_named(pod: Object, name: str) -> Object | None:
    return next((c for c in every_container(pod) if c["name"] == name), None)


def image_volumes(pod: Object, container: Object) -> list[Object]:
    """Return the image volumes that a container mounts, each as a container-like dict with ``image`` and
    ``imagePullPolicy``.
    """
    mounted = {mount["name"] for mount in container.get("volumeMounts") or []}
    sources = [v["image"] for v in pod["spec"].get("volumes") or [] if "image" in v and v["name"] in mounted]
    return [{"image": image["reference"], "imagePullPolicy": image.get("pullPolicy")} for image in sources]


def restart_policy(pod: Object) -> str:
    return pod["spec"].get("restartPolicy") or "Always"


def restarts(pod: Object, container: Object, exit_code: int) -> bool:
    """Return whether a container that exited with this code is restarted."""
    return rules.restarts(container, restart_policy(pod), exit_code)


def runs_once(pod: Object, container: Object) -> bool:
    """Return whether a container is never restarted, whatever its exit code."""
    policy = container.get("restartPolicy") or restart_policy(pod)
    return policy == "Never" and not container.get("restartPolicyRules")


def is_host_network(pod: Object) -> bool:
    return bool(pod["spec"].get("hostNetwork"))


def has_managed_hosts_file(pod: Object) -> bool:
    """Whether the kubelet writes the pod's /etc/hosts. Otherwise the runtime provides the node's."""
    return not is_host_network(pod) or bool(pod["spec"].get("hostAliases"))


def is_mirror(pod: Object) -> bool:
    """Return whether this is the mirror pod of a static pod.

    The kubelet must never run a mirror pod itself, since a drain would not evict it.
    """
    return "kubernetes.io/config.mirror" in (pod["metadata"].get("annotations") or {})


def is_critical(pod: Object) -> bool:
    """Return whether the pod has a system-critical priority."""
    return (pod["spec"].get("priority") or 0) >= _SYSTEM_CRITICAL_PRIORITY


def is_deleting(pod: Object) -> bool:
    return bool(pod["metadata"].get("deletionTimestamp"))


def phase(pod: Object) -> str:
    return (pod.get("status") or {}).get("phase") or "Pending"


def is_terminal(pod: Object) -> bool:
    return phase(pod) in ("Succeeded", "Failed")


def full_name(pod: Object) -> str:
    """Return ``name_namespace(uid)``, the form used in events and logs."""
    meta = pod["metadata"]
    return f"{meta['name']}_{meta['namespace']}({meta['uid']})"


def field_path(pod: Object, container: Object) -> str:
    """Return the ``fieldPath`` that identifies a container in an event."""
    name = container["name"]
    if any(c["name"] == name for c in init_containers(pod)):
        return f"spec.initContainers{{{name}}}"
    if any(c["name"] == name for c in ephemeral_containers(pod)):
        return f"spec.ephemeralContainers{{{name}}}"
    return f"spec.containers{{{name}}}"


def termination_grace(pod: Object) -> int:
    """Return the seconds between SIGTERM and SIGKILL; as upstream, at least one."""
    grace = pod["metadata"].get("deletionGracePeriodSeconds")
    if grace is None:
        grace = pod["spec"].get("terminationGracePeriodSeconds")
    return max(1, _DEFAULT_GRACE_SECONDS if grace is None else int(grace))
