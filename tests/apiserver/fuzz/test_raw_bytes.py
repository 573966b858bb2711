"""Invalid HTTP, TLS or WebSocket data and stalled clients end their own connection and affect nothing else."""

import asyncio
import contextlib
import random
import socket
import ssl

import httptools

from tests.apiserver.conftest import Api
from tests.apiserver.fuzz.wire import ANSWER_SECONDS, Connection, ResourceUsage, request
from tests.apiserver.harness import TOKEN, ApiServer
from tests.waiting import eventually, stretched

SEED, DAMAGED, AT_ONCE = 20260103, 500, 16
_PODS = b"/api/v1/namespaces/default/pods"
_AUTHORIZATION = b"Authorization: Bearer " + TOKEN.encode()
_START = (
    request(b"GET", _PODS + b"?limit=1"),
    request(b"POST", _PODS, b'{"metadata":{"name":"a"}}', (b"Content-Type", b"application/json")),
    request(b"GET", _PODS + b"/x/exec?command=sh&stdin=1", b"", (b"Connection", b"Upgrade"), (b"Upgrade", b"SPDY/3.1")),
    request(
        b"GET", _PODS + b"/x/portforward", b"", (b"Connection", b"Upgrade"), (b"Upgrade", b"websocket"),
        (b"Sec-WebSocket-Version", b"13"), (b"Sec-WebSocket-Key", b"AQIDBAUGBwgJCgsMDQ4PEC=="),
        (b"Sec-WebSocket-Protocol", b"v5.channel.k8s.io"),
    ),
    b"POST %b HTTP/1.1\r\nHost: x\r\n%b\r\n"
    b"Transfer-Encoding: chunked\r\n\r\n5\r\n{\"a\":\r\n2\r\n1}\r\n0\r\n\r\n" % (_PODS, _AUTHORIZATION),
)  # fmt: skip
_LINES = (
    b"Content-Length: 5", b"Content-Length: -1", b"Content-Length: 18446744073709551616",
    b"Content-Length: " + b"9" * 5000, b"Content-Length: 0x5",
    b"Transfer-Encoding: chunked", b"Transfer-Encoding: gzip, chunked", b"Transfer-Encoding: \x0bchunked", b": x", b"\x00: x", b"a b: c",
    b" folded", b"Host: y", b"Host:", b"Upgrade: h2c", b"Connection: Upgrade, HTTP2-Settings", b"HTTP2-Settings: x", b"x:" + b"y" * 70_000,
    b"Sec-WebSocket-Key: x", b"Sec-WebSocket-Protocol: " + b"," * 999,
    b"X-Stream-Protocol-Version: \xff", b"Connection: close, \x00", b"\xff\xff",
)  # fmt: skip
_CHUNKS = (
    b"zz\r\n",
    b"-1\r\n",
    b"FFFFFFFFFFFFFFFFF\r\nx",
    b"5;" + b"x" * 9000 + b"\r\nhello\r\n0\r\n\r\n",
    b"0\r\nTrailer: " + b"x" * 70_000,
)


def damaged(r: random.Random) -> bytes:
    """Corrupt a request: add a line, change bytes, truncate it, or append another request."""
    raw = r.choice(_START)
    for _ in range(r.randrange(1, 4)):
        kind = r.random()
        at = r.randrange(len(raw))
        if kind < 0.4:
            head, _, rest = raw.partition(b"\r\n")
            raw = head + b"\r\n" + r.choice(_LINES) + b"\r\n" + rest
        elif kind < 0.7:
            raw = raw[:at] + r.randbytes(r.randrange(1, 9)) + raw[at + r.randrange(5) :]
        elif kind < 0.8:
            raw = raw[: at + 1]
        elif kind < 0.9:
            raw += r.choice(_START) * r.randrange(1, 20)
        else:
            raw = raw.partition(b"\r\n\r\n")[0] + b"\r\nTransfer-Encoding: chunked\r\n\r\n" + r.choice(_CHUNKS)
    return raw


async def _alive(api: Api) -> None:
    response = await api.http.get("/readyz")
    assert response.status_code == 200


async def _connections_closed(server: ApiServer, before: ResourceUsage) -> None:
    """Check for leaks without blocking the event loop, which must close our ends of the connections."""
    await asyncio.to_thread(
        eventually, lambda: ResourceUsage.of(server).files <= before.files + 5, "the server closed the connections", 10
    )


class _Requests:
    """Counts the responses that some bytes call for: one for each whole request, and one for an invalid rest."""

    def __init__(self, raw: bytes) -> None:
        self.count = 0
        self.is_invalid = False
        try:
            httptools.HttpRequestParser(self).feed_data(raw)
        except httptools.HttpParserUpgrade:
            pass  # the rest belongs to the session
        except httptools.HttpParserError:
            self.count += 1
            self.is_invalid = True

    def on_message_complete(self) -> None:
        self.count += 1


async def _say(server: ApiServer, raw: bytes) -> bytes:
    """Send the bytes, and return all that the server sends until it closes the connection.

    It must answer each request or close. It may only wait for the rest of a truncated one, until we end our side.
    """
    connection = Connection(server)
    reader, writer = await connection.streams()
    requests = _Requests(raw)
    if requests.is_invalid:  # it may be truncated too, and a server need not judge a request before its end
        raw += b"\r\n" * 64
    heard = b""
    try:
        writer.write(raw)
        async with asyncio.timeout(ANSWER_SECONDS):
            with contextlib.suppress(ConnectionError, ssl.SSLError):
                while heard.count(b"HTTP/1.1 ") < requests.count and (data := await reader.read(65536)):
                    heard += data
                with contextlib.suppress(OSError, ValueError):  # the server has closed it already
                    if tcp := writer.get_extra_info("socket"):
                        tcp.shutdown(socket.SHUT_WR)
                while data := await reader.read(65536):
                    heard += data
    except TimeoutError:
        raise AssertionError(f"no response, and still open: {raw[:3000]!r}\n{heard[:2000]!r}") from None
    finally:
        await connection.close()
    return heard


async def test_corrupted_requests_are_answered_or_closed_without_a_server_error(api: Api, server: ApiServer) -> None:
    r = random.Random(SEED)
    left = iter([damaged(r) for _ in range(DAMAGED)])
    answered = 0

    async def client() -> None:
        nonlocal answered
        for raw in left:
            heard = await _say(server, raw)
            answered += heard.startswith(b"HTTP/1.1 ")
            for status in (b"500", b"502"):
                assert b"HTTP/1.1 %b " % status not in heard, f"seed {SEED}: {raw[:3000]!r}\n{heard[:2000]!r}"

    async with asyncio.TaskGroup() as clients:
        for _ in range(AT_ONCE):
            clients.create_task(client())
    assert answered > DAMAGED * 3 / 4
    await _alive(api)


async def test_non_tls_data_closes_the_connection(api: Api, server: ApiServer) -> None:
    r = random.Random(SEED)
    context = ssl.create_default_context(cafile=str(server.pki.ca))
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    greeter = context.wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    try:
        greeter.do_handshake()
    except ssl.SSLWantReadError:
        hello = outgoing.read()
    for i in range(120):
        at = r.randrange(1, len(hello))
        raw = r.choice(
            [
                r.randbytes(r.randrange(1, 2000)),
                hello[:at] + r.randbytes(4) + hello[at + 4 :],
                hello + r.randbytes(500),
                b"\x16\x03\x01\xff\xff" + r.randbytes(100),
                b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
                hello[:at],
            ]
        )
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(raw)
        if i % 2:
            writer.write_eof()
            async with asyncio.timeout(stretched(5)):
                try:
                    while await reader.read(65536):
                        pass
                except ConnectionError:
                    pass
        writer.transport.abort()
    await _alive(api)


async def test_garbage_after_an_upgrade_ends_the_session_only(api: Api, server: ApiServer) -> None:
    """The pod does not exist, so the response is 404; data sent for the session must not be parsed as the next request."""
    r = random.Random(SEED)
    for upgrade in _START[2:4] * 10:
        heard = await _say(
            server,
            upgrade + r.choice([r.randbytes(300), b"\x80\x03\x00\x01\x01\xff\xff\xff", b"\x88\x80\0\0\0\0", _START[0]]),
        )
        assert heard.count(b"HTTP/1.1 ") == 1, heard
        assert heard.startswith(b"HTTP/1.1 404 "), heard
    await _alive(api)


async def test_stalled_clients_do_not_block_other_clients(api: Api, server: ApiServer) -> None:
    """Connections stall before the handshake, in the headers, in the body, or with an unread response."""
    before = ResourceUsage.of(server)
    silent = [await asyncio.open_connection("127.0.0.1", server.port) for _ in range(50)]
    slow = [Connection(server) for _ in range(60)]
    try:
        for i, connection in enumerate(slow):
            _, writer = await connection.streams()
            whole = _START[i % 2]
            writer.write([whole[:20], whole[:-2], _START[0] * 50][i % 3])
        async with asyncio.timeout(stretched(10)):
            for _ in range(20):
                await _alive(api)
            await api.get("/api/v1/namespaces/default/configmaps")
        assert ResourceUsage.of(server).files >= before.files + 100, "they are still connected"
    finally:
        for _, writer in silent:
            writer.transport.abort()
        for connection in slow:
            await connection.close()
    await _connections_closed(server, before)


async def test_half_closed_connections_get_a_response_or_are_closed(api: Api, server: ApiServer) -> None:
    before = ResourceUsage.of(server)
    for _ in range(30):
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write_eof()  # before the TLS handshake
        async with asyncio.timeout(stretched(5)):
            assert await reader.read() == b""
        writer.close()
    for raw in (*_START, _START[0][:30], b""):
        connection = Connection(server)
        _, writer = await connection.streams()
        writer.write(raw)
        writer.close()  # sends TLS close_notify and reads no more
    await _connections_closed(server, before)
    await _alive(api)
