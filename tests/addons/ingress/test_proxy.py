"""What the proxy forwards and rejects between clients and backends."""

import asyncio
import contextlib

import pytest

from minik8s.addons.ingress import downstream
from minik8s.addons.ingress.actions import DirectResponse, RouteAction
from minik8s.addons.ingress.downstream import ClientProtocol
from tests.addons.ingress.proxying import Endpoint, Proxy, answer, endpoint, request_of, response
from tests.ports import free_port
from tests.waiting import eventually_async

HEAD = b"Host: shop.example\r\n"


def page(line: str, headers: dict[str, str], body: bytes) -> bytes:
    return answer(body or line.split()[1].encode())


async def test_requests_and_responses_are_proxied_over_keep_alive_connections() -> None:
    web = Endpoint(page)
    async with endpoint(web) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        for url in (b"/a", b"/b?c=d"):
            writer.write(b"GET %b HTTP/1.1\r\n%b\r\n" % (url, HEAD))
            assert await response(reader) == (200, url)
        writer.write(b"POST /p HTTP/1.1\r\n%bContent-Length: 4\r\n\r\ndata" % HEAD)
        assert await response(reader) == (200, b"data")
        writer.write(b"HEAD /h HTTP/1.1\r\n%b\r\n" % HEAD)
        assert b"200 OK" in await reader.readuntil(b"\r\n\r\n")
        writer.write(b"GET /last HTTP/1.1\r\n%b\r\n" % HEAD)
        assert await response(reader) == (200, b"/last")
    assert web.connections == 2, "what cannot be repeated has a connection of its own"


async def test_client_supplied_forwarding_headers_are_replaced() -> None:
    web = Endpoint(page)
    lies = {
        "X_Forwarded_For": "1.2.3.4",
        "X_Real_IP": "1.2.3.4",
        "Forwarded": "for=1.2.3.4",
        "X_Forwarded_Proto": "https",
        # Rack and Django's neighbours take these for TLS, Spring writes the next into its links, Symfony and IIS go by the last.
        "X_Forwarded_Scheme": "1.2.3.4",
        "X_Forwarded_Ssl": "1.2.3.4",
        "X_Forwarded_Prefix": "//1.2.3.4",
        "X_Original_URL": "/1.2.3.4",
    }
    raw = (
        b"GET / HTTP/1.1\r\n"
        + HEAD
        + b"X_Forwarded_For: 1.2.3.4\r\nConnection: close, x-secret\r\nX-Secret: 1\r\nX-Other: 2\r\n\r\n"
    )
    async with endpoint(web) as address, Proxy(address) as proxy:
        await proxy.get(**lies)
        await proxy.ask(raw)
    for _, headers, _ in web.seen:
        assert "1.2.3.4" not in str(headers)
        assert headers["x-forwarded-for"] == headers["x-real-ip"] == "127.0.0.1"
        assert (headers["x-forwarded-proto"], headers["x-forwarded-port"]) == ("http", "80")
        assert headers["host"] == headers["x-forwarded-host"] == "shop.example"
    assert "x-secret" not in web.seen[1][1]
    assert web.seen[1][1]["x-other"] == "2"


async def test_bodies_stream_both_ways_at_once() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        while size := int(await reader.readline(), 16):
            piece = await reader.readexactly(size + 2)
            writer.write(b"%x\r\n%b" % (size, piece))
        writer.write(b"0\r\n\r\n")

    async with endpoint(echo) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        writer.write(b"POST / HTTP/1.1\r\n%bTransfer-Encoding: chunked\r\n\r\n" % HEAD)
        assert b"Transfer-Encoding: chunked" in await reader.readuntil(b"\r\n\r\n")
        for word in (b"one", b"two"):
            writer.write(b"3\r\n%b\r\n" % word)
            assert await reader.readexactly(8) == b"3\r\n%b\r\n" % word, "before the request is over"
        writer.write(b"0\r\n\r\n")
        assert await reader.read(-1) == b"0\r\n\r\n"


async def test_slow_client_applies_backpressure_to_the_backend() -> None:
    sent = 0

    async def pour(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal sent
        await request_of(reader)
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % (1 << 28))
        while sent < 1 << 28:
            writer.write(bytes(1 << 16))
            await writer.drain()
            sent += 1 << 16

    async with endpoint(pour) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\n%b\r\n" % HEAD)
        await reader.readuntil(b"\r\n\r\n")
        last = -1
        while sent != last:
            last = sent
            await asyncio.sleep(0.2)
        assert sent < 1 << 27, "most of it waits where it is"
        for _ in range(1 << 6):
            await reader.readexactly(1 << 20)
        assert sent > last


async def test_websockets_are_proxied() -> None:
    async def chat(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _, headers, _ = await request_of(reader)
        assert (headers["upgrade"], headers["sec-websocket-key"]) == ("websocket", "k")
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\nhello")
        while data := await reader.read(100):
            writer.write(data.upper())

    ask = b"GET / HTTP/1.1\r\n%bUpgrade: websocket\r\nConnection: keep-alive, Upgrade\r\nSec-WebSocket-Key: k\r\n\r\nearly"
    async with endpoint(chat) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        writer.write(ask % HEAD)
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 101 ")
        assert await reader.readexactly(10) == b"helloEARLY"
        writer.write(b"later")
        assert await reader.readexactly(5) == b"LATER"


async def test_an_upgrade_to_http2_is_not_forwarded() -> None:
    web = Endpoint(page)
    async with endpoint(web) as address, Proxy(address) as proxy:
        said = await proxy.ask(
            b"GET / HTTP/1.1\r\n%bUpgrade: h2c\r\nConnection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: x\r\n\r\nGET /admin"
            % HEAD
        )
    assert said.startswith(b"HTTP/1.1 200 ")
    assert [line for line, *_ in web.seen] == ["GET / HTTP/1.1"]
    assert not {"upgrade", "http2-settings", "connection"} & set(web.seen[0][1])


SMUGGLED = b"GET /smuggled HTTP/1.1\r\nHost: shop.example\r\n\r\n"


@pytest.mark.parametrize(
    "framed", [b"Content-Length: 5\r\n\r\nhello", b"Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"]
)
async def test_request_body_is_forwarded_despite_an_unsupported_upgrade(framed: bytes) -> None:
    """Java's client always offers HTTP/2. A backend would read an announced but missing body from the next client's
    request.
    """
    web = Endpoint(page)
    upgrade = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n"
    async with endpoint(web) as address, Proxy(address) as proxy:
        for size, times in ((1000, 2), (1, 1)):  # the second of two goes unanswered
            async with proxy.client() as (reader, writer):
                whole = (b"POST / HTTP/1.1\r\n" + HEAD + upgrade + framed) * times
                for start in range(0, len(whole), size):
                    writer.write(whole[start : start + size])
                    await writer.drain()
                    await asyncio.sleep(0)
                assert (await reader.read(-1)).endswith(b"\r\n\r\nhello")
    assert [body for _, _, body in web.seen] == [b"hello"] * 2


@pytest.mark.parametrize(
    "request_",
    [
        b"POST / HTTP/1.1\r\n%bContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" % HEAD,
        b"POST / HTTP/1.1\r\n%bContent-Length: 0\r\nContent-Length: 48\r\n\r\n" % HEAD,
        b"POST / HTTP/1.1\r\n%bTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n" % HEAD,
        b"POST / HTTP/1.1\r\n%bTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n" % HEAD,
        b"POST / HTTP/1.1\r\n%bTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n" % HEAD,
        b"POST / HTTP/1.0\r\n%bTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" % HEAD,
        b"GET / HTTP/1.1\r\n%bHost: other.example\r\n\r\n" % HEAD,
        b"GET / HTTP/1.1\r\n%bX: a\r\n folded\r\n\r\n" % HEAD,
        b"GET / HTTP/1.1\r\n%bX: a\nY: b\r\n\r\n" % HEAD,
        b"GET / HTTP/1.1\r\n%bX: a\0b\r\n\r\n" % HEAD,
        b"GET / HTTP/1.1\r\nHost: shop.example/..\r\n\r\n",
        b"GET / HTTP/1.1\r\n\r\n",
        b"CONNECT 10.0.0.1:22 HTTP/1.1\r\n%b\r\n" % HEAD,
        b"GET /../admin HTTP/1.1\r\n%b\r\n" % HEAD,
        b"GET / HTTP/1.1\r\n%bX: %b\r\n\r\n" % (HEAD, b"x" * 70_000),
    ],
    ids=lambda request: request[request.find(b"\r\n") + 2 :][-40:].decode("latin-1").strip()[:30],
)
async def test_ambiguously_framed_request_never_reaches_a_backend(request_: bytes) -> None:
    web = Endpoint(page)
    async with endpoint(web) as address, Proxy(address) as proxy:
        said = await proxy.ask(request_ + SMUGGLED)
    assert said.split()[1] in (b"400", b"405", b"431", b"501")
    assert said.count(b"HTTP/1.1 ") == 1
    assert web.seen == []


async def test_pipelined_responses_are_sent_in_request_order() -> None:
    async with endpoint(Endpoint(page)) as address, Proxy(address) as proxy:
        many = b"".join(b"GET /%d HTTP/1.1\r\n%b\r\n" % (number, HEAD) for number in range(50))
        nowhere = b"GET / HTTP/1.1\r\nHost: other.example\r\n\r\n" * 1200
        async with proxy.client() as (reader, writer):
            writer.write(many + nowhere)
            assert [(await response(reader))[1] for _ in range(50)] == [b"/%d" % number for number in range(50)]
            assert {(await response(reader))[0] for _ in range(1200)} == {404}


@pytest.mark.parametrize(
    "said",
    [
        b"SSH-2.0-OpenSSH\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
        b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nX: " + b"x" * 200_000,
    ],
    ids=["no HTTP", "two lengths", "an upgrade nobody asked for", "an endless head"],
)
async def test_malformed_backend_response_gives_502(said: bytes) -> None:
    async with endpoint(Endpoint(lambda *_: said)) as address, Proxy(address) as proxy:
        assert (await proxy.get()).startswith(b"HTTP/1.1 502 ")


async def test_extra_backend_response_is_discarded() -> None:
    """Otherwise the next client would receive a response planted by a hostile backend."""
    web = Endpoint(lambda line, *_: answer(line.split()[1].encode()) + answer(b"for the next one"))
    async with endpoint(web) as address, Proxy(address) as proxy:
        for url in ("/1", "/2", "/3"):
            said = await proxy.get(url)
            assert said.endswith(f"\r\n\r\n{url}".encode())
            assert b"next one" not in said


async def test_truncated_response_does_not_look_complete() -> None:
    async def cut(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_of(reader)
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")

    async with endpoint(cut) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\n%b\r\n" % HEAD)
        said = b""
        with contextlib.suppress(ConnectionError):
            while piece := await reader.read(100):
                said += piece
        assert not said.endswith(b"0\r\n\r\n")


async def test_response_without_a_length_ends_when_the_backend_closes() -> None:
    async def old(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_of(reader)
        writer.write(b"HTTP/1.0 200 OK\r\nServer: old\r\n\r\nhello")

    async with endpoint(old) as address, Proxy(address) as proxy:
        assert (await proxy.get()).endswith(b"\r\n\r\n5\r\nhello\r\n0\r\n\r\n")
        assert (await proxy.ask(b"GET / HTTP/1.0\r\n%b\r\n" % HEAD)).endswith(b"\r\n\r\nhello")


async def test_request_is_retried_when_an_endpoint_is_gone() -> None:
    """Covers refused connections, closed keep-alive connections, and a backend that dies after reading the request."""

    async def dies(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_of(reader)

    gone = ("127.0.0.1", free_port())
    async with endpoint(Endpoint(page)) as well, endpoint(dies) as dying, Proxy(gone, well, dying) as proxy:
        for number in range(12):
            assert b" 200 OK" in await proxy.get(f"/{number}")
        posted = b"POST / HTTP/1.1\r\n%bContent-Length: 1\r\nConnection: close\r\n\r\nx" % HEAD
        proxy.backend.endpoints = gone, well
        for _ in range(4):
            assert b" 200 OK" in await proxy.ask(posted), "nothing was sent where nobody listens"
        proxy.backend.endpoints = (dying,)
        assert b" 502 " in await proxy.ask(posted), "it may have been done: it is not for us to do it twice"
        proxy.backend.endpoints = ()
        assert b" 503 " in await proxy.get()


async def test_a_request_waits_a_moment_for_endpoints_that_are_being_replaced() -> None:
    gone = ("127.0.0.1", free_port())
    async with endpoint(Endpoint(page)) as new, Proxy(gone) as proxy:
        asking = asyncio.create_task(proxy.get())
        await eventually_async(lambda: proxy.front.pool.failing)
        proxy.backend.endpoints = (new,)
        assert b" 200 OK" in await asking


async def test_a_connection_that_the_endpoint_closed_meanwhile_is_not_used() -> None:
    async def once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_of(reader)
        writer.write(answer(b"once"))  # and closes, without having said so

    async with endpoint(once) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        for _ in range(20):
            writer.write(b"GET / HTTP/1.1\r\n%b\r\n" % HEAD)
            assert await response(reader) == (200, b"once")


async def test_route_timeout_overrides_the_default_backend_timeout() -> None:
    async def silent(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await request_of(reader)
        await reader.read(-1)

    async with endpoint(silent) as address, Proxy(address) as proxy:
        nowhere = DirectResponse(404, "")
        proxy.find = lambda method, host, url, head: RouteAction(proxy.backend, nowhere, host, url, timeout=0.05)
        assert b" 504 " in await proxy.get()


async def test_expect_header_gets_100_continue() -> None:
    async with endpoint(Endpoint(page)) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        writer.write(b"PUT / HTTP/1.1\r\n%bContent-Length: 4\r\nExpect: 100-continue\r\n\r\n" % HEAD)
        assert await response(reader) == (100, b"")
        writer.write(b"body")
        assert await response(reader) == (200, b"body")


class Wire(asyncio.Transport):
    """A fake client transport, so that the test controls when data arrives."""

    def __init__(self) -> None:
        super().__init__({"peername": ("192.0.2.1", 1)})
        self.written, self.reading = b"", True

    def write(self, data: bytes) -> None:  # type: ignore[override]
        self.written += data

    def pause_reading(self) -> None:
        self.reading = False

    def resume_reading(self) -> None:
        self.reading = True


async def test_large_body_of_a_rejected_request_does_not_block_the_next_request() -> None:
    async with Proxy() as proxy:
        client, wire = ClientProtocol(proxy.front, proxy.find, "http", 80), Wire()
        client.connection_made(wire)
        client.data_received(b"POST / HTTP/1.1\r\n%bContent-Length: 100000\r\n\r\n%b" % (HEAD, bytes(100_000)))
        assert wire.written.startswith(b"HTTP/1.1 503 ")
        assert wire.reading
        client.data_received(b"GET / HTTP/1.1\r\nHost: other.example\r\n\r\n")
        assert b"HTTP/1.1 404 " in wire.written
        client.connection_lost(None)


async def test_pipelined_requests_are_parsed_only_as_needed() -> None:
    """A parsed request takes twenty times the memory of its bytes, for as long as the backend takes over the first."""
    async with Proxy(("127.0.0.1", 1)) as proxy:
        client, wire = ClientProtocol(proxy.front, proxy.find, "http", 80), Wire()
        client.connection_made(wire)
        client.data_received(b"GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n" * 6000)
        assert not wire.reading
        assert len(client._queue) < 300
        client.connection_lost(None)


async def test_connections_with_unfinished_heads_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    """One pod could open enough connections to use gigabytes. Clients waiting for a response are kept."""
    monkeypatch.setattr(downstream, "_MAX_IDLE_CLIENTS", 2)
    asked, answered = asyncio.Event(), asyncio.Event()

    async def slow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        asked.set()
        await answered.wait()
        writer.write(answer(b"late"))
        await reader.read(1)

    async with endpoint(slow) as address, Proxy(address) as proxy, contextlib.AsyncExitStack() as open_ones:
        waiting, writer = await open_ones.enter_async_context(proxy.client())
        writer.write(b"GET / HTTP/1.1\r\n%b\r\n" % HEAD)
        await asked.wait()
        readers = []
        for _ in range(5):
            reader, writer = await open_ones.enter_async_context(proxy.client())
            writer.write(b"GET / HTTP/1.1\r\nX: ")
            readers.append(asyncio.create_task(reader.read()))
        await eventually_async(lambda: sum(reader.done() for reader in readers) >= 3)
        answered.set()
        assert await response(waiting) == (200, b"late")


async def test_client_receives_the_error_response_while_still_sending() -> None:
    async with Proxy() as proxy, proxy.client() as (reader, writer):
        writer.write(b"POST / HTTP/1.1\r\n%bContent-Length: 10000000\r\n\r\n" % HEAD)
        writer.write(bytes(1 << 20))
        assert (await response(reader))[0] == 503
        with contextlib.suppress(ConnectionError):
            assert await reader.read(-1) == b""
