"""A kubeconfig's ``proxy-url``, tested with a fake proxy for a host name that only it resolves."""

import asyncio
import base64

import pytest

from minik8s.kubeclient import Client
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.transport.wire import ConnectError


async def version_through(scheme: str, blocking: bool, seen: list[bytes], *, refuse: bool = False) -> object:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if scheme == "http":
            seen.append(await reader.readuntil(b"\r\n\r\n"))
            writer.write(b"HTTP/1.1 407 Who\r\n" if refuse else b"HTTP/1.1 200 OK\r\n")
            await asyncio.sleep(0.01)  # the head arrives in two segments
            writer.write(b"Proxy-Agent: fake\r\n\r\n")
        else:
            for size, answer in ((4, b"\x05\x02"), (8, b"\x01\x00"), (18, bytes([5, 2 * refuse, 0, 1, *[0] * 6]))):
                seen.append(await reader.readexactly(size))
                writer.write(answer)
        if not refuse:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b'HTTP/1.1 200 OK\r\ncontent-length: 7\r\n\r\n{"a":1}')
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as proxy:
        url = f"{scheme}://me:p%40w@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"

        async def ask() -> object:
            async with Client(Config("http://api.invalid:6443", proxy_url=url), blocking=blocking) as client:
                return await client.json("GET", "/version")

        return await (asyncio.to_thread(asyncio.run, ask()) if blocking else ask())


@pytest.mark.parametrize("blocking", [False, True])
async def test_requests_go_through_an_http_proxy(blocking: bool) -> None:
    seen: list[bytes] = []
    assert await version_through("http", blocking, seen) == {"a": 1}
    assert seen[0].startswith(b"CONNECT api.invalid:6443 HTTP/1.1\r\n")
    assert b"Proxy-Authorization: Basic " + base64.b64encode(b"me:p@w") in seen[0]


@pytest.mark.parametrize("blocking", [False, True])
async def test_requests_go_through_a_socks_proxy(blocking: bool) -> None:
    seen: list[bytes] = []
    assert await version_through("socks5", blocking, seen) == {"a": 1}
    assert seen[1:] == [b"\x01\x02me\x03p@w", b"\x05\x01\x00\x03\x0bapi.invalid\x19\x2b"]


@pytest.mark.parametrize(("scheme", "cause"), [("http", "407 Who"), ("socks5", "not allowed")])
async def test_a_refusal_names_the_proxy_without_its_password(scheme: str, cause: str) -> None:
    with pytest.raises(ConnectError, match=rf"proxy {scheme}://127\.0\.0\.1:\d+: .*{cause}"):
        await version_through(scheme, False, [], refuse=True)
