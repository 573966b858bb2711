"""Carries TCP keepalive across the relay, whose kernel would otherwise answer for a peer that is dead.

When one program sends a keepalive probe, the relay probes the other. While that one does not answer, the relay does
not answer the first either. So the program's own settings decide when it gives up, and a connection without keepalive
survives any outage.

A program that has sent its FIN is probed too, because only that tells a closed socket from a half-closed one. So is
one that was ignored, which may have given up meanwhile.
"""

import socket
import struct
from typing import NamedTuple

from minik8s.proxy.published import filters

#: How often :meth:`Peer.check` is to be called.
CHECK_SECONDS = 1.0
#: Shorter than the 60 seconds for which conntrack keeps a half-closed connection.
_HALF_CLOSED_MILLISECONDS = 15_000
#: More than the kernel's clock tick, in which it counts a socket's ages.
_TICK_MILLISECONDS = 20
#: So many probes are a second apart.
_QUICK_PROBES = 30
#: The slower probes that follow outlast Linux's default of 9 probes in 675 seconds.
_SLOW_PROBE_SECONDS = 8
_MAX_PROBES = 127
_TCP_INFO = struct.Struct("=2xBB48xII80xI")


class _Info(NamedTuple):
    """Fields of ``struct tcp_info``. The ages are in milliseconds, and a keepalive probe renews neither."""

    retransmits: int
    unanswered_probes: int
    data_age: int
    ack_age: int
    segments_received: int

    @property
    def silence(self) -> int:
        return min(self.data_age, self.ack_age)


class Peer:
    """What is known about the program at the far end of one socket."""

    __slots__ = (
        "_segments_received",
        "_socket",
        "_was_muted",
        "has_probed",
        "is_long_idle",
        "is_muted",
        "is_probed",
        "is_stalled",
    )

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._segments_received = 0
        self._was_muted = False
        #: Whether it sent a probe before the last check.
        self.has_probed = False
        self.is_long_idle = False
        self.is_probed = False
        #: Whether data for it got no answer at the last check.
        self.is_stalled = False
        #: Whether its packets are ignored.
        self.is_muted = False

    def check(self, other: Peer, elapsed: float) -> None:
        """Note what this peer has sent in the last ``elapsed`` seconds, and mute ``other`` while it does not answer."""
        info = _Info(*_TCP_INFO.unpack(self._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)))
        is_idle = info.silence > elapsed * 1000 + _TICK_MILLISECONDS
        self.has_probed = is_idle and info.segments_received != self._segments_received
        self.is_long_idle = info.silence >= _HALF_CLOSED_MILLISECONDS
        self._segments_received = info.segments_received
        # For data that has no route, the kernel counts probes instead of retransmissions.
        is_data_awaited = bool(info.retransmits or (info.unanswered_probes and not self.is_probed))
        self.is_stalled = is_data_awaited and not self.is_muted and not self._was_muted
        is_awaited = bool(info.unanswered_probes or info.retransmits)
        # A muted peer's answers are dropped, so its silence means nothing.
        is_silent = is_idle and is_awaited and not self.is_muted
        other.set_muted(is_silent)
        if self.is_probed and not is_silent:
            self.is_probed = False
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 0)
        elif self.is_probed and info.unanswered_probes >= _QUICK_PROBES:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _SLOW_PROBE_SECONDS)

    def probe_if_due(self, other: Peer, *, has_ended: bool) -> None:
        """Have the kernel probe this peer, until a check finds that it answers. Call after the checks of both."""
        is_due = other.has_probed or self._was_muted or (has_ended and self.is_long_idle)
        if is_due and not self.is_probed and not self.is_muted:
            self.is_probed = True
            self._was_muted = False
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, _MAX_PROBES)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)  # last: it restarts the timer

    def set_muted(self, is_muted: bool) -> None:
        if is_muted != self.is_muted:
            (filters.mute if is_muted else filters.unmute)(self._socket)
            self._was_muted = self.is_muted
            self.is_muted = is_muted
