"""Checks that the pod range that a user chose (``networking.podSubnet``) is free."""

import contextlib
from ipaddress import ip_network

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge


def check_free(spec: Spec, owner: str) -> None:
    """Raise ClusterError if the chosen range overlaps the cluster's nodes or, with root, a network of this machine.

    Call under the machine lock. ``owner`` is the cluster's directory.
    """
    pods = spec.cluster_cidr
    if ip_network(pods).overlaps(ip_network(spec.subnet)):
        raise ClusterError(f"networking.podSubnet {pods} overlaps {spec.subnet}, which has the nodes: choose another")
    if not isinstance(spec.network, HostBridge):
        return
    for home, other in _running_clusters(owner):
        if any(ip_network(pods).overlaps(ip_network(used)) for used in other.networks):
            raise ClusterError(
                f"the pod range {pods} is in use by cluster {other.name} in {home.path}: "
                "take that one down, or choose another networking.podSubnet"
            )
    if route := network.clash(pods, network.foreign_routes(owner)):
        raise ClusterError(f"the pod range {pods} overlaps {route}: choose another networking.podSubnet")


def _running_clusters(owner: str) -> list[tuple[Home, Spec]]:
    """List the other clusters that have a bridge on this machine, in any ``MK8S_HOME``."""
    clusters = []
    for name, link in network.all_links().items():
        directory = link.get("ifalias", owner)
        if name.removeprefix("mk8s").isdecimal() and directory != owner:
            with contextlib.suppress(ClusterError, OSError):  # its routes still count
                home = Home.at(directory)
                clusters.append((home, Spec.load(home)))
    return clusters
