"""Relays a rootless cluster's outbound traffic: a rule redirects it here, and it is sent on from the host's network.

TCP goes to its original destination; a refused connection appears as a reset, since it was already accepted. DNS
queries go to the host's resolvers, whatever their destination. Other UDP traffic and ICMP are not relayed.
"""

import asyncio
import ipaddress
import socket
import struct

from minik8s.componentbase.linux.rtnetlink import Rtnetlink
from minik8s.componentbase.net import resolvconf
from minik8s.componentbase.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.componentbase.world import MACHINE
from minik8s.proxy.balancer import Balancer
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.published.network import Network
from minik8s.proxy.relay import TcpRelay, UdpRelay

_SO_ORIGINAL_DST = 80
_CONNECT_SECONDS = 30.0
#: For a machine that has only its loopback interface.
_OFFLINE_ADDRESS = "127.64.0.1"


class _HostResolvers(Balancer):
    """A balancer over the resolvers in ``resolv.conf``, reread for each flow because the host may change networks."""

    def choices(self, client_ip: str) -> list[Endpoint]:
        servers = resolvconf.nameservers(resolvconf.PATH)
        return [Endpoint(ip, 53, local=False, ready=True, serving=True, terminating=False) for ip in servers]


class _EgressRelay(TcpRelay):
    """Relays each redirected TCP connection to its original destination."""

    async def _connect(self, client: asyncio.StreamWriter) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        destination, port = _original_destination(client)
        is_to_relay = (destination, port) == client.get_extra_info("sockname")
        if is_to_relay or not _may_reach(client.get_extra_info("peername")[0], destination):
            return None
        try:
            async with asyncio.timeout(_CONNECT_SECONDS):
                if destination == ROOTLESS_HOST_ADDRESS:
                    machine = _machine_address()
                    return await MACHINE.open_connection(machine, port, local_addr=(machine, 0))
                return await MACHINE.open_connection(destination, port)
        except OSError:
            return None


def _machine_address() -> str:
    """Return an address of this machine other than 127.0.0.1, so that pods reach the servers that listen on all
    addresses and no others, as they do with root.
    """
    with Rtnetlink() as netlink:
        addresses = [address.ip for _, address in netlink.addresses()]
    return next((str(ip) for ip in addresses if not ip.is_loopback), _OFFLINE_ADDRESS)


def _may_reach(client: str, address: str) -> bool:
    """Return whether a client may connect to ``address``.

    Only loopback clients, such as the API server calling a webhook, reach the host's loopback.
    """
    ip = ipaddress.ip_address(address)
    if ip.is_unspecified or ip.is_multicast:
        return False
    return not ip.is_loopback or ipaddress.ip_address(client).is_loopback


def _original_destination(client: asyncio.StreamWriter) -> tuple[str, int]:
    """Return a redirected connection's original destination (``SO_ORIGINAL_DST``)."""
    with client.get_extra_info("socket").dup() as accepted:
        sockaddr = accepted.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, 16)
    port, address = struct.unpack_from("!2xH4s", sockaddr)
    return socket.inet_ntoa(address), port


async def start_egress(network: Network, port: int) -> list[TcpRelay | UdpRelay]:
    """Start the TCP and DNS relays on ``port`` in the cluster's network namespace, and return them."""
    tcp = _EgressRelay(Balancer(MACHINE.monotonic))
    dns = UdpRelay(_HostResolvers(MACHINE.monotonic), MACHINE)
    await tcp.start_on(await network.listen(socket.SOCK_STREAM, "0.0.0.0", port))
    await dns.start_on(await network.listen(socket.SOCK_DGRAM, "0.0.0.0", port))
    return [tcp, dns]
