"""Relays TCP with splice(2), which passes bulk data between two sockets without copying it."""

import asyncio
import contextlib
import fcntl
import functools
import os
import select
import socket
import struct

from minik8s.componentbase.net.relay import Connection, join
from minik8s.proxy.published._poller import Poller
from minik8s.proxy.relay import TcpRelay

#: A read of this size starts splicing. Less is faster to copy.
_BULK_BYTES = 1 << 14
_SPLICE_BYTES = 1 << 20
#: How many reads one connection gets before the others have their turn.
_BATCH = 8
#: How long the data that preceded a failure, which may explain it, delays the reset.
_LAST_WORDS_SECONDS = 1.0
_POLL_SECONDS = 0.005


@functools.cache
def _pipe() -> tuple[int, int]:
    """Return the pipe that all connections share. It is empty between two calls of :meth:`_Direction.step`."""
    reading, writing = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with contextlib.suppress(PermissionError):  # beyond the user's limits, it keeps its default size
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, _SPLICE_BYTES)
    return reading, writing


class _Direction:
    """One direction of a connection. ``unsent`` was read from ``source``, and waits for room in ``sink``."""

    def __init__(self, source: socket.socket, sink: socket.socket, unsent: bytes) -> None:
        self.source = source
        self.sink = sink
        self.unsent = memoryview(unsent)
        self.has_ended = False
        self._is_bulk = False

    def step(self) -> None:
        """Move some data, or notice its end. Raises BlockingIOError if that must wait, or OSError."""
        if self.unsent:
            self.unsent = self.unsent[self.sink.send(self.unsent) :] or memoryview(b"")  # which frees the buffer
        elif self._is_bulk:
            self._is_bulk = self._splice() >= _BULK_BYTES
        else:  # only this tells the end: splice also stops at urgent data
            self.unsent = memoryview(self.source.recv(_BULK_BYTES))
            self._is_bulk = len(self.unsent) == _BULK_BYTES
            self.has_ended = not self.unsent

    def _splice(self) -> int:
        reading, writing = _pipe()
        received = 0
        sent = 0
        try:
            with contextlib.suppress(BlockingIOError):
                received = os.splice(self.source.fileno(), writing, _SPLICE_BYTES)
                sent = os.splice(reading, self.sink.fileno(), received)
        finally:
            if sent < received:
                self.unsent = memoryview(os.read(reading, received - sent))
        return received


class _Pump:
    """Moves data in both directions. ``finished`` is set when both have ended, or one is broken."""

    def __init__(self, *directions: _Direction) -> None:
        self.directions = directions
        self.is_broken = False
        self.finished = asyncio.Event()
        self.next_turn: asyncio.Handle | None = None

    def cancel_next_turn(self) -> None:
        if self.next_turn is not None:
            self.next_turn.cancel()

    def run(self) -> None:
        self.cancel_next_turn()
        has_more = [self._advance(direction) for direction in self.directions]
        self.next_turn = asyncio.get_running_loop().call_soon(self.run) if any(has_more) else None
        if self.is_broken or all(direction.has_ended for direction in self.directions):
            self.finished.set()

    def _advance(self, direction: _Direction) -> bool:
        """Take a turn, and return whether the direction can go on without waiting."""
        try:
            for _ in range(_BATCH):
                if direction.has_ended:
                    return False
                direction.step()
                # A socket whose reset a write has reported reads as if it had ended.
                if direction.has_ended and not self.is_broken:
                    with contextlib.suppress(OSError):  # the other end has closed altogether
                        direction.sink.shutdown(socket.SHUT_WR)
        except BlockingIOError:
            return False
        except OSError:
            direction.has_ended = True
            self.is_broken = True
        return not direction.has_ended

    async def pass_last_words(self) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_LAST_WORDS_SECONDS):
                while self.next_turn or any(each.unsent and not each.has_ended for each in self.directions):
                    await asyncio.sleep(_POLL_SECONDS)
                await asyncio.sleep(_POLL_SECONDS)  # for the kernel to send them


def _reset_on_close(sock: socket.socket, enabled: bool) -> None:
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", enabled, 0))


async def _detach(connection: Connection, stack: contextlib.ExitStack) -> tuple[socket.socket, bytes]:
    """Take a connection from its transport, and return its socket and what was already read. This never suspends."""
    reader, writer = connection
    sock = stack.enter_context(socket.socket(fileno=os.dup(writer.get_extra_info("socket").fileno())))
    sock.setblocking(False)
    _reset_on_close(sock, True)
    reader.feed_eof()
    received = await reader.read(1 << 30)  # all of its buffer
    writer.transport.abort()
    return sock, received


class SplicingRelay(TcpRelay):
    """A faster :class:`TcpRelay` for Linux. It too passes half-closes and resets on."""

    @functools.cached_property
    def _poller(self) -> Poller:
        return Poller()

    async def stop(self) -> None:
        await super().stop()
        self._poller.close()

    async def _join(self, client: Connection, backend: Connection) -> None:
        if client[1].is_closing() or backend[1].is_closing():  # its socket is gone, but its last data is not
            await join(client, backend)
            return
        with contextlib.ExitStack() as stack:
            stack.callback(backend[1].transport.abort)
            one, request = await _detach(client, stack)
            other, response = await _detach(backend, stack)
            pump = _Pump(_Direction(one, other, request), _Direction(other, one, response))
            stack.callback(pump.cancel_next_turn)
            for sock in (one, other):
                self._poller.add(sock, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET, pump.run)
                stack.callback(self._poller.remove, sock)
            await pump.finished.wait()
            if pump.is_broken:
                await pump.pass_last_words()
            else:
                _reset_on_close(one, False)
                _reset_on_close(other, False)
