"""A UDP listener on all IPv4 addresses that replies from the address that each client has called.

A plain socket replies from the address that the route to the client prefers, and clients discard such replies.
"""

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable
from typing import Any

#: Linux's number.
IP_PKTINFO = 8
#: ``struct in_pktinfo``: the interface, the local address, and the header's destination.
PKTINFO = struct.Struct("=i4s4s")
ADDRESS = "0.0.0.0"
_MAX_DATAGRAM = 65535
#: How many datagrams are read before the event loop takes a turn.
_BATCH = 32

#: A client's address and port, and the packed local address that it has called.
type Client = tuple[str, int, bytes]


class WildcardTransport:
    """Passes each datagram to ``receive``, with its :data:`Client`. Raises OSError if the port cannot be bound."""

    def __init__(self, port: int, receive: Callable[[bytes, Any], None]) -> None:
        self._receive = receive
        self._loop = asyncio.get_running_loop()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            self._socket.setblocking(False)
            self._socket.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
            self._socket.bind((ADDRESS, port))
        except OSError:
            self._socket.close()
            raise
        self._loop.add_reader(self._socket.fileno(), self._read)

    def _read(self) -> None:
        space = socket.CMSG_SPACE(PKTINFO.size)
        for _ in range(_BATCH):
            try:
                data, ((_level, _kind, pktinfo),), _flags, peer = self._socket.recvmsg(_MAX_DATAGRAM, space)
            except BlockingIOError:
                return
            self._receive(data, (*peer, PKTINFO.unpack(pktinfo)[1]))

    def sendto(self, data: bytes, client: Client) -> None:
        source = (socket.IPPROTO_IP, IP_PKTINFO, PKTINFO.pack(0, client[2], bytes(4)))
        with contextlib.suppress(OSError):  # a full buffer or a missing route loses a datagram, as any network may
            self._socket.sendmsg([data], [source], 0, client[:2])

    def close(self) -> None:
        if self._socket.fileno() >= 0:
            self._loop.remove_reader(self._socket.fileno())
            self._socket.close()
