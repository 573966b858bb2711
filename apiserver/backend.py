"""The API server's lean HTTP/1.1 client, for kubelets, proxied pods and Services, aggregated APIs and admission
webhooks.

It works on a plain asyncio stream, which after an upgrade carries exec, attach, port-forward or a WebSocket byte for
byte. ``send`` uses one connection per request; ``connect`` and ``exchange`` let a caller reuse connections. httpx is
not used here because it costs several times more CPU per call, and admission webhooks are on the path of every
matching write.
"""

import asyncio
import re
import socket
import ssl
from collections.abc import AsyncIterator, Coroutine, Iterable
from dataclasses import dataclass
from typing import Any

from minik8s.componentbase.world import here

_CONNECT_SECONDS = 30.0
_MAX_HEAD = 64 * 1024
_CHUNK = 64 * 1024
#: The most 1xx responses accepted before the final one, as in Go.
_MAX_INFORMATIONAL = 5
_FRAMING = ("content-length", "transfer-encoding")
_NAME = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_HEX = re.compile(rb"[0-9a-fA-F]{1,16}")
#: OpenSSL's verify codes for an expired certificate, and for a host name or IP mismatch.
_EXPIRED, _MISMATCHES = 10, (62, 64)
Headers = Iterable[tuple[str, str]]
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class BackendError(Exception):
    """A backend call failed. The message is Go's for the same failure, because clients show it and match on it."""


@dataclass(frozen=True)
class Location:
    """A backend's address. If ``tls`` is None, it is reached by plain HTTP."""

    host: str
    port: int
    tls: ssl.SSLContext | None = None
    name: str = ""
    """The name that the server's certificate must have; empty means ``host``."""

    @property
    def authority(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    def url(self, target: str) -> str:
        return f"{'https' if self.tls is not None else 'http'}://{self.authority}{target}"


class BackendResponse:
    """A backend's parsed response head, and the stream with its body. The backend is untrusted, so the head is
    validated.

    ``headers`` maps lower-case names to values. ``listed`` keeps repeated headers but omits those that frame the
    body. ``length`` is the body's size in bytes, or None if unknown.
    """

    def __init__(self, method: str, head: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        status_line, *lines = head.decode("latin-1").split("\r\n")
        self.status = _status(status_line)
        self.listed = [_header(line) for line in lines if line]
        self.headers = dict(self.listed)
        lengths = {value for name, value in self.listed if name == "content-length"}
        self._chunked = _is_chunked(self.headers)
        self._empty = method == "HEAD" or self.status in (204, 304)
        self.length = None if self._chunked or self.status in (204, 304) else _length(lengths)
        self.listed = [pair for pair in self.listed if pair[0] not in _FRAMING]
        self.head, self.reader, self.writer = head, reader, writer
        #: The task that sends the rest of the request body.
        self.sending: asyncio.Task[None] | None = None
        #: Whether to leave the connection open after the body. A caller that sets this must close it.
        self.keep = False

    async def body(self) -> AsyncIterator[bytes]:
        """Yield the body in chunks of at most ``_CHUNK`` bytes, then close the connection unless ``keep`` is set.

        Raises ``BackendError`` if the body is truncated.
        """
        try:
            if self._empty:
                return
            if self._chunked:
                while size := _chunk_size(await self.reader.readline()):
                    async for piece in self._exactly(size):
                        yield piece
                    await self.reader.readexactly(2)
                self.keep = self.keep and await self.reader.readexactly(2) == b"\r\n"  # otherwise trailers follow
            elif self.length is not None:
                async for piece in self._exactly(self.length):
                    yield piece
            else:
                self.keep = False
                while data := await self.reader.read(_CHUNK):
                    yield data
        except (OSError, ValueError, asyncio.IncompleteReadError, asyncio.LimitOverrunError) as error:
            raise BackendError(str(error) or "unexpected EOF") from None
        finally:
            if not self.keep:
                self.close()

    async def _exactly(self, left: int) -> AsyncIterator[bytes]:
        while left:
            data = await self.reader.read(min(left, _CHUNK))
            if not data:
                raise BackendError("unexpected EOF")
            left -= len(data)
            yield data

    def close(self) -> None:
        if self.sending is not None:
            self.sending.cancel()
        self.writer.close()


def _status(line: str) -> int:
    version, _, rest = line.partition(" ")
    code = rest.partition(" ")[0]
    if not (
        version.startswith("HTTP/") and len(code) == 3 and code.isascii() and code.isdigit() and "100" <= code < "600"
    ):
        raise BackendError(f'malformed HTTP response "{line[:100]}"')
    return int(code)


def _header(line: str) -> tuple[str, str]:
    name, colon, value = (part.strip(" \t") for part in line.partition(":"))
    if not colon or not _NAME.fullmatch(name) or _CONTROL.search(value):
        raise BackendError(f"malformed MIME header line: {line[:100]!a}")
    return name.lower(), value


def _is_chunked(headers: dict[str, str]) -> bool:
    encoding = headers.get("transfer-encoding", "")
    if encoding.lower() not in ("", "chunked"):
        raise BackendError(f'unsupported transfer encoding: "{encoding[:100]}"')
    return bool(encoding)


def _length(values: set[str]) -> int | None:
    """Parse the Content-Length values, which must all be equal; return None if there are none."""
    if not values:
        return None
    value = min(values)
    if len(values) > 1 or not (value.isascii() and value.isdigit() and len(value) < 20):
        raise BackendError(f'bad Content-Length "{value[:100]}"')
    return int(value)


def _chunk_size(line: bytes) -> int:
    digits = line.partition(b";")[0].strip()
    if not digits and not line:
        raise BackendError("unexpected EOF")
    if not _HEX.fullmatch(digits):
        raise BackendError("invalid byte in chunk length")
    return int(digits, 16)


async def send(
    location: Location, method: str, target: str, headers: Headers = (), body: AsyncIterator[bytes] | bytes = b""
) -> BackendResponse:
    """Connect, send a request and read the response head. For a streamed body, ``headers`` must include its framing."""
    return await exchange(await connect(location), method, target, headers, body)


async def exchange(
    connection: Connection, method: str, target: str, headers: Headers, body: AsyncIterator[bytes] | bytes
) -> BackendResponse:
    """Send a request on an open connection and read the response head."""
    reader, writer = connection
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers)]
    if isinstance(body, bytes) and body:
        lines.append(f"Content-Length: {len(body)}")
    writer.write("\r\n".join([*lines, "", ""]).encode("latin-1", "replace"))
    # A backend may respond before it has read the whole body, and then stop reading.
    sending = asyncio.create_task(_send_body(writer, body))
    try:
        for _ in range(1 + _MAX_INFORMATIONAL):
            head = await reader.readuntil(b"\r\n\r\n")
            answer = BackendResponse(method, head, reader, writer)
            if answer.status >= 200 or answer.status == 101:
                break
        else:
            raise BackendError("too many 1xx informational responses")
    except BaseException as error:
        sending.cancel()
        writer.close()
        if isinstance(error, asyncio.IncompleteReadError):
            raise BackendError("EOF" if not error.partial else "unexpected EOF") from None
        if isinstance(error, OSError | asyncio.LimitOverrunError):
            raise BackendError(_reason(error)) from None
        raise
    answer.sending = sending
    return answer


async def connect(location: Location) -> Connection:
    dial = f"dial tcp {location.authority}"
    name = (location.name or location.host) if location.tls is not None else None
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            return await here().open_connection(
                location.host, location.port, ssl=location.tls, server_hostname=name, limit=_MAX_HEAD
            )
    except TimeoutError:
        raise BackendError(f"{dial}: i/o timeout") from None
    except ssl.SSLCertVerificationError as error:
        raise BackendError(
            f"tls: failed to verify certificate: x509: {_verification_error(error, name or '')}"
        ) from None
    except ssl.SSLError as error:
        if error.reason == "WRONG_VERSION_NUMBER":
            raise BackendError("http: server gave HTTP response to HTTPS client") from None
        raise BackendError(f"tls: {error.reason or error}") from None
    except (socket.gaierror, ValueError):  # an unknown or invalid host name
        raise BackendError(f"dial tcp: lookup {location.host}: no such host") from None
    except OSError as error:
        raise BackendError(f"{dial}: connect: {_reason(error)}") from None


def _verification_error(error: ssl.SSLCertVerificationError, name: str) -> str:
    """Translate OpenSSL's verification error into Go's message. OpenSSL does not report the names that the certificate
    has.
    """
    if error.verify_code == _EXPIRED:
        return "certificate has expired or is not yet valid"
    if error.verify_code in _MISMATCHES:
        return f"certificate is not valid for {name}"
    return "certificate signed by unknown authority"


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


def _reason(error: BaseException) -> str:
    if isinstance(error, OSError) and error.errno:
        import os

        return os.strerror(error.errno).lower()  # asyncio's own text repeats the address
    return str(error).lower()


async def splice(answer: BackendResponse, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Forward a backend's 101 response to the client, then copy bytes both ways until either side closes."""
    writer.write(answer.head)
    try:
        await until_one_ends(_copy(answer.reader, writer), _copy(reader, answer.writer))
    finally:
        writer.close()
        answer.close()


async def until_one_ends(*ways: Coroutine[Any, Any, None]) -> None:
    """Run the coroutines concurrently until the first one ends, then cancel the others."""
    tasks = [asyncio.create_task(way) for way in ways]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while data := await reader.read(_CHUNK):
            writer.write(data)
            await writer.drain()
    except OSError:
        pass  # one side is gone; the caller closes the other
