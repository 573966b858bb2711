"""An HTTP/2 connection to the API server: its limits, floods, random input, and its end."""

import asyncio
import random

import hpack
import pytest
from hyperframe.frame import DataFrame, GoAwayFrame, HeadersFrame, PingFrame, RstStreamFrame
from uvicorn.server import ServerState

from minik8s.apiserver.http2 import connection
from minik8s.apiserver.http2.connection import Http2Connection, Http2Settings
from minik8s.net.http2 import frames
from minik8s.net.http2.frames import ErrorCode
from minik8s.util.tokenbucket import TokenBucket
from tests.apiserver.http2.conftest import Served, serving
from tests.apiserver.http2.peer import RawPeer, request_fields
from tests.net.grpc.raw import Wire
from tests.waiting import eventually_async

PING = frames.frame(frames.PING, 0, 0, bytes(8))
IDS = range(1, 6000, 2)


def request(id: int, method: str = "GET", path: str = "/", end: bool = True) -> bytes:
    return frames.header_frames(id, hpack.Encoder().encode(request_fields(method, path)), end, frames.DEFAULT_FRAME)


def short_request(id: int, flags: int = frames.END_STREAM) -> bytes:
    return frames.frame(frames.HEADERS, frames.END_HEADERS | flags, id, b"\x82\x87\x04\x05/wait")


@pytest.fixture
async def offline(pki):
    """Yield an application, and a function that connects a fake transport to it."""
    served = Served(pki, None)
    state = ServerState()

    def connect(settings: bytes = frames.settings({})) -> Wire:
        wire = Wire(Http2Connection(served.application, state, Http2Settings()))
        wire.feed(frames.PREFACE + settings)
        return wire

    yield served, connect
    served.release.set()
    served.listener.close()
    for client in list(state.connections):
        client.transport.abort()
    await eventually_async(lambda: not state.tasks and not state.connections)


# --- limits


async def test_without_http2_a_client_that_offers_it_gets_http_1_1(pki):
    async with serving(pki, None) as served:
        _, writer = await asyncio.open_connection("127.0.0.1", served.port, ssl=served.context)
        assert writer.get_extra_info("ssl_object").selected_alpn_protocol() == "http/1.1"
        writer.transport.abort()


async def test_streams_and_their_abandoned_handlers_are_limited(pki):
    async with serving(pki, Http2Settings(max_streams=1)) as served, served.connect(RawPeer) as raw:
        raw.writer.write(short_request(1) + short_request(3))
        refusal = await raw.expect(RstStreamFrame)
        assert (refusal.stream_id, refusal.error_code) == (3, ErrorCode.REFUSED_STREAM)
        for count, (previous, id) in enumerate([(1, 5), (5, 7), (7, 9), (9, 11)], 1):
            await eventually_async(lambda count=count: len(served.scopes) == count)
            raw.writer.write(frames.rst_stream(previous, ErrorCode.CANCEL) + short_request(id))
        refusal = await raw.expect(RstStreamFrame)
        assert (refusal.stream_id, refusal.error_code) == (11, ErrorCode.REFUSED_STREAM)


LONG_FIELD = hpack.Encoder().encode([("x", "y" * 4000)], huffman=False)
FLOODS = {
    "pings": lambda: PING * 1000,
    "pongs": lambda: frames.frame(frames.PING, frames.ACK, 0, bytes(8)) * 1000,
    "settings": lambda: frames.settings({}) * 1000,
    "acknowledgements": lambda: frames.frame(frames.SETTINGS, frames.ACK, 0) * 1000,
    "empty data": lambda: short_request(1, 0) + frames.frame(frames.DATA, 0, 1) * 1000,
    "resets": lambda: b"".join(short_request(id) + frames.rst_stream(id, ErrorCode.CANCEL) for id in IDS),
    "provoked resets": lambda: b"".join(short_request(id) + frames.window_update(id, 0) for id in IDS),
    "streams": lambda: b"".join(map(short_request, IDS)),
    "empty continuations": lambda: frames.frame(frames.HEADERS, 0, 1) + frames.frame(frames.CONTINUATION, 0, 1) * 300,
    "a large block": lambda: frames.header_frames(1, bytes(1_100_000), True, frames.DEFAULT_FRAME),
    "a block that expands": lambda: frames.header_frames(1, LONG_FIELD + b"\xbe" * 100, True, frames.DEFAULT_FRAME),
}


@pytest.mark.parametrize("flood", FLOODS)
async def test_a_flood_closes_the_connection(offline, flood):
    served, connect = offline
    wire = connect()
    wire.feed(FLOODS[flood]())
    await wire.turns()
    assert wire.closed
    assert wire.goaway()[0] == ErrorCode.ENHANCE_YOUR_CALM
    assert not served.scopes


async def test_a_reset_and_a_ping_after_each_response_are_no_flood(offline):
    wire = offline[1]()
    wire.connection._control_budget = TokenBucket(0, 0)
    wire.connection._reset_budget = TokenBucket(0, 0)
    for id in IDS[:20]:
        wire.feed(request(id))
        await wire.turns()
        wire.feed(frames.rst_stream(id, ErrorCode.CANCEL) + PING)
    assert not wire.closed


async def test_a_client_that_asks_but_never_reads_is_dropped(offline, monkeypatch):
    monkeypatch.setattr(connection, "_MAX_UNREAD_BYTES", 100_000)
    wire = offline[1]()
    wire.connection.pause_writing()
    wire.feed(*(request(id, path="/header/10000") for id in IDS[:20]))
    await wire.turns()
    assert wire.aborted


@pytest.mark.parametrize("seed", range(4))
async def test_mutated_conversations_end_cleanly(offline, caplog, seed):
    rng = random.Random(seed)
    parts = [
        request(1), request(3, "POST", "/echo", False), frames.frame(frames.DATA, frames.PADDED, 3, b"\2body\0\0"),
        frames.frame(frames.DATA, frames.END_STREAM, 3, b"end"), request(5, path="/bytes/70000"), PING,
        frames.window_update(5, 100), frames.window_update(0, 100_000), frames.settings({frames.INITIAL_WINDOW_SIZE: 9}),
        frames.frame(frames.HEADERS, frames.HAS_PRIORITY, 7, bytes(5) + b"\x82\x87"),
        frames.frame(frames.CONTINUATION, frames.END_HEADERS, 7, b"\x84\xbe"), frames.rst_stream(5, 8),
        frames.frame(frames.PRIORITY, 0, 9, bytes(5)), frames.goaway(0, 0),
    ]  # fmt: skip
    outcomes = set()
    for _ in range(150):
        data = bytearray(b"".join(part * rng.choices((0, 1, 2), (1, 18, 1))[0] for part in parts))
        for _ in range(rng.randrange(4)):
            data[rng.randrange(len(data))] = rng.choice((0, 1, 0xFF, rng.randrange(256)))
        wire = offline[1]()
        while data and not wire.closed:
            size = rng.randint(1, 100)
            wire.feed(bytes(data[:size]))
            del data[:size]
            await asyncio.sleep(0)
        await wire.turns(3)
        outcomes.add((wire.goaway() or [None])[0])
        wire.abort()
        await asyncio.sleep(0)
        assert wire.connection.unsent == 0
    assert {None, ErrorCode.PROTOCOL_ERROR, ErrorCode.COMPRESSION_ERROR, ErrorCode.FRAME_SIZE_ERROR} <= outcomes
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


# --- the end


async def test_a_server_that_stops_sends_goaway_and_finishes_its_requests(served, raw):
    raw.writer.write(short_request(1))
    await eventually_async(lambda: served.scopes)
    served.server.stop()
    assert (await raw.next(GoAwayFrame)).last_stream_id == frames.MAX_WINDOW
    assert (await raw.next(GoAwayFrame)).last_stream_id == 1
    served.release.set()
    assert (await raw.next(DataFrame)).data == b"ok"


async def test_requests_in_transit_are_served_until_the_client_has_seen_goaway(served, raw):
    raw.writer.write(short_request(1))
    await eventually_async(lambda: served.scopes)
    served.connection.announce_shutdown()
    await raw.expect(GoAwayFrame)
    ping = await raw.expect(PingFrame)
    raw.writer.write(short_request(3) + frames.frame(frames.PING, frames.ACK, 0, ping.opaque_data))
    goaway = await raw.expect(GoAwayFrame)
    assert (goaway.last_stream_id, goaway.error_code) == (3, ErrorCode.NO_ERROR)
    raw.writer.write(short_request(5, 0) + frames.frame(frames.DATA, frames.END_STREAM, 5, b"late") + PING)
    assert isinstance(await raw.next(PingFrame, RstStreamFrame), PingFrame)
    served.release.set()
    assert {(await raw.next(DataFrame)).stream_id for _ in range(2)} == {1, 3}
    assert await raw.next(HeadersFrame, RstStreamFrame) is None
    assert len(served.scopes) == 2


async def test_goaway_chance_asks_the_client_to_reconnect_but_answers_it(pki):
    async with serving(pki, Http2Settings(goaway_chance=1)) as served, served.connect(RawPeer) as raw:
        raw.writer.write(request(1))
        assert (await raw.expect(GoAwayFrame)).error_code == ErrorCode.NO_ERROR
        assert (await raw.next(DataFrame)).data == b"ok"


async def test_an_idle_connection_is_asked_to_leave_and_a_stalled_one_is_dropped(offline):
    _, connect = offline
    silent = connect()
    waiting = connect()
    waiting.feed(short_request(1))
    stalled = connect(frames.settings({frames.INITIAL_WINDOW_SIZE: 0}))
    stalled.feed(request(1))
    await stalled.turns()

    async def states(now):
        overdue = [wire.connection.overdue(now, 32, 180) for wire in (silent, waiting, stalled)]
        await stalled.turns()
        return [wire.goaway() is not None for wire in (silent, waiting, stalled)], overdue

    assert await states(0) == ([False, False, False], [False, False, False])
    assert await states(32) == ([True, False, False], [False, False, False])
    assert await states(180) == ([True, False, True], [True, False, False])
    assert await states(212) == ([True, False, True], [True, False, True])
