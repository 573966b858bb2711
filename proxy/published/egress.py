"""Relays a rootless cluster's outbound traffic: a rule redirects it here, and it is sent on from the host's network.

TCP (:mod:`.tcp`), UDP (:mod:`.udp`) and pings (:mod:`.ping`) go to their original destination. SCTP is refused
(:mod:`.sctp`), and other protocols have no route.
"""

import contextlib
import select
import socket

from minik8s.proxy.published import udp
from minik8s.proxy.published.connections import Connections
from minik8s.proxy.published.network import Network
from minik8s.proxy.published.packets import IcmpSender
from minik8s.proxy.published.ping import PingEgress, PingInterceptor
from minik8s.proxy.published.sctp import SctpRefuser
from minik8s.proxy.published.tcp import HANDOVER_NAME, TcpEgress, raw_socket
from minik8s.util.linux.conntrack import Conntrack


class _Egress:
    """The running relays."""

    def __init__(self, resources: contextlib.ExitStack) -> None:
        self._resources = resources

    async def stop(self) -> None:
        self._resources.close()


async def start_egress(network: Network, port: int, connections: Connections | None = None) -> list[_Egress]:
    """Start the relays in the cluster's network namespace, TCP's and UDP's on ``port``, and return what stops them.

    TCP connections go into ``connections``, or else end when the relays stop.
    """
    with contextlib.ExitStack() as stack:
        connections = connections or stack.enter_context(contextlib.closing(Connections()))
        take = connections.handover.take_socket
        icmp = stack.enter_context(contextlib.closing(await network.call(IcmpSender)))
        conntrack = stack.enter_context(await network.call(Conntrack))
        connections.conntrack = conntrack
        raw = await network.call(lambda: raw_socket(port))
        tcp = take(HANDOVER_NAME) or await network.listen(socket.SOCK_STREAM, "0.0.0.0", port)
        stack.callback(TcpEgress(tcp, raw, icmp, conntrack, connections).close)
        datagrams = take(udp.HANDOVER_NAME) or await network.listen(socket.SOCK_DGRAM, "0.0.0.0", port)
        stack.callback(udp.UdpEgress(datagrams, icmp, conntrack, connections.poller, connections.handover).close)
        pings = stack.enter_context(contextlib.closing(await network.call(PingInterceptor)))
        stack.callback(PingEgress(pings, connections.poller).close)
        sctp = stack.enter_context(contextlib.closing(await network.call(lambda: SctpRefuser(pings))))
        connections.poller.watch(sctp.socket, select.EPOLLIN, sctp.refuse)
        stack.callback(connections.poller.remove, sctp.socket)
        return [_Egress(stack.pop_all())]
