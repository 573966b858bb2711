"""HTTP/1.1 requests on a plain asyncio stream, which after an upgrade can carry exec, attach or port-forward.

The API server uses it for kubelets, proxied pods, aggregated APIs and admission webhooks, and the kubelet for probes
and its runtimes' streams. ``send`` uses one connection per request; ``connect`` and ``exchange`` let a caller reuse
connections. docs/reference/dependencies.md has the comparison with httpx.

The store and ``mk8s proxy``, which uvicorn would slow to start, read their requests with the same functions.
"""

import asyncio
import re
import socket
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Coroutine
from dataclasses import dataclass
from typing import Any

from minik8s.net import relay, socketerror
from minik8s.net.hollowaddress import is_hollow_address
from minik8s.net.httprequest import Headers, encode_head
from minik8s.util import wait
from minik8s.util.world import current_world

_CONNECT_SECONDS = 30.0
_MAX_HEAD = 64 * 1024
_CHUNK = 64 * 1024
#: The most responses read for one request, all but the last of them 1xx; Go bounds their total size instead.
_MAX_RESPONSES = 100
_SWITCHING_PROTOCOLS = 101
_BODILESS_STATUSES = (204, 304)
_MAX_LENGTH_DIGITS = 19
_STATUS_LINE = re.compile(r"HTTP/[0-9]\.[0-9] +([1-9][0-9][0-9])( [^\r]*)?")
_REQUEST_LINE = re.compile(r"([!#$%&'*+.^_`|~0-9A-Za-z-]+) ([^\x00-\x20\x7f]+) (HTTP/1\.[0-9])")
_FOLD = re.compile(r"\r\n[ \t]+")
_FRAMING = ("content-length", "transfer-encoding")
_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z -]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_HEX = re.compile(rb"[0-9a-fA-F]{1,16}")
#: OpenSSL's verify codes for an expired certificate, and for a host name or IP mismatch.
_EXPIRED = 10
_MISMATCHES = (62, 64)
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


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


class RequestHead:
    """A client's request line and headers, with lower-case names. Raises HttpError if they are invalid or ambiguous."""

    def __init__(self, head: bytes) -> None:
        request_line, _, fields = head.decode("latin-1").partition("\r\n")
        match = _REQUEST_LINE.fullmatch(request_line)
        self.headers = _headers(fields)
        if match is None or any(" " in name for name, _ in self.headers):
            raise HttpError("malformed HTTP request")
        self.method, self.target, self.version = match.groups()
        self.chunked = _is_chunked(self.headers)
        self.length = _length(self.headers)
        if self.chunked and self.length is not None:
            raise HttpError("both Content-Length and Transfer-Encoding")


class StreamedResponse:
    """A server's parsed response head, and the stream with its body. The server is untrusted, so the head is
    validated.

    ``headers`` maps lower-case names to values. ``listed`` keeps repeated headers but omits those that frame the
    body. ``length`` is the body's size in bytes, or None if unknown.
    """

    def __init__(self, method: str, head: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        status_line, _, fields = head.decode("latin-1").partition("\r\n")
        self.status = _status(status_line)
        parsed = _headers(fields)
        headers = [(name, value) for name, value in parsed if " " not in name]  # Go neither heeds nor forwards those
        self.headers = dict(headers)
        self.listed = [(name, value) for name, value in headers if name not in _FRAMING]

        is_bodiless = self.status in _BODILESS_STATUSES
        self._chunked = not status_line.startswith("HTTP/1.0") and _is_chunked(headers)
        self._empty = method == "HEAD" or is_bodiless
        self.length = None if self._chunked or is_bodiless else _length(headers)
        self.head = head
        self.reader = reader
        self.writer = writer
        #: The task that sends the rest of the request body.
        self.sending: asyncio.Task[None] | None = None
        #: Whether to leave the connection open after the body. A caller that sets this must close it.
        self.keep = False

    async def body(self) -> AsyncGenerator[bytes, None]:
        """Yield the body in chunks of at most ``_CHUNK`` bytes, then close the connection unless ``keep`` is set.

        Raises ``HttpError`` if the body is truncated.
        """
        try:
            if self._empty:
                return
            async for piece in read_body(self.reader, self._chunked, self.length):
                yield piece
            if self._chunked:
                self.keep = self.keep and await self.reader.readexactly(2) == b"\r\n"  # otherwise trailers follow
            elif self.length is None:
                self.keep = False
        except asyncio.IncompleteReadError:
            raise HttpError("unexpected EOF") from None
        except (OSError, ValueError, asyncio.LimitOverrunError) as error:
            raise HttpError(str(error) or "unexpected EOF") from None
        finally:
            if not self.keep:
                self.close()

    def close(self) -> None:
        if self.sending is not None:
            self.sending.cancel()
        self.writer.close()


async def read_body(reader: asyncio.StreamReader, chunked: bool, length: int | None) -> AsyncIterator[bytes]:
    """Yield a body in pieces: up to its last chunk, ``length`` bytes, or else until the connection closes.

    Raises IncompleteReadError if it is truncated, and ValueError for a malformed chunk size.
    """
    if not chunked and length is None:
        while data := await reader.read(_CHUNK):
            yield data
        return
    while True:
        remaining = _chunk_size(await reader.readline()) if chunked else length
        if not remaining:
            return
        while remaining:
            data = await reader.read(min(remaining, _CHUNK))
            if not data:
                raise asyncio.IncompleteReadError(b"", remaining)
            remaining -= len(data)
            yield data
        if not chunked:
            return
        if await reader.readexactly(2) != b"\r\n":
            raise ValueError("malformed chunked encoding")


async def read_head(reader: asyncio.StreamReader, bare_lf: bool = True) -> bytes:
    """Read a head, or the trailers after a last chunk, and return it with CRLF line ends. Raises HttpError."""
    head = b""
    try:
        if not bare_lf:
            return await reader.readuntil(b"\r\n\r\n")
        while len(head) <= _MAX_HEAD:
            line = (await reader.readuntil(b"\n"))[:-1].removesuffix(b"\r")
            head += line + b"\r\n"
            if not line:
                return head
    except asyncio.IncompleteReadError as error:
        raise HttpError("unexpected EOF" if head or error.partial else "EOF") from None
    except asyncio.LimitOverrunError:
        pass
    raise HttpError("malformed HTTP response: its head is too long")


def _status(line: str) -> int:
    match = _STATUS_LINE.fullmatch(line)
    if match is None:
        raise HttpError(f'malformed HTTP response "{line[:100]}"')
    return int(match[1])


def _headers(fields: str) -> list[tuple[str, str]]:
    return [_header(line) for line in _FOLD.sub(" ", fields).split("\r\n") if line]


def _header(line: str) -> tuple[str, str]:
    name, colon, value = line.partition(":")
    if not colon or name.startswith(" ") or not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise HttpError(f"malformed MIME header line: {line[:100]!a}")
    return name.lower(), value.strip(" \t")


def _is_chunked(headers: list[tuple[str, str]]) -> bool:
    encoding = ", ".join(value for name, value in headers if name == "transfer-encoding")
    if encoding.lower() not in ("", "chunked"):
        raise HttpError(f'unsupported transfer encoding: "{encoding[:100]}"')
    return bool(encoding)


def _length(headers: Headers) -> int | None:
    """Parse the Content-Length values, which must all be equal; return None if there are none."""
    values = {value for name, value in headers if name == "content-length"}
    if not values:
        return None
    value = min(values)
    is_number = value.isascii() and value.isdigit() and len(value) <= _MAX_LENGTH_DIGITS
    if len(values) > 1 or not is_number:
        raise HttpError(f'bad Content-Length "{value[:100]}"')
    return int(value)


def _chunk_size(line: bytes) -> int:
    digits = line.rstrip().partition(b";")[0]
    if not line:
        raise asyncio.IncompleteReadError(b"", None)
    if not line.endswith(b"\r\n"):
        raise ValueError("chunked line ends with bare LF" if line.endswith(b"\n") else "unexpected EOF")
    if not _HEX.fullmatch(digits):
        raise ValueError("invalid byte in chunk length")
    return int(digits, 16)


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
    *,
    bare_lf: bool = True,
) -> StreamedResponse:
    """Send a request on an open connection and read the response head.

    ``bare_lf`` accepts head lines that end in LF alone, as Go does and as servers written as shell scripts need.
    """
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
            response = StreamedResponse(method, await read_head(reader, bare_lf), reader, writer)
            if response.status >= 200 or response.status == _SWITCHING_PROTOCOLS:
                break
        else:
            raise HttpError("too many 1xx informational responses")
    except BaseException as error:
        sending.cancel()
        writer.close()
        if isinstance(error, OSError):
            raise HttpError(socketerror.reason(error)) from None
        raise
    response.sending = sending
    return response


async def connect(location: Location) -> Connection:
    """Open a connection, with TLS if the location has a context. Raises :class:`HttpError`."""
    dial = f"dial tcp {location.authority}"
    if is_hollow_address(location.host):
        raise HttpError(f"{dial}: the address belongs to a hollow node or pod, where no process runs")
    name = (location.name or location.host) if location.tls is not None else None
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            reader, writer = await current_world().open_connection(
                location.host, location.port, ssl=location.tls, server_hostname=name, limit=_MAX_HEAD
            )
    except TimeoutError:
        raise HttpError(f"{dial}: i/o timeout") from None
    except ssl.SSLCertVerificationError as error:
        raise HttpError(_verification_error(error, name or "")) from None
    except ssl.SSLError as error:
        if error.reason == "WRONG_VERSION_NUMBER":
            raise HttpError("http: server gave HTTP response to HTTPS client") from None
        raise HttpError(f"tls: {error.reason or error}") from None
    except (socket.gaierror, ValueError):  # an unknown or invalid host name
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


async def splice(answer: StreamedResponse, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Forward a server's 101 response to the client, then copy bytes both ways until either side closes."""
    try:
        if not writer.is_closing():
            writer.write(answer.head)
        await relay.tunnel((reader, writer), (answer.reader, answer.writer))
    finally:
        answer.close()


async def until_one_ends(*coroutines: Coroutine[Any, Any, None]) -> None:
    """Run the coroutines concurrently until the first one ends, then cancel the others."""
    await wait.first(*coroutines)
