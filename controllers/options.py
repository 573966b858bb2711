"""The flags of the controller manager, with upstream's names."""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.componentbase.flags import flag, parse, period
from minik8s.componentbase.options import SECURE_PORT, Connecting, LeaderElection, Logging, Serving

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
#: Default prefix length of a Node's pod CIDR, by IP version.
_MASKS = {4: 24, 6: 64}


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, LeaderElection, Serving, Logging):
    controllers: str = flag("*", "which loops run: names, '*' for the default ones, '-name' to leave one out")
    leader_elect_resource_name: str = flag("kube-controller-manager", "name of the Lease")
    secure_port: int = flag(10257, SECURE_PORT)
    allocate_node_cidrs: bool = flag(True, "give each Node a piece of --cluster-cidr")
    cluster_cidr: str = flag("", "the network of all pods, comma-separated for two IP families")
    node_cidr_mask_size: int = flag(0, "prefix length of a Node's piece, where pods have one IP family")
    node_cidr_mask_size_ipv4: int = flag(0, "the same of its IPv4 piece; 24 by default")
    node_cidr_mask_size_ipv6: int = flag(0, "the same of its IPv6 piece; 64 by default")
    service_cluster_ip_range: str = flag("", "the network of Services, never given to a Node")
    root_ca_file: str = flag("", "published to every namespace as kube-root-ca.crt; the kubeconfig's CA by default")
    service_account_private_key_file: str = flag("", "signs the tokens of Secret-based service account tokens")
    cluster_signing_cert_file: str = flag("", "CA that signs approved CertificateSigningRequests")
    cluster_signing_key_file: str = flag("", "its key")
    cluster_signing_duration: float = period("8760h", "the life of a certificate that asks for none, and the most")
    use_service_account_credentials: bool = flag(False, "run each loop under a service account of its own")
    node_monitor_period: float = period("5s", "how often Nodes are checked for silence")
    node_monitor_grace_period: float = period("40s", "how long a Node may be silent")
    node_eviction_rate: float = flag(0.1, "Nodes a second that may lose their pods when they are unhealthy")
    secondary_node_eviction_rate: float = flag(0.01, "the same while many Nodes of a zone are unhealthy")
    large_cluster_size_threshold: int = flag(50, "zones of up to so many Nodes are not evicted at the secondary rate")
    unhealthy_zone_threshold: float = flag(0.55, "the fraction of unhealthy Nodes that makes a zone unhealthy")
    resource_quota_sync_period: float = period("5m", "how often the usage of quotas is counted anew")
    mirroring_max_endpoints_per_subset: int = flag(
        1000, "addresses of hand-written Endpoints that an EndpointSlice gets"
    )
    horizontal_pod_autoscaler_sync_period: float = period("15s", "how often each autoscaler looks at its metrics")
    horizontal_pod_autoscaler_downscale_stabilization: float = period(
        "5m", "how long a wish for more replicas keeps them, where an autoscaler does not say"
    )
    horizontal_pod_autoscaler_tolerance: float = flag(0.1, "the part of a target by which a metric may miss it")
    horizontal_pod_autoscaler_cpu_initialization_period: float = period(
        "5m", "how long after its start a pod's processor time counts only while it is ready"
    )
    horizontal_pod_autoscaler_initial_readiness_delay: float = period(
        "30s", "a pod that was ready within this time, and no more, has not started yet"
    )
    terminated_pod_gc_threshold: int = flag(12500, "how many ended pods are kept")

    def __post_init__(self) -> None:
        if self.allocate_node_cidrs and self.cluster_cidr:
            masks(self, cluster_networks(self.cluster_cidr))


def read(argv: Sequence[str] | None = None) -> Options:
    description = "The controller manager: the loops that make the cluster what its objects say."
    return parse(Options, argv, "controllers", description)


def cluster_networks(text: str) -> list[Network]:
    """Parse ``--cluster-cidr``: one network, or one per IP family. Raises ValueError with upstream's message."""
    found: list[Network] = [ipaddress.ip_network(part.strip()) for part in text.split(",") if part]
    if len(found) > 1 and len({network.version for network in found}) < 2:
        count = f"len of ClusterCIDRs=={len(found)}"
        raise ValueError(f"{count} and they are not configured as dual stack (at least one from each IPFamily)")
    if len(found) > 2:
        raise ValueError(f"length of clusterCIDRs is:{len(found)} more than max allowed of 2")
    return found


def masks(options: Options, clusters: list[Network]) -> dict[int, int]:
    """Return the node CIDR prefix length for each IP version. Raises ValueError with upstream's message."""
    general = options.node_cidr_mask_size
    given = {4: options.node_cidr_mask_size_ipv4, 6: options.node_cidr_mask_size_ipv6}
    if general and len(clusters) > 1:
        raise ValueError("usage of --node-cidr-mask-size is not allowed with dual-stack clusters")
    if general and any(given.values()):
        raise ValueError(
            "usage of --node-cidr-mask-size-ipv4 and --node-cidr-mask-size-ipv6 is not allowed if --node-cidr-mask-size is set. "
            "For dual-stack clusters please unset it and use IPFamily specific flags"
        )
    for version, mask in given.items():
        if mask and version not in {cluster.version for cluster in clusters}:
            cluster = f"a single-stack IPv{10 - version} cluster"
            raise ValueError(f"usage of --node-cidr-mask-size-ipv{version} is not allowed for {cluster}")
    return {version: general or given[version] or usual for version, usual in _MASKS.items()}
