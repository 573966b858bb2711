"""Relays a rootless cluster's outbound UDP, like a NAT router.

Each socket in the cluster gets one on the machine, for all of its destinations (RFC 4787, REQ-1). Only those
destinations can reply. A redirected datagram no longer says where it was going, so conntrack is asked.
"""

import asyncio
import contextlib
import errno
import logging
import resource
import select
import socket
import struct
from collections import OrderedDict
from dataclasses import dataclass, field

from minik8s.componentbase.linux.conntrack import Conntrack
from minik8s.componentbase.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.proxy.published._destinations import machine_address, may_reach
from minik8s.proxy.published._poller import Poller
from minik8s.proxy.relay import Address

log = logging.getLogger(__name__)

#: Longer than conntrack keeps an idle flow.
_IDLE_SECONDS = 180.0
#: Far shorter than that: once conntrack has forgotten a flow, another one can look the same.
_CACHE_SECONDS = 1.0
_MAX_MAPPINGS = 4096
_MAX_DESTINATIONS = 4096
_MAX_DATAGRAM = 1 << 16
#: How many datagrams one socket delivers before the others get their turn.
_BATCH = 64
#: Room for bursts. The kernel grants at most ``net.core.rmem_max``.
_RECEIVE_BUFFER = 4 << 20
_DNS_PORT = 53

_IP_PKTINFO = 8
_IP_RECVERR = 11
#: ``struct in_pktinfo``: the interface, the local address, and the header's destination.
_PKTINFO = struct.Struct("=i4s4s")
_ANCILLARY_BYTES = 64
_ICMP_UNREACHABLE = 3
_ICMP_CODES = {errno.ENETUNREACH: 0, errno.EHOSTUNREACH: 1, errno.ECONNREFUSED: 3}

#: A redirected flow, as the listener sees it: the client, and the relay's own address.
_Flow = tuple[Address, Address]
#: A socket in the cluster, and whether it sends to the machine itself.
_Key = tuple[Address, bool]


@dataclass(slots=True)
class _Mapping:
    """The machine's socket for one in the cluster. ``flows`` has the way back from each destination."""

    key: _Key
    sock: socket.socket
    machine: str
    used_at: float = 0.0
    #: Datagrams sent, minus DNS responses.
    unanswered: int = 0
    flows: dict[Address, _Flow] = field(default_factory=dict)


class UdpEgress:
    """Relays the datagrams that are redirected to ``listener``, until it is stopped.

    The listener, the raw socket ``icmp`` and ``conntrack`` belong to the cluster's network namespace.
    """

    def __init__(self, listener: socket.socket, icmp: socket.socket, conntrack: Conntrack) -> None:
        self._listener = listener
        self._port = listener.getsockname()[1]
        self._icmp = icmp
        self._conntrack = conntrack
        self._loop = asyncio.get_running_loop()
        #: In the order of eviction.
        self._mappings: OrderedDict[_Key, _Mapping] = OrderedDict()
        self._max_mappings = min(_MAX_MAPPINGS, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2)
        #: The source and the destination of recent flows.
        self._originals: dict[_Flow, tuple[Address, Address]] = {}
        self._forget_at = 0.0
        self._expiry: asyncio.TimerHandle | None = None
        listener.setsockopt(socket.SOL_IP, _IP_PKTINFO, 1)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER)
        self._poller = Poller()
        self._poller.add(listener, select.EPOLLIN, self._forward_requests)

    async def stop(self) -> None:
        if self._expiry is not None:
            self._expiry.cancel()
        for mapping in list(self._mappings.values()):
            self._close(mapping)
        self._poller.close()
        self._listener.close()
        self._icmp.close()
        self._conntrack.close()

    def _forward_requests(self) -> None:
        if self._loop.time() >= self._forget_at:
            self._originals.clear()
            self._forget_at = self._loop.time() + _CACHE_SECONDS
        for _ in range(_BATCH):
            try:
                data, ((_, _, pktinfo),), _, client = self._listener.recvmsg(_MAX_DATAGRAM, _ANCILLARY_BYTES)
            except BlockingIOError:
                return
            flow = (client, (socket.inet_ntoa(_PKTINFO.unpack(pktinfo)[2]), self._port))
            try:
                self._forward_request(data, flow)
            except OSError as error:
                log.warning("datagram of %s dropped: %s", client[0], error)

    def _forward_request(self, data: bytes, flow: _Flow) -> None:
        if flow not in self._originals:
            source, destination = self._conntrack.original_udp_addresses(*flow)
            is_to_relay = destination == flow[1]
            if is_to_relay or not may_reach(source[0], destination[0]):
                return
            self._originals[flow] = (source, destination)
        source, destination = self._originals[flow]
        key = (source, destination[0] == ROOTLESS_HOST_ADDRESS)
        mapping = self._mappings.get(key) or self._open(key)
        destination = (mapping.machine or destination[0], destination[1])
        mapping.flows.pop(destination, None)
        mapping.flows[destination] = flow
        if len(mapping.flows) > _MAX_DESTINATIONS:
            del mapping.flows[next(iter(mapping.flows))]
        self._touch(mapping)
        mapping.unanswered += 1
        try:
            try:
                mapping.sock.sendto(data, destination)
            except OSError:  # it may be about an earlier datagram, to another destination
                self._forward_errors(mapping)
                mapping.sock.sendto(data, destination)
        except OSError as error:
            self._report(error.errno, flow)

    def _forward_replies(self, mapping: _Mapping) -> None:
        self._touch(mapping)
        for count in range(_BATCH):
            try:
                data, sender = mapping.sock.recvfrom(_MAX_DATAGRAM)
            except OSError as error:
                if not count or not isinstance(error, BlockingIOError):
                    self._forward_errors(mapping)
                break
            if sender in mapping.flows:
                client, relay = mapping.flows[sender]
                mapping.unanswered -= sender[1] == _DNS_PORT
                with contextlib.suppress(OSError):  # a router drops what it cannot deliver
                    self._listener.sendmsg([data], _sent_from(relay[0]), 0, client)
        if not mapping.unanswered:  # resolvers take a new port for each query, and must not displace other flows
            self._mappings.move_to_end(mapping.key, last=False)

    def _forward_errors(self, mapping: _Mapping) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                _, ((_, _, error),), _, destination = mapping.sock.recvmsg(0, _ANCILLARY_BYTES, socket.MSG_ERRQUEUE)
                (number,) = struct.unpack_from("=I", error)
                flow = mapping.flows.get(destination)
                mapping.unanswered -= bool(flow) and destination[1] == _DNS_PORT
                self._report(number, flow)

    def _report(self, number: int | None, flow: _Flow | None) -> None:
        """Tell the client that its destination is unreachable, so that a resolver tries the next server at once."""
        if flow is not None and number in _ICMP_CODES:
            client, relay = flow
            with contextlib.suppress(OSError):
                self._icmp.sendmsg([_unreachable(_ICMP_CODES[number], client, relay)], _sent_from(relay[0]), 0, client)

    def _open(self, key: _Key) -> _Mapping:
        if len(self._mappings) >= self._max_mappings:
            self._close(next(iter(self._mappings.values())))
        _, is_to_machine = key
        machine = machine_address() if is_to_machine else ""
        with contextlib.ExitStack() as on_failure:
            sock = on_failure.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
            sock.setsockopt(socket.SOL_IP, _IP_RECVERR, 1)
            sock.bind((machine, 0))
            on_failure.pop_all()
        mapping = _Mapping(key, sock, machine)
        self._mappings[key] = mapping
        self._poller.add(sock, select.EPOLLIN, lambda: self._forward_replies(mapping))
        self._expiry = self._expiry or self._loop.call_later(_IDLE_SECONDS, self._close_idle)
        return mapping

    def _touch(self, mapping: _Mapping) -> None:
        mapping.used_at = self._loop.time()
        self._mappings.move_to_end(mapping.key)

    def _close(self, mapping: _Mapping) -> None:
        del self._mappings[mapping.key]
        self._poller.remove(mapping.sock)
        mapping.sock.close()

    def _close_idle(self) -> None:
        for mapping in list(self._mappings.values()):
            if self._loop.time() - mapping.used_at >= _IDLE_SECONDS:
                self._close(mapping)
        self._expiry = self._loop.call_later(_IDLE_SECONDS, self._close_idle) if self._mappings else None


def _sent_from(address: str) -> list[tuple[int, int, bytes]]:
    """Return the ancillary data that sets a packet's source, by which conntrack recognizes a reply."""
    return [(socket.SOL_IP, _IP_PKTINFO, _PKTINFO.pack(0, socket.inet_aton(address), bytes(4)))]


def _unreachable(code: int, source: Address, destination: Address) -> bytes:
    """Return an ICMP "destination unreachable" message (RFC 792) about an empty datagram."""
    addresses = socket.inet_aton(source[0]) + socket.inet_aton(destination[0])
    ip_header = _with_checksum(struct.pack("!BxH4xBB2x", 0x45, 28, 64, socket.IPPROTO_UDP) + addresses, 10)
    udp_header = struct.pack("!HHH2x", source[1], destination[1], 8)
    return _with_checksum(struct.pack("!BB6x", _ICMP_UNREACHABLE, code) + ip_header + udp_header, 2)


def _with_checksum(packet: bytes, offset: int) -> bytes:
    """Put the Internet checksum at ``offset``. The one's complement sum of 16-bit words is the value modulo 65535."""
    checksum = -int.from_bytes(packet) % 0xFFFF
    return packet[:offset] + checksum.to_bytes(2) + packet[offset + 2 :]
