"""Relays a rootless cluster's outbound UDP, like a NAT router.

Each socket in the cluster gets one on the machine, for all of its destinations (RFC 4787, REQ-1). Only those
destinations can reply. A redirected datagram no longer says where it was going, so conntrack is asked.
"""

import asyncio
import contextlib
import functools
import logging
import resource
import select
import socket
import struct
from collections import OrderedDict
from dataclasses import dataclass, field

from minik8s.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.proxy.published.destinations import OFFLINE_ADDRESS, machine_address, may_reach
from minik8s.proxy.published.handover import Handover
from minik8s.proxy.published.packets import IcmpSender, sent_from
from minik8s.proxy.published.poller import Poller
from minik8s.proxy.userspace.relay import Address
from minik8s.proxy.userspace.wildcard import IP_PKTINFO, PKTINFO
from minik8s.util.linux.conntrack import Conntrack

log = logging.getLogger(__name__)

HANDOVER_NAME = "outbound UDP listener"
_MAPPING_NAME = "UDP mapping"
#: Longer than conntrack keeps an idle flow.
_IDLE_SECONDS = 180.0
#: Far shorter than that: once conntrack has forgotten a flow, another one can look the same.
_CACHE_SECONDS = 1.0
_MAX_MAPPINGS = 4096
_MAX_DESTINATIONS = 4096
_MAX_DATAGRAM = 1 << 16
#: Room for bursts. The kernel grants at most ``net.core.rmem_max``.
_RECEIVE_BUFFER = 4 << 20
_DNS_PORT = 53

_IP_RECVERR = 11
_ANCILLARY_BYTES = 64
#: What follows the ports in the header of an empty datagram: its length, and no checksum.
_EMPTY_DATAGRAM = struct.pack("!H2x", 8)

#: A redirected flow, as the listener sees it: the client, and the relay's own address.
type _Flow = tuple[Address, Address]
#: A socket in the cluster, and whether it sends to the machine itself.
type _Key = tuple[Address, bool]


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
    is_closed: bool = False


#: A flow's mapping, and its destination as the machine knows it.
type _Route = tuple[_Mapping, Address]


class UdpEgress:
    """Relays the datagrams that are redirected to ``listener``, until it is closed.

    The listener, ``icmp`` and ``conntrack`` belong to the cluster's network namespace. Each event reads one datagram,
    since a read that finds nothing costs more than the next event does.
    """

    def __init__(
        self, listener: socket.socket, icmp: IcmpSender, conntrack: Conntrack, poller: Poller, handover: Handover
    ) -> None:
        self._listener = listener
        self._port = listener.getsockname()[1]
        self._icmp = icmp
        self._conntrack = conntrack
        self._poller = poller
        self._handover = handover
        self._loop = asyncio.get_running_loop()
        #: In the order of eviction.
        self._mappings: OrderedDict[_Key, _Mapping] = OrderedDict()
        self._max_mappings = min(_MAX_MAPPINGS, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2)
        #: Where recent flows lead, by their client and ``in_pktinfo``.
        self._routes: dict[tuple[Address, bytes], _Route] = {}
        self._forget_at = 0.0
        self._expiry: asyncio.TimerHandle | None = None
        listener.setsockopt(socket.SOL_IP, IP_PKTINFO, 1)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER)
        poller.watch(listener, select.EPOLLIN, self._forward_request)
        for (sock,), state in handover.take(_MAPPING_NAME):
            flows = {tuple(peer): (tuple(client), tuple(relay)) for peer, (client, relay) in state["flows"]}
            key = (tuple(state["source"]), bool(state["machine"]))
            self._add(_Mapping(key, sock, state["machine"], self._loop.time(), state["unanswered"], flows))

    def close(self) -> None:
        if self._expiry is not None:
            self._expiry.cancel()
        for mapping in list(self._mappings.values()):
            state = {
                "source": mapping.key[0],
                "machine": mapping.machine,
                "unanswered": mapping.unanswered,
                "flows": list(mapping.flows.items()),
            }
            self._handover.leave(_MAPPING_NAME, [mapping.sock], state)
            self._close(mapping)
        self._handover.leave(HANDOVER_NAME, [self._listener])
        self._poller.remove(self._listener)
        self._listener.close()

    def _forward_request(self, _: int) -> None:
        try:
            data, ((_, _, pktinfo),), _, client = self._listener.recvmsg(_MAX_DATAGRAM, _ANCILLARY_BYTES)
        except BlockingIOError:
            return
        now = self._loop.time()
        if now >= self._forget_at:
            self._routes.clear()
            self._forget_at = now + _CACHE_SECONDS
        route = self._routes.get((client, pktinfo))
        if route is None or route[0].is_closed:
            route = self._find_route(client, pktinfo)
            if route is None:
                return
        mapping, destination = route
        try:
            mapping.sock.sendto(data, destination)
        except OSError:  # it may be about an earlier datagram, to another destination
            self._forward_errors(mapping)
            try:
                mapping.sock.sendto(data, destination)
            except OSError as error:
                self._report(error.errno, mapping.flows.get(destination))
        mapping.unanswered += 1
        mapping.used_at = now
        self._mappings.move_to_end(mapping.key)

    def _find_route(self, client: Address, pktinfo: bytes) -> _Route | None:
        """Ask conntrack where a flow leads, and give it a mapping. Returns None if its datagrams are to be dropped."""
        flow = (client, (socket.inet_ntoa(PKTINFO.unpack(pktinfo)[2]), self._port))
        try:
            source, destination = self._conntrack.original_udp_addresses(*flow)
            is_to_relay = destination == flow[1]
            if is_to_relay or not may_reach(source[0], destination[0]):
                return None
            mapping = self._mapping_of((source, destination[0] == ROOTLESS_HOST_ADDRESS))
        except OSError as error:
            log.warning("datagram of %s dropped: %s", client[0], error)
            return None
        destination = (mapping.machine or destination[0], destination[1])
        mapping.flows.pop(destination, None)
        mapping.flows[destination] = flow
        if len(mapping.flows) > _MAX_DESTINATIONS:
            del mapping.flows[next(iter(mapping.flows))]
        self._routes[client, pktinfo] = (mapping, destination)
        return mapping, destination

    def _forward_reply(self, mapping: _Mapping, events: int) -> None:
        try:
            data, sender = mapping.sock.recvfrom(_MAX_DATAGRAM)
            # On loopback, a server that listens on all addresses replies from 127.0.0.1, whichever was called.
            if mapping.machine == OFFLINE_ADDRESS and sender[0] == "127.0.0.1":
                sender = (OFFLINE_ADDRESS, sender[1])
            if flow := mapping.flows.get(sender):
                mapping.unanswered -= sender[1] == _DNS_PORT
                client, relay = flow
                self._listener.sendmsg([data], sent_from(relay[0]), 0, client)
        except OSError:  # an error is in the queue; and a router drops what it cannot deliver
            events |= select.EPOLLERR
        if events & select.EPOLLERR:
            self._forward_errors(mapping)
        mapping.used_at = self._loop.time()
        # Resolvers take a new port for each query, and must not displace other flows.
        self._mappings.move_to_end(mapping.key, last=bool(mapping.unanswered))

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
        if flow is not None:
            self._icmp.report(number, socket.IPPROTO_UDP, *flow, _EMPTY_DATAGRAM)

    def _mapping_of(self, key: _Key) -> _Mapping:
        """Return a socket's mapping. One that is bound to an earlier address of the machine is replaced."""
        _, is_to_machine = key
        machine = machine_address() if is_to_machine else ""
        if mapping := self._mappings.get(key):
            if mapping.machine == machine:
                return mapping
            self._close(mapping)
        return self._open(key, machine)

    def _open(self, key: _Key, machine: str) -> _Mapping:
        if len(self._mappings) >= self._max_mappings:
            self._close(next(iter(self._mappings.values())))
        with contextlib.ExitStack() as on_failure:
            sock = on_failure.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
            sock.setsockopt(socket.SOL_IP, _IP_RECVERR, 1)
            sock.bind((machine, 0))
            on_failure.pop_all()
        return self._add(_Mapping(key, sock, machine))

    def _add(self, mapping: _Mapping) -> _Mapping:
        self._mappings[mapping.key] = mapping
        self._poller.watch(mapping.sock, select.EPOLLIN, functools.partial(self._forward_reply, mapping))
        self._expiry = self._expiry or self._loop.call_later(_IDLE_SECONDS, self._close_idle)
        return mapping

    def _close(self, mapping: _Mapping) -> None:
        del self._mappings[mapping.key]
        mapping.is_closed = True
        self._poller.remove(mapping.sock)
        mapping.sock.close()

    def _close_idle(self) -> None:
        for mapping in list(self._mappings.values()):
            if self._loop.time() - mapping.used_at >= _IDLE_SECONDS:
                self._close(mapping)
        self._expiry = self._loop.call_later(_IDLE_SECONDS, self._close_idle) if self._mappings else None
