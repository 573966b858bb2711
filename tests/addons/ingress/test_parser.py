"""Odd messages. nginx 1.22 passes those that must pass here; the others are malformed or ambiguously framed."""

import asyncio

import pytest

from tests.addons.ingress.proxying import Endpoint, Proxy, answer, endpoint, request_of

HOST = b"Host: shop.example\r\n"
POST = b"POST / HTTP/1.1\r\n" + HOST
CHUNKS = b"Transfer-Encoding: chunked\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\n"
HI = b"Content-Length: 2\r\n\r\nhi"
#: Each has the body ``hi``.
REQUESTS = [
    "POST /é?q=café HTTP/1.1\r\n".encode() + HOST + HI,
    b'POST /{a}|"b"?\xff<>^`% HTTP/1.1\r\n' + HOST + HI,
    b"LIST / HTTP/1.1\r\n" + HOST + HI,
    b"VERSION-CONTROL / HTTP/1.1\r\n" + HOST + HI,
    b"\r\nBAN  /  HTTP/1.1 \r\n" + HOST + HI,
    (POST + HI).replace(b"\r", b""),
    POST + b"Content-Length:002  \r\n\r\nhi",
    POST + b"X: \x01\x7f\xff\r\nEmpty:\r\nBare\r\nOdd[0]: a\r\n" + HI,
    POST + CHUNKS + b"1 ;a=b\r\nh\r\n001\r\ni\r\n0\r\nSum: 1\r\n\r\n",
]
RESPONSES = [
    b"HTTP/1.1 200 OK\n\nhi",
    b"HTTP/1.1 200 OK\r\n\nhi",
    b"HTTP/1.1 200\r\n" + HI,
    b"HTTP/2.0  200 \xe9\r\n" + HI,
    OK + b"Content-Length: 2  \r\n\r\nhi\n",
    OK + b"Content-Length: 2\r\n" + HI,
    OK + b"Transfer-Encoding: identity\r\n\r\nhi",
    OK + b"X: \x01\x7f\xff\r\nBare\r\nOdd[0]: a\r\n" + HI,
    OK + CHUNKS + b"2 \nhi\n0\n\n",
]
BAD_FRAMING = [
    b"Content-Length: 3\r\n" + HI,
    b"Content-Length: 2, 2\r\n\r\nhi",
    b"Content-Length: +2\r\n\r\nhi",
    b"Content-Length: %b\r\n\r\nhi" % (b"9" * 5000),
    b"Content-Length\x0b: 2\r\n\r\nhi",
    b"X: a\r" + HI,
    b"X: a\r\n\t" + HI,
    b"Transfer-Encoding: chunked\r\n" + CHUNKS + b"0\r\n\r\n",
]


async def test_odd_requests_are_forwarded() -> None:
    web = Endpoint(lambda *_: answer())
    async with endpoint(web) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        for request in REQUESTS:
            writer.write(request)
            status, headers, _ = await request_of(reader)
            assert status == "HTTP/1.1 200 OK", request
            assert {"server", "date"} <= headers.keys()
            line, _, body = web.seen.pop()
            assert (line.encode("latin-1"), body) == (b" ".join(request.split()[:3]), b"hi")


async def test_odd_responses_are_forwarded_also_if_they_do_not_wait_for_the_request() -> None:
    responses = iter(RESPONSES)

    async def netcat(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(next(responses))
        await request_of(reader)

    async with endpoint(netcat) as address, Proxy(address) as proxy, proxy.client() as (reader, writer):
        for response in RESPONSES:
            writer.write(POST + HI)
            status, _, body = await request_of(reader)
            assert (status.split()[1], body) == ("200", b"hi"), response


async def test_bad_framing_is_refused_in_both_directions() -> None:
    framings = iter(BAD_FRAMING)
    async with endpoint(Endpoint(lambda *_: OK + next(framings))) as address, Proxy(address) as proxy:
        for framing in BAD_FRAMING:
            assert (await proxy.ask(POST + framing)).startswith(b"HTTP/1.1 400 "), framing
            assert (await proxy.ask(POST + b"Connection: close\r\n\r\n")).startswith(b"HTTP/1.1 502 "), framing


@pytest.mark.parametrize(("offered", "chosen", "status"), [(b"ts2021", b"ts2021", b"101"), (b"tcp", b"h2c", b"502")])
async def test_any_protocol_but_http_is_tunnelled(offered: bytes, chosen: bytes, status: bytes) -> None:
    async def switch(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _, headers, body = await request_of(reader)
        assert (headers["upgrade"].encode(), body) == (offered, b"hi")
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: %b\r\n\r\n" % chosen)
        writer.write((await reader.readexactly(5)).upper())

    async with endpoint(switch) as address, Proxy(address) as proxy:
        response = await proxy.ask(POST + b"Connection: upgrade\r\nUpgrade: %b\r\n%bearly" % (offered, HI))
    assert response.split()[1] == status
    assert response.endswith(b"Upgrade: %b\r\n\r\nEARLY" % chosen) == (status == b"101")
