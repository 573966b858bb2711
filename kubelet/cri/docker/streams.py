"""Reads the Docker engine's streaming responses on the event loop: chunked bodies, hijacked connections, multiplexed
frames. Each request has a connection of its own, on a unix or TCP socket.
"""

import asyncio
import struct
from collections.abc import AsyncIterator, Mapping
from types import SimpleNamespace
from typing import Any, cast
from urllib.parse import urlencode

import httptools
import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import NotFound
from minik8s.net import httpstream
from minik8s.net.http1.reading import read_body

_MAX_HEAD = 65536
_READ_BYTES = 65536
_GET_SECONDS = 120
_FRAME_HEADER = struct.Struct(">BxxxI")  # the stream number, padding, and the payload's size
_CHUNKED_HEAD = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
#: Between two reads of a log, so that a flood arrives in batches. The socket holds some 250 of the engine's writes.
_BATCH_SECONDS = 0.001
#: The stream number of frames that carry the engine's own errors, not a container's output.
ENGINE_ERRORS = 3


class EngineStream:
    """An open response from the engine. After an upgrade, ``reader`` and ``writer`` are the raw connection."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, status: int, headers: dict[str, str]
    ) -> None:
        self.reader = reader
        self.writer = writer
        self.status = status
        self.headers = headers

    def body(self) -> AsyncIterator[bytes]:
        """Yield the body in pieces. Raises IncompleteReadError if the engine closes the connection before its end."""
        length = self.headers.get("content-length")
        chunked = self.headers.get("transfer-encoding") == "chunked"
        return read_body(self.reader, chunked, int(length) if length else None)

    async def batches(self) -> AsyncIterator[list[bytes]]:
        """Yield the pieces of :meth:`body` that have arrived together. The engine sends a chunk for each log line."""
        if self.headers.get("transfer-encoding") != "chunked":
            async for data in self.body():
                yield [data]
            return
        pieces: list[bytes] = []
        ended = asyncio.Event()
        callbacks: Any = SimpleNamespace(on_body=pieces.append, on_message_complete=ended.set)
        parser = httptools.HttpResponseParser(callbacks)
        parser.feed_data(_CHUNKED_HEAD)
        transport = cast(asyncio.ReadTransport, self.writer.transport)
        while not ended.is_set():
            data = await self.reader.read(_READ_BYTES)
            if not data:
                raise asyncio.IncompleteReadError(b"", None)
            parser.feed_data(data)
            yield pieces.copy()
            pieces.clear()
            if len(data) < _READ_BYTES:
                transport.pause_reading()
                await asyncio.sleep(_BATCH_SECONDS)
                transport.resume_reading()

    async def lines(self) -> AsyncIterator[bytes]:
        rest = b""
        async for data in self.body():
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                yield line
        if rest:
            yield rest

    def close(self) -> None:
        self.writer.close()


async def frames(chunks: AsyncIterator[bytes]) -> AsyncIterator[tuple[int, bytes]]:
    """Split the engine's multiplexed format into ``(stream, bytes)``: 1 is stdout, 2 stderr, 3 ``ENGINE_ERRORS``."""
    rest = b""
    async for data in chunks:
        complete, rest = split_frames(rest + data)
        for frame in complete:
            yield frame


def split_frames(data: bytes) -> tuple[list[tuple[int, bytes]], bytes]:
    """Return the complete frames at the start of ``data``, as :func:`frames` yields them, and the rest."""
    complete = []
    position = 0
    available = len(data)
    while (start := position + _FRAME_HEADER.size) <= available:
        stream, size = _FRAME_HEADER.unpack_from(data, position)
        if start + size > available:
            break
        position = start + size
        complete.append((stream, data[start:position]))
    return complete, data[position:]


def raw(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Yield what arrives on a hijacked connection until it closes."""
    return read_body(reader, False, None)


async def request(
    endpoint: str,
    method: str,
    path: str,
    query: dict[str, str] | None = None,
    body: object = None,
    *,
    upgrade: bool = False,
    extra_headers: Mapping[str, str] | None = None,
) -> EngineStream:
    """Send a request to the engine and return its open response.

    An error status raises :class:`NotFound` or :class:`RuntimeServiceError`.
    """
    try:
        if endpoint.startswith("unix://"):
            reader, writer = await asyncio.open_unix_connection(endpoint.removeprefix("unix://"), limit=_MAX_HEAD)
        else:
            host, _, port = endpoint.removeprefix("tcp://").rpartition(":")
            reader, writer = await asyncio.open_connection(host, int(port), limit=_MAX_HEAD)
    except OSError as error:
        raise RuntimeServiceError(
            f"the Docker engine at {endpoint} does not answer: {error.strerror or error}"
        ) from error
    try:
        data = b"" if body is None else orjson.dumps(body)
        target = path + (f"?{urlencode(query)}" if query else "")
        headers = {"Host": "docker", **(extra_headers or {})}
        headers |= {"Content-Type": "application/json"} if data else {"Content-Length": "0"}
        headers |= {"Connection": "Upgrade", "Upgrade": "tcp"} if upgrade else {"Connection": "close"}
        response = await httpstream.exchange((reader, writer), method, target, headers.items(), data)
        stream = EngineStream(reader, writer, response.status, response.headers)
        if stream.status >= 400:
            await _raise_engine_error(stream)
        return stream
    except (httpstream.HttpError, asyncio.IncompleteReadError) as error:
        writer.close()
        raise RuntimeServiceError(f"the Docker engine at {endpoint} closed the connection") from error
    except BaseException:
        writer.close()
        raise


async def get_json(endpoint: str, path: str, query: dict[str, str] | None = None) -> dict[str, Any]:
    """Return the object at ``path``. Raises :class:`NotFound` or :class:`RuntimeServiceError`."""
    try:
        async with asyncio.timeout(_GET_SECONDS):
            stream = await request(endpoint, "GET", path, query)
            try:
                return dict(orjson.loads(b"".join([data async for data in stream.body()])))
            finally:
                stream.close()
    except (OSError, EOFError, ValueError) as error:  # includes TimeoutError
        raise RuntimeServiceError(f"the Docker engine at {endpoint} does not answer: {error!r}") from error


async def _raise_engine_error(stream: EngineStream) -> None:
    text = b"".join([data async for data in stream.body()]).decode(errors="replace")
    try:
        text = orjson.loads(text)["message"]
    except orjson.JSONDecodeError, KeyError, TypeError:
        pass
    raise (NotFound if stream.status == 404 else RuntimeServiceError)(text)
