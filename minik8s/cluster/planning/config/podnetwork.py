"""Converts ``networking.podSubnet``, ``serviceSubnet`` and ``disableDefaultCNI``, which are fixed at creation."""

from collections.abc import Callable
from ipaddress import ip_network

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.spec import KIND_POD_CIDR, Spec
from minik8s.cluster.unsupported import Unapplied

_NODE_PREFIX = 24


def settings(config: Cluster, stored: Spec | None, note: Callable[[str], None]) -> ClusterConfig:
    """Return the settings of a new cluster. A ``stored`` one keeps its own, with a note if the file has others."""
    networking = config.networking
    default = KIND_POD_CIDR if networking.disableDefaultCNI else ""
    ranges = networking.podSubnet.split(",")
    pod_range = next((cidr for cidr in ranges if "." in cidr), default)
    if len(ranges) > 1:
        note(
            Unapplied("the IPv6 range of networking.podSubnet cannot be applied: each cluster gets its own; remove it")
        )
    if stored:
        if networking.podSubnet and pod_range != stored.cluster_cidr:
            note(_fixed("podSubnet", stored.cluster_cidr, stored))
        if networking.disableDefaultCNI != stored.has_own_cni:
            note(_fixed("disableDefaultCNI", str(stored.has_own_cni).lower(), stored))
        return ClusterConfig()
    if not pod_range:
        return ClusterConfig()
    _check_size(pod_range, config)
    result = ClusterConfig(pod_subnet=pod_range)
    if networking.disableDefaultCNI:
        result.own_cni = True
    return result


def service_cidr(config: Cluster, stored: Spec | None, note: Callable[[str], None]) -> str | None:
    """Return the Service ranges to ask for. Earlier releases ignored the field, so for theirs it is unapplied."""
    ranges = config.networking.serviceSubnet
    if ranges and stored and not stored.config.service_subnet:  # stored by <= 0.4.0
        if not set(ranges.split(",")) <= set(stored.service_cidrs.split(",")):
            note(_fixed("serviceSubnet", stored.service_cidrs, stored))
        return None
    return ranges or None


def _fixed(field: str, value: str, stored: Spec) -> Unapplied:
    return Unapplied(
        f"networking.{field} cannot change: this cluster was created with {value}; write that, "
        f"or delete the cluster and its data with mk8s down --name {stored.name} --purge"
    )


def _check_size(pod_range: str, config: Cluster) -> None:
    has_own_mask = any(flag.startswith("node-cidr-mask-size") for flag in config.flags.get("controllers", {}))
    room = 1 << (_NODE_PREFIX - ip_network(pod_range).prefixlen)
    nodes = len(config.nodes or ())
    if nodes > room and not has_own_mask:
        raise ClusterError(
            f"networking.podSubnet {pod_range} is too small for {nodes} nodes, each of which gets a /{_NODE_PREFIX}"
        )
