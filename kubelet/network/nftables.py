"""The kubelet's packet filter rules for a node without iptables, written through nf_tables."""

import contextlib
from ipaddress import ip_network

from minik8s.apimachinery.addresses import address
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network.iptables import IptablesError
from minik8s.kubelet.network.restoration import HOST_PORTS_TABLE, MASQUERADE_TABLE
from minik8s.util.linux import nftables as nft

_SPOOFING_TABLE = "mk8s-spoofing"
_LOOPBACK = "127.0.0.0/8"
_MULTICAST = {4: "224.0.0.0/4", 6: "ff00::/8"}


def _write(chains: dict[nft.Chain, list[bytes]], version: int) -> None:
    try:
        with nft.Nftables() as netlink:
            family = nft.FAMILIES[version]
            netlink.replace_table({chain._replace(family=family): rules for chain, rules in chains.items()})
    except OSError as error:
        raise IptablesError(f"iptables is not available, and {error.strerror}") from error


def masquerade(pod_cidr: str, exempt: list[str]) -> None:
    version = ip_network(pod_cidr).version
    rules = [nft.saddr(_LOOPBACK) + nft.oifname("lo", negate=True) + nft.MASQUERADE] if version == 4 else []
    rules += [nft.daddr(network) + nft.ACCEPT for network in sorted({pod_cidr, *exempt, _MULTICAST[version]})]
    rules.append(nft.saddr(pod_cidr) + nft.MASQUERADE)
    _write({nft.Chain(MASQUERADE_TABLE, "postrouting", nft.POSTROUTING, nft.SRCNAT, "nat"): rules}, version)


def host_ports(bridge: str, mappings: list[tuple[str, list[PortMapping]]], version: int = 4) -> None:
    """Replace the nftables hostPort rules of one IP version. ``mappings`` holds each pod's IP and ports."""
    rules = []
    for ip, ports in mappings:
        for port in ports:
            anywhere = port.host_ip in ("", "0.0.0.0", "::")
            if port.host_port and (anywhere or address(port.host_ip, version)):
                match = nft.protocol(port.protocol.lower(), port.host_port) + nft.LOCAL_DESTINATION
                rules.append(match + (b"" if anywhere else nft.daddr(port.host_ip)) + nft.dnat(ip, port.container_port))
    chains = {
        nft.Chain(HOST_PORTS_TABLE, "prerouting", nft.PREROUTING, nft.DSTNAT, "nat"): rules,
        nft.Chain(HOST_PORTS_TABLE, "output", nft.OUTPUT, nft.DSTNAT, "nat"): rules,
    }
    if version == 4:
        chains[nft.Chain(HOST_PORTS_TABLE, "guard", nft.PREROUTING, nft.MANGLE)] = [_guard_loopback(bridge)]
    _write(chains, version)


def remove_host_ports() -> None:
    """Delete the rules of :func:`host_ports`, which a kubelet wrote before iptables was installed."""
    with contextlib.suppress(OSError), nft.Nftables() as netlink:  # the kernel may have no nf_tables
        netlink.delete_tables([HOST_PORTS_TABLE])


def drop_spoofed_packets(links: str) -> None:
    """Drop what pods send with another's address, or to the node's loopback. ``links`` is a name that ends in ``*``."""
    chain = nft.Chain(_SPOOFING_TABLE, "prerouting", nft.PREROUTING, nft.RAW)
    spoofed = nft.iifname(links) + nft.SPOOFED_SOURCE + nft.DROP
    _write({chain: [_guard_loopback(links), spoofed]}, 4)
    _write({chain: [spoofed]}, 6)


def _guard_loopback(links: str) -> bytes:
    """route_localnet must not open the node's loopback to pods (CVE-2020-8558)."""
    return nft.iifname(links) + nft.daddr(_LOOPBACK) + nft.DROP
