"""The lean asyncio HTTP/1.1 client: keep-alive connections to one server, parsed by httptools.

Components make hundreds of small requests a second, and a general-purpose client costs several times the CPU for
each. ``benchmarks/httpclient.py`` compares it with httpx.
"""

import asyncio
import ssl
from collections.abc import AsyncGenerator
from typing import Any, override

from minik8s.kubeclient.transport.connection import FRESH_SECONDS, Channel, Http1Connection
from minik8s.kubeclient.transport.wire import (
    CONNECT_TIMEOUT,
    ConnectError,
    ConnectionBroken,
    Exchange,
    ReadTimeout,
    Request,
    Response,
    Transport,
    through_proxy,
)
from minik8s.util.world import current_world

_MAX_IDLE_CONNECTIONS = 64
_IDLE_SECONDS = 60.0
#: How often to look for a renewed client certificate while connections are reused.
_RENEWAL_CHECK_SECONDS = 1.0
#: The limit on concurrent requests; further ones queue. Streams are long-lived and do not count.
MAX_IN_FLIGHT = 64
#: The limit on streams that connect at once. A thousand watches would keep other clients out of a restarted server.
_MAX_CONNECTING_STREAMS = 16
#: Seconds; event loops round shorter delays to zero.
_TIMER_RESOLUTION = 0.001


class HttpClient(Transport):
    """An HTTP transport with a pool of keep-alive connections to one server. Use it from one event loop only."""

    def __init__(self, *args: Any, proxy_url: str = "", **kwargs: Any) -> None:
        super().__init__(*args, proxy_url=proxy_url, **kwargs)
        self._idle: list[Http1Connection] = []
        self._open: set[Http1Connection] = set()
        self._closed = False
        self._current_context: ssl.SSLContext | None = None
        self._context_checked = 0.0
        self._in_flight = asyncio.Semaphore(MAX_IN_FLIGHT)
        self._connecting_streams = asyncio.Semaphore(_MAX_CONNECTING_STREAMS)

    def clock(self) -> float:
        return asyncio.get_running_loop().time()

    @override
    async def _round_trip(self, request: Request, timeout: float) -> Exchange:
        async with self._in_flight:
            connection = await self._acquire()
            exchange = connection.send(request, streaming=False)
            watchdog = _Watchdog(connection, timeout)
            try:
                while not exchange.complete and exchange.error is None:
                    await exchange.wait()
            finally:
                watchdog.stop()
                if not exchange.complete:
                    connection.abort(ConnectionBroken("request abandoned"))
        if exchange.error is not None:
            raise exchange.error
        return exchange

    @override
    async def _stream(
        self, request: Request, timeout: float, read_timeout: float | None
    ) -> AsyncGenerator[bytes | Response]:
        async with self._connecting_streams:
            connection = await self._acquire()
        exchange = connection.send(request, streaming=True)
        watchdog = _Watchdog(connection, timeout)
        try:
            while not exchange.status and exchange.error is None:
                await exchange.wait()
            if exchange.status:
                watchdog.stop()
                watchdog = _Watchdog(connection, read_timeout)
                yield Response(exchange.status, exchange.headers)
            while True:
                while exchange.chunks:
                    chunk = exchange.chunks.popleft()
                    connection.on_consumed(exchange, chunk)
                    yield chunk
                if exchange.complete:
                    return
                if exchange.error is not None:
                    raise exchange.error
                await exchange.wait()
        finally:
            watchdog.stop()
            if not exchange.complete:
                connection.abort(ConnectionBroken("request abandoned"))

    @override
    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    @override
    async def close(self) -> None:
        self._closed = True
        for connection in list(self._open):
            # Abort: a TLS shutdown needs a reply, and the socket would leak if the loop ended first.
            connection.abort(ConnectionBroken("the client was closed"))
        await asyncio.sleep(0)  # let the transports close

    # --- connections --------------------------------------------------------------------------------------------

    def release(self, connection: Http1Connection) -> None:
        if self._closed or len(self._idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
        else:
            self._idle.append(connection)

    def forget(self, connection: Http1Connection) -> None:
        self._open.discard(connection)
        if connection in self._idle:
            self._idle.remove(connection)

    async def _acquire(self) -> Channel:
        if self._closed:
            raise ConnectError("the client is closed")
        return self._reuse() or await self._dial()

    def _reuse(self) -> Http1Connection | None:
        """Return an idle connection. One with an outdated certificate is closed, since that will expire."""
        now = self.clock()
        if self._idle:
            self._check_renewal(now)
        while self._idle:
            # Reuse the most recent connection, so that the others expire.
            connection = self._idle.pop()
            if connection.closed:
                continue
            idle = now - connection.last_activity
            is_alive = idle < FRESH_SECONDS or (idle < _IDLE_SECONDS and not connection.hung_up())
            if is_alive and connection.context is self._current_context:
                return connection
            connection.close()
        return None

    def _check_renewal(self, now: float) -> None:
        if self._context and now - self._context_checked >= _RENEWAL_CHECK_SECONDS:
            self._current_context = self._context()
            self._context_checked = now

    def _new_connection(self) -> Http1Connection:
        return Http1Connection(self)

    async def _dial(self) -> Http1Connection:
        if self._closed:
            raise ConnectError("the client is closed")
        # A server that is being replaced drops new connections. Nothing was sent yet, so one retry is safe.
        try:
            connection = await self._connect()
            if not connection.hung_up():
                return connection
            connection.close()
        except ConnectError as error:
            if not isinstance(error.__cause__, ConnectionResetError | BrokenPipeError):
                raise
        return await self._connect()

    async def _connect(self) -> Http1Connection:
        try:
            context = self._context() if self._context else None
            self._current_context = context
            async with asyncio.timeout(CONNECT_TIMEOUT):
                _, connection = await current_world().connect(
                    self._new_connection,
                    **await route(self._proxy_url, self._host, self._port),
                    ssl=context,
                    server_hostname=self._server_name,
                )
        except OSError as error:
            raise self._connect_error(error, CONNECT_TIMEOUT) from error
        connection.context = context
        self._open.add(connection)
        return connection


async def route(proxy_url: str, host: str, port: int) -> dict[str, Any]:
    """Return the ``create_connection`` arguments that reach the server: its host and port or, if ``proxy_url`` is set,
    a socket already tunnelled through that proxy.
    """
    if not proxy_url:
        return {"host": host, "port": port}
    return {"host": None, "port": None, "sock": await asyncio.to_thread(through_proxy, proxy_url, host, port)}


class _Watchdog:
    """Aborts a connection that receives nothing for ``timeout`` seconds. None disables it."""

    def __init__(self, connection: Channel, timeout: float | None) -> None:
        self._connection = connection
        self._timeout = timeout
        self._timer = asyncio.get_running_loop().call_later(timeout, self._check) if timeout is not None else None

    def _check(self) -> None:
        assert self._timeout is not None
        loop = asyncio.get_running_loop()
        remaining = self._connection.last_activity + self._timeout - loop.time()
        if remaining > _TIMER_RESOLUTION:
            self._timer = loop.call_later(remaining, self._check)
        else:
            self._connection.abort(ReadTimeout.after(self._timeout))

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
