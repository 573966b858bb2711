"""Routes each other node's podCIDR through that node's address (host-gw, like upstream's cloud routes).

:func:`sync` is called with all Nodes whenever one changes, and modifies only the routes that differ.
"""

import logging
from ipaddress import ip_network

from minik8s.api import podnetworks
from minik8s.apimachinery import v1
from minik8s.apimachinery.addresses import address, by_family
from minik8s.kubelet.network.masquerade import Masquerade
from minik8s.util.linux.rtnetlink import Address, Network, Route, Rtnetlink

logger = logging.getLogger(__name__)

PROTOCOL = 98  # the route protocol number that marks our routes; unassigned in /etc/iproute2/rt_protos

_masquerades = {version: Masquerade(version) for version in (4, 6)}


def internal_ip(node: v1.Node, version: int = 4) -> Address | None:
    addresses = (node.get("status") or {}).get("addresses") or ()
    ips = (address(a.get("address"), version) for a in addresses if a.get("type") == "InternalIP")
    return next((ip for ip in ips if ip is not None), None)


def gateways(
    nodes: list[v1.Node], networks: dict[str, Network], cluster: Network | None = None
) -> dict[Network, Address]:
    """Return the next hop for each node's pods, as podCIDR -> the node's InternalIP.

    ``networks`` maps node names to podCIDRs. A node is skipped if it lacks either, or if its IP lies in the cluster
    CIDR ``cluster``.
    """
    next_hops = {}
    for node in nodes:
        network = networks.get(node["metadata"]["name"])
        ip = internal_ip(node, network.version) if network is not None else None
        if network is not None and ip is not None and (cluster is None or ip not in cluster):
            next_hops[network] = ip
    return next_hops


def changes(
    desired: dict[Network, Address], present: list[Route], own: set[Address]
) -> tuple[list[Route], list[Route]]:
    """Return the routes ``(to add, to delete)``, given all ``present`` routes and this node's ``own`` addresses."""
    installed = {route.network: route for route in present if route.protocol == PROTOCOL}
    remote = {
        network: gateway
        for network, gateway in desired.items()
        # Never route a network that contains a local address, whatever another Node claims.
        if gateway not in own and not any(address in network for address in own)
    }
    to_add = [
        Route(network, gateway, 0, PROTOCOL)
        for network, gateway in remote.items()
        if network not in installed or installed[network].gateway != gateway
    ]
    to_delete = [route for network, route in installed.items() if network not in remote]
    return to_add, to_delete


async def sync(nodes: list[v1.Node], *, node_name: str, cluster_cidr: str = "", prune: bool = True) -> None:
    """Update this network namespace's routes to the other nodes' pods. A node that is not on-link gets no route.

    Without ``prune``, no route is deleted. Needs CAP_NET_ADMIN, so call it only when pods have their own network
    namespaces.
    """
    for version, cidr in (by_family(cluster_cidr) or {4: ""}).items():
        await _sync(nodes, node_name, cidr, version, prune)


async def _sync(nodes: list[v1.Node], node_name: str, cluster_cidr: str, version: int, prune: bool) -> None:
    cluster = ip_network(cluster_cidr) if cluster_cidr else None
    # Each node's podCIDR, by name. Of two that overlap, ours wins, or else that of the older Node.
    networks = podnetworks.granted(nodes, cluster, node_name, family=version)
    with Rtnetlink() as netlink:
        links = {address for _index, address in netlink.addresses(version)}
        # A node that is not on-link is on another host, and is reached through this host's routes. Only the link of
        # our InternalIP counts, so a node behind a tunnel has no neighbours outside it.
        own_ips = {internal_ip(node, version) for node in nodes if node["metadata"]["name"] == node_name}
        on_link = {
            network: gateway
            for network, gateway in gateways(nodes, networks, cluster).items()
            if any(gateway in link.network for link in links if link.ip in own_ips)
        }
        to_add, stale = changes(on_link, netlink.routes(version), {link.ip for link in links})
        to_delete = stale if prune else []
        for route in to_delete:
            netlink.delete_route(route)
        for route in to_add:
            try:
                netlink.put_route(route)
            except OSError as error:
                logger.error("no route to the pods of the node at %s: %s", route.gateway, error.strerror)
        if to_add or to_delete:
            logger.info("routes to other nodes' pods: %d set, %d removed", len(to_add), len(to_delete))
    if node_name in networks:
        exempt = [cluster_cidr] if cluster_cidr else [str(network) for network in networks.values()]
        # Our pods' packets take the node's address as their source, unless they go to other pods.
        await _masquerades[version].sync(str(networks[node_name]), exempt)
