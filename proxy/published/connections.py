"""Joins pairs of TCP sockets, and passes on their data, half-closes and resets. Bulk data is spliced, not copied."""

import asyncio
import base64
import contextlib
import errno
import fcntl
import functools
import os
import select
import socket
import struct
import time
from typing import TYPE_CHECKING

from minik8s.proxy.published import keepalive
from minik8s.proxy.published.handover import Handover
from minik8s.proxy.published.poller import Poller
from minik8s.proxy.published.timeouts import Timeouts

if TYPE_CHECKING:
    from minik8s.util.linux.conntrack import Conntrack

#: A read of this size starts splicing. Less is faster to copy.
_BULK_BYTES = 1 << 14
_SPLICE_BYTES = 1 << 20
#: How many reads one connection gets before the others have their turn.
_BATCH = 8
#: How long the data that preceded a failure, which may explain it, delays the reset.
_LAST_WORDS_SECONDS = 1.0
_POLL_SECONDS = 0.005
#: The ioctl that counts the bytes which a socket has yet to send.
_SIOCOUTQNSD = 0x894B
#: How a connection times out. The kernel reports the last ICMP error, if there was one.
_TIMEOUT_ERRORS = (errno.ETIMEDOUT, errno.EHOSTUNREACH, errno.ENETUNREACH)

_LINGER_RESET = struct.pack("ii", 1, 0)
_LINGER_DEFAULT = struct.pack("ii", 0, 0)
_NOTHING = memoryview(b"")
_HANDOVER_NAME = "connection"


@functools.cache
def _pipe() -> tuple[int, int]:
    """Return the pipe that all connections share. It is empty between two calls of :meth:`_End.splice_to`."""
    reading, writing = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with contextlib.suppress(PermissionError):  # beyond the user's limits, it keeps its default size
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, _SPLICE_BYTES)
    return reading, writing


def prepare(sock: socket.socket) -> None:
    """Set a relayed socket's options, which the sockets that a listener accepts inherit.

    Closing it then resets its connection, so that no failure, not even a crash, looks like the end of the data.
    """
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_RESET)


def was_connected(error: int) -> bool:
    """Return whether a connecting socket with this ``SO_ERROR`` has completed its handshake."""
    return error in (0, errno.ECONNRESET, errno.EPIPE)


class _End:
    """One socket of a connection. ``unsent`` was read from it, and waits for room in the other."""

    __slots__ = ("error", "has_ended", "is_bulk", "peer", "reads_all", "sock", "unsent")

    def __init__(self, sock: socket.socket, error: int = 0) -> None:
        self.sock = sock
        self.peer = keepalive.Peer(sock)
        self.unsent = _NOTHING
        #: The errno that broke it. EPIPE is a reset that followed a FIN.
        self.error = error
        self.has_ended = False
        self.is_bulk = False
        #: Whether a short read may leave something behind: the end, or what follows urgent data.
        self.reads_all = False

    def fail(self, error: int | None) -> None:
        self.error = self.error or error or 0
        self.reads_all = True

    def forward_to(self, sink: _End) -> bool:
        """Take a turn at moving data to ``sink``, and return whether more can move without waiting."""
        is_drained = False
        for _ in range(_BATCH):
            if sink.error or (self.unsent and not self._flush_to(sink)) or self.has_ended or is_drained:
                return False
            try:
                if self.is_bulk:
                    self.is_bulk = self.splice_to(sink) >= _BULK_BYTES
                    continue
                data = self.sock.recv(_BULK_BYTES)  # only this tells the end: splice also stops at urgent data
            except BlockingIOError:
                return False
            except OSError as error:
                self.fail(error.errno)
                data = b""
            self.unsent = memoryview(data)
            self.is_bulk = len(data) == _BULK_BYTES
            is_drained = not self.is_bulk and not self.reads_all
            if not data:
                self._end(sink)
        return True

    def _flush_to(self, sink: _End) -> bool:
        try:
            self.unsent = self.unsent[sink.sock.send(self.unsent) :] or _NOTHING  # which frees the buffer
        except BlockingIOError:
            return False
        except OSError as error:
            sink.fail(error.errno)
        return not self.unsent

    def splice_to(self, sink: _End) -> int:
        reading, writing = _pipe()
        received = os.splice(self.sock.fileno(), writing, _SPLICE_BYTES)
        try:
            sent = os.splice(reading, sink.sock.fileno(), received)
        except OSError as error:
            sent = 0
            if not isinstance(error, BlockingIOError):
                sink.fail(error.errno)
        if sent < received:
            self.unsent = memoryview(os.read(reading, received - sent))
        return received

    def _end(self, sink: _End) -> None:
        self.has_ended = True
        if self.error in (0, errno.EPIPE):  # otherwise there was no FIN: a broken socket reads as if it had ended
            with contextlib.suppress(OSError):  # its own event reports that it is broken
                sink.sock.shutdown(socket.SHUT_WR)

    @property
    def has_closed(self) -> bool:
        """Whether a probe has found that its program had closed it in order, and did not only half-close."""
        return self.error == errno.EPIPE and self.peer.is_probed


class _Connection:
    """Relays between two sockets until both directions have ended, or one socket breaks."""

    __slots__ = ("_reset_at", "_table", "_timer", "ends")

    def __init__(self, table: Connections, one: _End, other: _End) -> None:
        self._table = table
        self.ends = (one, other)
        self._reset_at = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._watch(one, other)
        self._watch(other, one)

    def _watch(self, end: _End, other: _End) -> None:
        events = select.EPOLLIN | select.EPOLLOUT | select.EPOLLRDHUP | select.EPOLLPRI | select.EPOLLET
        self._table.poller.watch(end.sock, events, functools.partial(self._on_events, end, other))

    def _on_events(self, end: _End, other: _End, events: int) -> None:
        if events & ~(select.EPOLLIN | select.EPOLLOUT):
            end.reads_all = True
        if events & select.EPOLLERR:
            end.fail(end.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
        if events != select.EPOLLOUT and end.forward_to(other):
            self._watch(end, other)
        if other.unsent and other.forward_to(end):
            self._watch(other, end)
        if end.error or other.error:
            self._wind_up()
        elif end.has_ended and other.has_ended:
            self.close(resets=False)

    def _wind_up(self) -> None:
        """Pass on what a broken socket has received, and then how it ended."""
        broken, other = self.ends if self.ends[0].error else reversed(self.ends)
        if broken.forward_to(other):
            self._watch(broken, other)
        if broken.has_closed and not other.error:
            if broken.has_ended:
                self.close(resets=False)
            return
        self._reset_at = self._reset_at or time.monotonic() + _LAST_WORDS_SECONDS
        is_sent = broken.has_ended and not any(fcntl.ioctl(other.sock, _SIOCOUTQNSD, bytes(4)))
        if is_sent or other.error or time.monotonic() >= self._reset_at:
            client, server = self.ends
            if server.error in _TIMEOUT_ERRORS and not client.error and self._table.conntrack:
                self._table.timeouts.expire(client.sock)
            self.close(resets=True)
            return
        if self._timer:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(_POLL_SECONDS, self._wind_up)

    def close(self, *, resets: bool) -> None:
        self._table.open.remove(self)
        if self._timer:
            self._timer.cancel()
        for end in self.ends:
            self._table.poller.remove(end.sock)
            if not resets:
                end.peer.set_muted(False)  # the kernel still has to deliver its data
                end.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_DEFAULT)
            end.sock.close()


class Connections:
    """The relayed connections of a process, which outlive their listeners. It resumes those in ``handover``."""

    def __init__(self, handover: Handover | None = None) -> None:
        self.handover = handover or Handover()
        self.poller = Poller()
        self.open: set[_Connection] = set()
        #: That of the cluster's network, if outbound connections are relayed.
        self.conntrack: Conntrack | None = None
        self._timeouts: Timeouts | None = None
        self._timer: asyncio.TimerHandle | None = None
        for sockets, states in self.handover.take(_HANDOVER_NAME):
            self._add(*(_restore(sock, **state) for sock, state in zip(sockets, states, strict=True)))

    @property
    def timeouts(self) -> Timeouts:
        assert self.conntrack
        self._timeouts = self._timeouts or Timeouts(self.conntrack)
        return self._timeouts

    def join(self, client: socket.socket, server: socket.socket, server_error: int = 0) -> None:
        """Relay between two prepared sockets, and close them in the end. ``server_error`` was read from the second."""
        client.setblocking(False)
        self._add(_End(client), _End(server, server_error))

    def close(self) -> None:
        """Hand the connections over. Those that no successor takes are reset."""
        if self._timer:
            self._timer.cancel()
        if self._timeouts:
            self._timeouts.close()
        for connection in list(self.open):
            states = [_save(end) for end in connection.ends]
            self.handover.leave(_HANDOVER_NAME, [end.sock for end in connection.ends], states)
            connection.close(resets=True)
        self.poller.close()

    def _add(self, *ends: _End) -> None:
        self.open.add(_Connection(self, *ends))
        if not self._timer:
            self._schedule_check()

    def _schedule_check(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(keepalive.CHECK_SECONDS, self._check, time.monotonic())

    def _check(self, last_checked: float) -> None:
        self._timer = None
        if self.open:
            self._schedule_check()
        elapsed = time.monotonic() - last_checked
        for connection in self.open:
            one, other = connection.ends
            if not one.error and not other.error:
                was_stalled = other.peer.is_stalled
                one.peer.check(other.peer, elapsed)
                other.peer.check(one.peer, elapsed)
                one.peer.probe_if_due(other.peer, has_ended=one.has_ended)
                other.peer.probe_if_due(one.peer, has_ended=other.has_ended)
                if other.peer.is_stalled != was_stalled and self.conntrack:
                    self._follow_stall(one, other)

    def _follow_stall(self, client: _End, server: _End) -> None:
        """Lend the server's socket the client's timeout during a stall. Afterwards it would cut our probes short."""
        if server.peer.is_stalled:
            self.timeouts.copy(client.sock, server.sock, server.peer)
        else:
            server.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)


def _save(end: _End) -> dict[str, object]:
    return {
        "unsent": base64.b64encode(end.unsent).decode(),
        "error": end.error,
        "is_probed": end.peer.is_probed,
        "is_muted": end.peer.is_muted,
    }


def _restore(sock: socket.socket, *, unsent: str, error: int, is_probed: bool, is_muted: bool, **_: object) -> _End:
    """Undo :func:`_save`, which may be a later release's. The socket itself tells again whether it has ended."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 0)  # the next check finds a stall anew
    end = _End(sock, error)
    end.unsent = memoryview(base64.b64decode(unsent))
    end.peer.is_probed = is_probed
    end.peer.is_muted = is_muted
    return end
