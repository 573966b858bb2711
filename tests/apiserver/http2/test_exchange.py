"""Requests and responses over HTTP/2, against the h2 library."""

import asyncio
import os

import pytest
from hyperframe.frame import RstStreamFrame

from minik8s.apiserver.encoding.pieces import PIECE_BYTES
from minik8s.net.http2 import frames
from minik8s.net.http2.frames import ErrorCode
from tests.apiserver.http2.peer import request_fields
from tests.waiting import eventually_async


async def test_the_application_sees_a_request_as_http_1_1_would_send_it(served, peer):
    answer = await peer.call("POST", "/a%20b?x=%2F", ("cookie", "a=1"), ("host", "test"), ("cookie", "b=2"), body=b"x")
    assert (answer.headers[":status"], answer.body) == ("200", b"ok")
    assert answer.headers["date"].endswith(" GMT")
    (scope,) = served.scopes
    assert (scope["method"], scope["path"], scope["raw_path"]) == ("POST", "/a b", b"/a%20b")
    assert (scope["query_string"], scope["client"][0]) == (b"x=%2F", "127.0.0.1")
    assert sorted(scope["headers"]) == [
        (b"cookie", b"a=1; b=2"),
        (b"host", b"test"),
        (b"transfer-encoding", b"chunked"),
    ]


async def test_bodies_larger_than_the_windows_arrive_whole(peer):
    body = os.urandom(1_000_000)
    assert (await peer.call("PUT", "/echo", ("content-length", "1000000"), body=body)).body == body
    assert (await peer.call("GET", "/pieces/1000")).body == b"[%b]" % b",".join([b"x" * 999] * 1000)
    assert (await peer.call("GET", "/pieces/1")).body == b"[%b]" % (b"x" * 999)


async def test_head_and_204_have_no_body_and_long_headers_are_continued(peer):
    answer = await peer.call("HEAD", "/bytes/10")
    assert (answer.headers["content-length"], answer.body) == ("10", b"")
    answer = await peer.call("GET", "/header/40000", *[(f"x-{n}", "z" * 2000) for n in range(50)])
    assert (answer.headers["x-long"], answer.body, answer.ended) == ("y" * 40_000, b"", True)
    assert "connection" not in answer.headers


async def test_100_continue_is_sent_when_the_body_is_read(peer):
    answer = peer.open("POST", "/echo", ("expect", "100-continue"), end=False)
    await peer.until(lambda: answer.continued)
    peer.h2.send_data(answer.id, b"body", pad_length=10)
    peer.h2.send_headers(answer.id, [("trailer", "ignored")], end_stream=True)
    await peer.until(lambda: answer.ended)
    assert answer.body == b"body"


async def test_an_unread_request_body_stops_at_the_window(served, peer):
    answer = peer.open("POST", "/wait", end=False)
    await peer.round_trip()
    while size := min(peer.h2.local_flow_control_window(answer.id), frames.DEFAULT_FRAME):
        peer.h2.send_data(answer.id, bytes(size))
    await peer.round_trip()
    assert peer.h2.local_flow_control_window(answer.id) == 0
    served.release.set()
    await peer.until(lambda: answer.reset is not None)
    assert (answer.body, answer.reset) == (b"ok", ErrorCode.NO_ERROR)


async def test_the_body_of_an_answered_request_is_not_kept(served, peer):
    answer = peer.open("POST", "/bytes/70000", end=False, reading=False)
    peer.h2.send_data(answer.id, b"before")
    await peer.until(lambda: answer.body)
    peer.h2.send_data(answer.id, b"after")
    await peer.round_trip()
    assert not served.connection.streams[answer.id]._body


@pytest.mark.parametrize("path", ["/bytes/5000001", "/pieces/5000"])
async def test_an_unread_response_holds_up_no_other_and_buffers_little(served, peer, path):
    stalled = peer.open("GET", path, reading=False)
    await peer.until(lambda: len(stalled.body) == frames.DEFAULT_WINDOW)
    assert (await peer.call("GET", "/")).body == b"ok"
    assert served.connection.unsent <= 2 * PIECE_BYTES
    peer.resume(stalled)
    await peer.until(lambda: stalled.ended)
    assert len(stalled.body) == 5_000_001


async def test_small_window_updates_are_answered_together_and_none_is_left_unused(peer):
    answer = peer.open("GET", "/bytes/5000000", reading=False)
    await peer.until(lambda: len(answer.body) == frames.DEFAULT_WINDOW)
    before = answer.data_frames
    for _ in range(20):
        peer.h2.increment_flow_control_window(100, answer.id)
    await peer.until(lambda: len(answer.body) == frames.DEFAULT_WINDOW + 2000)
    assert answer.data_frames == before + 1


async def test_the_end_of_a_stream_waits_for_a_slow_reader_without_a_timeout(served, peer):
    log = peer.open("GET", "/log", reading=False)
    await peer.until(lambda: log.body)
    assert not any(served.connection.overdue(now, 32, 180) for now in (0, 3600))
    peer.resume(log)
    await peer.until(lambda: log.ended)
    assert log.body == bytes(100_000)


@pytest.mark.parametrize("ending", ["reset", "disconnect"])
async def test_a_reset_or_a_disconnect_ends_the_handlers_that_wait_for_the_client(served, peer, ending):
    reader = peer.open("POST", "/echo", end=False)
    writer = peer.open("GET", "/bytes/5000000", reading=False)
    await peer.until(lambda: writer.body)
    lost = asyncio.Event()
    served.scopes[0]["connection"].on_lost(lost.set)
    if ending == "reset":
        peer.h2.reset_stream(reader.id)
        peer.h2.reset_stream(writer.id)
        assert (await peer.call("GET", "/")).body == b"ok"
    else:
        peer.writer.transport.abort()
    await eventually_async(lambda: lost.is_set() and not served.server.server_state.tasks)


async def test_a_failing_application_resets_only_its_stream(peer, caplog):
    answer = await peer.call("GET", "/broken")
    assert (answer.ended, answer.reset) == (False, ErrorCode.INTERNAL_ERROR)
    assert "ZeroDivisionError" in caplog.text
    assert (await peer.call("GET", "/")).body == b"ok"


async def test_a_method_or_target_that_http_1_1_refuses_is_a_bad_request(served, peer):
    for method, path in [("BREW", "/"), ("GET /x", "/"), ("get", "/"), ("GET", "x"), ("GET", "/a b")]:
        assert (await peer.call(method, path)).headers[":status"] == "400", (method, path)
    assert not served.scopes
    assert (await peer.call("OPTIONS", "*")).headers[":status"] == "200"


async def test_a_malformed_request_is_reset_and_never_reaches_the_application(served, raw):
    valid = request_fields("GET", "/")
    forbidden = [
        ("x", "a\r\nimpersonate-user: admin"), ("x", "\0"), ("x: y", ""), ("X", "y"), ("", "y"), (":path", "/"),
        (":status", "200"), ("connection", "upgrade"), ("transfer-encoding", "chunked"), ("te", "gzip"),
        ("content-length", "-1"), ("content-length", "1"),
    ]  # fmt: skip
    requests = [[*valid, field] for field in forbidden]
    requests += [valid[1:], valid[:3], [("x", "y"), *valid], [*valid, *[("content-length", "0")] * 2]]
    for index, fields in enumerate(requests * 2):  # the second time, they come from the dynamic table
        raw.request(2 * index + 1, fields)
        reset = await raw.expect(RstStreamFrame)
        assert (reset.stream_id, reset.error_code) == (2 * index + 1, ErrorCode.PROTOCOL_ERROR), fields
    assert not served.scopes


@pytest.mark.parametrize("body", [b"x", b"xyz"])
async def test_a_body_must_match_its_content_length(raw, body):
    raw.request(1, request_fields("POST", "/echo", ("content-length", "2")), end=False)
    raw.writer.write(frames.frame(frames.DATA, frames.END_STREAM, 1, body))
    assert (await raw.expect(RstStreamFrame)).error_code == ErrorCode.PROTOCOL_ERROR
