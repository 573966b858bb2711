"""The server side of an HTTP/2 connection, whatever it carries: the preface, the states of streams, and GOAWAY."""

from typing import Any, override

from minik8s.net.http2 import frames
from minik8s.net.http2.connection import Connection, Stream
from minik8s.net.http2.frames import ConnectionFailed, ErrorCode, StreamFailed

_MAX_HALF_CLOSED = 1024


class AcceptedConnection(Connection):
    """A connection that a server has accepted. A subclass serves the requests that ``on_request`` hands it."""

    def __init__(self, settings: dict[int, int], interpret: Any) -> None:
        super().__init__(settings, interpret)
        self.draining = False  # GOAWAY has named the last stream
        self._preface = b""
        self._has_preface = False
        self._last_stream_id = 0
        self._half_closed: dict[int, None] = {}  # streams that we ended while the client was still sending

    @override
    def data_received(self, data: bytes) -> None:
        if not self._has_preface:
            self._preface += data
            data = self._preface
            if not frames.PREFACE.startswith(data[: len(frames.PREFACE)]):
                self.on_other_protocol(data)
                return
            if len(data) < len(frames.PREFACE):
                return
            self._has_preface = True
            self._preface = b""
            self.on_preface()
            data = data[len(frames.PREFACE) :]
        super().data_received(data)

    # ---- the states of streams

    @override
    def on_headers(self, id: int, head: Any, end: bool) -> None:
        """Tell a new request from trailers, and from a stream that may not be opened."""
        stream = self.streams.get(id)
        if stream is not None:
            if not end or stream.remote_closed:
                code = ErrorCode.STREAM_CLOSED if stream.remote_closed else ErrorCode.PROTOCOL_ERROR
                raise StreamFailed(id, code, "a second header block")
            self.on_trailers(stream, head)
        elif not id & 1:
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "a stream with an even number")
        elif id <= self._last_stream_id:
            if id not in self._half_closed:
                raise ConnectionFailed(ErrorCode.STREAM_CLOSED, f"HEADERS on closed stream {id}")
            self._spend(self._reset_budget, "frames on closed streams")
        elif self.draining:
            self._spend(self._reset_budget, "streams after GOAWAY")  # the client retries them elsewhere
        else:
            self._last_stream_id = id
            self.on_request(id, head, end)

    @override
    def after_final(self, stream: Stream) -> None:
        self.streams.pop(stream.id, None)
        if not stream.remote_closed:
            self._stop_sender(stream.id)

    def _stop_sender(self, id: int) -> None:
        """Ask the client to stop sending on a stream that has been answered (RFC 9113, 8.1)."""
        self.write(frames.rst_stream(id, ErrorCode.NO_ERROR))
        self._remember_half_closed(id)

    @override
    def reset(self, id: int, code: int) -> None:
        super().reset(id, code)
        self._remember_half_closed(id)

    def _remember_half_closed(self, id: int) -> None:
        """Remember a stream on which frames may still be in flight, so that they are ignored without an error."""
        if len(self._half_closed) >= _MAX_HALF_CLOSED:
            del self._half_closed[next(iter(self._half_closed))]
        self._half_closed[id] = None

    @override
    def on_stray_data(self, id: int) -> None:
        follows_goaway = id > self._last_stream_id
        if id not in self._half_closed and not follows_goaway:
            self._spend(self._control_budget, "frames on closed streams")
            self.write(frames.rst_stream(id, ErrorCode.STREAM_CLOSED))

    @override
    def on_stream_lost(self, stream: Any, reason: str) -> None:
        stream.on_reset(ErrorCode.CANCEL)

    @override
    def last_stream(self) -> int:
        return self._last_stream_id

    @override
    def is_idle(self, id: int) -> bool:
        # Streams that the client opened after our GOAWAY are ignored, not idle.
        return not id & 1 or (id > self._last_stream_id and not self.draining)

    def send_goaway(self, text: str = "") -> None:
        """Accept no more streams, and tell the client which was the last. It may safely retry the later ones."""
        self.draining = True
        self.write(frames.goaway(self._last_stream_id, ErrorCode.NO_ERROR, text))

    # ---- hooks

    def on_preface(self) -> None:
        """Called when the client's preface has arrived."""

    def on_other_protocol(self, data: bytes) -> None:
        """Called with the connection's first bytes if they are not the preface."""
        self.fail(ConnectionFailed(ErrorCode.PROTOCOL_ERROR, "invalid connection preface"))

    def on_request(self, id: int, head: Any, end: bool) -> None:
        """Open a stream and add it to ``streams``, or raise ``StreamFailed``. ``end`` means that no body follows."""
        raise NotImplementedError

    def on_trailers(self, stream: Any, trailers: Any) -> None:
        """Called for a header block that ends a request."""
        raise NotImplementedError
