"""The dummy link to which the addresses of virtual servers are bound, and the kernel's settings for IPVS."""

import os
import re
from collections.abc import Collection
from ipaddress import ip_interface, ip_network
from pathlib import Path

from minik8s.proxy.rules import Settings, node_port_networks
from minik8s.util.linux.rtnetlink import Rtnetlink

NAME = "kube-ipvs0"
_SYSCTLS = {
    "ip_forward": "1",  # replies of real servers are forwarded
    "vs/conntrack": "1",  # masquerading and NetworkPolicies need it
    "vs/expire_nodest_conn": "1",  # a flow to a deleted real server is scheduled again
    "vs/expire_quiescent_template": "1",  # affinity does not lead to a draining one
}
_STRICT_ARP = {"conf/all/arp_ignore": "1", "conf/all/arp_announce": "2"}


def sysctls(kernel_release: str, *, strict_arp: bool) -> dict[str, str]:
    """Return the settings that IPVS needs, by their paths below ``net/ipv4``."""
    settings = _SYSCTLS | (_STRICT_ARP if strict_arp else {})
    if tuple(map(int, re.split(r"\D", kernel_release)[:2])) < (5, 9):
        settings["vs/conn_reuse_mode"] = "0"  # or a connection that reuses a source port loses its first SYN
    return settings


def set_sysctls(*, strict_arp: bool) -> None:
    for name, value in sysctls(os.uname().release, strict_arp=strict_arp).items():
        path = Path("/proc/sys/net/ipv4", name)  # those of IPVS hold for IPv6 too
        if path.read_text().strip() != value:
            path.write_text(value)


def node_addresses(settings: Settings) -> tuple[set[str], list[str]]:
    """Return the addresses that the node has on other links, and those of them on which NodePorts answer."""
    with Rtnetlink() as netlink:
        dummy = netlink.link(NAME)
        addresses = netlink.addresses(settings.family)
    own = [address.ip for index, address in addresses if dummy is None or index != dummy.index]
    reachable = [ip for ip in own if not ip.is_loopback and not (ip.version == 6 and ip.is_link_local)]
    if settings.node_port_addresses:
        networks = [ip_network(text) for text in node_port_networks(settings)]
        reachable = [ip for ip in reachable if any(ip in network for network in networks)]
    return {str(ip) for ip in own}, [str(ip) for ip in reachable]


def bind(ips: Collection[str], family: int) -> None:
    """Make these the link's only addresses of their family. The link is created if need be, and stays down."""
    with Rtnetlink() as netlink:
        index = netlink.add_dummy(NAME).index
        bound = {str(address.ip): address for link, address in netlink.addresses(family) if link == index}
        for ip in bound.keys() - ips:
            netlink.delete_address(index, bound[ip])
        for ip in ips:
            if ip not in bound:
                netlink.add_address(index, ip_interface(ip))


def release(family: int) -> None:
    """Remove the link's addresses of one family, and the link itself once it has none of the other."""
    bind((), family)
    with Rtnetlink() as netlink:
        dummy = netlink.link(NAME)
        others = netlink.addresses(6 if family == 4 else 4)
        if dummy and all(index != dummy.index for index, _ in others):
            netlink.delete_link(NAME)
