"""Relays a rootless cluster's outbound traffic: a rule redirects it here, and it is sent on from the host's network.

TCP and UDP go to their original destination. A refused connection appears as a reset, since it was already accepted.
Other protocols, such as ping, are not relayed.
"""

import asyncio
import socket
import struct

from minik8s.componentbase.linux.conntrack import Conntrack
from minik8s.componentbase.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.componentbase.world import MACHINE
from minik8s.proxy.balancer import Balancer
from minik8s.proxy.published._destinations import machine_address, may_reach
from minik8s.proxy.published._splice import SplicingRelay
from minik8s.proxy.published._udp import UdpEgress
from minik8s.proxy.published.network import Network
from minik8s.proxy.relay import TcpRelay

_SO_ORIGINAL_DST = 80
_CONNECT_SECONDS = 30.0
#: The socket option that names the ICMP types which a raw socket does not receive.
_SOL_RAW = 255
_ICMP_FILTER = 1


class _EgressRelay(SplicingRelay):
    """Relays each redirected TCP connection to its original destination."""

    async def _connect(self, client: asyncio.StreamWriter) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        destination, port = _original_destination(client)
        is_to_relay = (destination, port) == client.get_extra_info("sockname")
        if is_to_relay or not may_reach(client.get_extra_info("peername")[0], destination):
            return None
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                if destination == ROOTLESS_HOST_ADDRESS:
                    machine = machine_address()
                    return await MACHINE.open_connection(machine, port, local_addr=(machine, 0))
                return await MACHINE.open_connection(destination, port)
        except OSError:
            return None


def _original_destination(client: asyncio.StreamWriter) -> tuple[str, int]:
    """Return a redirected connection's original destination (``SO_ORIGINAL_DST``)."""
    with client.get_extra_info("socket").dup() as accepted:
        sockaddr = accepted.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, 16)
    port, address = struct.unpack_from("!2xH4s", sockaddr)
    return socket.inet_ntoa(address), port


def _icmp_sender() -> socket.socket:
    sock = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
    sock.setsockopt(_SOL_RAW, _ICMP_FILTER, -1)
    return sock


async def start_egress(network: Network, port: int) -> list[TcpRelay | UdpEgress]:
    """Start the TCP and UDP relays on ``port`` in the cluster's network namespace, and return them."""
    tcp = _EgressRelay(Balancer(MACHINE.monotonic))
    await tcp.start_on(await network.listen(socket.SOCK_STREAM, "0.0.0.0", port))
    listener = await network.listen(socket.SOCK_DGRAM, "0.0.0.0", port)
    return [tcp, UdpEgress(listener, await network.call(_icmp_sender), await network.call(Conntrack))]
