"""Refuses a rootless cluster's SCTP to the outside, which is not relayed.

A missing route is not enough: SCTP takes "network unreachable" for a passing fault, and tries again for minutes. Only
"protocol unreachable" ends an association.
"""

import contextlib
import socket

from minik8s.proxy.published import packets
from minik8s.proxy.published.destinations import may_reach
from minik8s.proxy.published.ping import PingInterceptor, intercept

_RULE_PRIORITY = 40003
#: What an ICMP error of 576 bytes can quote (RFC 1812). The sender needs more than the usual eight bytes to find it.
_QUOTED_BYTES = 548


class SctpRefuser:
    """Answers this network namespace's SCTP packets that have no route, through the ICMP socket of ``pings``."""

    def __init__(self, pings: PingInterceptor) -> None:
        self._pings = pings
        intercept(socket.IPPROTO_SCTP, _RULE_PRIORITY)
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_SCTP)

    def close(self) -> None:
        self.socket.close()

    def refuse(self, _: int) -> None:
        """Read one packet, and refuse it unless it is for the cluster."""
        with contextlib.suppress(BlockingIOError):
            packet = self.socket.recv(_QUOTED_BYTES)
            source, destination = packets.addresses_of(packet)
            if not self._pings.has_route(destination) and may_reach(source, destination):
                self._pings.send(packets.protocol_unreachable(packet), destination, source)
