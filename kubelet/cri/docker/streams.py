"""Reads the Docker engine's streaming responses on the event loop: chunked bodies, hijacked connections, multiplexed
frames. Each request has a connection of its own, on a unix or TCP socket.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping
from urllib.parse import urlencode

import orjson

from minik8s.componentbase.net import httpstream
from minik8s.kubelet.criapi import NotFound, RuntimeServiceError

_MAX_HEAD = 65536
_FRAME_HEADER = 8  # the stream number, three bytes of padding, and the payload's size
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
        return httpstream.read_body(self.reader, chunked, int(length) if length else None)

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
    buffer = bytearray()
    async for data in chunks:
        buffer += data
        while len(buffer) >= _FRAME_HEADER:
            end = _FRAME_HEADER + int.from_bytes(buffer[4:_FRAME_HEADER], "big")
            if len(buffer) < end:
                break
            yield buffer[0], bytes(buffer[_FRAME_HEADER:end])
            del buffer[:end]


def raw(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Yield what arrives on a hijacked connection until it closes."""
    return httpstream.read_body(reader, False, None)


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


async def _raise_engine_error(stream: EngineStream) -> None:
    text = b"".join([data async for data in stream.body()]).decode(errors="replace")
    try:
        text = orjson.loads(text)["message"]
    except (orjson.JSONDecodeError, KeyError, TypeError):
        pass
    raise (NotFound if stream.status == 404 else RuntimeServiceError)(text)
