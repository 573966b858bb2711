"""Copies bytes between connections and closes them, so that a slow peer gets either all of the data or an error.

A plain ``close()`` promises neither. A TLS transport drops its unsent data after 30 s. The kernel drops it as soon as
the peer sends anything more, such as a ping. And a connection that is cut short looks like one that is complete.
"""

import asyncio
import contextlib
import os
import select
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any

type Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]

#: The most that a transport delivers at once, so that one read takes it and one write passes it on.
_CHUNK = 256 * 1024
#: How long a peer may take to read the end of a stream: upstream's ``streamingConnectionIdleTimeout``.
_LINGER_SECONDS = 4 * 3600.0
#: How long the data that preceded a failure, which may explain it, delays the reset.
_LAST_WORDS_SECONDS = 1.0
_POLL_SECONDS = 0.1
#: Long enough for the event loop to hand buffered data to a writable socket.
_TURN_SECONDS = 0.001


async def chunks(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Yield what arrives until EOF. If the connection breaks, raise OSError, but only after all that arrived before."""
    try:
        while data := await reader.read(_CHUNK):
            yield data
    except OSError:
        reader.set_exception(None)  # type: ignore[arg-type]  # which hides the reader's buffer
        reader.feed_eof()
        if data := await reader.read():
            yield data
        raise


async def send(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Write, and wait while the peer is slow to read. Raises OSError if the connection is closed."""
    if writer.is_closing():  # uvloop would raise RuntimeError
        raise ConnectionResetError("the connection is closed")
    writer.write(data)
    await writer.drain()


async def discard(reader: asyncio.StreamReader) -> None:
    """Read and drop the input until it ends, so that a peer that is still sending does not block."""
    with contextlib.suppress(OSError):
        while await reader.read(_CHUNK):
            pass


def defer_eof(transport: Any) -> None:
    """Keep a TLS transport from reading ahead while it is paused: at EOF, uvloop drops what it has not decrypted."""
    if hasattr(transport, "set_read_buffer_limits") and not transport.is_closing():
        transport.set_read_buffer_limits(high=1, low=0)


def reset_on_close(transport: Any, enabled: bool = True) -> None:
    """Make the closing of a TCP connection, even by a crash, a reset, which the peer cannot take for a complete end."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.fileno() >= 0:
        with contextlib.suppress(OSError):  # the peer has reset it already
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", enabled, 0))


def reset(transport: Any) -> None:
    """End a connection now, with an error for the peer, unless it is being closed already."""
    if not transport.is_closing():
        reset_on_close(transport)
        transport.abort()


def abandon(transport: Any) -> None:
    """Close the connection to a server whose client has left. As from Go, it gets EOF: it would log a reset."""
    if transport.is_closing():
        return
    if transport.get_write_buffer_size():
        transport.abort()  # closing would wait for a server that may never read
    else:
        transport.close()


async def reset_after_flush(transport: Any) -> None:
    """Reset a connection, after a moment in which a prompt reader can take the data that was written."""
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_LAST_WORDS_SECONDS):
                await flush(transport)
    finally:
        reset(transport)


async def flush(transport: Any) -> None:
    """Wait until the kernel has all that was written, or the connection is closed.

    The buffer below a TLS transport cannot be inspected. It is empty if the socket stays writable for a turn of the
    event loop.
    """
    sock = transport.get_extra_info("socket")
    was_idle = False
    while sock is not None and not transport.is_closing() and sock.fileno() >= 0:
        poller = select.poll()
        poller.register(sock.fileno(), select.POLLOUT)
        is_idle = not transport.get_write_buffer_size() and bool(poller.poll(0))
        if is_idle and was_idle:
            return
        was_idle = is_idle
        await asyncio.sleep(_TURN_SECONDS if is_idle else _POLL_SECONDS)


async def linger(transport: Any, seconds: float = _LINGER_SECONDS) -> None:
    """Send all that was written and then EOF, and keep the socket until the peer closes it, for at most ``seconds``.

    The transport's protocol must go on consuming input. A connection that cannot be flushed in time is reset.
    """
    try:
        with contextlib.suppress(OSError):  # which includes the timeout
            async with asyncio.timeout(seconds):
                await flush(transport)
                await _half_close(transport)
    finally:
        reset(transport)


async def _half_close(transport: Any) -> None:
    """Close a flushed transport, but hold on to its socket until the peer's EOF. TLS has no half-close of its own."""
    sock = transport.get_extra_info("socket")
    if sock is None or transport.is_closing() or sock.fileno() < 0:
        transport.close()
        return
    reset_on_close(transport, False)
    with socket.socket(fileno=os.dup(sock.fileno())) as held:
        held.setblocking(False)
        transport.close()
        await asyncio.sleep(_TURN_SECONDS)  # for TLS's close_notify
        held.shutdown(socket.SHUT_WR)
        while await asyncio.get_running_loop().sock_recv(held, _CHUNK):
            await asyncio.sleep(0)


async def close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Close a connection once the peer has read everything; see :func:`linger`. Nothing else may read from it."""
    discarding = asyncio.create_task(discard(reader))
    try:
        await linger(writer.transport)
    finally:
        discarding.cancel()


async def hang_up(writer: asyncio.StreamWriter) -> None:
    """Close a connection whose answer nobody waits for, once the kernel has all that was written."""
    await flush(writer.transport)
    writer.close()


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy bytes until EOF, then half-close the writer if it can be. Raises OSError if either connection breaks."""
    async for data in chunks(reader):
        await send(writer, data)
    await send_eof(writer)


async def send_eof(writer: asyncio.StreamWriter) -> None:
    """Half-close a connection, if it can be."""
    if writer.can_write_eof() and not writer.is_closing():
        with contextlib.suppress(OSError):  # the other end has closed altogether
            writer.write_eof()


async def join(one: Connection, other: Connection) -> None:
    """Relay between two plain TCP connections until both directions have ended, and close them.

    A half-close is passed on. If one connection breaks, or this is cancelled, both are reset.
    """
    transports = [one[1].transport, other[1].transport]
    for transport in transports:
        reset_on_close(transport)
    copies = [asyncio.create_task(copy(one[0], other[1])), asyncio.create_task(copy(other[0], one[1]))]
    try:
        done, _ = await asyncio.wait(copies, return_when=asyncio.FIRST_EXCEPTION)
        if any(task.exception() for task in done):
            await asyncio.gather(*map(reset_after_flush, transports))
            return
        for transport in transports:
            reset_on_close(transport, False)
            transport.close()
    finally:
        for transport in transports:
            reset(transport)
        for task in copies:
            task.cancel()
        await asyncio.gather(*copies, return_exceptions=True)


@contextlib.asynccontextmanager
async def uploading(
    source: AsyncIterator[bytes], write: Callable[[bytes], Awaitable[None]], finish: Callable[[], Awaitable[None]]
) -> AsyncIterator[asyncio.Task[None]]:
    """Pass a client's data to ``write`` while the block reads the answer. Call ``finish`` if the data ends or breaks.

    What cannot be written is dropped. The server's last data may still be on its way to the client, and unread input
    would block the client's other streams.
    """

    async def upload() -> None:
        with contextlib.suppress(OSError):
            async for data in source:
                with contextlib.suppress(OSError):
                    await write(data)
        await finish()

    task = asyncio.create_task(upload())
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def tunnel(client: Connection, server: Connection) -> None:
    """Relay between two connections, which may use TLS, until either side closes, and close them.

    What one side sent before it closed reaches the other. If the server's connection breaks, the client's is reset.
    """
    client_reader, client_writer = client
    server_reader, server_writer = server
    async with uploading(chunks(client_reader), partial(send, server_writer), partial(hang_up, server_writer)):
        try:
            async for data in chunks(server_reader):
                await send(client_writer, data)
            server_writer.close()
            await linger(client_writer.transport)
        except OSError:
            await reset_after_flush(client_writer.transport)
        finally:
            reset(client_writer.transport)
            abandon(server_writer.transport)
