"""Notices a server that vanished without closing its connections, as in a power cut.

client-go uses HTTP/2's pings for that, and needs up to 45 s. Over HTTP/1.1, TCP's keepalive probes do the same job. The
kernel sends them only while no data is waiting for an acknowledgement, so each function also covers that case.
"""

import contextlib
import errno
import os
import socket
import struct
import sys
import weakref
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import asyncio

#: A connection is probed after this much silence, and then at each interval.
IDLE_SECONDS = 20
INTERVAL_SECONDS = 5
PROBES = 3
#: Of Linux's ``tcp_info``: retransmissions and probes without an answer, and milliseconds since the last ACK.
_TCP_INFO = struct.Struct("2xBB52xI")


def guard_requests(sock: Any) -> None:
    """Make a connection fail with ETIMEDOUT once its peer has not answered for 35 s, or has accepted no data that long.

    ``sock`` is None for a simulated connection.
    """
    if sock is None:
        return
    with contextlib.suppress(OSError):  # it has closed already, which its reader will report
        _enable_probes(sock)
        if sys.platform == "linux":
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _dead_seconds() * 1000)


def guard_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Like :func:`guard_requests`, for a peer that may stop reading for any time, as a container's command may.

    ``TCP_USER_TIMEOUT`` would end such a connection although its peer is alive, so a timer looks at it instead.
    """
    import asyncio  # noqa: PLC0415 - short commands use this module without it

    sock = writer.get_extra_info("socket")
    if sock is None:
        return
    loop = asyncio.get_running_loop()
    weak_reader = weakref.ref(reader)  # the timer must not keep the buffers of a closed connection
    weak_writer = weakref.ref(writer)

    def check() -> None:
        reader = weak_reader()
        writer = weak_writer()
        if reader is None or writer is None or writer.is_closing():
            return
        with contextlib.suppress(OSError):
            seconds_left = _seconds_left(writer.get_extra_info("socket"))
            if seconds_left > 0:
                loop.call_later(max(seconds_left, 1), check)
                return
            reader.set_exception(OSError(errno.ETIMEDOUT, os.strerror(errno.ETIMEDOUT)))
            writer.transport.abort()

    with contextlib.suppress(OSError):
        _enable_probes(sock)
        if sys.platform == "linux":
            loop.call_later(_dead_seconds(), check)


def _enable_probes(sock: Any) -> None:
    idle_option = getattr(socket, "TCP_KEEPALIVE" if sys.platform == "darwin" else "TCP_KEEPIDLE")
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, idle_option, IDLE_SECONDS)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, INTERVAL_SECONDS)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, PROBES)


def _dead_seconds() -> int:
    return IDLE_SECONDS + PROBES * INTERVAL_SECONDS


def _seconds_left(sock: Any) -> float:
    """Return how long the peer may yet stay silent before it counts as dead."""
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    retransmissions, probes, silent_milliseconds = _TCP_INFO.unpack(info)
    seconds_left: float = _dead_seconds() - silent_milliseconds / 1000
    is_unanswered = retransmissions + probes >= PROBES
    # A peer that is not reading is probed ever more rarely, so its silence alone proves nothing.
    return seconds_left if is_unanswered else max(seconds_left, INTERVAL_SECONDS)
