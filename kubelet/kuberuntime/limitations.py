"""Finds what a pod asks for that a plain user's node cannot give.

A container that would then work on the wrong files, or as the wrong user, does not start. Other findings become
Warning events of the pod.
"""

import os
from collections.abc import Iterator

from minik8s.apimachinery import quantity, v1
from minik8s.kubelet.container import security, spec
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.criapi import ContainerConfig
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings

_FIRST_UNPRIVILEGED_PORT = 1024
_TOKEN_VOLUME_PREFIX = "kube-api-access-"
_TOKEN_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
_COMPLETION_INDEX = "batch.kubernetes.io/job-completion-index"
_GET_USER_NAMESPACES = "without root, that takes user namespaces (see: mk8s doctor)"
_NO_NETWORK_RIGHTS = (
    "this hostNetwork pod cannot change the node's network, open raw sockets or listen on ports below 1024: "
    "that takes a node with a network of its own (see: mk8s doctor); if it has one, run mk8s down and mk8s up"
)
_GET_SUBORDINATE_IDS = "that takes subordinate ids (see: mk8s doctor)"


def require(pod: v1.Pod, container: v1.Container, node: NodeSettings, plugins: ContainerConfig | None) -> None:
    """Raise ContainerFailure if the container would get the machine's files, hostname or user in place of its own.

    ``plugins`` has what device plugins give it.
    """
    if not node.features.mounts_volumes:
        has_devices = node.cdi_devices(pod, container) or (
            plugins and (plugins.mounts or plugins.devices or plugins.cdi_devices)
        )
        if needed := [*_own_mounts(pod, container), *(["the container's devices"] if has_devices else [])]:
            raise config_error(f"this node cannot mount {', '.join(needed)}: {_GET_USER_NAMESPACES}")
        if setting := _chosen_hostname(pod):
            raise config_error(f"this node cannot apply spec.{setting}: {_GET_USER_NAMESPACES}")
        if setting := _other_identity(pod, container):
            raise config_error(
                f"this node cannot apply {setting}: remove it to run as the node's user {os.geteuid()} and group "
                f"{os.getegid()}; for others {_GET_USER_NAMESPACES}"
            )
    if not node.features.confines_files and security.effective(pod, container).get("readOnlyRootFilesystem"):
        raise config_error(
            "this node cannot apply readOnlyRootFilesystem, and has no Landlock to keep the container from the "
            f"machine's files: {_GET_USER_NAMESPACES}"
        )


def _own_mounts(pod: v1.Pod, container: v1.Container) -> Iterator[str]:
    """Describe each mount that a container asks for. The token that admission adds to every pod is not among them."""
    for mount in container.get("volumeMounts") or ():
        if not (mount["name"].startswith(_TOKEN_VOLUME_PREFIX) and mount["mountPath"] == _TOKEN_PATH):
            yield f'volume "{mount["name"]}" at {mount["mountPath"]}'
    for device in container.get("volumeDevices") or ():
        yield f'volume "{device["name"]}" at {device["devicePath"]}'
    if pod["spec"].get("hostAliases"):
        yield "an /etc/hosts with hostAliases"
    if settings := [name for name, values in (pod["spec"].get("dnsConfig") or {}).items() if values]:
        yield f"an /etc/resolv.conf with the {' and '.join(settings)} of dnsConfig"


def _chosen_hostname(pod: v1.Pod) -> str:
    """Return the field with which a pod asks for a hostname that is not derived from its name; empty if none.

    The controllers of StatefulSets and indexed Jobs set ``hostname`` unasked. Their pods find it in ``$HOSTNAME``.
    """
    pod_spec = pod["spec"]
    meta = pod["metadata"]
    if spec.is_host_network(pod):
        return ""
    if pod_spec.get("setHostnameAsFQDN") and pod_spec.get("subdomain"):
        return "setHostnameAsFQDN"
    if pod_spec.get("hostnameOverride"):
        return "hostnameOverride"
    is_indexed = _COMPLETION_INDEX in (meta.get("annotations") or ())
    return "" if is_indexed or pod_spec.get("hostname") in (None, "", meta["name"]) else "hostname"


def _other_identity(pod: v1.Pod, container: v1.Container) -> str:
    """Return the setting with which a container asks for another user or group than the kubelet's; empty if none."""
    context = security.effective(pod, container)
    own = {"runAsUser": os.geteuid(), "runAsGroup": os.getegid()}
    return next((f"{name}: {context[name]}" for name in own if context.get(name, own[name]) != own[name]), "")


def met_by(pod: v1.Pod, node: NodeSettings) -> Iterator[tuple[str, str]]:
    """Yield the reason and message of each limitation of the node that affects the pod."""
    if not node.grants_network_rights and _needs_network_rights(pod):
        yield "NoNodeNetworkRights", _NO_NETWORK_RIGHTS
    elif node.features.has_one_user and _other_user_needs_low_port(pod):
        loss = "in this hostNetwork pod only root can listen on ports below 1024: set runAsUser and runAsGroup to 0"
        yield "NoNodeNetworkRights", f"{loss}; for another user, {_GET_SUBORDINATE_IDS}"
    if ignored := [name for name in node.features.unenforced_limits if _has_limit(pod, name)]:
        cause = "without root, that takes cgroup v2 and a systemd that delegates the controllers (see: mk8s doctor)"
        yield "LimitsNotEnforced", f"this pod's {' and '.join(ignored)} limits are not enforced: {cause}"


def _added_capabilities(container: v1.Container) -> set[str]:
    context = container.get("securityContext") or {}
    added = {name.upper() for name in (context.get("capabilities") or {}).get("add") or ()}
    return added | {"ALL"} if context.get("privileged") else added


def _has_limit(pod: v1.Pod, resource: str) -> bool:
    requirements = [pod["spec"].get("resources"), *(each.get("resources") for each in spec.every_container(pod))]
    return any(quantity.value((each.get("limits") or {}).get(resource, "0")) for each in requirements if each)


def _needs_network_rights(pod: v1.Pod) -> bool:
    """Return whether a pod asks for privileges on the node's network, or for one of its low ports."""
    if not spec.is_host_network(pod):
        return False
    wanted = {"ALL", "NET_ADMIN", "NET_RAW"}
    return any(_added_capabilities(each) & wanted or _has_low_port(each) for each in spec.every_container(pod))


def _other_user_needs_low_port(pod: v1.Pod) -> bool:
    """Return whether a user or group other than 0, which has a nested user namespace, names a node's low port."""
    contexts = (security.effective(pod, each) for each in spec.every_container(pod) if _has_low_port(each))
    return spec.is_host_network(pod) and any(each.get("runAsUser") or each.get("runAsGroup") for each in contexts)


def _has_low_port(container: v1.Container) -> bool:
    return any(port["containerPort"] < _FIRST_UNPRIVILEGED_PORT for port in container.get("ports") or ())
