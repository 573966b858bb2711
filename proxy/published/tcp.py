"""Relays a rootless cluster's outbound TCP. A client's handshake finishes only after the destination's has.

1. The listener's filter drops the redirected SYN, but a raw socket gets a copy.
2. Conntrack knows the original destination, and the relay connects to it from the machine.
3. If that succeeds, the relay sends the SYN again, with a mark that the filter lets in. The kernel does the rest.
4. If it fails, the client gets what a router would pass on: a reset, an ICMP error, or silence.
"""

import asyncio
import errno
import functools
import logging
import select
import socket
import time
from dataclasses import dataclass

from minik8s.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.proxy.published import filters, packets
from minik8s.proxy.published.connections import Connections, prepare, was_connected
from minik8s.proxy.published.destinations import machine_address, may_reach
from minik8s.proxy.published.listener import Listener
from minik8s.proxy.userspace.relay import Address
from minik8s.util.linux.conntrack import Conntrack

log = logging.getLogger(__name__)

HANDOVER_NAME = "outbound TCP listener"
#: How long an attempt outlasts its last SYN. A client that gives up says nothing, and a later SYN starts a new one.
_HOLD_SECONDS = 8.0
_EXPIRY_SECONDS = 1.0
_MAX_PACKET = 1 << 16
#: Room for bursts. The kernel grants at most ``net.core.rmem_max``.
_RECEIVE_BUFFER = 4 << 20
_IP_BIND_ADDRESS_NO_PORT = 24

#: A redirected connection, as the listener sees it: the client, and the relay's own address.
type _Flow = tuple[Address, Address]


@dataclass(slots=True)
class _Attempt:
    """A held SYN, its addresses before the redirection, and the machine's socket for it."""

    flow: _Flow
    syn: bytes
    source: Address
    destination: Address
    server: socket.socket
    expires_at: float
    is_admitted: bool = False
    #: The error of a ``server`` that was reset right after its handshake.
    error: int = 0


def raw_socket(port: int) -> socket.socket:
    """Return a socket that receives the waiting SYNs to ``port``, and whose own packets are admitted."""
    sock = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_TCP)
    filters.pass_waiting_syns(sock, port)
    sock.setsockopt(socket.SOL_IP, socket.IP_HDRINCL, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, filters.ADMITTED)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER)
    return sock


class TcpEgress:
    """Relays the connections that are redirected to ``listener``, until it is stopped.

    All the sockets, and ``conntrack``, belong to the cluster's network namespace.
    """

    def __init__(
        self,
        listener: socket.socket,
        raw: socket.socket,
        icmp: packets.IcmpSender,
        conntrack: Conntrack,
        connections: Connections,
    ) -> None:
        self._raw = raw
        self._icmp = icmp
        self._conntrack = conntrack
        self._connections = connections
        self._poller = connections.poller
        self._port = listener.getsockname()[1]
        self._attempts: dict[_Flow, _Attempt] = {}
        self._expiry: asyncio.TimerHandle | None = None
        filters.drop_waiting_syns(listener)
        self._listener = Listener(HANDOVER_NAME, listener, connections, self._on_client)
        self._poller.watch(raw, select.EPOLLIN, self._on_packet)

    def close(self) -> None:
        """Stop. The clients whose SYNs are held will send them again, to the successor."""
        self._accept_all()
        self._listener.close()
        for attempt in list(self._attempts.values()):
            self._abandon(attempt)
        if self._expiry:
            self._expiry.cancel()
        self._poller.remove(self._raw)
        self._raw.close()

    def _on_packet(self, _: int) -> None:
        try:
            client, relay, syn = packets.parse_tcp(self._raw.recv(_MAX_PACKET))
            # The raw socket received other packets too, before it had its filter.
            if relay[1] == self._port and syn[packets.FLAGS_OFFSET] & packets.SYN:
                self._on_syn((client, relay), syn)
        except BlockingIOError, FileNotFoundError:  # conntrack has forgotten a connection that is already over
            pass
        except OSError as error:
            log.warning("a connection has to wait for its next SYN: %s", error)

    def _on_syn(self, flow: _Flow, syn: bytes) -> None:
        attempt = self._attempts.get(flow)
        if attempt and attempt.syn[packets.SEQUENCE_NUMBER] == syn[packets.SEQUENCE_NUMBER]:
            attempt.expires_at = time.monotonic() + _HOLD_SECONDS
            attempt.syn = syn
            if attempt.is_admitted:
                self._admit(attempt)
            return
        if attempt:  # the port has a new connection, whose server the old one must not get
            self._accept_all()
            if flow in self._attempts:
                self._abandon(attempt)
        source, destination = self._conntrack.original_addresses(socket.IPPROTO_TCP, *flow)
        is_to_relay = destination == flow[1]
        if is_to_relay or not may_reach(source[0], destination[0]):
            self._refuse(flow, syn, errno.ECONNREFUSED)
            return
        server = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        attempt = _Attempt(flow, syn, source, destination, server, time.monotonic() + _HOLD_SECONDS)
        self._attempts[flow] = attempt
        self._expiry = self._expiry or asyncio.get_running_loop().call_later(_EXPIRY_SECONDS, self._abandon_expired)
        result = _connect(server, destination)
        if result == errno.EINPROGRESS:
            self._poller.watch(
                server, select.EPOLLOUT | select.EPOLLONESHOT, functools.partial(self._on_events, attempt)
            )
        else:
            self._on_result(attempt, result)

    def _on_events(self, attempt: _Attempt, events: int) -> None:
        has_error = events & select.EPOLLERR
        self._on_result(attempt, attempt.server.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) if has_error else 0)

    def _on_result(self, attempt: _Attempt, error: int) -> None:
        if was_connected(error):
            attempt.error = error
            self._admit(attempt)
        else:
            self._abandon(attempt)
            self._refuse(attempt.flow, attempt.syn, error)

    def _admit(self, attempt: _Attempt) -> None:
        """Send the SYN as its client did, so that conntrack takes it for a retransmission and redirects it alike."""
        attempt.is_admitted = True
        self._send(packets.tcp_packet(attempt.source, attempt.destination, attempt.syn), attempt.flow[1])

    def _refuse(self, flow: _Flow, syn: bytes, error: int) -> None:
        client, relay = flow
        if error == errno.ECONNREFUSED:
            self._send(packets.tcp_packet(relay, client, packets.refusal(syn)), client)
        else:
            self._icmp.report(error, socket.IPPROTO_TCP, client, relay, syn[packets.SEQUENCE_NUMBER])

    def _send(self, packet: bytes, next_hop: Address) -> None:
        try:
            self._raw.sendto(packet, next_hop)
        except OSError as error:
            log.warning("a connection has to wait for its next SYN: %s", error)

    def _accept_all(self) -> None:
        while self._listener.accept():
            pass

    def _on_client(self, client: socket.socket, address: Address) -> None:
        attempt = self._attempts.get((address, client.getsockname()))
        if attempt and attempt.is_admitted:
            del self._attempts[attempt.flow]
            self._connections.join(client, attempt.server, attempt.error)
        else:
            client.close()

    def _abandon(self, attempt: _Attempt) -> None:
        del self._attempts[attempt.flow]
        self._poller.remove(attempt.server)
        attempt.server.close()

    def _abandon_expired(self) -> None:
        self._accept_all()  # this process may have been paused
        now = time.monotonic()
        for attempt in [attempt for attempt in self._attempts.values() if attempt.expires_at <= now]:
            self._abandon(attempt)
        loop = asyncio.get_running_loop()
        self._expiry = loop.call_later(_EXPIRY_SECONDS, self._abandon_expired) if self._attempts else None


def _connect(server: socket.socket, destination: Address) -> int:
    """Begin to connect, and return the errno."""
    prepare(server)
    address, port = destination
    if address == ROOTLESS_HOST_ADDRESS:
        try:
            address = machine_address()
            server.setsockopt(socket.SOL_IP, _IP_BIND_ADDRESS_NO_PORT, 1)
            server.bind((address, 0))
        except OSError as error:  # the machine has just lost that address
            return error.errno or errno.EADDRNOTAVAIL
    return server.connect_ex((address, port))
