"""The exec and attach protocol: copies data between a runtime session and a client.

There are five streams (stdin, stdout, stderr, error, resize), carried as SPDY streams or as WebSocket messages
prefixed with the stream's number.
"""

import asyncio
import base64
import logging
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any, Protocol

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ExecSession
from minik8s.kubelet.spdy.connection import SpdyConnection, Stream
from minik8s.net.websocket import WebSocket, WebSocketError

log = logging.getLogger(__name__)

STDIN, STDOUT, STDERR, ERROR, RESIZE = range(5)
_CLOSE_CHANNEL = 255  # v5: half-closes the stream whose number follows
_TEXT_FRAME = 1  # WebSocket's opcode
_OPEN_SECONDS = 30.0  # as upstream's streamCreationTimeout
_NAMES = {STDIN: "stdin", STDOUT: "stdout", STDERR: "stderr", ERROR: "error", RESIZE: "resize"}

#: In order of preference. Only v4 and v5 send a Status on the error stream.
SPDY_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io", "v3.channel.k8s.io", "v2.channel.k8s.io", "channel.k8s.io")
WEBSOCKET_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io", "v4.base64.channel.k8s.io", "channel.k8s.io")


@dataclass(slots=True)
class StreamOptions:
    """The streams that a client has requested, and whether it wants a terminal."""

    stdin: bool
    stdout: bool
    stderr: bool
    tty: bool


class Streams(Protocol):
    """A client's streams, whatever the transport."""

    def incoming(self) -> AsyncIterator[tuple[int, bytes | None]]:
        """Yield ``(STDIN, bytes)``, ``(STDIN, None)`` at EOF and ``(RESIZE, json)``, until the client disconnects."""
        ...

    async def write(self, stream: int, data: bytes) -> None: ...
    async def close(self) -> None: ...


class WebSocketStreams:
    """The exec streams over WebSocket. Each message starts with its stream's number, as a digit in base64 mode."""

    def __init__(self, socket: WebSocket, protocol: str, options: StreamOptions) -> None:
        self._socket = socket
        self._options = options
        self._base64 = "base64" in protocol
        self._v5 = protocol.startswith("v5")

    async def open(self) -> None:
        """Send an empty message on each output stream, as upstream does."""
        for stream, requested in ((STDOUT, self._options.stdout), (STDERR, self._options.stderr), (ERROR, True)):
            if requested:
                await self.write(stream, b"")

    async def incoming(self) -> AsyncIterator[tuple[int, bytes | None]]:
        try:
            async for message in self._socket.messages():
                if not message:
                    continue
                number = message[0] - ord("0") if self._base64 else message[0]
                data = base64.b64decode(message[1:]) if self._base64 else message[1:]
                if number == _CLOSE_CHANNEL and self._v5:
                    if data == bytes([STDIN]):
                        yield STDIN, None
                elif number in (STDIN, RESIZE):
                    yield number, data
        except (WebSocketError, ValueError) as error:
            log.info("exec: %s", error)

    async def write(self, stream: int, data: bytes) -> None:
        if self._base64:
            await self._socket.send(bytes([ord("0") + stream]) + base64.b64encode(data), kind=_TEXT_FRAME)
        else:
            await self._socket.send(bytes([stream]) + data)

    async def close(self) -> None:
        await self._socket.close()


class SpdyStreams:
    """The exec streams over SPDY.

    Call ``open`` first: it waits until the client has opened the streams that it requested.
    """

    def __init__(self, connection: SpdyConnection, options: StreamOptions) -> None:
        self._connection = connection
        self._options = options
        self._streams: dict[str, Stream] = {}

    async def open(self) -> None:
        options = self._options
        names = {"error"}
        if options.stdin:
            names.add("stdin")
        if options.stdout:
            names.add("stdout")
        if options.stderr and not options.tty:
            names.add("stderr")
        async with asyncio.timeout(_OPEN_SECONDS):
            async for stream in self._connection.opened():
                self._streams[stream.headers.get("streamtype", "")] = stream
                if names <= self._streams.keys():
                    return
        raise ConnectionResetError("the client left before it opened its streams")

    async def incoming(self) -> AsyncIterator[tuple[int, bytes | None]]:
        merged: asyncio.Queue[tuple[int, bytes | None] | None] = asyncio.Queue(64)

        async def pump(number: int, stream: Stream) -> None:
            async for data in stream.read():
                await merged.put((number, data))
            if number == STDIN:
                await merged.put((STDIN, None))

        async def accept_resize() -> None:
            """Accept the resize stream, which the client opens last if at all, and signal a disconnect."""
            async for stream in self._connection.opened():
                if stream.headers.get("streamtype") == "resize":
                    tasks.append(asyncio.create_task(pump(RESIZE, stream)))
            await merged.put(None)

        tasks = [asyncio.create_task(accept_resize())]
        for number in (STDIN, RESIZE):
            if _NAMES[number] in self._streams:
                tasks.append(asyncio.create_task(pump(number, self._streams[_NAMES[number]])))
        try:
            while (item := await merged.get()) is not None:
                yield item
        finally:
            for task in tasks:
                task.cancel()

    async def write(self, stream: int, data: bytes) -> None:
        spdy_stream = self._streams.get(_NAMES[stream])
        if spdy_stream is not None and data:
            await spdy_stream.write(data)

    async def close(self) -> None:
        for stream in self._streams.values():
            await stream.end()


async def serve(
    session: ExecSession, streams: Streams, options: StreamOptions, *, status: bool, exit_code: bool = True
) -> None:
    """Copy data between an exec or attach ``session`` and the client's ``streams``, until the session ends or the
    client disconnects. Then report the result on the error stream.

    With ``status`` the result is a JSON Status (protocol v4 and later); otherwise only a failure is reported, as
    text. If ``exit_code`` is false, as for attach, success is reported without waiting for an exit code.
    """
    output_task = asyncio.create_task(_pump_out(session, streams, options, status, exit_code))
    input_task = asyncio.create_task(_pump_in(session, streams))
    try:
        await asyncio.wait((output_task, input_task), return_when=asyncio.FIRST_COMPLETED)
        if output_task.done():
            output_task.result()
        else:
            output_task.cancel()  # the client is gone, and must not be told that the output is complete
            await session.kill()
            input_task.result()
    except OSError as error:
        log.debug("client left: %s", error)
        await session.kill()
    finally:
        for task in (output_task, input_task):
            task.cancel()
        await asyncio.gather(output_task, input_task, return_exceptions=True)


async def _pump_in(session: ExecSession, streams: Streams) -> None:
    async for number, data in streams.incoming():
        try:
            if number == RESIZE:
                size = orjson.loads(data or b"{}")
                await session.resize(int(size["Width"]), int(size["Height"]))
            elif data is None:
                await session.close_stdin()
            else:
                await session.write_stdin(data)
        except OSError:
            continue  # the process has closed its stdin, but its output may not have ended
        except ValueError, KeyError, TypeError:
            log.info("exec: invalid terminal size")


async def _pump_out(
    session: ExecSession, streams: Streams, options: StreamOptions, status: bool, exit_code: bool
) -> None:
    try:
        async for number, data in session.output():
            if (number == STDOUT and options.stdout) or (number == STDERR and options.stderr):
                await streams.write(number, data)
    except RuntimeServiceError:
        await session.kill()  # an attach that nobody reads would block its container
        raise
    code = await session.wait() if exit_code else 0
    if status:
        await streams.write(ERROR, orjson.dumps(exit_status(code)))
    elif code:
        await streams.write(ERROR, f"error executing remote command: exit code {code}".encode())
    await streams.close()


def exit_status(code: int) -> dict[str, Any]:
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    return {
        "metadata": {},
        "status": "Failure",
        "message": f"command terminated with non-zero exit code: exit status {code}",
        "reason": "NonZeroExitCode",
        "details": {"causes": [{"reason": "ExitCode", "message": str(code)}]},
    }


def failure_status(message: str) -> dict[str, Any]:
    text = f"Internal error occurred: {message}"
    return {"metadata": {}, "status": "Failure", "message": text, "reason": "InternalError", "code": 500}
