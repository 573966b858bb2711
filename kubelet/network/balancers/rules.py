"""Writes the routes and rules that lead to load balancers, over netlink. ``ip`` and ``nft`` would print::

    local 127.143.1.0/24 dev lo src POD_IP
    output:  ip daddr 127.143.1.1  dnat to CLUSTER_IP

The route gives a connection a source address that may leave the pod. That needs no ``route_localnet``, which would open
the pod's loopback to its neighbours.
"""

import asyncio
import contextlib
import socket
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network

from minik8s.kubelet.network import sysctl
from minik8s.kubelet.network.namespaces import entered
from minik8s.net.hostaddress import ROOTLESS_HOST_ADDRESS, is_loopback_balancer
from minik8s.util.linux import nftables as nft
from minik8s.util.linux.conntrack import Conntrack
from minik8s.util.linux.rtnetlink import BOOT, LOCAL, Route, Rtnetlink

_CHAIN = nft.Chain("mk8s-load-balancers", "output", nft.OUTPUT, nft.DSTNAT, "nat")
_FILTER_CHAIN = nft.Chain(_CHAIN.table, "source-ranges", nft.OUTPUT)
_LOOPBACK_INDEX = 1  # in every network namespace
_POOL_PREFIX = 24
_ANY_PORT = 9
#: As kube-proxy sets it on a node. By default, conntrack forgets a half-closed connection after a minute.
_SYSCTLS = {"net/netfilter/nf_conntrack_tcp_timeout_close_wait": "3600"}


def write_in_node(balancers: Iterable[str]) -> None:
    """Serve the ``hostNetwork`` pods, whose packets the proxy's own rules translate. Raises OSError."""
    _choose_source(balancers)


def write_in_pod(namespace: str, balancers: Mapping[str, str], *, is_new: bool) -> None:
    """Translate each load balancer's address to its cluster IP in a pod's network namespace. Raises OSError.

    Packets to an address whose cluster IP is empty are dropped: that load balancer does not admit the pod.
    """
    with _nftables(namespace) as netlink, entered(namespace):
        if balancers:
            _choose_source(balancers)
            translations = [nft.daddr(ip) + nft.dnat(target) for ip, target in sorted(balancers.items()) if target]
            drops = [nft.daddr(ip) + nft.DROP for ip, target in sorted(balancers.items()) if not target]
            netlink.replace_table({_CHAIN: translations} | ({_FILTER_CHAIN: drops} if drops else {}))
            sysctl.put(_SYSCTLS)
        elif _CHAIN in netlink.chains():
            netlink.delete_table(_CHAIN.table)
        if balancers and not is_new:
            _forget_stale_flows(balancers)


@contextlib.contextmanager
def _nftables(namespace: str) -> Iterator[nft.Nftables]:
    """Provide a client in a namespace. A thread closes it, which waits until the kernel has freed the old rules."""
    with entered(namespace):
        netlink = nft.Nftables()
    try:
        yield netlink
    finally:
        asyncio.get_running_loop().run_in_executor(None, netlink.close)


def _choose_source(balancers: Iterable[str]) -> None:
    """Give connections to the load balancers the source address of the default route."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        # It sends nothing. A cluster IP would not do: the userspace proxy makes it a local address, for a while.
        probe.connect((ROOTLESS_HOST_ADDRESS, _ANY_PORT))
        source = IPv4Address(probe.getsockname()[0])
    with Rtnetlink() as netlink:
        for pool in {IPv4Network((ip, _POOL_PREFIX), strict=False) for ip in balancers}:
            netlink.put_route(Route(pool, None, _LOOPBACK_INDEX, BOOT, LOCAL, source=source))


def _forget_stale_flows(balancers: Mapping[str, str]) -> None:
    """Delete the UDP flows that began under other rules: a client with one socket would keep them for ever."""
    with Conntrack() as conntrack:
        for flow in conntrack.udp_flows():
            target = balancers.get(flow.destination, flow.destination)
            if is_loopback_balancer(flow.destination) and flow.answered_from != target:
                conntrack.forget(flow)
