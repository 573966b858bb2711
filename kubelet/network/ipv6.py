"""IPv6 beside IPv4: the second address of each pod, on a node that has a podCIDR of each. Other nodes load none of this.

A pod's second address has the same number in its network as the first, so that nothing more is kept of it.

Pods of such a node hang on no bridge. Each has a link to the node that is its own, and the node a route to each pod. On a bridge
they could speak past the node's rules by link-local addresses, which every interface has, and answer for their neighbours' names.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Interface, IPv6Network, ip_interface
from typing import ClassVar

from minik8s.componentbase.rtnetlink import Address, Link, Route, Rtnetlink
from minik8s.kubelet.cri.api import RuntimeServiceError
from minik8s.kubelet.network import iptables, sysctl

_DEFAULT_ROUTE = IPv6Network("::/0")
_BOOT_PROTOCOL = 3
#: What links to pods are called, as iptables has it.
PODS = "pod+"
_NODE = {
    "net/ipv6/conf/all/disable_ipv6": "0",
    "net/ipv6/conf/default/disable_ipv6": "0",
    # Nobody but the cluster says where the node's packets go: neither pods nor others on its network (CVE-2020-10749).
    "net/ipv6/conf/all/accept_ra": "0",
    "net/ipv6/conf/default/accept_ra": "0",
    "net/ipv6/conf/all/accept_redirects": "0",
    "net/ipv6/conf/default/accept_redirects": "0",
    # A link has its own address at once, not when it has waited a second for somebody else who has it.
    "net/ipv6/conf/all/accept_dad": "0",
    "net/ipv6/conf/default/accept_dad": "0",
    "net/ipv6/conf/all/forwarding": "1",
}


class SecondAddresses:
    """``first`` is the podCIDR of IPv4, ``cidr`` that of IPv6."""

    #: Inside of a pod, before its link is up.
    pod_settings: ClassVar[dict[str, str]] = {
        "net/ipv6/conf/all/accept_dad": "0",
        "net/ipv6/conf/eth0/accept_dad": "0",
        "net/ipv6/conf/eth0/disable_ipv6": "0",  # some runtimes begin with none
    }

    def __init__(self, first: IPv4Network, cidr: str) -> None:
        self._first, self._network = first, IPv6Network(cidr)
        if self._network.num_addresses < first.num_addresses:
            raise ValueError(f"podCIDR {cidr} has no room for as many pods as {first}")
        self._gateway = self._network[1]

    def of(self, ip: str) -> str:
        """The one that goes with a pod's first address."""
        return str(self._network[int(IPv4Address(ip)) - int(self._first.network_address)])

    async def set_up(self, netlink: Rtnetlink, bridge: Link) -> None:
        """``bridge`` has no ports here: it holds the gateway's addresses, and what is for pods that are not there ends at it."""
        sysctl.put(_NODE)
        sysctl.put({f"net/ipv6/conf/{bridge.name}/disable_ipv6": "0"})
        gateway = IPv6Interface((self._gateway, self._network.prefixlen))
        for index, address in netlink.addresses(6):
            if index == bridge.index and not address.is_link_local and address != gateway:
                netlink.delete_address(index, address)
        netlink.add_address(bridge.index, gateway)
        try:
            await self._refuse_lies()
        except iptables.IptablesError as error:
            raise RuntimeServiceError(f"pod network: {error}") from error

    async def _refuse_lies(self) -> None:
        # A host port is used from the node's 127.0.0.1, too; for the way back pods' links must let it pass, and to pods it is closed.
        await iptables.ensure_rule("raw", "PREROUTING", "-i", PODS, "-d", "127.0.0.0/8", "-j", "DROP")
        # Nobody sends under the address of another: that is what NetworkPolicies go by.
        spoofed = ("-i", PODS, "-m", "rpfilter", "--invert", "-j", "DROP")
        for version in (4, 6):
            await iptables.ensure_rule("raw", "PREROUTING", *spoofed, version=version)

    def plug_in(self, netlink: Rtnetlink, link: str, ip: IPv4Address, gateway: IPv4Address) -> None:
        """The node's end of a pod's cable: it is the pod's gateway, and the way to both of its addresses."""
        found = netlink.link(link)
        assert found is not None
        sysctl.put({f"net/ipv4/conf/{link}/route_localnet": "1"})
        both: tuple[tuple[Address, Address], ...] = ((ip, gateway), (IPv6Address(self.of(str(ip))), self._gateway))
        for address, own in both:
            netlink.add_address(found.index, ip_interface(own))
            netlink.put_route(Route(ip_interface(address).network, None, found.index, _BOOT_PROTOCOL))

    def plug_in_pod(self, inside: Rtnetlink, link: Link, ip: IPv4Address) -> None:
        """The pod's end."""
        inside.add_address(link.index, ip_interface(self.of(str(ip))))
        inside.put_route(Route(ip_interface(self._gateway).network, None, link.index, _BOOT_PROTOCOL))
        inside.put_route(Route(_DEFAULT_ROUTE, self._gateway, link.index, _BOOT_PROTOCOL))
