"""The local port through which the dashboard opens an Ingress."""

import asyncio
import contextlib
import ssl
from functools import partial

import pytest

from minik8s.cli.dashboard import forwarding
from minik8s.cli.dashboard.ingress import Site, carry, site_of
from minik8s.cli.util.errors import CliError


def ingress(entry, **spec):
    return {"metadata": {"name": "shop"}, "spec": spec, "status": {"loadBalancer": {"ingress": entry and [entry]}}}


def test_site_has_the_address_and_the_ports_of_the_status():
    rootless = {"ip": "127.0.0.1", "ports": [{"port": 8880}, {"port": 8843}]}
    tls = [{"hosts": ["*.example"]}]
    assert site_of(ingress(rootless), "*", is_local=True) == Site("", "127.0.0.1", 8880, None)
    assert site_of(ingress(rootless, tls=tls), "*.example", is_local=True)[:3] == ("www.example", "127.0.0.1", 8843)
    remote = site_of(ingress({"hostname": "lb.example"}, tls=tls), "*.example", is_local=False)
    assert (remote.address, remote.port, remote.tls.verify_mode) == ("lb.example", 443, ssl.CERT_REQUIRED)


@pytest.mark.parametrize(("entry", "message"), [(None, "no ingress controller"), ({"ip": "127.0.0.1"}, "own machine")])
def test_ingress_without_an_address_here_is_refused(entry, message):
    with pytest.raises(CliError, match=message):
        site_of(ingress(entry), "shop.example", is_local=False)


async def exchange(request, response):
    """Send a request through the port, to a server that answers once it has ``end``. Return what each has received."""
    received = bytearray()

    async def answer(reader, writer):
        received.extend(await reader.readuntil(b"end"))
        writer.write(response)
        writer.close()

    with contextlib.closing(await asyncio.start_server(answer, "127.0.0.1", 0)) as server:
        site = Site("shop.example", "127.0.0.1", server.sockets[0].getsockname()[1], None)
        async with forwarding.listening(partial(carry, site)) as port:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(request)
                answered = await reader.read()
    return bytes(received), answered


@pytest.mark.parametrize(
    ("location", "seen"),
    [
        (b"http://shop.example/cart", b"http://localhost:1/cart"),
        (b"http://shop.example.org/", b"http://shop.example.org/"),
        (b"https://shop.example/", b"https://shop.example/"),
    ],
)
async def test_request_has_the_rules_host_and_a_redirect_stays_on_the_port(location, seen):
    request = (
        b"POST /buy HTTP/1.1\r\nHost: localhost:1\r\nOrigin: http://localhost:1\r\nReferer: http://localhost:12/\r\n"
    )
    response = b"HTTP/1.1 302 Found\r\nLocation: %b\r\n\r\nmoved"
    received, answered = await exchange(request + b"Content-Length: 3\r\n\r\nend", response % location)
    assert received.split(b"\r\n") == [
        b"POST /buy HTTP/1.1",
        b"host: shop.example",
        b"connection: close",
        b"origin: http://shop.example",
        b"referer: http://localhost:12/",
        b"content-length: 3",
        b"",
        b"end",
    ]
    assert answered == response % seen


async def test_websocket_is_passed_through():
    request = b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nend"
    response = b"HTTP/1.1 101 Switching Protocols\r\n\r\n\x81\x00"
    received, answered = await exchange(request, response)
    assert b"connection: upgrade\r\nupgrade: websocket\r\n" in received
    assert answered == response


async def test_request_under_another_name_is_not_passed_on():
    received, answered = await exchange(b"GET /end HTTP/1.1\r\nHost: rebound.example\r\n\r\n", b"")
    assert received == b""
    assert answered.startswith(b"HTTP/1.0 502")
