"""The IPv4 rules of :mod:`.masquerade` and :mod:`.hostports` for a node without iptables, written through nf_tables."""

from minik8s.apimachinery.addresses import address
from minik8s.componentbase.linux import nftables as nft
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network.iptables import IptablesError

_LOOPBACK = "127.0.0.0/8"


def _write(chains: dict[nft.Chain, list[bytes]]) -> None:
    try:
        with nft.Nftables() as netlink:
            netlink.replace_table(chains)
    except OSError as error:
        raise IptablesError(f"iptables is not available, and {error.strerror}") from error


def masquerade(pod_cidr: str, exempt: list[str]) -> None:
    rules = [
        nft.saddr(_LOOPBACK) + nft.oifname("lo", negate=True) + nft.MASQUERADE,
        *(nft.daddr(network) + nft.ACCEPT for network in sorted({pod_cidr, *exempt, "224.0.0.0/4"})),
        nft.saddr(pod_cidr) + nft.MASQUERADE,
    ]
    _write({nft.Chain("mk8s-masquerade", "postrouting", nft.POSTROUTING, nft.SRCNAT, "nat"): rules})


def host_ports(bridge: str, mappings: list[tuple[str, list[PortMapping]]]) -> None:
    """Replace the nftables hostPort rules. ``mappings`` holds each pod's IP and ports."""
    rules = []
    for ip, ports in mappings:
        for port in ports:
            anywhere = port.host_ip in ("", "0.0.0.0", "::")
            if port.host_port and (anywhere or address(port.host_ip, 4)):
                match = nft.protocol(port.protocol.lower(), port.host_port) + nft.LOCAL_DESTINATION
                rules.append(match + (b"" if anywhere else nft.daddr(port.host_ip)) + nft.dnat(ip, port.container_port))
    # route_localnet must not open the node's loopback to pods (CVE-2020-8558).
    guard = nft.iifname(bridge) + nft.daddr(_LOOPBACK) + nft.DROP
    _write(
        {
            nft.Chain("mk8s-hostports", "guard", nft.PREROUTING, nft.MANGLE): [guard],
            nft.Chain("mk8s-hostports", "prerouting", nft.PREROUTING, nft.DSTNAT, "nat"): rules,
            nft.Chain("mk8s-hostports", "output", nft.OUTPUT, nft.DSTNAT, "nat"): rules,
        }
    )
