"""Relays a rootless cluster's pings to the outside, through the machine's unprivileged ICMP sockets.

A routing rule delivers the ICMP that has no route to the relay's raw socket, with its destination unchanged. The kernel
does not answer such an echo request itself, because the destination is none of its addresses.
"""

import asyncio
import contextlib
import errno
import functools
import logging
import select
import socket
import struct
from dataclasses import dataclass
from ipaddress import ip_network

from minik8s.net.hostaddress import ROOTLESS_HOST_ADDRESS
from minik8s.proxy.published import packets
from minik8s.proxy.published.destinations import machine_address, may_reach
from minik8s.proxy.published.poller import Poller
from minik8s.util.linux.rtnetlink import BOOT, LOCAL, Route, Rtnetlink

log = logging.getLogger(__name__)

_TABLE = 101
#: After the main table, which has the cluster's own addresses.
_RULE_PRIORITY = 40002
_LOOPBACK_INDEX = 1
_REPLY_SECONDS = 10.0
#: Beyond this, a new request displaces the oldest one.
_MAX_PENDING = 256
_MAX_PACKET = 1 << 16
_ANCILLARY_BYTES = 64
_IP_RECVERR = 11
_DISCARD_PORT = 9


def intercept(protocol: int, rule_priority: int) -> None:
    """Deliver an IP protocol's packets that have no route to this network namespace's raw sockets."""
    with Rtnetlink() as netlink:
        netlink.put_route(Route(ip_network("0.0.0.0/0"), None, _LOOPBACK_INDEX, BOOT, LOCAL, table=_TABLE))
        with contextlib.suppress(FileExistsError):  # an earlier relay has added it
            netlink.add_protocol_rule(_TABLE, rule_priority, protocol)


class PingInterceptor:
    """Receives this network namespace's echo requests to the outside, and answers in their destinations' names."""

    def __init__(self) -> None:
        intercept(socket.IPPROTO_ICMP, _RULE_PRIORITY)
        self.socket = packets.icmp_socket(packets.ECHO_REQUEST)
        self.socket.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        self._route_probe = socket.socket(type=socket.SOCK_DGRAM)

    def close(self) -> None:
        self.socket.close()
        self._route_probe.close()

    def receive(self) -> packets.EchoRequest | None:
        """Read one request. Return None if there is none, or if it is for the cluster, whose kernel answers it."""
        try:
            request = packets.EchoRequest.parse(self.socket.recv(_MAX_PACKET))
        except BlockingIOError:
            return None
        if request is None or self.has_route(request.destination):
            return None
        return request if may_reach(request.source, request.destination) else None

    def has_route(self, address: str) -> bool:
        return self._route_probe.connect_ex((address, _DISCARD_PORT)) != errno.ENETUNREACH  # it sends nothing

    def answer(self, request: packets.EchoRequest, message: bytes | None) -> None:
        """Send an ICMP message, if any, to the request's source."""
        if message is not None:
            self.send(message, request.destination, request.source)

    def send(self, message: bytes, source: str, destination: str) -> None:
        """Send an ICMP message in the name of ``source``."""
        with contextlib.suppress(OSError):  # a router drops what it cannot deliver
            self.socket.sendmsg([message], packets.sent_from(source), 0, (destination, 0))


@dataclass(frozen=True, slots=True)
class _Pending:
    request: packets.EchoRequest
    expiry: asyncio.TimerHandle


class PingEgress:
    """Sends each intercepted request from a socket of its own on the machine, and passes the reply or the error on."""

    def __init__(self, interceptor: PingInterceptor, poller: Poller) -> None:
        self._interceptor = interceptor
        self._poller = poller
        self._pending: dict[socket.socket, _Pending] = {}  # the oldest first
        self._has_logged_denial = False
        poller.watch(interceptor.socket, select.EPOLLIN, self._forward_request)

    def close(self) -> None:
        self._poller.remove(self._interceptor.socket)
        for sock in list(self._pending):
            self._finish(sock)

    def _forward_request(self, _: int) -> None:
        request = self._interceptor.receive()
        if request is None:
            return
        if len(self._pending) >= _MAX_PENDING:
            self._finish(next(iter(self._pending)))
        try:
            sock = self._send(request)
        except OSError as error:
            self._interceptor.answer(request, request.unreachable(error.errno))
            return
        expiry = asyncio.get_running_loop().call_later(_REPLY_SECONDS, self._finish, sock)
        self._pending[sock] = _Pending(request, expiry)
        self._poller.watch(sock, select.EPOLLIN, functools.partial(self._forward_reply, sock))

    def _send(self, request: packets.EchoRequest) -> socket.socket:
        """Return the socket from which the request has left the machine. Raises OSError."""
        address = machine_address() if request.destination == ROOTLESS_HOST_ADDRESS else request.destination
        with contextlib.ExitStack() as on_failure:
            sock = on_failure.enter_context(self._open())
            sock.setsockopt(socket.SOL_IP, _IP_RECVERR, 1)
            sock.sendto(request.message, (address, 0))
            on_failure.pop_all()
        return sock

    def _open(self) -> socket.socket:
        try:
            return socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
        except PermissionError:
            if not self._has_logged_denial:
                self._has_logged_denial = True
                log.warning("pings to the outside are refused: add your group to the sysctl net.ipv4.ping_group_range")
            raise

    def _forward_reply(self, sock: socket.socket, events: int) -> None:
        request = self._pending[sock].request
        with contextlib.suppress(BlockingIOError):
            if events & select.EPOLLERR:
                _, ((_, _, error),), _, _ = sock.recvmsg(0, _ANCILLARY_BYTES, socket.MSG_ERRQUEUE)
                answer = request.unreachable(struct.unpack_from("=I", error)[0])
            else:
                answer = request.reply(sock.recv(_MAX_PACKET))
            self._interceptor.answer(request, answer)
            self._finish(sock)

    def _finish(self, sock: socket.socket) -> None:
        self._pending.pop(sock).expiry.cancel()
        self._poller.remove(sock)
        sock.close()
