"""Translates a pod's spec into CRI sandbox and container configurations."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

import orjson

from minik8s.apimachinery import v1
from minik8s.kubelet import migrations, sysctls
from minik8s.kubelet.cm import hugepages
from minik8s.kubelet.container import dns as pod_dns
from minik8s.kubelet.container import labels, spec
from minik8s.kubelet.container.dns import ClusterDns
from minik8s.kubelet.container.expansion import SizeBudget, expand
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.container.observed import ObservedPod
from minik8s.kubelet.container.resources import (
    exclusive_cpu_count,
    limits,
    linux_resources,
    pod_level_limits,
    pod_requests,
    quota,
    shares,
)
from minik8s.kubelet.container.security import check_non_root, named_ids, security_context, with_image_user
from minik8s.kubelet.cri.shim.identity import high_ids
from minik8s.kubelet.criapi import (
    IDS_ANNOTATION,
    ContainerConfig,
    ContainerMetadata,
    Device,
    Image,
    LinuxResources,
    Mount,
    NamespaceMode,
    PodSandboxConfig,
    PodSandboxMetadata,
    PortMapping,
    RuntimeFeatures,
)
from minik8s.kubelet.layout import Layout, log_path


@dataclass(slots=True)
class NodeSettings:
    """The node-level settings that go into sandbox and container configurations."""

    name: str
    ips: list[str]
    layout: Layout
    dns: ClusterDns = field(default_factory=ClusterDns)
    memory_capacity: int = 1
    allocatable: dict[str, str] = field(default_factory=dict)
    pids_limit: int = 0  # per pod; 0 means unlimited
    seccomp_default: bool | None = None
    cpus: Callable[[str, str], str] | None = None  # (pod UID, container name) -> cpuset, under the static policy
    cdi_devices: Callable[[v1.Pod, v1.Container], list[str]] = (
        lambda pod, container: []
    )  # from the pod's resource claims
    features: RuntimeFeatures = field(default_factory=RuntimeFeatures)
    require_propagation: Callable[[Mount], Mount] = lambda mount: mount  # raises if its source has none
    grants_network_rights: bool = True  # the capabilities of a hostNetwork pod apply to the node's network
    #: Whether the runtime gives an address to each pod that is not on the host network, and can report it now.
    knows_addresses: Callable[[], bool] = lambda: False
    extra_hosts: str = ""  # lines for the /etc/hosts of each pod that has its own network


def sandbox_config(pod: v1.Pod, node: NodeSettings, attempt: int) -> PodSandboxConfig:
    """Build the CRI configuration of a pod's sandbox. ``attempt`` counts the pod's earlier sandboxes."""
    meta = pod["metadata"]
    pod_spec = pod["spec"]
    security = pod_spec.get("securityContext") or {}
    limits = pod_level_limits(pod)
    config = PodSandboxConfig(
        metadata=PodSandboxMetadata(meta["name"], meta["uid"], meta["namespace"], attempt),
        hostname=pod_dns.kernel_hostname(pod, node.dns.domain, node.name),
        log_directory=str(node.layout.pod_logs(meta["namespace"], meta["name"], meta["uid"])),
        dns_config=pod_dns.pod_dns(pod, node.dns),
        port_mappings=port_mappings(pod),
        labels=labels.sandbox_labels(pod),
        annotations={**(meta.get("annotations") or {}), **migrations.SANDBOX_ANNOTATIONS},
        privileged=any((c.get("securityContext") or {}).get("privileged") for c in spec.every_container(pod)),
        sysctls={sysctls.dotted(s["name"]): s["value"] for s in security.get("sysctls") or []},
        pids_limit=node.pids_limit,
        host_users=pod_spec.get("hostUsers") is not False,
        cpu_shares=shares(pod_requests(pod).get("cpu", 0)),
        cpu_quota=quota(limits.get("cpu", 0)),
        memory_limit_in_bytes=limits.get("memory", 0),
    )
    if high_ids(ids := named_ids(pod)):
        config.annotations[IDS_ANNOTATION] = " ".join(map(str, sorted(ids)))
    if spec.is_host_network(pod):
        config.network = NamespaceMode.NODE
    if pod_spec.get("hostPID"):
        config.pid = NamespaceMode.NODE
    elif pod_spec.get("shareProcessNamespace"):
        config.pid = NamespaceMode.POD
    if pod_spec.get("hostIPC"):
        config.ipc = NamespaceMode.NODE
    return config


def port_mappings(pod: v1.Pod) -> list[PortMapping]:
    """Return the pod's host port mappings. A pod on the host network needs none.

    As upstream, a sidecar's ``hostPort`` is reserved by admission, but not forwarded.
    """
    if spec.is_host_network(pod):
        return []
    mappings = []
    for container in spec.containers(pod):
        for port in container.get("ports") or []:
            if port.get("hostPort"):
                protocol = port.get("protocol") or "TCP"
                mappings.append(
                    PortMapping(port["containerPort"], port["hostPort"], protocol, port.get("hostIP") or "")
                )
    return mappings


def container_config(
    pod: v1.Pod,
    container: v1.Container,
    node: NodeSettings,
    *,
    image: Image,
    attempt: int,
    environment: dict[str, str],
    volume_mounts: list[Mount],
    devices: list[Device] | None = None,
    target: str = "",
) -> ContainerConfig:
    """Build a container's CRI configuration. Raises ContainerFailure if its user or a mount is not allowed."""
    check_non_root(pod, container, image)
    if pod["spec"].get("hostUsers") is False and any(mount.propagation == "BIDIRECTIONAL" for mount in volume_mounts):
        raise config_error("mountPropagation: Bidirectional is not possible with hostUsers: false: remove one of them")
    name = container["name"]
    uid = pod["metadata"]["uid"]
    budget = SizeBudget()
    message_path = spec.termination_message_path(container)
    mounts = [mount for mount in volume_mounts if mount.container_path != message_path]
    if all(mount.container_path != "/etc/hosts" for mount in mounts):
        mounts.append(Mount("/etc/hosts", str(node.layout.etc_hosts(uid))))
    mounts.append(Mount(message_path, str(node.layout.termination_message(uid, name, attempt))))
    annotations = labels.container_annotations(pod, container, attempt)
    # As upstream, the kubelet's file covers a volume at its path, and yet the message is read from that volume.
    if covered := next((mount for mount in volume_mounts if mount.container_path == message_path), None):
        root = covered.volume or covered.host_path
        source = [root, covered.host_path.removeprefix(root)]
        annotations[labels.TERMINATION_MESSAGE_VOLUME] = orjson.dumps(source).decode()
    _require_absolute_paths(container)
    resources = container_resources(pod, container, node)
    resources.hugepage_limits = hugepages.limits({**limits(pod["spec"]), **limits(container)}, node.allocatable)
    security = security_context(pod, container, node.layout.seccomp, seccomp_default=node.seccomp_default)
    return ContainerConfig(
        metadata=ContainerMetadata(name, attempt),
        image=container["image"],
        command=[budget.take(expand(word, environment)) for word in container.get("command") or []],
        args=[budget.take(expand(word, environment)) for word in container.get("args") or []],
        working_dir=container.get("workingDir") or "",
        envs=list(environment.items()),
        mounts=mounts,
        devices=devices or [],
        cdi_devices=node.cdi_devices(pod, container),
        labels=labels.container_labels(pod, container),
        annotations=annotations,
        log_path=log_path(name, attempt),
        stdin=bool(container.get("stdin")),
        stdin_once=bool(container.get("stdinOnce")),
        tty=bool(container.get("tty")),
        resources=replace(resources, cpuset_cpus=node.cpus(uid, name)) if node.cpus else resources,
        security=with_image_user(security, image),
        target=target,
    )


def container_resources(pod: v1.Pod, container: v1.Container, node: NodeSettings) -> LinuxResources:
    """Return a container's cgroup settings. As upstream, one with exclusive CPUs has no CPU quota."""
    resources = linux_resources(pod, container, node.memory_capacity)
    return replace(resources, cpu_quota=0) if node.cpus and exclusive_cpu_count(pod, container) else resources


def target(pod: v1.Pod, container: v1.Container, observed: ObservedPod) -> str:
    """Return the ID of the container whose PID namespace an ephemeral container joins (``kubectl debug --target``).

    Returns "" without a target or when the PID namespace is shared anyway. Raises ContainerFailure if the target
    never ran.
    """
    name = container.get("targetContainerName")
    if not name or pod["spec"].get("hostPID") or pod["spec"].get("shareProcessNamespace"):
        return ""
    target_container = observed.container(name)
    if target_container is None:
        raise config_error(f"unable to find target container {name}")
    return target_container.id


def _require_absolute_paths(container: v1.Container) -> None:
    """Raise ContainerFailure for a relative path that upstream's kubelet or runc refuses."""
    paths = [("devicePath", device["devicePath"]) for device in container.get("volumeDevices") or ()]
    for setting, path in [*paths, ("workingDir", container.get("workingDir") or "/")]:
        if not path.startswith("/"):
            raise config_error(f"{setting} {path!r} must be an absolute path")
