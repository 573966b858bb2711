"""Unusual requests. Those that pass here also pass Go's server and proxy, as ``kubectl proxy`` 1.36 has them."""

import asyncio
import contextlib

import pytest

from minik8s.componentbase.serving import asgi
from minik8s.net.http1.server import TEXT, WebServer
from minik8s.net.httpstream import Location
from tests.net.servers import mk8s_proxy, pod, port_of
from tests.waiting import stretched

POST = b"POST /api/v1/namespaces/a/pods/b/proxy/ HTTP/1.1\r\nHost: x\r\nConnection: close\r\n"
BODY = b"Content-Length: 4\r\n\r\na\n\nb"
CHUNKS = b"Transfer-Encoding: chunked\r\n\r\n4\r\na\n\nb\r\n0\r\n"
PASSED = {
    "LF alone": (POST + BODY).replace(b"\r", b""),
    "a trailer": POST + CHUNKS + b"X-Late: 1\r\n\r\n",
    "an upgrade with a body": POST.replace(b"close", b"Upgrade, close") + b"Upgrade: h2c\r\n" + BODY,
}
REFUSED = {
    "two lengths": POST + b"Content-Length: 1\r\n" + BODY,
    "a length that is not ASCII": POST + b"Content-Length: \xb2\r\n\r\n",
    "a length and chunks": POST + b"Content-Length: 1\r\n" + CHUNKS + b"\r\n",
    "a space before the colon": POST + BODY.replace(b":", b" :"),
    "a negative chunk": POST + CHUNKS.replace(b"4", b"-4"),
    "chunks with LF alone": (POST + CHUNKS + b"\r\n").replace(b"\r", b""),
    "another encoding": POST + CHUNKS.replace(b"chunked", b"gzip, chunked") + b"\r\n",
}


async def listen(stack, protocol):
    return Location(
        "127.0.0.1", port_of(stack, await asyncio.get_running_loop().create_server(protocol, "127.0.0.1", 0))
    )


async def ask(port, *pieces):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        for piece in pieces:
            writer.write(piece)
            await asyncio.sleep(0.001)
        return await asyncio.wait_for(reader.read(), stretched(20))


async def store(stack, backend):
    return backend.port


@pytest.mark.parametrize("start", [store, mk8s_proxy, pod])
async def test_requests_pass_unless_their_framing_is_ambiguous(start):
    async def echo(exchange):
        await exchange.reply(418, TEXT, await exchange.body() + exchange.headers.get("x-late", "").encode())

    async with contextlib.AsyncExitStack() as stack:
        port = await start(stack, await listen(stack, WebServer(echo, 100).protocol))
        for name, request in PASSED.items():
            for pieces in ([request], request.splitlines(keepends=True)):
                assert (await ask(port, *pieces)).endswith(b"\r\n\r\na\n\nb"), name
        for name, request in REFUSED.items():
            expected = b"501" if start is pod and name == "another encoding" else b"400"
            assert (await ask(port, request)).split()[1] == expected, name


async def test_a_pod_gets_one_host_and_the_bytes_of_its_path():
    async def echo(scope, receive, send):
        await asgi.respond(send, 200, body=dict(scope["headers"])[b"host"] + scope["raw_path"])

    async with contextlib.AsyncExitStack() as stack:
        backend = await listen(stack, asgi.protocol_factory(echo))
        port = await pod(stack, backend)
        response = await ask(port, b"GET /api/v1/namespaces/a/pods/b/proxy/caf%E9/\xc3\xa9 HTTP/1.0\r\n\r\n")
        assert response.endswith(f"{backend.authority}/caf%E9/%C3%A9".encode())
        assert (await ask(port, POST + b"Host: y\r\n\r\n")).startswith(b"HTTP/1.1 400 ")
