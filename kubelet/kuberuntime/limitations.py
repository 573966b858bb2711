"""Finds what a pod asks for that a plain user's node cannot give. Each finding becomes a Warning event of the pod."""

from collections.abc import Iterator

from minik8s.apimachinery import v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings

_FIRST_UNPRIVILEGED_PORT = 1024
_TOKEN_VOLUME_PREFIX = "kube-api-access-"
_NO_NETWORK_RIGHTS = (
    "this hostNetwork pod cannot change the node's network, open raw sockets or listen on ports below 1024: "
    "that takes root, or a rootless cluster with subordinate ids (see: mk8s doctor)"
)


def met_by(pod: v1.Pod, node: NodeSettings) -> Iterator[tuple[str, str]]:
    """Yield the reason and message of each limitation of the node that affects the pod."""
    if not node.grants_network_rights and _needs_network_rights(pod):
        yield "NoNodeNetworkRights", _NO_NETWORK_RIGHTS
    if ignored := [name for name in node.features.unenforced_limits if _has_limit(pod, name)]:
        cause = "without root, that takes cgroup v2 and a systemd that delegates the controllers (see: mk8s doctor)"
        yield "LimitsNotEnforced", f"this pod's {' and '.join(ignored)} limits are not enforced: {cause}"
    if not node.features.mounts_volumes and (volumes := _own_volumes(pod)):
        cause = "without root, that takes user namespaces (see: mk8s doctor)"
        yield "VolumesNotMounted", f"this pod's volumes ({', '.join(volumes)}) are not mounted: {cause}"


def _has_limit(pod: v1.Pod, resource: str) -> bool:
    requirements = [pod["spec"].get("resources"), *(each.get("resources") for each in spec.every_container(pod))]
    return any(resource in (each.get("limits") or ()) for each in requirements if each)


def _own_volumes(pod: v1.Pod) -> list[str]:
    """Return the names of a pod's volumes, without the one that admission adds to every pod."""
    names = [volume["name"] for volume in pod["spec"].get("volumes") or ()]
    return [name for name in names if not name.startswith(_TOKEN_VOLUME_PREFIX)]


def _needs_network_rights(pod: v1.Pod) -> bool:
    """Return whether a pod asks for privileges on the node's network, or for one of its low ports."""
    if not spec.is_host_network(pod):
        return False
    for container in spec.every_container(pod):
        security = container.get("securityContext") or {}
        added = {name.removeprefix("CAP_") for name in (security.get("capabilities") or {}).get("add") or ()}
        has_low_port = any(port["containerPort"] < _FIRST_UNPRIVILEGED_PORT for port in container.get("ports") or ())
        if security.get("privileged") or added & {"ALL", "NET_ADMIN", "NET_RAW"} or has_low_port:
            return True
    return False
