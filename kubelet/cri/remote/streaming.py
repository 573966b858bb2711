"""Runs exec and attach through a CRI runtime's streaming server, as a :class:`kubelet.criapi.ExecSession`.

The runtime answers ``Exec`` with a single-use URL that upgrades to SPDY/3.1. That connection carries the same
streams that kubectl uses: error, stdin, stdout, stderr and resize.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from urllib.parse import urlsplit

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.spdy.connection import SpdyConnection, Stream
from minik8s.net import httpstream, relay

_PROTOCOL = "v4.channel.k8s.io"  # the first version whose error stream carries the exit code
_MAX_STATUS = 1 << 20
_OUTPUTS = {"stdout": 1, "stderr": 2}
_END_OF_STREAM = 0
_PREFIXES = ("Internal error occurred: ", "error executing command in container: ")


class StreamingSession:
    """An exec or attach session over SPDY.

    For attach, ``ended`` supplies the exit code, which the streaming server does not report.
    """

    def __init__(
        self, connection: SpdyConnection, writer: asyncio.StreamWriter, ended: Callable[[], Awaitable[int]] | None
    ) -> None:
        self._connection = connection
        self._writer = writer
        self._ended = ended
        self._is_closed = False
        self._streams: dict[str, Stream] = {}
        self._reading = asyncio.create_task(connection.run(), name="streaming")

    async def open(self, names: list[str]) -> None:
        for name in names:
            self._streams[name] = await self._connection.open({"streamtype": name})

    async def write_stdin(self, data: bytes) -> None:
        await self._streams["stdin"].write(data)

    async def close_stdin(self) -> None:
        if "stdin" in self._streams:
            await self._streams["stdin"].end()

    async def output(self) -> AsyncIterator[tuple[int, bytes]]:
        """Yield stdout and stderr as ``(stream number, bytes)`` in order of arrival, until both have ended."""
        merged: asyncio.Queue[tuple[int, bytes]] = asyncio.Queue(8)

        async def pump(name: str) -> None:
            async for data in self._streams[name].read():
                await merged.put((_OUTPUTS[name], data))
            await merged.put((_END_OF_STREAM, b""))

        pumps = [asyncio.create_task(pump(name)) for name in _OUTPUTS if name in self._streams]
        try:
            open_streams = len(pumps)
            while open_streams:
                stream_number, data = await merged.get()
                if stream_number != _END_OF_STREAM:
                    yield stream_number, data
                else:
                    open_streams -= 1
        finally:
            for task in pumps:
                task.cancel()
        if self._ended is not None and not self._is_closed:
            await self._outcome()  # an attach has no exit code, but raises if it broke

    async def resize(self, width: int, height: int) -> None:
        if "resize" in self._streams:
            await self._streams["resize"].write(orjson.dumps({"Width": width, "Height": height}))

    async def wait(self) -> int:
        if self._ended is not None:
            return await self._ended()
        return await self._outcome()

    async def _outcome(self) -> int:
        """Read the error stream to its end, close the session, and return the :func:`exit_code`."""
        status = b""
        async for data in self._streams["error"].read():
            status += data
            if len(status) > _MAX_STATUS:
                break
        self.close()
        return exit_code(status)

    async def kill(self) -> None:
        """Close the streams, which makes most commands exit.

        CRI has no call to kill an exec, so a command that ignores this keeps running, as with upstream's kubelet.
        """
        self.close()

    def close(self) -> None:
        self._is_closed = True
        self._reading.cancel()
        self._writer.close()


def exit_code(data: bytes) -> int:
    """Parse the exit code from the error stream's Status.

    Raises :class:`RuntimeServiceError` if the command could not run.
    """
    try:
        status = orjson.loads(data)
        if status["status"] == "Success":
            return 0
        if status.get("reason") == "NonZeroExitCode":
            return next(int(c["message"]) for c in status["details"]["causes"] if c["reason"] == "ExitCode")
        text = str(status["message"])
    except orjson.JSONDecodeError, KeyError, TypeError, ValueError, StopIteration:
        raise RuntimeServiceError("the container runtime closed the connection without telling how it ended") from None
    for prefix in _PREFIXES:
        text = text.removeprefix(prefix)
    raise RuntimeServiceError(text)


async def stream(
    connection: Connection, url: str, names: list[str], ended: Callable[[], Awaitable[int]] | None = None
) -> StreamingSession:
    """Connect to a streaming URL and open the ``error`` stream plus ``names`` (of stdin, stdout, stderr and resize)."""
    parts = urlsplit(url)
    if parts.scheme != "http" or not parts.hostname:
        raise RuntimeServiceError(f"the container runtime streams at {url!r}: only http:// is known here")
    reader, writer = await connection.dial(parts.hostname, parts.port or 80)
    try:
        await _upgrade(reader, writer, parts.netloc, f"{parts.path}?{parts.query}" if parts.query else parts.path)
    except BaseException:
        writer.close()
        raise
    session = StreamingSession(SpdyConnection(relay.chunks(reader), partial(relay.send, writer)), writer, ended)
    await session.open(["error", *names])
    return session


async def _upgrade(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, host: str, target: str) -> None:
    headers = {"Host": host, "Content-Length": "0", "Connection": "Upgrade", "Upgrade": "SPDY/3.1"}
    headers["X-Stream-Protocol-Version"] = _PROTOCOL
    try:
        response = await httpstream.exchange((reader, writer), "POST", target, headers.items(), b"")
    except httpstream.HttpError as error:
        raise RuntimeServiceError(f"the container runtime's streaming server does not speak HTTP: {error}") from error
    if response.status != 101:
        status_line = response.head.splitlines()[0].decode("latin-1")
        raise RuntimeServiceError(f"the container runtime's streaming server says: {status_line}")
