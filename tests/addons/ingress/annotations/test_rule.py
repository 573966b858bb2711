"""Annotations on the wire: the proxy on real sockets."""

import asyncio
import contextlib
import socket

import pytest

from minik8s.addons.ingress.actions import Timeouts
from minik8s.addons.ingress.certificates import context
from tests.addons.ingress.annotations.site import Table, basic, served
from tests.addons.ingress.objects import certificate
from tests.addons.ingress.proxying import Endpoint, Proxy, answer, endpoint, request_of, response

BASIC = {"auth-type": "basic", "auth-secret": "default/users"}
POST = b"POST / HTTP/1.1\r\nHost: shop.example\r\n"
CHUNKED = POST + b"Transfer-Encoding: chunked\r\n\r\n"


def proxy_to(address, annotations=None, timeouts=None) -> Proxy:
    ingress = served(annotations)
    ingress.settings.timeouts = timeouts or ingress.settings.timeouts
    made = Proxy()
    made.find = Table(ingress, endpoints=(address,)).find
    return made


@contextlib.asynccontextmanager
async def serving(annotations, timeouts=None):
    backend = Endpoint(lambda *_: answer(b"ok", Access_Control_Allow_Origin="theirs"))
    async with endpoint(backend) as address, proxy_to(address, annotations, timeouts) as proxy:
        yield proxy, backend


@pytest.fixture
def fast_sweep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.addons.ingress.downstream._SWEEP_SECONDS", 0.02)


async def test_basic_authentication_guards_each_request_and_hides_the_password_from_the_backend() -> None:
    async with serving({**BASIC, "auth-realm": 'The "shop"'}) as (proxy, backend):
        assert b'WWW-Authenticate: Basic realm="The \\"shop\\""\r\n' in await proxy.get()
        async with proxy.client() as (reader, writer):
            for password in ("wrong", "secret", "wrong", "secret"):
                header = f"Authorization: {basic('jane:' + password)}\r\n".encode()
                writer.write(POST + header + b"Content-Length: 2\r\n\r\nhi")
            assert [(await response(reader))[0] for _ in range(4)] == [401, 200, 401, 200]
        assert [(body, "authorization" in headers) for _, headers, body in backend.seen] == [(b"hi", False)] * 2


async def test_source_range_sees_the_connections_address_not_a_header() -> None:
    async with serving({"whitelist-source-range": "10.0.0.0/8"}) as (proxy, _):
        assert (await proxy.get(X_Forwarded_For="10.0.0.1", X_Real_IP="10.0.0.1")).startswith(b"HTTP/1.1 403")
    async with serving({"whitelist-source-range": "127.0.0.1"}) as (proxy, _):
        assert (await proxy.get()).endswith(b"ok")


@pytest.mark.parametrize(
    ("annotations", "statuses"),
    [
        ({"satisfy": "all", "allowlist-source-range": "127.0.0.1"}, [401, 200]),
        ({"satisfy": "all", "allowlist-source-range": "10.0.0.1"}, [403, 403]),
        ({"satisfy": "any", "allowlist-source-range": "127.0.0.1"}, [200, 200]),
        ({"satisfy": "any", "allowlist-source-range": "10.0.0.1"}, [401, 200]),
        ({"satisfy": "any", "allowlist-source-range": "127.0.0.0/8", "denylist-source-range": "127.0.0.1"}, [401, 200]),
        ({"satisfy": "any", "denylist-source-range": "10.0.0.1"}, [401, 200]),
        ({"satisfy": "any"}, [401, 200]),
        ({"satisfy": "any", "allowlist-source-range": "10.0.0.1", "auth-type": ""}, [403, 403]),
    ],
    ids=str,
)
async def test_satisfy_any_takes_an_allowed_address_or_a_password(annotations, statuses) -> None:
    async with serving({**BASIC, **annotations}) as (proxy, backend):
        answers = [await proxy.get(Authorization=basic(f"jane:{password}")) for password in ("wrong", "secret")]
        assert [int(each.split()[1]) for each in answers] == statuses
        assert not any("authorization" in headers for _, headers, _ in backend.seen)


async def test_cors_answers_preflights_before_authentication_and_marks_every_response() -> None:
    annotations = {**BASIC, "enable-cors": "true", "cors-allow-origin": "https://*.shop.example, http://localhost:3000"}
    allowed = b"Access-Control-Allow-Origin: https://a.shop.example\r\n"
    async with serving(annotations) as (proxy, backend):
        preflight = await proxy.ask(
            b"OPTIONS / HTTP/1.1\r\nHost: shop.example\r\nOrigin: https://a.shop.example\r\nConnection: close\r\n\r\n"
        )
        assert preflight.startswith(b"HTTP/1.1 204 No Content\r\n")
        assert allowed in preflight
        assert b"Access-Control-Max-Age: 1728000\r\n" in preflight
        assert preflight.endswith(b"\r\n\r\n")
        assert allowed in await proxy.get(Origin="https://a.shop.example")
        assert not backend.seen
        admitted = await proxy.get(Origin="https://a.shop.example", Authorization=basic("jane:secret"))
        assert allowed in admitted
        assert b"theirs" not in admitted
        for origin in ("https://a.b.shop.example", "https://a.shop.example.org", "http://localhost:30001", "null"):
            assert b"Access-Control" not in await proxy.get(Origin=origin)
    async with serving({"enable-cors": "true", "cors-allow-credentials": "false"}) as (proxy, _):
        marked = await proxy.get()
        assert b"Access-Control-Allow-Origin: *\r\n" in marked
        assert b"Credentials" not in marked


async def test_body_over_the_limit_is_refused_whether_announced_or_chunked() -> None:
    async with serving({"proxy-body-size": "4"}) as (proxy, backend):
        for request, status in (
            (POST + b"Content-Length: 4\r\n\r\nfour", 200),
            (CHUNKED + b"4\r\nfour\r\n0\r\n\r\n", 200),
            (POST + b"Content-Length: 5\r\nExpect: 100-continue\r\n\r\n", 413),
            (CHUNKED + b"4\r\nfour\r\n1\r\n!\r\n0\r\n\r\n", 413),
        ):
            async with proxy.client() as (reader, writer):
                writer.write(request)
                assert (await response(reader))[0] == status
        assert [body for *_, body in backend.seen] == [b"four"] * 2


async def test_chunked_body_that_outgrows_the_limit_is_cut_off_at_the_backend() -> None:
    begun = asyncio.Event()
    rest: asyncio.Future[bytes] = asyncio.Future()

    async def backend(reader, writer) -> None:
        await reader.readuntil(b"four\r\n")
        begun.set()
        rest.set_result(await reader.read())

    async with (
        endpoint(backend) as address,
        proxy_to(address, {"proxy-body-size": "4"}) as proxy,
        proxy.client() as (reader, writer),
    ):
        writer.write(CHUNKED + b"4\r\nfour\r\n")
        await begun.wait()
        writer.write(b"1\r\n!\r\n0\r\n\r\n")
        assert (await response(reader))[0] == 413
        assert await rest == b""


@pytest.mark.usefixtures("fast_sweep")
async def test_read_timeout_ends_a_backends_silence_before_and_during_its_response() -> None:
    async def backend(reader, writer) -> None:
        if "/half" in (await request_of(reader))[0]:
            writer.write(answer(b"whole")[:-2])
        await reader.read()

    async with endpoint(backend) as address, proxy_to(address, timeouts=Timeouts(read=0.2)) as proxy:
        assert (await proxy.get()).startswith(b"HTTP/1.1 504")
        with contextlib.suppress(ConnectionResetError):
            assert not (await proxy.get("/half")).endswith(b"whole")


@pytest.mark.usefixtures("fast_sweep")
async def test_read_timeout_starts_when_the_request_is_complete() -> None:
    begun = asyncio.Event()

    async def backend(reader, writer) -> None:
        await reader.readuntil(b"\r\n\r\na")
        begun.set()
        await reader.read()

    async with (
        endpoint(backend) as address,
        proxy_to(address, timeouts=Timeouts(read=0.01)) as proxy,
        proxy.client() as (reader, writer),
    ):
        writer.write(POST + b"Content-Length: 2\r\n\r\na")
        await begun.wait()
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(reader.read(1), 0.2)
        writer.write(b"b")
        assert (await response(reader))[0] == 504


@pytest.mark.usefixtures("fast_sweep")
async def test_send_timeout_ends_a_request_that_the_backend_does_not_read() -> None:
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        timeouts = Timeouts(connect=30, send=0.1, read=3600)
        async with (
            proxy_to(deaf.getsockname(), {"proxy-body-size": "0"}, timeouts) as proxy,
            proxy.client() as (reader, writer),
        ):
            writer.write(POST + b"Content-Length: 99999999\r\n\r\n" + bytes(1 << 24))
            assert (await response(reader))[0] == 504


async def test_connect_timeout_covers_the_tls_handshake() -> None:
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        async with proxy_to(deaf.getsockname(), {"backend-protocol": "HTTPS"}, Timeouts(connect=0.1)) as proxy:
            assert (await proxy.get()).startswith(b"HTTP/1.1 504")


async def test_https_backend_is_reached_and_its_connection_is_kept_apart_from_plain_ones() -> None:
    async def backend(reader, writer) -> None:
        with contextlib.closing(writer), contextlib.suppress(EOFError, OSError):
            await Endpoint(lambda *_: answer(b"secure"))(reader, writer)

    server = await asyncio.start_server(backend, "127.0.0.1", 0, ssl=context(*certificate("self-signed")))
    address = server.sockets[0].getsockname()
    with contextlib.closing(server):
        async with proxy_to(address, {"backend-protocol": "https"}, Timeouts(connect=30)) as proxy:
            for _ in range(2):
                assert (await proxy.get()).endswith(b"secure")
            assert proxy.front.pool.take(address) is None
