"""HTTP/1.1 requests on a plain asyncio stream, which after an upgrade can carry exec, attach or port-forward.

The API server uses it for kubelets, proxied pods, aggregated APIs and admission webhooks, and the kubelet for probes
and its runtimes' streams. ``send`` uses one connection per request; ``connect`` and ``exchange`` let a caller hold
the connection, and a ``Pool`` reuses connections. docs/design/dependencies.md compares it with httpx.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from dataclasses import dataclass

from minik8s.net import relay, socketerror
from minik8s.net.hollowaddress import is_hollow_address
from minik8s.net.http1.heads import ResponseHead
from minik8s.net.http1.parser import GO, BadHead
from minik8s.net.http1.reading import read_body, read_head
from minik8s.net.httprequest import Headers, encode_head
from minik8s.util.world import current_world

_CONNECT_SECONDS = 30.0
#: The most responses read for one request, all but the last of them 1xx; Go bounds their total size instead.
_MAX_RESPONSES = 100
_SWITCHING_PROTOCOLS = 101
_FRAMING = ("content-length", "transfer-encoding")
#: OpenSSL's verify codes for an expired certificate, and for a host name or IP mismatch.
_EXPIRED = 10
_MISMATCHES = (62, 64)
#: The most idle connections of a pool, and for how long it keeps one.
_MAX_IDLE = 25
_IDLE_SECONDS = 60.0
type Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class HttpError(Exception):
    """A request failed. The message is Go's for the same failure, because clients show it and match on it."""


@dataclass(frozen=True)
class Location:
    """A server's address. If ``tls`` is None, it is reached by plain HTTP."""

    host: str
    port: int
    tls: ssl.SSLContext | None = None
    name: str = ""
    """The name that the server's certificate must have; empty means ``host``."""
    headers: tuple[tuple[str, str], ...] = ()
    """Headers that :func:`send` puts before those of each request."""

    @property
    def authority(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    def url(self, target: str) -> str:
        return f"{'https' if self.tls is not None else 'http'}://{self.authority}{target}"


class StreamedResponse:
    """A server's parsed response head, and the stream with its body. The server is untrusted, so the head is
    validated.

    ``headers`` maps lower-case names to values. ``listed`` keeps repeated headers but omits those that frame the
    body. ``length`` is the body's size in bytes, or None if unknown.
    """

    def __init__(self, method: str, head: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        parsed = ResponseHead(head)
        self.status = parsed.status
        self.headers = dict(parsed.headers)
        self.listed = [(name, value) for name, value in parsed.headers if name not in _FRAMING]
        self.length = parsed.length
        self._chunked = parsed.chunked
        self._empty = method == "HEAD" or parsed.is_bodiless
        self.head = head
        self.reader = reader
        self.writer = writer
        #: The task that sends the rest of the request body.
        self.sending: asyncio.Task[None] | None = None
        #: Whether to leave the connection open after the body. A caller that sets this must close it.
        self.keep = False

    async def body(self) -> AsyncGenerator[bytes]:
        """Yield the body in pieces, then close the connection unless ``keep`` is set.

        Raises ``HttpError`` if the body is truncated.
        """
        try:
            if self._empty:
                return
            async for piece in read_body(self.reader, self._chunked, self.length):
                yield piece
            if not self._chunked and self.length is None:
                self.keep = False
        except asyncio.IncompleteReadError:
            raise HttpError("unexpected EOF") from None
        except (OSError, ValueError) as error:
            raise HttpError(str(error) or "unexpected EOF") from None
        finally:
            if not self.keep:
                self.close()

    def close(self) -> None:
        if self.sending is not None:
            self.sending.cancel()
        self.writer.close()


async def send(
    location: Location, method: str, target: str, headers: Headers = (), body: AsyncIterator[bytes] | bytes = b""
) -> StreamedResponse:
    """Connect, send a request and read the response head. For a streamed body, ``headers`` must include its framing."""
    return await exchange(await connect(location), method, target, [*location.headers, *headers], body)


async def exchange(
    connection: Connection,
    method: str,
    target: str,
    headers: Headers,
    body: AsyncIterator[bytes] | bytes,
) -> StreamedResponse:
    """Send a request on an open connection and read the response head."""
    reader, writer = connection
    if isinstance(body, bytes) and body:
        headers = [*headers, ("Content-Length", str(len(body)))]
    try:
        writer.write(encode_head(method, target, headers))
    except ValueError as error:
        writer.close()
        raise HttpError(str(error)) from None
    # A server may respond before it has read the whole body, and then stop reading.
    sending = asyncio.create_task(_send_body(writer, body))
    try:
        for _ in range(_MAX_RESPONSES):
            response = StreamedResponse(method, await _read_response_head(reader), reader, writer)
            if response.status >= 200 or response.status == _SWITCHING_PROTOCOLS:
                break
        else:
            raise HttpError("too many 1xx informational responses")
    except BaseException as error:
        sending.cancel()
        writer.close()
        if isinstance(error, OSError | BadHead):
            raise HttpError(socketerror.reason(error)) from None
        raise
    response.sending = sending
    return response


async def _read_response_head(reader: asyncio.StreamReader) -> bytes:
    try:
        return await read_head(reader)
    except asyncio.IncompleteReadError as error:
        raise HttpError("unexpected EOF" if error.partial else "EOF") from None
    except BadHead as error:
        raise HttpError(f"malformed HTTP response: {error}") from None


async def connect(location: Location) -> Connection:
    """Open a connection, with TLS if the location has a context. Raises :class:`HttpError`."""
    dial = f"dial tcp {location.authority}"
    if is_hollow_address(location.host):
        raise HttpError(f"{dial}: the address belongs to a hollow node or pod, where no process runs")
    name = (location.name or location.host) if location.tls is not None else None
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            reader, writer = await current_world().open_connection(
                location.host, location.port, ssl=location.tls, server_hostname=name, limit=GO.max_head
            )
    except TimeoutError:
        raise HttpError(f"{dial}: i/o timeout") from None
    except ssl.SSLCertVerificationError as error:
        raise HttpError(_verification_error(error, name or "")) from None
    except ssl.SSLError as error:
        if error.reason == "WRONG_VERSION_NUMBER":
            raise HttpError("http: server gave HTTP response to HTTPS client") from None
        raise HttpError(f"tls: {error.reason or error}") from None
    except socket.gaierror, ValueError:  # an unknown or invalid host name
        raise HttpError(f"dial tcp: lookup {location.host}: no such host") from None
    except OSError as error:
        raise HttpError(f"{dial}: connect: {socketerror.reason(error)}") from None
    relay.defer_eof(writer.transport)
    return reader, writer


def _verification_error(error: ssl.SSLCertVerificationError, name: str) -> str:
    """Return Go's message for a verification error. OpenSSL does not report the names that the certificate has."""
    code = getattr(error, "verify_code", None)
    if code is None:  # from ``servercerts``, in Go's words already
        return str(error)
    prefix = "tls: failed to verify certificate: x509: certificate"
    if code == _EXPIRED:
        return f"{prefix} has expired or is not yet valid"
    return f"{prefix} is not valid for {name}" if code in _MISMATCHES else f"{prefix} signed by unknown authority"


async def _send_body(writer: asyncio.StreamWriter, body: AsyncIterator[bytes] | bytes) -> None:
    try:
        if isinstance(body, bytes):
            writer.write(body)
        else:
            async for chunk in body:
                writer.write(chunk)
                await writer.drain()
        await writer.drain()
    except OSError:
        pass  # the reader of the response will notice the broken connection


class Pool:
    """Keep-alive connections to one server. ``locate`` returns its address for each new connection."""

    def __init__(self, locate: Callable[[], Location]) -> None:
        self._locate = locate
        #: The timer that closes each idle connection. The most recent comes last.
        self._idle: dict[Connection, asyncio.TimerHandle] = {}

    async def send(
        self, method: str, target: str, headers: Headers, body: bytes, *, may_repeat: bool = False
    ) -> StreamedResponse:
        """Send a request and read the response head. Read the body inside :meth:`reusing`, to keep the connection.

        With ``may_repeat``, a request that fails on an idle connection is sent again on a new one.
        """
        headers = list(headers)
        if connection := self._take():
            try:
                return await exchange(connection, method, target, headers, body)
            except HttpError:  # the server has probably closed it meanwhile
                if not may_repeat:
                    raise
        return await send(self._locate(), method, target, headers, body)

    @contextlib.contextmanager
    def reusing(self, response: StreamedResponse) -> Iterator[None]:
        """Take the connection back after the block, which must read the whole body or raise."""
        closes = response.headers.get("connection", "").lower() == "close"
        response.keep = not closes and response.status != _SWITCHING_PROTOCOLS
        try:
            yield
        except BaseException:
            response.close()
            raise
        is_sent = response.sending is not None and response.sending.done()
        if response.keep and is_sent and len(self._idle) < _MAX_IDLE:
            connection = (response.reader, response.writer)
            self._idle[connection] = asyncio.get_running_loop().call_later(_IDLE_SECONDS, self._expire, connection)
        else:
            response.close()

    def close(self) -> None:
        """Abort the idle connections. A TLS shutdown needs a reply, for which the event loop may not last."""
        while connection := self._take():
            connection[1].transport.abort()

    def _take(self) -> Connection | None:
        while self._idle:
            (reader, writer), timer = self._idle.popitem()
            timer.cancel()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        return None

    def _expire(self, connection: Connection) -> None:
        del self._idle[connection]
        connection[1].close()


async def splice(answer: StreamedResponse, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Forward a server's 101 response to the client, then copy bytes both ways until either side closes."""
    try:
        if not writer.is_closing():
            writer.write(answer.head)
        await relay.tunnel((reader, writer), (answer.reader, answer.writer))
    finally:
        answer.close()
