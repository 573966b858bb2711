"""Keeps packets to unassigned cluster addresses off the default route, where the ranges may be somebody's network.

Pod and node addresses get an unreachable route, which the more specific routes of assigned ones override. Service
addresses need filter rules instead (:mod:`.packetfilter`): a route would refuse them before a proxy translates them.
"""

from ipaddress import ip_network

from minik8s.apimachinery.addresses import address
from minik8s.net import resolvconf
from minik8s.util.linux.routepolicy import RoutePolicy
from minik8s.util.linux.rtnetlink import UNICAST, UNREACHABLE, Route, Rtnetlink

#: The routing protocol number that marks our routes; unregistered in /etc/iproute2/rt_protos.
#: WireGuard, the host agent and the kubelet have 96 to 98, and each deletes routes of its own that it does not want.
PROTOCOL = 95
#: The number on the routes of a cluster that an earlier version started, which ``down`` must remove.
_EARLIER_PROTOCOL = 96  # stored by <= 0.1.0
#: By IP version, the largest private network. A VPN overrides the default route with larger ones, such as 0.0.0.0/1.
_SHORTEST_PREFIX = {4: 8, 6: 7}


def is_default(route: Route) -> bool:
    return route.network.prefixlen < _SHORTEST_PREFIX[route.network.version]


def reject_unassigned(netlink: Rtnetlink, cidr: str) -> None:
    """Add an unreachable route for a range, unless it has a route already."""
    network = ip_network(cidr)
    if all(route.network != network for route in netlink.routes(network.version, all_kinds=True)):
        netlink.put_route(Route(network, None, 0, PROTOCOL, UNREACHABLE))


def release(netlink: Rtnetlink, cidr: str) -> None:
    """Delete the route of :func:`reject_unassigned`, if there is one."""
    for protocol in (PROTOCOL, _EARLIER_PROTOCOL):
        netlink.delete_route(Route(ip_network(cidr), None, 0, protocol, UNREACHABLE))


def uplinks(netlink: Rtnetlink, service_cidr: str) -> list[str]:
    """Return the links on which this machine's own packets to the Service range are to be rejected.

    They are those of its default routes. There are none if the machine uses the range itself, as it does in a pod of
    another cluster: if it has a route into the range, or a nameserver there.
    """
    services = ip_network(service_cidr)
    with RoutePolicy() as policy:
        routes = [route for route in policy.routes(services.version) if route.kind == UNICAST]
    nameservers = (address(server, services.version) for server in resolvconf.nameservers(resolvconf.PATH))
    has_route = any(not is_default(route) and route.network.overlaps(services) for route in routes)
    if has_route or any(server is not None and server in services for server in nameservers):
        return []
    indexes = {route.index for route in routes if is_default(route)}
    return [link.name for link in netlink.links() if link.index in indexes]
