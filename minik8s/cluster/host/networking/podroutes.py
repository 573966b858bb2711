"""The host's routes to each node's pods. ``bridge`` is the index of the cluster's bridge."""

from ipaddress import ip_address, ip_network
from typing import Any

from minik8s.api import podnetworks
from minik8s.apimachinery import addresses
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux.rtnetlink import BOOT, Route, Rtnetlink


def sync(netlink: Rtnetlink, bridge: int, spec: Spec, nodes: list[dict[str, Any]]) -> None:
    for version in spec.families:
        desired = _desired_routes(spec, nodes, version)
        current = _current_routes(netlink, bridge, spec, version)
        for cidr, route in current.items():
            if cidr not in desired:
                netlink.delete_route(Route(cidr, route.gateway, 0, route.protocol))
        for cidr, gateway in desired.items():
            if cidr not in current or current[cidr].gateway != gateway:
                netlink.put_route(Route(cidr, gateway, 0, BOOT))


def lacks_any(netlink: Rtnetlink, bridge: int, spec: Spec, nodes: list[dict[str, Any]]) -> bool:
    for version in spec.families:
        gateways = {cidr: route.gateway for cidr, route in _current_routes(netlink, bridge, spec, version).items()}
        if not _desired_routes(spec, nodes, version).items() <= gateways.items():
            return True
    return False


def _desired_routes(spec: Spec, nodes: list[dict[str, Any]], version: int) -> dict[Any, Any]:
    """Return the gateway of each pod CIDR."""
    cluster_cidr = spec.cluster_cidr if version == 4 else spec.cluster_cidr6
    node_address = spec.node_address if version == 4 else spec.node_address6
    pod_cidrs = podnetworks.granted(nodes, addresses.network(cluster_cidr, version), family=version)
    desired = {pod_cidrs[name]: ip_address(node_address(name)) for name in spec.node_names if name in pod_cidrs}
    if spec.has_own_cni and spec.node_names and version == 4:  # a plugin need not keep to the podCIDRs
        desired.setdefault(ip_network(cluster_cidr), ip_address(node_address(spec.node_names[0])))
    return desired


def _current_routes(netlink: Rtnetlink, bridge: int, spec: Spec, version: int) -> dict[Any, Route]:
    node_address = spec.node_address if version == 4 else spec.node_address6
    other_gateways = (None, ip_address(node_address("gateway-0")))
    return {r.network: r for r in netlink.routes(version) if r.index == bridge and r.gateway not in other_gateways}
