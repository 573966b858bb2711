"""What leaves a network that has no way out: a rule there leads it to us, and we take it on from the machine's own.

TCP goes where it wanted to; who is refused there is cut off here, for we had to listen first. Questions to DNS go to the servers of
this machine, whomever they were for. There is no more than that: no other UDP, no ping.
"""

import asyncio
import ipaddress
import socket
import struct

from minik8s.componentbase import resolvconf
from minik8s.componentbase.world import MACHINE
from minik8s.proxy.balancer import Balancer
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.published.network import Network
from minik8s.proxy.relay import TcpRelay, UdpRelay

_SO_ORIGINAL_DST = 80
_CONNECT_SECONDS = 30.0


class _Servers(Balancer):
    """Those of ``resolv.conf`` as it is now: laptops travel."""

    def choices(self, client_ip: str) -> list[Endpoint]:
        servers = resolvconf.nameservers(resolvconf.PATH)
        return [Endpoint(ip, 53, local=False, ready=True, serving=True, terminating=False) for ip in servers]


class _Onward(TcpRelay):
    async def _connect(self, client: asyncio.StreamWriter) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        wanted, port = _wanted(client)
        # Who asks for us by name wants nothing; and what listens for this machine alone is not for pods.
        if (wanted, port) == client.get_extra_info("sockname") or not _may_reach(
            client.get_extra_info("peername")[0], wanted
        ):
            return None
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                return await MACHINE.open_connection(wanted, port)
        except OSError:
            return None


def _may_reach(client: str, address: str) -> bool:
    """The API server has its webhooks where it has them with root."""
    ip = ipaddress.ip_address(address)
    return not (ip.is_unspecified or ip.is_multicast) and (
        not ip.is_loopback or ipaddress.ip_address(client).is_loopback
    )


def _wanted(client: asyncio.StreamWriter) -> tuple[str, int]:
    """Where the connection was to go before the rule turned it round."""
    with client.get_extra_info("socket").dup() as accepted:
        found = accepted.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, 16)
    port, address = struct.unpack_from("!2xH4s", found)
    return socket.inet_ntoa(address), port


async def open_way(network: Network, port: int) -> list[TcpRelay | UdpRelay]:
    streams, questions = _Onward(Balancer(MACHINE.monotonic)), UdpRelay(_Servers(MACHINE.monotonic), MACHINE)
    await streams.start_on(await network.listen(socket.SOCK_STREAM, "0.0.0.0", port))
    await questions.start_on(await network.listen(socket.SOCK_DGRAM, "0.0.0.0", port))
    return [streams, questions]
