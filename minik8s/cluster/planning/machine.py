"""Says what this machine is to its cluster, whether it created the cluster or joined it.

A spec holds two kinds of settings. Those in :data:`CLUSTER_SETTINGS` are a local copy of what the cluster holds
(:mod:`machines.sharedsettings`). All others, and the ports, are this machine's own.
"""

from pathlib import Path

from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster.planning import joined
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined

#: Of ``flags``, only those of whole components are the cluster's.
CLUSTER_SETTINGS = (
    "flags",
    "replaced_flags",
    "hosts",
    "validity",
    "snapshots",
    "proxy_mode",
    "disabled_addons",
    "ingress_stand_in",
    "trusted_proxies",
    "publish_services",
    "fault_injection",
    "wireguard",
    "external_etcd",
)


def nodes_kubeconfig(spec: Spec, home: Home) -> Path:
    """Return a kubeconfig that may read all Nodes. A worker's own is its kubelet's, which may not."""
    return home.own_kubeconfig if spec.role.runs_control_plane else home.kubeconfigs / f"proxy-{name(spec)}"


def view(spec: Spec) -> Spec:
    """Return the spec whose ``members``, ``api_url`` and addresses are those of this machine. Never save it."""
    return joined.local_view(spec) if isinstance(spec.role, Joined) else spec


def name(spec: Spec) -> str:
    """Return this machine's name in the cluster: that of its first node, or ``node-0`` if it never had one."""
    return next(iter(spec.all_node_names), "node-0")


def address(spec: Spec) -> str:
    """Return the IPv4 address at which the other machines reach this one; empty if none is known."""
    return spec.role.store_address or next(filter(ipv4, spec.config.hosts), "")


def members(spec: Spec) -> list[str]:
    """Return the names of this machine's store members: none on a worker, or with an external etcd."""
    return spec.store.members


def store_urls(spec: Spec, host: str = "127.0.0.1") -> list[str]:
    """Return the client URLs of the external etcd, or those of this machine's members at ``host``."""
    return spec.store.external_urls or [f"https://{host}:{spec.port(f'{member}/client')}" for member in members(spec)]
