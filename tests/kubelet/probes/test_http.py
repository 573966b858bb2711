import pytest

from minik8s.kubelet.probes.handlers import HandlerError, http_get
from minik8s.kubelet.probes.http import MAX_BODY, get
from minik8s.net.httpstream import HttpError
from tests.kubelet.probes.servers import answering, plain


async def test_get_returns_status_and_body() -> None:
    async with answering(plain(200, b"fine")) as (url, asked):
        answer = await get(f"{url}/healthz?x=1", {"Host": "h", "User-Agent": "kube-probe/1.37"}, 5)
    assert (answer.status, answer.body) == (200, "fine")
    assert asked[0].startswith(b"GET /healthz?x=1 HTTP/1.1\r\nHost: h\r\nUser-Agent: kube-probe/1.37\r\n")


async def test_header_value_is_sent_as_utf8_and_cannot_add_a_line() -> None:
    async with answering(plain(200)) as (url, asked):
        await get(url, {"X-Name": "Zoë ☃"}, 30)
        with pytest.raises(HttpError, match="must be one line"):
            await get(url, {"X-Name": "a\r\nX-Other: b"}, 30)
    assert len(asked) == 1
    assert "X-Name: Zoë ☃\r\n".encode() in asked[0]


async def test_body_without_content_length_is_read_up_to_the_limit() -> None:
    async with answering(b"HTTP/1.1 200 OK\r\n\r\n" + b"x" * 50_000) as (url, _):
        assert len((await get(url, {}, 5)).body) == MAX_BODY


async def test_redirects_are_followed_on_the_same_host_only() -> None:
    async with answering(plain(302, Location="/there"), plain(204)) as (url, asked):
        assert (await get(url, {}, 5)).status == 204
        assert b"GET /there " in asked[1]
    async with answering(plain(302, Location="http://elsewhere.example/")) as (url, asked):
        assert (await get(url, {}, 5)).status == 302
        assert len(asked) == 1


async def test_a_path_is_escaped_and_a_query_is_not() -> None:
    async with answering(plain(302, Location="/a%2Fb"), plain(200)) as (url, asked):
        await get(f"{url}/é b?é", {}, 30)
    assert [request.split()[1].decode() for request in asked] == ["/%C3%A9%20b?é", "/a%2Fb"]


@pytest.mark.parametrize("location", ["http://127.0.0.1:port/", "http://[", "ftp://127.0.0.1/"])
async def test_a_redirect_to_a_bad_url_is_an_error(location: str) -> None:
    async with answering(plain(302, Location=location)) as (url, _):
        with pytest.raises(HttpError, match=r"invalid URL|unsupported protocol"):
            await get(url, {}, 30)


async def test_a_probe_with_a_truncated_body_has_no_result() -> None:
    async with answering(plain(200, b"fine")[:-1]) as (url, _):
        with pytest.raises(HandlerError, match="unexpected EOF"):
            await http_get({"port": url.rpartition(":")[2]}, {"name": "web"}, "127.0.0.1", 30)


async def test_redirect_loop_stops_after_ten_redirects() -> None:
    async with answering(*[plain(302, Location="/")] * 20) as (url, _):
        with pytest.raises(HttpError, match="stopped after 10 redirects"):
            await get(url, {}, 5)


async def test_refused_connection_raises_a_connect_error() -> None:
    async with answering() as (url, _):
        pass
    with pytest.raises(HttpError, match="connect"):
        await get(url, {}, 5)


async def test_silent_server_times_out() -> None:
    async with answering(hang=True) as (url, _):
        with pytest.raises(HttpError, match="context deadline exceeded"):
            await get(url, {}, 0.05)


@pytest.mark.parametrize("nonsense", [b"", b"SSH-2.0-OpenSSH\r\n\r\n", b"HTTP/1.1 abc\r\n\r\n", b"x" * 100_000])
async def test_malformed_response_raises_http_error(nonsense: bytes) -> None:
    async with answering(nonsense) as (url, _):
        with pytest.raises(HttpError):
            await get(url, {}, 5)


@pytest.mark.parametrize("final", [200, 503])
async def test_interim_responses_are_skipped(final: int) -> None:
    interim = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.1 199 X\r\n\r\n"
    async with answering(interim + plain(final, b"body")) as (url, _):
        answer = await get(url, {}, 30)
    assert (answer.status, answer.body, "link" in answer.headers) == (final, "body", False)


@pytest.mark.parametrize(("count", "error"), [(1, "EOF"), (200, "too many 1xx")])
async def test_interim_responses_alone_are_an_error(count: int, error: str) -> None:
    async with answering(b"HTTP/1.1 102 Processing\r\n\r\n" * count) as (url, _):
        with pytest.raises(HttpError, match=error):
            await get(url, {}, 30)


@pytest.mark.parametrize(
    ("sent", "status", "body"),
    [
        (b"HTTP/1.1 101 Switching Protocols\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", 101, ""),
        (b"HTTP/1.0 200 OK\nServer: nc\n\nok", 200, "ok"),
        (b"HTTP/1.1  200\r\nX: a\r\n folded\r\nContent-Length : 1\r\nX y: z\r\n\r\nok", 200, "ok"),
        (b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nok", 200, "ok"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nfi\r\n2;x\r\nne\r\n0\r\n\r\n", 200, "fine"),
    ],
)
async def test_responses_are_framed_as_go_frames_them(sent: bytes, status: int, body: str) -> None:
    async with answering(sent) as (url, _):
        answer = await get(url, {}, 30)
    assert (answer.status, answer.body) == (status, body)
