"""The gRPC server: it routes calls by path and runs each in a task. ``calls`` describes the handlers.

Connections without the HTTP/2 preface are handed to the asyncio protocol passed to ``Server`` as ``http1``, if there
is one.
"""

import asyncio
import ssl
from collections.abc import Callable, Mapping
from typing import Any, override

from minik8s.net.grpc.calls import CallConnection, ServerStream, Streaming, Unary
from minik8s.net.grpc.requests import RequestHead
from minik8s.net.grpc.status import Code, RpcError
from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Stream
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode, StreamFailed
from minik8s.net.http2.headers import MAX_LIST_SIZE, encode

#: ALPN preference. gRPC clients offer only h2; a client that offers both wants an HTTP/1.1 endpoint or the gateway.
PROTOCOLS = ("http/1.1", "h2")

_MAX_STREAMS = 10_000
# A connection with this many unsent response bytes may start no new calls.
_MAX_UNSENT = 64 << 20
_PREFACE_SECONDS = 30.0
# etcd's keepalive enforcement: a client that pings more often, with no response sent in between, is disconnected.
_PING_SECONDS = 5.0
_PING_STRIKES = 2
_KEEPALIVE_SECONDS = 7200.0
_KEEPALIVE_TIMEOUT = 20.0


class ServerConnection(CallConnection):
    """The server side of one HTTP/2 connection."""

    server: Server

    def __init__(self, server: Server) -> None:
        super().__init__(server.settings, RequestHead)
        self.server = server
        self.common_name = ""
        self._last_ping = -_PING_SECONDS
        self._strikes = 0
        self._deadlines: asyncio.TimerHandle | None = None
        self._keepalive: asyncio.TimerHandle | None = None

    # ---- the socket

    @override
    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self.server.connections.add(self)
        self._keepalive = self.loop.call_later(_PREFACE_SECONDS, transport.abort)

    @override
    def connection_lost(self, error: Exception | None) -> None:
        super().connection_lost(error)
        self.server.connections.discard(self)
        for timer in (self._deadlines, self._keepalive):
            if timer is not None:
                timer.cancel()

    @override
    def pause_writing(self) -> None:
        # Stop reading from a client that does not read, so that its requests cannot pile up.
        super().pause_writing()
        self._transport.pause_reading()

    @override
    def resume_writing(self) -> None:
        super().resume_writing()
        if not self.closed:
            self._transport.resume_reading()

    @override
    def _send_outgoing(self) -> None:
        self.server.sent += self._outgoing_size
        super()._send_outgoing()

    @override
    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        if self._has_preface:
            self.server.received += len(data)

    @override
    def on_preface(self) -> None:
        assert self._keepalive is not None
        self._keepalive.cancel()
        certificate = self.extra("peercert")
        for part in certificate.get("subject", ()) if certificate else ():
            self.common_name = dict(part).get("commonName", self.common_name)
        super().connection_made(self._transport)
        self._keepalive = self.loop.call_later(_KEEPALIVE_SECONDS, self._keep_alive)

    @override
    def on_other_protocol(self, data: bytes) -> None:
        """Hand a connection that is not HTTP/2 to the HTTP/1.1 protocol, or close it."""
        transport = self._transport
        assert self._keepalive is not None
        self._keepalive.cancel()
        self.server.connections.discard(self)
        if self.server.http1 is None or not data[:1].isalpha():
            transport.close()
            return
        protocol: Any = self.server.http1()
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        protocol.data_received(data)

    # ---- calls

    @override
    def on_request(self, id: int, head: RequestHead, end: bool) -> None:
        """Validate a new stream's headers, and start the call that they name."""
        if head.malformed:
            raise StreamFailed(id, ErrorCode.PROTOCOL_ERROR, head.malformed)
        if len(self.streams) >= _MAX_STREAMS or self.unsent > _MAX_UNSENT:
            raise StreamFailed(id, ErrorCode.REFUSED_STREAM, "too many calls at once")
        method = self.server.methods.get(head.path)
        if method is None or not head.is_grpc or head.http_method != "POST":
            self._refuse(id, head, end)
            return
        stream = ServerStream(self, id, head, method)
        self.streams[id] = stream
        stream.remote_closed = end
        if head.timeout_text is not None:
            if head.timeout is None:
                stream.end(Code.INTERNAL, f"malformed grpc-timeout: {head.timeout_text!r}")
                return
            self._set_deadline(stream, head.timeout)
        if isinstance(method, Streaming):
            stream.start_stream()
        elif end:
            stream.on_end()

    def _refuse(self, id: int, head: RequestHead, end: bool) -> None:
        """Reject a request that matches no method: with an HTTP status if it is not gRPC, else with a gRPC status."""
        if head.http_method != "POST" or not head.is_grpc:
            status = "405" if head.http_method != "POST" else "415"
            block = self.prefix + encode([(":status", status)])
            self.prefix = b""
            self.write(frames.frame(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, id, block))
            if not end:
                self._stop_sender(id)
            return
        service, _, name = head.path[1:].rpartition("/")
        if not head.path.startswith("/") or not service:
            text = f'malformed method name: "{head.path}"'
        elif any(path.startswith(f"/{service}/") for path in self.server.methods):
            text = f"unknown method {name} for service {service}"
        else:
            text = f"unknown service {service}"
        stream = ServerStream(self, id, head, _NO_METHOD)
        self.streams[id] = stream
        stream.remote_closed = end
        stream.end(Code.UNIMPLEMENTED, text)

    @override
    def on_trailers(self, stream: ServerStream, trailers: RequestHead) -> None:
        stream.on_end()  # HTTP/2 allows them in requests; gRPC does not use them

    @override
    def after_final(self, stream: Stream) -> None:
        assert isinstance(stream, ServerStream)
        super().after_final(stream)
        stream.release()

    # ---- timers

    def _set_deadline(self, stream: ServerStream, seconds: float) -> None:
        """Set a call's deadline. All calls share one timer at the earliest deadline, so calls that finish in time cost
        nothing.
        """
        stream.deadline = self.last_received + seconds
        if self._deadlines is None or stream.deadline < self._deadlines.when():
            if self._deadlines is not None:
                self._deadlines.cancel()
            self._deadlines = self.loop.call_at(stream.deadline, self._expire)

    def _expire(self) -> None:
        now = self.loop.time()
        for stream in [s for s in self.streams.values() if s.deadline and s.deadline <= now]:
            stream.deadline = 0.0
            stream.expire()
        deadlines = [s.deadline for s in self.streams.values() if s.deadline]
        self._deadlines = self.loop.call_at(min(deadlines), self._expire) if deadlines else None

    @override
    def on_ping(self) -> None:
        if self.answered or self.last_received - self._last_ping >= _PING_SECONDS:
            self._strikes = 0
        else:
            self._strikes += 1
            if self._strikes > _PING_STRIKES:
                raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, "too_many_pings")
        self._last_ping = self.last_received
        self.answered = False

    def _keep_alive(self) -> None:
        idle_seconds = self.loop.time() - self.last_received
        if idle_seconds < _KEEPALIVE_SECONDS:
            self._keepalive = self.loop.call_later(_KEEPALIVE_SECONDS - idle_seconds, self._keep_alive)
            return
        self.write(frames.frame(frames.PING, 0, 0, b"still up"))
        self._keepalive = self.loop.call_later(_KEEPALIVE_TIMEOUT, self._transport.abort)

    @override
    def on_pong(self, payload: bytes) -> None:
        if self._keepalive is not None:
            self._keepalive.cancel()
        self._keepalive = self.loop.call_later(_KEEPALIVE_SECONDS, self._keep_alive)

    # ---- shutdown

    def leave(self) -> None:
        """Send GOAWAY and accept no new calls."""
        if self._has_preface:
            self.send_goaway("server stopped")
        if not self.streams:
            self.close()

    def cut(self) -> None:
        """Fail all running calls and close the connection."""
        for stream in list(self.streams.values()):
            stream.end(Code.UNAVAILABLE, "the server is stopping")
            if stream.task is not None:
                stream.task.cancel()
        self.close()


class Server:
    """A gRPC server: its listeners, its methods and the state shared by its connections."""

    def __init__(
        self,
        methods: Mapping[str, Unary | Streaming],
        *,
        max_message: int = 4 << 20,
        refusal: type[Exception] = RpcError,
        http1: Callable[[], asyncio.BaseProtocol] | None = None,
    ) -> None:
        self.methods = methods
        self.max_message = max_message
        self.refusal = refusal
        self.http1 = http1
        self.connections: set[ServerConnection] = set()
        self.tasks: set[asyncio.Task[None]] = set()
        self.held = 0  # request bytes that are buffered, over all connections
        # Bytes transferred, over all connections.
        self.received = 0
        self.sent = 0
        self.settings = {
            frames.HEADER_TABLE_SIZE: 0,
            frames.MAX_CONCURRENT_STREAMS: _MAX_STREAMS,
            # A whole message fits, so a call never waits for a window.
            frames.INITIAL_WINDOW_SIZE: min(frames.MAX_WINDOW, max(4 << 20, 2 * max_message)),
            frames.MAX_HEADER_LIST_SIZE: MAX_LIST_SIZE,
        }
        self._listeners: list[asyncio.Server] = []

    async def listen(self, host: str, port: int, context: ssl.SSLContext | None = None) -> int:
        """Start listening and return the bound port. Raises ``OSError``."""
        if context is not None:
            context.set_alpn_protocols(PROTOCOLS)
        loop = asyncio.get_running_loop()
        listener = await loop.create_server(lambda: ServerConnection(self), host, port, ssl=context)
        self._listeners.append(listener)
        return int(listener.sockets[0].getsockname()[1])

    async def stop(self, grace: float) -> None:
        """Stop accepting connections and calls, and give running calls ``grace`` seconds to finish."""
        for listener in self._listeners:
            listener.close()
        for connection in list(self.connections):
            connection.leave()
        if self.tasks and grace > 0:
            await asyncio.wait(set(self.tasks), timeout=grace)
        for connection in list(self.connections):
            connection.cut()
        if self.tasks:
            await asyncio.wait(set(self.tasks), timeout=1.0)


async def _never(stream: ServerStream) -> None:
    raise AssertionError("a stream without a method is never run")


_NO_METHOD = Streaming(_never)
