"""The IPv6 half of a dual-stack pod network. Imported only on nodes with a podCIDR of each family.

A pod's IPv6 address has the same offset in its CIDR as its IPv4 address, so it needs no extra state.

Dual-stack pods use routed point-to-point links instead of a bridge. On a bridge they could bypass the node's rules
with link-local addresses, and spoof neighbour discovery.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Interface, IPv6Network, ip_interface
from typing import ClassVar

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.network import iptables, nftables, sysctl
from minik8s.util.linux.rtnetlink import Address, Link, Route, Rtnetlink

_DEFAULT_ROUTE = IPv6Network("::/0")
_BOOT_PROTOCOL = 3
#: The iptables wildcard for pod interfaces.
PODS = "pod+"
_NODE = {
    "net/ipv6/conf/all/disable_ipv6": "0",
    "net/ipv6/conf/default/disable_ipv6": "0",
    # Ignore router advertisements and redirects, from pods or from the node's network (CVE-2020-10749).
    "net/ipv6/conf/all/accept_ra": "0",
    "net/ipv6/conf/default/accept_ra": "0",
    "net/ipv6/conf/all/accept_redirects": "0",
    "net/ipv6/conf/default/accept_redirects": "0",
    # Skip duplicate address detection, which takes a second.
    "net/ipv6/conf/all/accept_dad": "0",
    "net/ipv6/conf/default/accept_dad": "0",
    "net/ipv6/conf/all/forwarding": "1",
}


class IPv6Addresses:
    """Assigns and configures the pods' IPv6 addresses. ``first`` is the IPv4 podCIDR and ``cidr`` the IPv6 one."""

    #: Inside of a pod, before its link is up.
    pod_settings: ClassVar[dict[str, str]] = {
        "net/ipv6/conf/all/accept_dad": "0",
        "net/ipv6/conf/eth0/accept_dad": "0",
        "net/ipv6/conf/eth0/disable_ipv6": "0",  # some runtimes begin with none
    }

    def __init__(self, first: IPv4Network, cidr: str) -> None:
        self._first = first
        self._network = IPv6Network(cidr)
        if self._network.num_addresses < first.num_addresses:
            raise ValueError(f"podCIDR {cidr} has no room for as many pods as {first}")
        self._gateway = self._network[1]

    def for_ipv4(self, ip: str) -> str:
        """Return the IPv6 address of the pod with this IPv4 address."""
        return str(self._network[int(IPv4Address(ip)) - int(self._first.network_address)])

    async def set_up(self, netlink: Rtnetlink, bridge: Link) -> None:
        """Enable IPv6 forwarding and anti-spoofing rules.

        ``bridge`` has no ports: it holds the gateway IPs and absorbs traffic to absent pods.
        """
        sysctl.put(_NODE)
        sysctl.put({f"net/ipv6/conf/{bridge.name}/disable_ipv6": "0"})
        gateway = IPv6Interface((self._gateway, self._network.prefixlen))
        for index, address in netlink.addresses(6):
            if index == bridge.index and not address.is_link_local and address != gateway:
                netlink.delete_address(index, address)
        netlink.add_address(bridge.index, gateway)
        try:
            if not await iptables.attempt(self._drop_spoofed_packets):
                nftables.drop_spoofed_packets(PODS.replace("+", "*"))
        except iptables.IptablesError as error:
            raise RuntimeServiceError(f"pod network: {error}") from error

    async def _drop_spoofed_packets(self) -> None:
        # Pod links have route_localnet for hostPorts on 127.0.0.1, so block pods from the node's loopback.
        await iptables.ensure_rule("raw", "PREROUTING", "-i", PODS, "-d", "127.0.0.0/8", "-j", "DROP")
        # Drop spoofed source addresses, on which NetworkPolicies depend.
        spoofed = ("-i", PODS, "-m", "rpfilter", "--invert", "-j", "DROP")
        for version in (4, 6):
            await iptables.ensure_rule("raw", "PREROUTING", *spoofed, version=version)

    def plug_in(self, netlink: Rtnetlink, link: str, ip: IPv4Address, gateway: IPv4Address) -> None:
        """Configure the node's end of a pod's veth pair: gateway addresses, and routes to both of the pod's IPs."""
        node_end = netlink.link(link)
        assert node_end is not None
        sysctl.put({f"net/ipv4/conf/{link}/route_localnet": "1"})
        addresses_and_gateways: tuple[tuple[Address, Address], ...] = (
            (ip, gateway),
            (IPv6Address(self.for_ipv4(str(ip))), self._gateway),
        )
        for address, gateway_address in addresses_and_gateways:
            netlink.add_address(node_end.index, ip_interface(gateway_address))
            netlink.put_route(Route(ip_interface(address).network, None, node_end.index, _BOOT_PROTOCOL))

    def plug_in_pod(self, inside: Rtnetlink, link: Link, ip: IPv4Address) -> None:
        """Configure the IPv6 address and routes on the pod's end of its veth pair."""
        inside.add_address(link.index, ip_interface(self.for_ipv4(str(ip))))
        inside.put_route(Route(ip_interface(self._gateway).network, None, link.index, _BOOT_PROTOCOL))
        inside.put_route(Route(_DEFAULT_ROUTE, self._gateway, link.index, _BOOT_PROTOCOL))
