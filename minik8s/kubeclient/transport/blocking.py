"""A blocking HTTP/1.1 transport, for short commands: importing asyncio alone would double their run time.

The methods are coroutines, so that :class:`rest.Client` works with either transport. They block instead of
suspending, so they finish in their first step.
"""

import select
import socket
import ssl
from collections.abc import AsyncGenerator
from typing import Any, override

import httptools

from minik8s.kubeclient.transport.wire import (
    CONNECT_TIMEOUT,
    ConnectionBroken,
    Exchange,
    ReadTimeout,
    Request,
    Response,
    ResponseReader,
    Transport,
    through_proxy,
)
from minik8s.net import keepalive, socketerror

_CHUNK = 1 << 18


class _Connection(ResponseReader):
    """A blocking HTTP connection that carries one request at a time."""

    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self._socket = sock
        self.reusable = False

    def send(self, request: Request, timeout: float) -> Exchange:
        exchange = Exchange()
        self._exchange = exchange
        self._until_close = False
        self.reusable = False
        self._socket.settimeout(timeout)
        try:
            self._socket.sendall(request.head + request.body)
        except OSError as error:
            raise ConnectionBroken(socketerror.reason(error)) from error
        return exchange

    def receive(self, timeout: float | None) -> None:
        """Read the next chunk from the socket and feed it to the parser. A ``timeout`` of None waits forever."""
        self._socket.settimeout(timeout)
        try:
            data = self._socket.recv(_CHUNK)
        except OSError as error:
            if isinstance(error, TimeoutError) and error.errno is None:  # the kernel's ETIMEDOUT has the same class
                raise ReadTimeout.after(timeout) from None
            raise ConnectionBroken(socketerror.reason(error)) from error
        if data:
            try:
                self._parser.feed_data(data)
            except httptools.HttpParserError as error:
                raise ConnectionBroken.malformed(error) from None
        elif not self._finish_at_eof():
            raise ConnectionBroken.closed_by_server()

    @override
    def _finish(self) -> None:
        self._exchange.complete = True
        self._exchange = None
        self.reusable = self._parser.should_keep_alive() and not self._until_close

    def hung_up(self) -> bool:
        """Return whether the server has closed this idle connection, which makes it readable."""
        readable, _, _ = select.select([self._socket], [], [], 0)
        return bool(readable)

    @property
    def context(self) -> ssl.SSLContext | None:
        """The TLS context with which the connection was opened."""
        return self._socket.context if isinstance(self._socket, ssl.SSLSocket) else None

    def close(self) -> None:
        self._socket.close()


class SocketResponse(ResponseReader):
    """The response on a socket that the caller owns, such as one from ``send_get``. Its methods raise OSError."""

    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self.socket = sock
        self.exchange = Exchange()
        self._exchange = self.exchange

    def receive(self) -> bytes:
        """Read from the socket once, and return the part of the body that has arrived, which may be empty."""
        data = self.socket.recv(_CHUNK)
        if not data and not self._finish_at_eof():
            raise ConnectionError(ConnectionBroken.closed_by_server())
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError as error:
            raise ConnectionError(ConnectionBroken.malformed(error)) from None
        body = b"".join(self.exchange.chunks)
        self.exchange.chunks.clear()
        return body

    def read(self) -> Response:
        """Wait for the whole response."""
        body = b""
        while not self.exchange.complete:
            body += self.receive()
        return Response(self.exchange.status, self.exchange.headers, body)

    @override
    def _finish(self) -> None:
        self.exchange.complete = True


class BlockingClient(Transport):
    """An HTTP transport that blocks instead of using an event loop, and keeps one connection alive."""

    def __init__(self, *args: Any, proxy_url: str = "", **kwargs: Any) -> None:
        super().__init__(*args, proxy_url=proxy_url, **kwargs)
        self._idle: _Connection | None = None

    @override
    async def _round_trip(self, request: Request, timeout: float) -> Exchange:
        connection = self._acquire()
        try:
            exchange = connection.send(request, timeout)
            while not exchange.complete:
                connection.receive(timeout)
        finally:
            self._release(connection)
        return exchange

    @override
    async def _stream(
        self, request: Request, timeout: float, read_timeout: float | None
    ) -> AsyncGenerator[bytes | Response]:
        connection = self._acquire()
        try:
            exchange = connection.send(request, timeout)
            while not exchange.status:
                connection.receive(timeout)
            yield Response(exchange.status, exchange.headers)
            while exchange.chunks or not exchange.complete:
                if exchange.chunks:
                    yield exchange.chunks.popleft()
                else:
                    connection.receive(read_timeout)
        finally:
            self._release(connection)

    @override
    async def sleep(self, seconds: float) -> None:
        # Unlike time.sleep, select takes a relative timeout, so it works with a faked clock.
        select.select((), (), (), seconds)

    @override
    async def close(self) -> None:
        if self._idle is not None:
            self._idle.close()

    def _acquire(self) -> _Connection:
        connection = self._idle
        self._idle = None
        if connection is not None:
            # After a renewal, the connection's client certificate is about to expire.
            is_outdated = self._context is not None and connection.context is not self._context()
            if not is_outdated and not connection.hung_up():
                return connection
            connection.close()
        return _Connection(self._connect())

    def _release(self, connection: _Connection) -> None:
        if connection.reusable and self._idle is None:
            self._idle = connection
        else:
            connection.close()

    def send_get(self, path: str, timeout: float) -> socket.socket:
        """Send a GET on a new connection and return its socket, for a caller that has its own select loop."""
        request = self._new_request("GET", path, None, None, None)
        sock = self._connect(timeout)
        try:
            _Connection(sock).send(request, timeout)
        except ConnectionBroken:
            sock.close()
            raise
        return sock

    def _connect(self, timeout: float = CONNECT_TIMEOUT) -> socket.socket:
        try:
            if self._proxy_url:
                sock = through_proxy(self._proxy_url, self._host, self._port)
            else:
                sock = socket.create_connection((self._host, self._port), timeout)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            keepalive.guard_requests(sock)
            if not self._context:
                return sock
            with sock:  # closed if the context cannot be made; wrap_socket detaches it otherwise
                return self._context().wrap_socket(sock, server_hostname=self._server_name)
        except OSError as error:
            raise self._connect_error(error, timeout) from error
