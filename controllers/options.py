"""The flags of the controller manager, with upstream's names."""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass
from typing import override

from minik8s.componentbase.flags import flag, parse, period, several
from minik8s.componentbase.options import SECURE_PORT, Connecting, LeaderElection, Logging, SecureServing

type Network = ipaddress.IPv4Network | ipaddress.IPv6Network
#: Default prefix length of a Node's pod CIDR, by IP version.
_MASKS = {4: 24, 6: 64}


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, LeaderElection, SecureServing, Logging):
    controllers: str = flag("*", "controllers to run: names, '*' for the defaults, '-name' to disable one")
    leader_elect_resource_name: str = flag("kube-controller-manager", "name of the leader election Lease")
    secure_port: int = flag(10257, SECURE_PORT)
    allocate_node_cidrs: bool = flag(True, "allocate each Node a pod CIDR from --cluster-cidr")
    cluster_cidr: str = flag("", "CIDR of the pod network; two, comma-separated, for dual-stack")
    node_cidr_mask_size: int = flag(0, "prefix length of a Node's pod CIDR in a single-stack cluster")
    node_cidr_mask_size_ipv4: int = flag(0, "prefix length of a Node's IPv4 pod CIDR; 24 by default")
    node_cidr_mask_size_ipv6: int = flag(0, "prefix length of a Node's IPv6 pod CIDR; 64 by default")
    service_cluster_ip_range: str = flag("", "CIDR of Services, excluded from pod CIDR allocation")
    root_ca_file: str = flag("", "published to every namespace as kube-root-ca.crt; the kubeconfig's CA by default")
    service_account_private_key_file: str = flag("", "private key that signs Secret-based service account tokens")
    cluster_signing_cert_file: str = flag("", "CA that signs approved CertificateSigningRequests")
    cluster_signing_key_file: str = flag("", "private key of --cluster-signing-cert-file")
    cluster_signing_duration: float = period(
        "8760h", "default and maximum lifetime of signed certificates", sign="positive"
    )
    use_service_account_credentials: bool = flag(False, "run each controller as its own service account")
    node_monitor_period: float = period("5s", "how often Node heartbeats are checked", sign="positive")
    node_monitor_grace_period: float = period(
        "40s", "time without a heartbeat before a Node is marked Unknown", sign="positive"
    )
    node_eviction_rate: float = flag(0.1, "unhealthy Nodes per second from which pods are evicted")
    secondary_node_eviction_rate: float = flag(0.01, "the eviction rate in an unhealthy zone")
    large_cluster_size_threshold: int = flag(50, "unhealthy zones of at most this many Nodes stop evicting")
    unhealthy_zone_threshold: float = flag(0.55, "the fraction of unhealthy Nodes that makes a zone unhealthy")
    resource_quota_sync_period: float = period("5m", "how often quota usage is recounted", sign="positive")
    mirroring_max_endpoints_per_subset: int = flag(
        1000, "maximum addresses per Endpoints subset mirrored to an EndpointSlice", sign="positive"
    )
    horizontal_pod_autoscaler_sync_period: float = period(
        "15s", "how often each autoscaler reads its metrics", sign="positive"
    )
    horizontal_pod_autoscaler_downscale_stabilization: float = period(
        "5m", "default stabilization window for scaling down"
    )
    horizontal_pod_autoscaler_tolerance: float = flag(0.1, "relative deviation from a target that causes no scaling")
    horizontal_pod_autoscaler_cpu_initialization_period: float = period(
        "5m", "period after a pod starts in which its CPU usage counts only while it is ready"
    )
    horizontal_pod_autoscaler_initial_readiness_delay: float = period(
        "30s", "period after a pod starts in which readiness changes count as initial"
    )
    local_volume_nodes: tuple[str, ...] = several(
        "", "nodes on this machine whose local volumes are created directly, because their kubelet is upstream's"
    )
    local_volume_root: str = flag("", "directory in which each of --local-volume-nodes has its own")
    terminated_pod_gc_threshold: int = flag(12500, "number of terminated pods to keep", sign="any")

    @override
    def __post_init__(self) -> None:
        super().__post_init__()
        if self.local_volume_nodes and not self.local_volume_root:
            raise ValueError("--local-volume-nodes needs --local-volume-root")
        if self.allocate_node_cidrs and self.cluster_cidr:
            masks(self, cluster_networks(self.cluster_cidr))


def read(argv: Sequence[str] | None = None) -> Options:
    description = "Runs the controllers that reconcile the cluster with its desired state."
    return parse(Options, argv, "controllers", description)


def cluster_networks(text: str) -> list[Network]:
    """Parse ``--cluster-cidr``: one network, or one per IP family. Raises ValueError with upstream's message."""
    networks: list[Network] = [ipaddress.ip_network(part.strip()) for part in text.split(",") if part]
    if len(networks) > 1 and len({network.version for network in networks}) < 2:
        count = f"len of ClusterCIDRs=={len(networks)}"
        raise ValueError(f"{count} and they are not configured as dual stack (at least one from each IPFamily)")
    if len(networks) > 2:
        raise ValueError(f"length of clusterCIDRs is:{len(networks)} more than max allowed of 2")
    return networks


def masks(options: Options, clusters: list[Network]) -> dict[int, int]:
    """Return the node CIDR prefix length for each IP version. Raises ValueError with upstream's message."""
    common = options.node_cidr_mask_size
    by_version = {4: options.node_cidr_mask_size_ipv4, 6: options.node_cidr_mask_size_ipv6}
    if common and len(clusters) > 1:
        raise ValueError("usage of --node-cidr-mask-size is not allowed with dual-stack clusters")
    if common and any(by_version.values()):
        raise ValueError(
            "usage of --node-cidr-mask-size-ipv4 and --node-cidr-mask-size-ipv6 is not allowed if "
            "--node-cidr-mask-size is set. For dual-stack clusters please unset it and use IPFamily specific flags"
        )
    for version, mask in by_version.items():
        if mask and version not in {cluster.version for cluster in clusters}:
            other_version = 6 if version == 4 else 4
            cluster = f"a single-stack IPv{other_version} cluster"
            raise ValueError(f"usage of --node-cidr-mask-size-ipv{version} is not allowed for {cluster}")
    return {version: common or by_version[version] or default for version, default in _MASKS.items()}
