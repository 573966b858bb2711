"""The components' transport, against the API server's HTTP server with a small application."""

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator

import pytest

from minik8s.apiserver.http2.connection import Http2Settings
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.transport import connection, http
from minik8s.kubeclient.transport.http2 import Http2Client
from minik8s.kubeclient.transport.wire import ConnectError, ConnectionBroken, ReadTimeout
from minik8s.net.relay import join
from tests.apiserver.harness import Pki
from tests.apiserver.http2.conftest import Served, serving
from tests.apiserver.http2.peer import client_context

DEFAULTS = Http2Settings()


@pytest.fixture(scope="module")
def pki(tmp_path_factory) -> Pki:
    return Pki(tmp_path_factory.mktemp("pki"))


@pytest.fixture(autouse=True)
def patient_dials(monkeypatch):
    monkeypatch.setattr("minik8s.kubeclient.transport.http2._SHARED_DIAL_SECONDS", 60)


@contextlib.asynccontextmanager
async def connected(pki: Pki, settings: Http2Settings | None = DEFAULTS) -> AsyncIterator[tuple[Client, Served]]:
    async with (
        serving(pki, settings) as served,
        Client(Config(f"https://127.0.0.1:{served.port}", pki.ca.read_bytes()), http2=True) as client,
        asyncio.timeout(60),
    ):
        yield client, served


async def read(chunks: AsyncIterator[bytes]) -> bytes:
    return b"".join([chunk async for chunk in chunks])


async def hold(client: Client, served: Served, count: int = 1) -> asyncio.Future[list[bytes]]:
    """Open streams that the server answers once it is released."""
    expected = len(served.scopes) + count
    streams = asyncio.gather(*(read(client.stream("/wait")) for _ in range(count)))
    while len(served.scopes) < expected:
        await asyncio.sleep(0.005)
    return streams


def connections(served: Served) -> int:
    return len({scope["client"] for scope in served.scopes})


@pytest.mark.parametrize(
    ("settings", "version", "count"), [(DEFAULTS, "2", 1), (Http2Settings(max_streams=4), "2", 2), (None, "1.1", 7)]
)
async def test_streams_and_requests_share_connections_as_far_as_the_server_allows(pki, settings, version, count):
    async with connected(pki, settings) as (client, served):
        streams = await hold(client, served, 6)
        body = b"\r\n\r\n0123" * 200_000  # more than the windows of both sides
        response = await client.request("PUT", "/echo", params={"a": "b c"}, headers={"X-Mine": "d: e"}, body=body)
        assert response.content == body
        assert served.scopes[-1]["query_string"] == b"a=b+c"
        assert (b"x-mine", b"d: e") in served.scopes[-1]["headers"]
        served.release.set()
        assert await streams == [b"ok"] * 6
        assert {scope["http_version"] for scope in served.scopes} == {version}
        assert connections(served) == count


async def test_a_slow_watch_holds_up_no_other(pki):
    size = 3 * connection.HIGH_WATER
    async with connected(pki) as (client, served):
        slow = client.stream(f"/bytes/{size}")
        first = await anext(slow)
        assert len(await read(client.stream(f"/bytes/{size}"))) == size
        assert (await client.request("POST", "/echo", body=b"write")).content == b"write"
        stalled = served.scopes[0]["connection"]
        assert stalled.pending_size, "the client buffers without a limit"
        assert not stalled.send_window
        assert len(first + await read(slow)) == size
        assert connections(served) == 1


async def test_a_stream_that_ends_early_leaves_the_others_alone(pki):
    async with connected(pki) as (client, served):
        other = await hold(client, served)
        async with contextlib.aclosing(client.stream("/bytes/2000000")) as abandoned:
            await anext(abandoned)
        with pytest.raises(ConnectionBroken, match="reset"):
            await read(client.stream("/broken"))
        assert (await client.request("POST", "/unread", body=bytes(500_000))).content == b"ok"
        assert list(served.connection.streams) == [1]
        served.release.set()
        assert await other == [b"ok"]


async def test_a_write_that_crosses_a_goaway_is_carried_out_once(pki):
    async with connected(pki) as (client, served):
        other = await hold(client, served)
        served.connection.shutdown()
        assert (await client.request("POST", "/echo", body=b"once")).content == b"once"
        assert [scope["path"] for scope in served.scopes] == ["/wait", "/echo"]
        served.release.set()
        assert await other == [b"ok"]


async def test_a_silent_or_lost_connection_is_replaced(pki):
    async with connected(pki) as (client, served):
        other = await hold(client, served)
        silent = served.connection
        with pytest.raises(ReadTimeout):
            await client.request("GET", "/wait", timeout=0.02)
        await client.request("GET", "/")
        assert connections(served) == 2
        assert not other.done()

        silent.transport.abort()
        with pytest.raises(ConnectionBroken):
            await other
        served.scopes[-1]["connection"].connection.transport.abort()
        assert (await client.request("GET", "/")).content == b"ok"

        other = await hold(client, served)
        await client.close()
        with pytest.raises(ConnectionBroken, match="the client was closed"):
            await other
        with pytest.raises(ConnectError):
            await client.request("GET", "/")


async def test_a_renewed_certificate_gets_a_new_connection(pki, monkeypatch):
    monkeypatch.setattr(http, "_RENEWAL_CHECK_SECONDS", 0)
    context = functools.cache(lambda: client_context(pki))
    async with serving(pki, DEFAULTS) as served:
        transport = Http2Client(f"https://127.0.0.1:{served.port}", context)
        for _ in range(2):
            await transport.request("GET", "/", timeout=60)
            await transport.request("GET", "/", timeout=60)
            context.cache_clear()
        await transport.close()
        assert connections(served) == 2


async def test_streams_share_one_tunnel_through_a_proxy(pki):
    tunnels = []

    async def tunnel(reader, writer):
        tunnels.append(asyncio.current_task())
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await join((reader, writer), await asyncio.open_connection("127.0.0.1", served.port))

    async with connected(pki) as (direct, served), await asyncio.start_server(tunnel, "127.0.0.1", 0) as proxy:
        url = f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        async with Client(direct.config._replace(proxy_url=url), http2=True) as client:
            streams = await hold(client, served, 3)
            await client.impersonating("ann").request("GET", "/")
            served.release.set()
            assert await streams == [b"ok"] * 3
        assert [dict(scope["headers"]).get(b"impersonate-user") for scope in served.scopes] == [None] * 3 + [b"ann"]
        assert len(tunnels) == 1
        await asyncio.wait(tunnels)
