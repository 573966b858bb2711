"""Resource limits against hostile peers."""

import asyncio

import pytest

from minik8s.net.grpc import calls, server
from minik8s.net.http2 import connection, frames
from minik8s.net.http2.frames import ErrorCode
from minik8s.util.tokenbucket import TokenBucket
from tests.net.grpc.raw import PING, data, greeted, prefixed


@pytest.mark.parametrize(
    ("flood", "text"),
    [
        (frames.settings({}), "too many SETTINGS"),
        (frames.frame(frames.PRIORITY, 0, 1, bytes(5)), "too many PRIORITY frames"),
        (data(1, b""), "too many empty DATA frames"),
        (frames.frame(0x42, 0, 0), "too many frames of unknown type"),
        (frames.goaway(0, 0), "too many GOAWAY frames"),
    ],
)
async def test_control_frame_flood_closes_the_connection(flood: bytes, text: str) -> None:
    wire, caller, _ = await greeted()
    wire.feed(caller.head(1, "/t.T/Chat"))
    for _ in range(1000):
        wire.feed(flood)
    await wire.turns()
    assert wire.goaway() == (ErrorCode.ENHANCE_YOUR_CALM, text)


async def test_frequent_pings_are_allowed_only_between_responses() -> None:
    wire, caller, _ = await greeted()
    for id in range(1, 41, 2):
        wire.feed(PING, caller.call(id))
        await wire.answer(id)
    assert wire.goaway() is None
    wire.feed(*[PING] * 10)
    await wire.turns()
    assert wire.goaway() == (ErrorCode.ENHANCE_YOUR_CALM, "too_many_pings")


async def test_rapid_reset_closes_the_connection() -> None:
    wire, caller, methods = await greeted()
    wire.connection._reset_budget = TokenBucket(2000, 0)  # on a slow machine it refills as fast as we reset
    for id in range(1, 10_001, 2):
        wire.feed(caller.call(id, b"x", "/t.T/Wait") + frames.rst_stream(id, ErrorCode.CANCEL))
        if wire.closed:
            break
        await asyncio.sleep(0)
    await wire.turns()
    assert wire.goaway() == (ErrorCode.ENHANCE_YOUR_CALM, "too many resets")
    assert methods.running == methods.cancelled
    assert not wire.connection.server.tasks


async def test_streams_over_the_limit_get_refused_stream(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "_MAX_STREAMS", 3)
    wire, caller, methods = await greeted()
    for id in (1, 3, 5, 7):
        wire.feed(caller.call(id, b"x", "/t.T/Wait"))
    await wire.turns()
    assert wire.resets() == [(7, ErrorCode.REFUSED_STREAM)]
    methods.go.set()
    assert (await wire.answer(5))[0] == 0


async def test_the_server_stops_reading_from_a_client_that_does_not_read_responses(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(connection, "_SOCKET_HIGH", 100_000)
    wire, caller, _ = await greeted()
    wire.feed(frames.settings({frames.INITIAL_WINDOW_SIZE: frames.MAX_WINDOW}))
    wire.feed(frames.window_update(0, frames.MAX_WINDOW - frames.DEFAULT_WINDOW))
    await wire.turns()
    wire.stuck = True
    wire.feed(caller.head(1, "/t.T/Count"), data(1, prefixed(b"100000 10000"), end=True))
    await wire.turns(2000)
    assert not wire.reading
    assert len(wire.sent) + wire.connection.unsent < 2 << 20, "a gigabyte was asked for"
    wire.stuck = False
    wire.collect()
    wire.connection.resume_writing()
    assert wire.reading


async def test_unread_responses_block_new_calls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "_MAX_UNSENT", 1 << 20)
    wire, caller, _ = await greeted()
    wire.feed(frames.settings({frames.INITIAL_WINDOW_SIZE: 0}))
    for id in range(1, 40, 2):
        wire.feed(caller.call(id, b"100000", "/t.T/Times"))
        await wire.turns()
    assert wire.connection.unsent < (1 << 20) + 200_000
    assert {code for _, code in wire.resets()} == {ErrorCode.REFUSED_STREAM}


async def test_incomplete_requests_have_a_memory_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calls, "_MAX_HELD", 100_000)
    wire, caller, _ = await greeted()
    for id in range(1, 40, 2):
        wire.feed(caller.head(id), data(id, b"\0\0\x0f\0\0" + bytes(16_000)))
    await wire.turns()
    assert wire.connection.server.held <= 100_000
    assert {code for _, code in wire.resets()} == {ErrorCode.ENHANCE_YOUR_CALM}
