"""The proxy's flags, with upstream's names."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Any

from minik8s.api.proxymodes import IPTABLES, MODES, Mode
from minik8s.componentbase.flags import flag, parse, parts, period
from minik8s.componentbase.options import Connecting, Logging
from minik8s.componentbase.upstream import fields

_INTERFACE = re.compile(r"[\w.@-]{1,14}[\w.@+-]")
#: The kernel's modules ``ip_vs_*``.
_SCHEDULERS = ("rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "sed", "nq", "mh", "fo", "ovf", "twos")


def _scheduler(text: str) -> str:
    if text and text not in _SCHEDULERS:
        raise ValueError(f"{text!r} is none of {', '.join(_SCHEDULERS)}")
    return text


def _networks(text: str) -> tuple[IPv4Network | IPv6Network, ...]:
    return tuple(ip_network(part, strict=False) for part in parts(text))


def _interface(text: str) -> str:
    if not _INTERFACE.fullmatch(text):
        raise ValueError(f"{text!r} is not a valid network interface name")
    return text


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    hostname_override: str = flag("", "name of this node (default: the hostname)")
    proxy_mode: str = flag(
        IPTABLES.name,
        "iptables, nftables, ipvs (deprecated), userspace without a packet filter, "
        "or none for only DNS and NetworkPolicies",
        choices=tuple(MODES),
    )
    cluster_cidr: str = flag("", "pod CIDR; ClusterIP traffic from outside it is masqueraded")
    masquerade_all: bool = flag(False, "masquerade all ClusterIP traffic")
    nodeport_addresses: str = flag(
        "",
        "networks (userspace: addresses) on which NodePorts answer, or primary for the Node's own; "
        "empty for all (nftables: primary)",
    )
    iptables_localhost_nodeports: bool = flag(True, "NodePorts answer on 127.0.0.1 too")
    ipvs_scheduler: str = flag("", "how IPVS chooses an endpoint, such as lc or sh (default: rr)", read=_scheduler)
    ipvs_exclude_cidrs: tuple[IPv4Network | IPv6Network, ...] = flag(
        "", "networks whose IPVS virtual servers belong to another program, and are not deleted", read=_networks
    )
    ipvs_strict_arp: bool = flag(False, "answer no ARP request for a Service's address")
    ipvs_tcp_timeout: float = period("0", "how long IPVS remembers an idle TCP connection; 0: as now")
    ipvs_tcpfin_timeout: float = period("0", "the same after a FIN")
    ipvs_udp_timeout: float = period("0", "the same for UDP")
    pod_bridge_interface: str = flag(
        "cbr0",
        "pod interface for NetworkPolicies: a bridge, or a prefix such as cali+",
        read=_interface,
    )
    conntrack_tcp_timeout_established: float = period(
        "24h", "how long silent TCP connections are remembered; 0: as now"
    )
    conntrack_tcp_timeout_close_wait: float = period("1h", "the same for those that one side has closed")
    cluster_dns: str = flag("", "address on which to serve DNS to this node's pods; empty disables it")
    cluster_domain: str = flag("cluster.local", "domain of the cluster's names")
    host_address: str = flag(
        "", "IPv4 address, or a name of it, that DNS gives for host.minik8s.internal and its aliases"
    )
    ingress_address: str = flag(
        "", "address of the built-in Ingress controller, which NetworkPolicies take for those that it stands in for"
    )
    network_policies_enforced: bool = flag(True, "false to leave NetworkPolicies without effect")
    resolv_conf: str = flag("/etc/resolv.conf", "file that lists the upstream DNS servers")
    healthz_bind_address: str = flag("0.0.0.0:10256", "address of the health endpoint")
    metrics_bind_address: str = flag("127.0.0.1:10249", "address of the metrics endpoint")
    cleanup: bool = flag(False, "remove all our rules, of any mode, and exit")

    @property
    def mode(self) -> Mode:
        return MODES[self.proxy_mode]

    def __post_init__(self) -> None:
        primary = "primary" in self.nodeport_addresses.split(",")
        if primary and (self.nodeport_addresses != "primary" or self.mode.is_in_userspace):
            raise ValueError("--nodeport-addresses=primary goes with no other address, nor with --proxy-mode=userspace")
        if self.cluster_dns and not self.cluster_cidr:
            raise ValueError("--cluster-dns answers pods only: name their addresses by --cluster-cidr")


def read(argv: Sequence[str] | None = None) -> Options:
    description = "Routes Service addresses and ports to their endpoints on this node."
    return parse(Options, argv, "proxy", description, kinds={"KubeProxyConfiguration": _config_file_flags})


def _config_file_flags(document: dict[str, Any]) -> dict[str, str]:
    return fields.flags("proxy", document)
