"""The HTTP/2 connection logic shared by client and server: settings, flow control, pings and stream buffers.

Resource use per peer is bounded: only what it may have outstanding is buffered, and control frames that need a reply
(SETTINGS, PING, resets) are rate-limited.

Only stream windows limit what we receive. The connection window is large and refilled on arrival; a stream's is
refilled when its messages are consumed. Outgoing data waits in its stream until both windows and the socket have
room.
"""

import asyncio
import logging
from collections import deque
from typing import Any, override

from minik8s.net.http2 import frames
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode, FrameReader, StreamFailed
from minik8s.net.http2.headers import MAX_LIST_SIZE, NO_TABLE, HeaderDecoder
from minik8s.net.http2.table import TableDecoder
from minik8s.util import tokenbucket

log = logging.getLogger(__name__)

_OWN_WINDOW = 1 << 30
# A header block may have one CONTINUATION frame for this many bytes of its size limit.
_BYTES_PER_FRAGMENT = 4096
# A stream's writer blocks above _STREAM_HIGH unsent bytes. _BURST is the most written to the socket at once.
_STREAM_HIGH = 256 * 1024
_BURST = 256 * 1024
_SOCKET_HIGH = 1 << 20
_LINGER_SECONDS = 5.0
# Payload sizes that RFC 9113 prescribes.
_PRIORITY_SIZE = 5
_PING_SIZE = 8


class Stream:
    """The state common to client and server streams: flow-control windows and the send buffer."""

    __slots__ = (
        "_drained",
        "_final",
        "_pending",
        "_unacknowledged",
        "connection",
        "id",
        "local_closed",
        "pending_size",
        "receive_window",
        "remote_closed",
        "send_window",
    )

    def __init__(self, connection: Connection, id: int) -> None:
        self.connection = connection
        self.id = id
        self.send_window = connection.peer_window
        self.receive_window = connection.stream_window
        self.local_closed = False
        self.remote_closed = False
        self._unacknowledged = 0
        self._pending: deque[memoryview] | None = None
        self.pending_size = 0
        self._final = b""
        self._drained: asyncio.Future[None] | None = None

    @property
    def is_ending(self) -> bool:
        """Whether the stream's final frame has been sent or queued."""
        return self.local_closed or bool(self._final)

    # ---- sending

    def write(self, data: bytes) -> None:
        """Send data, buffering whatever flow control does not allow yet."""
        connection = self.connection
        size = len(data)
        if (
            not self._pending
            and size <= connection.peer_frame
            and size <= self.send_window
            and size <= connection.send_window
            and connection.writable
        ):
            self.send_window -= size
            connection.send_window -= size
            connection.write(frames.head(size, frames.DATA, 0, self.id) + data)
            return
        if self._pending is None:
            self._pending = deque()
        self._pending.append(memoryview(data))
        self.pending_size += size
        connection.unsent += size
        self.flush()

    def finish(self, final: bytes) -> None:
        """End the sending side of the stream: send the encoded frame ``final`` as its last frame, once all buffered
        data has been sent.
        """
        self._final = final
        if self._pending:
            self.connection.blocked[self] = None
        else:
            self._finished()

    def flush(self) -> None:
        """Send as much buffered data as the flow-control windows and the socket allow."""
        connection = self.connection
        pending = self._pending
        while pending and connection.writable:
            parts: list[Any] = []
            burst = 0
            while pending and burst < _BURST:
                room = min(self.send_window, connection.send_window, connection.peer_frame)
                if room <= 0:
                    break
                part = pending.popleft()
                if len(part) > room:
                    pending.appendleft(part[room:])
                    part = part[:room]
                size = len(part)
                parts += (frames.head(size, frames.DATA, 0, self.id), part)
                self.send_window -= size
                connection.send_window -= size
                burst += size
            if not parts:
                break
            self.pending_size -= burst
            connection.unsent -= burst
            connection.write(b"".join(parts))
            connection.answered = True
        connection.blocked.pop(self, None)
        if pending:
            connection.blocked[self] = None  # move to the back, for round-robin
        elif self._final:
            self._finished()
        if self._drained is not None and self.pending_size <= _STREAM_HIGH:
            if not self._drained.done():
                self._drained.set_result(None)
            self._drained = None

    def on_window_update(self) -> None:
        """Called when the peer widens the window of a stream that has buffered data."""
        self.flush()

    def _finished(self) -> None:
        final = self._final
        self._final = b""
        self.local_closed = True
        self.connection.write(final)
        self.connection.after_final(self)

    async def drain(self) -> None:
        """Wait until the send buffer is below its high-water mark."""
        while self.pending_size > _STREAM_HIGH and not self.local_closed:
            if self._drained is None:
                self._drained = asyncio.get_running_loop().create_future()
            await asyncio.shield(self._drained)

    def discard(self) -> None:
        """Drop the send buffer of a closed stream."""
        self.local_closed = True
        connection = self.connection
        connection.unsent -= self.pending_size
        connection.blocked.pop(self, None)
        self._pending = None
        self.pending_size = 0
        self._final = b""
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)

    # ---- receiving

    def take(self, size: int) -> None:
        """Charge ``size`` received bytes to the stream's window. Raises StreamFailed if the peer exceeded it."""
        self.receive_window -= size
        if self.receive_window < 0:
            raise StreamFailed(self.id, ErrorCode.FLOW_CONTROL_ERROR, "more DATA than the window allows")

    def consumed(self, size: int) -> None:
        """Record that the application has read ``size`` received bytes, so that the peer may send that many more.

        To save frames, a WINDOW_UPDATE is sent only once half of the stream's window has been read.
        """
        self._unacknowledged += size
        connection = self.connection
        if self._unacknowledged * 2 >= connection.stream_window and not self.remote_closed:
            connection.write(frames.window_update(self.id, self._unacknowledged))
            self.receive_window += self._unacknowledged
            self._unacknowledged = 0

    def on_data(self, payload: bytes, size: int, end: bool) -> None:
        raise NotImplementedError

    def on_reset(self, code: int) -> None:
        raise NotImplementedError


class Connection(asyncio.Protocol):
    """The base class of HTTP/2 client and server connections, which reads and writes frames.

    ``interpret`` makes what ``on_headers`` gets of a header block. If ``settings`` forbid the dynamic table, it is
    given text and its results are cached (``HeaderDecoder``); otherwise it is given bytes (``TableDecoder``).
    """

    first_bytes = b""  # the preface that this side sends before its SETTINGS

    def __init__(self, settings: dict[int, int], interpret: Any) -> None:
        self.loop = asyncio.get_running_loop()
        self.streams: dict[int, Any] = {}
        self.blocked: dict[Stream, None] = {}  # streams with buffered data, in round-robin order
        self.unsent = 0  # the bytes that they have buffered
        self.answered = False  # headers or data were sent since the peer's last ping
        self.writable = False
        self.closed = False
        self.last_received = 0.0  # when data was last received, on the loop's clock
        self.peer_window = frames.DEFAULT_WINDOW
        self.peer_frame = frames.DEFAULT_FRAME
        self.peer_streams = frames.MAX_WINDOW
        self.send_window = frames.DEFAULT_WINDOW
        self.stream_window = settings.get(frames.INITIAL_WINDOW_SIZE, frames.DEFAULT_WINDOW)
        self.prefix = NO_TABLE  # goes before our first header block
        self._settings = settings
        self._reader = FrameReader(settings.get(frames.MAX_FRAME_SIZE, frames.DEFAULT_FRAME))
        self._max_block = settings.get(frames.MAX_HEADER_LIST_SIZE, MAX_LIST_SIZE)
        is_stateless = settings.get(frames.HEADER_TABLE_SIZE) == 0
        self._decoder: HeaderDecoder[Any] | TableDecoder[Any] = (
            HeaderDecoder(interpret) if is_stateless else TableDecoder(interpret, self._max_block)
        )
        self._transport: Any = None
        self._outgoing: list[bytes] = []
        self._outgoing_size = 0
        self._abort: asyncio.TimerHandle | None = None
        self._received = 0
        self._has_peer_settings = False  # the peer's first frame has to be its SETTINGS
        # A header block that awaits CONTINUATION frames: its stream id, its first frame's flags, and its bytes so far.
        self._block: tuple[int, int, bytearray] | None = None
        self._block_frames = 0
        self._control_budget = tokenbucket.TokenBucket(200, 20)
        self._reset_budget = tokenbucket.TokenBucket(2000, 500)
        self._handlers = {
            frames.PRIORITY: self._on_priority,
            frames.RST_STREAM: self._on_rst_stream,
            frames.SETTINGS: self._on_settings,
            frames.PUSH_PROMISE: self._on_push_promise,
            frames.PING: self._on_ping,
            frames.GOAWAY: self._on_goaway,
            frames.WINDOW_UPDATE: self._on_window_update,
            frames.CONTINUATION: self._on_continuation,
        }

    # ---- the socket

    @override
    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        transport.set_write_buffer_limits(high=_SOCKET_HIGH)
        self.writable = True
        self.last_received = self.loop.time()
        window_update = frames.window_update(0, _OWN_WINDOW - frames.DEFAULT_WINDOW)
        transport.write(self.first_bytes + frames.settings(self._settings) + window_update)

    @override
    def connection_lost(self, error: Exception | None) -> None:
        self.closed = True
        self.writable = False
        if self._abort is not None:
            self._abort.cancel()
        reason = str(error) if error is not None else "the connection was closed"
        for stream in list(self.streams.values()):
            stream.discard()
            self.on_stream_lost(stream, reason)
        self.streams.clear()
        self._handlers.clear()  # a reference cycle, which would keep the TLS buffers until the next collection

    @override
    def pause_writing(self) -> None:
        self.writable = False

    @override
    def resume_writing(self) -> None:
        self.writable = not self.closed
        self._flush_blocked()

    def write(self, data: bytes) -> None:
        """Queue frames for sending. Writes in one event loop iteration are coalesced into one system call."""
        if self.closed:
            return
        if not self._outgoing:
            self.loop.call_soon(self._send_outgoing)
        self._outgoing.append(data)
        self._outgoing_size += len(data)
        if self._outgoing_size > _BURST:
            self._send_outgoing()

    def _send_outgoing(self) -> None:
        if self._outgoing and not self.closed and not self._transport.is_closing():
            data = self._outgoing[0] if len(self._outgoing) == 1 else b"".join(self._outgoing)
            self._outgoing.clear()
            self._outgoing_size = 0
            self._transport.write(data)

    def close(self) -> None:
        """Flush pending writes and close the connection without a GOAWAY."""
        if not self.closed:
            self._send_outgoing()
            self.closed = True
            self.writable = False
            self._transport.close()
            # A peer that does not read would keep the socket open for ever.
            self._abort = self.loop.call_later(_LINGER_SECONDS, self._transport.abort)

    def fail(self, error: ConnectionFailed) -> None:
        log.debug("connection failed: %s (%s)", error, error.code.name)
        self.write(frames.goaway(self.last_stream(), error.code, str(error)))
        self.close()

    def extra(self, name: str) -> Any:
        return self._transport.get_extra_info(name) if self._transport is not None else None

    # ---- frames

    @override
    def data_received(self, data: bytes) -> None:
        self.last_received = self.loop.time()
        try:
            for kind, flags, id, payload in self._reader.feed(data):
                if self._block is not None and (kind != frames.CONTINUATION or id != self._block[0]):
                    raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "a frame inside a header block")
                try:
                    if kind == frames.DATA:
                        self._on_data(flags, id, payload)
                    elif kind == frames.HEADERS:
                        self._on_headers(flags, id, payload)
                    elif (handler := self._handlers.get(kind)) is not None:
                        handler(flags, id, payload)
                    else:
                        self._spend(self._control_budget, "frames of unknown type")
                except StreamFailed as error:
                    if error.code != ErrorCode.REFUSED_STREAM:  # a provoked reset frees a stream as the peer's own does
                        self._spend(self._reset_budget, "stream errors")
                    self.reset(error.stream, error.code)
                if self.closed:
                    return
        except ConnectionFailed as failure:
            self.fail(failure)

    def _spend(self, budget: tokenbucket.TokenBucket, frame_type: str) -> None:
        """Count a frame against one of the peer's budgets, and fail the connection if that is used up."""
        if not budget.take(self.last_received):
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, f"too many {frame_type}")

    def _on_data(self, flags: int, id: int, payload: bytes) -> None:
        """Account for a DATA frame in both receive windows, and pass it to its stream."""
        size = len(payload)
        self._received += size
        if self._received * 2 >= _OWN_WINDOW:
            self.write(frames.window_update(0, self._received))
            self._received = 0
        if flags & frames.PADDED:
            payload = frames.unpadded(flags, payload)
        end = bool(flags & frames.END_STREAM)
        if not payload and not end:
            self._spend(self._control_budget, "empty DATA frames")
        stream = self.streams.get(id)
        if stream is None:
            self._reject_if_idle(id, "DATA")
            self.on_stray_data(id)
            return
        if stream.remote_closed:
            raise StreamFailed(id, ErrorCode.STREAM_CLOSED, "DATA after the end of the stream")
        stream.take(size)
        stream.on_data(payload, size, end)

    def _on_headers(self, flags: int, id: int, payload: bytes) -> None:
        if flags & (frames.PADDED | frames.HAS_PRIORITY):
            payload = frames.unpadded(flags, payload)
            if flags & frames.HAS_PRIORITY:
                if len(payload) < _PRIORITY_SIZE:
                    raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "HEADERS without the priority that it announces")
                _check_priority(id, payload)
                payload = payload[_PRIORITY_SIZE:]
        if not self._has_peer_settings:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "HEADERS before SETTINGS")
        if id == 0:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "HEADERS on stream 0")
        if flags & frames.END_HEADERS:
            self.on_headers(id, self._decoder.decode(payload), bool(flags & frames.END_STREAM))
        else:
            self._block = (id, flags, bytearray(payload))
            self._block_frames = 0

    def _on_continuation(self, flags: int, id: int, payload: bytes) -> None:
        if self._block is None:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "CONTINUATION without HEADERS")
        _, first_flags, block = self._block
        block += payload
        self._block_frames += 1
        if len(block) > self._max_block or self._block_frames * _BYTES_PER_FRAGMENT > self._max_block:
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, "header block too large")
        if flags & frames.END_HEADERS:
            self._block = None
            self.on_headers(id, self._decoder.decode(bytes(block)), bool(first_flags & frames.END_STREAM))

    def _on_priority(self, flags: int, id: int, payload: bytes) -> None:
        self._spend(self._control_budget, "PRIORITY frames")
        if id == 0:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "PRIORITY on stream 0")
        if len(payload) != _PRIORITY_SIZE:
            raise StreamFailed(id, ErrorCode.FRAME_SIZE_ERROR, "PRIORITY of a wrong length")
        _check_priority(id, payload)

    def _on_rst_stream(self, flags: int, id: int, payload: bytes) -> None:
        code = frames.parse_number(payload, "RST_STREAM")
        self._reject_if_idle(id, "RST_STREAM")
        self._spend(self._reset_budget, "resets")
        stream = self.streams.pop(id, None)
        if stream is not None:
            stream.discard()
            stream.on_reset(code)

    def _on_settings(self, flags: int, id: int, payload: bytes) -> None:
        """Apply and acknowledge the peer's settings. The first SETTINGS frame makes the connection ready."""
        if id:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "SETTINGS on a stream")
        self._spend(self._control_budget, "SETTINGS")
        if flags & frames.ACK:
            if payload:
                raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, "an acknowledgement of SETTINGS with a payload")
            self._decoder.acknowledged()
            return
        # The last value of a setting counts. Applying each would cost a pass over the streams.
        for name, value in dict(frames.parse_settings(payload)).items():
            if name == frames.INITIAL_WINDOW_SIZE:
                self._resize_windows(value - self.peer_window)
                self.peer_window = value
            elif name == frames.MAX_FRAME_SIZE:
                self.peer_frame = value
            elif name == frames.MAX_CONCURRENT_STREAMS:
                self.peer_streams = value
        first = not self._has_peer_settings
        self._has_peer_settings = True
        self.write(frames.frame(frames.SETTINGS, frames.ACK, 0))
        self._flush_blocked()
        if first:
            self.on_ready()

    def _resize_windows(self, change: int) -> None:
        for stream in self.streams.values():
            stream.send_window += change
            if stream.send_window > frames.MAX_WINDOW:
                raise ConnectionFailed(ErrorCode.FLOW_CONTROL_ERROR, "an initial window that is too large")

    def _on_push_promise(self, flags: int, id: int, payload: bytes) -> None:
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "PUSH_PROMISE")

    def _on_ping(self, flags: int, id: int, payload: bytes) -> None:
        if id:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "PING on a stream")
        if len(payload) != _PING_SIZE:
            raise ConnectionFailed(ErrorCode.FRAME_SIZE_ERROR, f"PING of {len(payload)} bytes")
        if flags & frames.ACK:
            self.on_pong(payload)
            return
        self.on_ping()
        self.write(frames.frame(frames.PING, frames.ACK, 0, payload))

    def _on_goaway(self, flags: int, id: int, payload: bytes) -> None:
        if id:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "GOAWAY on a stream")
        self._spend(self._control_budget, "GOAWAY frames")
        self.on_goaway(*frames.parse_goaway(payload))

    def _on_window_update(self, flags: int, id: int, payload: bytes) -> None:
        """Widen the connection's send window (stream 0) or a stream's, and send the data that waited for it."""
        increment = frames.parse_number(payload, "WINDOW_UPDATE") & frames.MAX_WINDOW
        if id == 0:
            was_exhausted = self.send_window <= 0
            self.send_window += increment
            if not increment or self.send_window > frames.MAX_WINDOW:
                code = ErrorCode.FLOW_CONTROL_ERROR if increment else ErrorCode.PROTOCOL_ERROR
                raise ConnectionFailed(code, f"a window update of {increment}")
            if was_exhausted:
                self._flush_blocked()
            return
        stream = self.streams.get(id)
        if stream is None:
            self._reject_if_idle(id, "WINDOW_UPDATE")
            return
        stream.send_window += increment
        if not increment or stream.send_window > frames.MAX_WINDOW:
            code = ErrorCode.FLOW_CONTROL_ERROR if increment else ErrorCode.PROTOCOL_ERROR
            raise StreamFailed(id, code, f"a window update of {increment}")
        if stream in self.blocked:
            stream.on_window_update()

    def _flush_blocked(self) -> None:
        for stream in list(self.blocked):
            if self.send_window <= 0 or not self.writable:
                return
            stream.flush()

    def _reject_if_idle(self, id: int, frame_type: str) -> None:
        if id == 0 or self.is_idle(id):
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"{frame_type} on idle stream {id}")

    def reset(self, id: int, code: int) -> None:
        """Send RST_STREAM and close the stream, whatever its state."""
        stream = self.streams.pop(id, None)
        self.write(frames.rst_stream(id, code))
        if stream is not None:
            stream.discard()
            stream.on_reset(code)

    # ---- hooks for client and server

    def last_stream(self) -> int:
        """Return the id of the last peer-initiated stream that was accepted."""
        raise NotImplementedError

    def is_idle(self, id: int) -> bool:
        """Report whether a stream id has not been opened yet."""
        raise NotImplementedError

    def on_ready(self) -> None:
        """Called when the peer's SETTINGS arrive."""

    def on_headers(self, id: int, meaning: Any, end: bool) -> None:
        raise NotImplementedError

    def on_stray_data(self, id: int) -> None:
        """Called for a DATA frame on a closed stream."""

    def on_ping(self) -> None:
        """Called for each PING from the peer. Raise ConnectionFailed to reject it."""

    def on_pong(self, payload: bytes) -> None:
        pass

    def on_goaway(self, last: int, code: int, text: str) -> None:
        pass

    def on_stream_lost(self, stream: Any, reason: str) -> None:
        """Called for each open stream when the connection is lost."""
        raise NotImplementedError

    def after_final(self, stream: Stream) -> None:
        """Called after a stream's last frame has been written."""


def _check_priority(id: int, payload: bytes) -> None:
    """Priorities are ignored, but RFC 7540 makes this one an error."""
    if int.from_bytes(payload[:4]) & frames.MAX_WINDOW == id:
        raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "a stream that depends on itself")
