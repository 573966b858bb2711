"""The registry client against a mock of Docker Hub behind mock proxies. Its host names exist only for those proxies."""

import asyncio
import base64
import contextlib
import json
import os
import ssl
from collections import defaultdict
from dataclasses import dataclass
from urllib.parse import parse_qs, urlsplit

import pytest

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import Blob, manifest
from minik8s.images.references import parse
from minik8s.kubelet.cri.native.imagestore import registry
from minik8s.kubelet.cri.native.imagestore.registry import Registry
from minik8s.kubelet.images import progress
from minik8s.net.tls import truststore
from tests.kubelet.images.registry_server import build
from tests.ports import free_port

HOSTS = ("registry.invalid", "auth.invalid", "cdn.invalid")
LAYER = bytes(range(256)) * 4
IMAGE = build([LAYER], compress=False)
LOGIN = {"username": "me", "password": "secret"}
LIMITED = json.dumps({"errors": [{"code": "TOOMANYREQUESTS", "message": "You have reached your pull rate limit"}]})


@dataclass
class Seen:
    step: str  # manifests, blobs, token or cdn
    target: str
    headers: dict[str, str]


def response(status, body=b"", **headers):
    lines = [f"HTTP/1.1 {status} X", f"Content-Length: {len(body)}", "Connection: close"]
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", ""]).encode() + body


class Hub:
    """A registry, its token server and its CDN. ``faults[step]`` are raw responses to send first."""

    def __init__(self):
        self.seen, self.faults, self.tunnels = [], defaultdict(list), []
        self.token, self.cut = "first", None
        self.port = self.http_proxy = self.socks_proxy = 0

    def requests(self, step):
        return [seen for seen in self.seen if seen.step == step]

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value for name, _, value in (field.partition(": ") for field in fields)}
            target = line.split()[1]
            step = {"auth.invalid": "token", "cdn.invalid": "cdn"}.get(headers["host"]) or target.split("/")[-2]
            self.seen.append(Seen(step, target, headers))
            writer.write(self.faults[step].pop(0) if self.faults[step] else self._respond(step, headers))
            await writer.drain()

    def _respond(self, step, headers):
        if step == "token":
            return response(200, json.dumps({"token": self.token, "expires_in": 300}).encode())
        if step == "cdn":
            start = int(headers.get("range", "bytes=0-")[6:-1])
            whole = response(206 if start else 200, LAYER[start:])
            return whole[: len(whole) - len(LAYER[start:]) + self.cut] if self.cut is not None else whole
        if headers.get("authorization") != f"Bearer {self.token}":
            challenge = 'Bearer realm="https://auth.invalid/token?v=1",service="hub",scope="repository:team/app:pull"'
            return response(401, WWW_Authenticate=challenge)
        if step == "manifests":
            return response(200, IMAGE.manifest, Content_Type=IMAGE.media_type)
        return response(307, Location="https://cdn.invalid/data?signature=a%2Bb%3D")

    async def connect(self, reader, writer):
        self.tunnels.append((await reader.readuntil(b"\r\n\r\n")).split()[1].decode())
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await self._tunnel(reader, writer)

    async def socks(self, reader, writer):
        await reader.readexactly((await reader.readexactly(2))[1])
        writer.write(b"\x05\x00")
        name = await reader.readexactly((await reader.readexactly(5))[4])
        self.tunnels.append(f"{name.decode()}:{int.from_bytes(await reader.readexactly(2))}")
        writer.write(b"\x05\x00\x00\x01" + bytes(6))
        await self._tunnel(reader, writer)

    async def _tunnel(self, reader, writer):
        async def copy(source, target):
            with contextlib.closing(target), contextlib.suppress(OSError):
                while data := await source.read(65536):
                    target.write(data)

        hub_reader, hub_writer = await asyncio.open_connection("127.0.0.1", self.port)
        await asyncio.gather(copy(reader, hub_writer), copy(hub_reader, writer))


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    pki = Pki(tmp_path_factory.mktemp("pki"))
    pki.authority("ca", "a company's CA")
    pki.ensure(Request("server", "hub", sans=HOSTS, server=True))
    return pki


@pytest.fixture
async def hub(pki, monkeypatch):
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("SSL_CERT_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(truststore, "BUNDLES", ("/nonexistent", str(pki.certificate("ca"))))
    monkeypatch.setattr(registry, "_BACKOFF", registry.Backoff(0.001))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pki.certificate("server"), pki.key("server"))
    hub, before = Hub(), asyncio.all_tasks()
    handlers = ((hub.serve, tls), (hub.connect, None), (hub.socks, None))
    servers = [await asyncio.start_server(handler, "127.0.0.1", 0, ssl=context) for handler, context in handlers]
    hub.port, hub.http_proxy, hub.socks_proxy = (server.sockets[0].getsockname()[1] for server in servers)
    monkeypatch.setenv("ALL_PROXY", f"http://127.0.0.1:{hub.http_proxy}")
    yield hub
    for server in servers:
        server.close()
    if connections := asyncio.all_tasks() - before - {asyncio.current_task()}:
        await asyncio.wait(connections, timeout=30)


async def pull(tmp_path, auth=None, between=lambda: None):
    async with Registry(parse("registry.invalid/team/app:1"), auth) as client:
        layer: Blob = manifest((await client.manifest("1"))[1]).layers[0]
        between()
        await client.blob(layer, tmp_path / "layer")
    assert (tmp_path / "layer").read_bytes() == LAYER


async def test_credentials_go_to_the_token_server_and_not_to_the_cdn(hub, tmp_path):
    await pull(tmp_path, LOGIN)
    assert [(seen.step, seen.headers.get("authorization")) for seen in hub.seen] == [
        ("manifests", None),
        ("token", "Basic " + base64.b64encode(b"me:secret").decode()),
        ("manifests", "Bearer first"),
        ("blobs", "Bearer first"),
        ("cdn", None),
    ]
    query = parse_qs(urlsplit(hub.requests("token")[0].target).query)
    assert query == {"v": ["1"], "service": ["hub"], "scope": ["repository:team/app:pull"]}
    assert hub.requests("cdn")[0].target == "/data?signature=a%2Bb%3D"


async def test_an_anonymous_token_that_expires_is_renewed(hub, tmp_path):
    await pull(tmp_path, between=lambda: setattr(hub, "token", "second"))
    assert [seen.headers.get("authorization") for seen in hub.requests("token")] == [None, None]


@pytest.mark.parametrize("scheme", ["socks5", "socks5h"])
async def test_socks_proxy_resolves_registry_host_names(hub, tmp_path, monkeypatch, scheme):
    monkeypatch.setenv("ALL_PROXY", f"{scheme}://127.0.0.1:{hub.socks_proxy}")
    monkeypatch.setenv("NO_PROXY", "fd00::/8,10.0.0.0/8,::1")
    await pull(tmp_path)
    assert set(hub.tunnels) == {f"{host}:443" for host in HOSTS}


@pytest.mark.parametrize("scheme", ["http", "socks5"])
async def test_an_unreachable_proxy_is_named_without_its_password(hub, tmp_path, monkeypatch, scheme):
    port = free_port()
    monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://me:hidden@127.0.0.1:{port}")
    with pytest.raises(RuntimeServiceError) as raised:
        await pull(tmp_path)
    proxy = f"proxy {scheme}://127.0.0.1:{port} (HTTPS_PROXY)"
    assert str(raised.value) == f"failed to do request to registry registry.invalid: {proxy}: connection refused"


async def test_pull_fails_through_a_proxy_that_does_not_speak_socks(hub, tmp_path, monkeypatch):
    async def refuse(reader, writer):
        await reader.read(3)
        writer.write(response(400))
        writer.close()

    async with await asyncio.start_server(refuse, "127.0.0.1", 0) as server:
        monkeypatch.setenv("ALL_PROXY", f"socks5://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        with pytest.raises(RuntimeServiceError, match=r"proxy socks5://.*\(ALL_PROXY\): SOCKS5 handshake failed"):
            await pull(tmp_path)


async def test_a_proxy_without_secure_renegotiation_fails_with_the_remedy(hub, tmp_path, monkeypatch):
    async def inspect(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await reader.readexactly(int.from_bytes((await reader.readexactly(5))[3:]))
        hello = b"\3\3" + bytes(32) + b"\0\xc0\x2f\0"  # TLS 1.2, no session, one cipher, no extension
        message = b"\2" + len(hello).to_bytes(3) + hello
        writer.write(b"\x16\3\3" + len(message).to_bytes(2) + message)
        writer.close()

    async with await asyncio.start_server(inspect, "127.0.0.1", 0) as server:
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        with pytest.raises(RuntimeServiceError, match=r"OPENSSL_CONF .* Options = UnsafeLegacyServerConnect"):
            await pull(tmp_path)


async def test_an_unknown_ca_fails_with_the_remedy_and_ssl_cert_file_cures_it(hub, pki, tmp_path, monkeypatch):
    monkeypatch.setattr(truststore, "BUNDLES", ())
    with pytest.raises(RuntimeServiceError, match=r"failed to verify certificate.*update-ca-certificates"):
        await pull(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing"))
    with pytest.raises(RuntimeServiceError, match="cannot load CA certificates from SSL_CERT_FILE="):
        await pull(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(pki.certificate("ca")))
    await pull(tmp_path)


async def test_transient_failures_are_retried_at_every_step(hub, tmp_path):
    hub.faults["manifests"] = [response(408), response(429), b"", response(200, IMAGE.manifest)[:-9]]
    hub.faults["token"] = [response(503), response(200, b'{"token": "first"}')[:-3]]
    hub.faults["blobs"] = [response(500), response(502)]
    hub.faults["cdn"] = [response(504)]
    await pull(tmp_path)
    assert not any(hub.faults.values())


async def test_retry_after_sets_the_delay(hub, tmp_path, monkeypatch):
    delays, sleep = [], asyncio.sleep
    monkeypatch.setattr(asyncio, "sleep", lambda seconds: delays.append(seconds) or sleep(0))
    hub.faults["manifests"] = [response(429, Retry_After="7"), response(503)]
    await pull(tmp_path)
    assert [delay for delay in delays if delay] == [7, 0.002]


@pytest.mark.parametrize(("headers", "attempts"), [({}, 5), ({"Retry_After": "21600"}, 1)])
async def test_a_lasting_rate_limit_fails_with_the_registrys_explanation(hub, tmp_path, headers, attempts):
    hub.faults["manifests"] = [response(429, LIMITED.encode(), **headers)] * 9
    with pytest.raises(
        RuntimeServiceError, match=r"answers 429.*TOOMANYREQUESTS: You have reached your pull rate limit"
    ):
        await pull(tmp_path)
    assert len(hub.seen) == attempts


@pytest.mark.parametrize(
    ("step", "fault", "message"),
    [
        ("token", response(401, b'{"details": "incorrect password"}'), "failed to authorize.*401: incorrect password"),
        ("token", response(200, b'{"token": ""}'), "returned no token"),
        ("blobs", response(403, b'{"errors": [{"message": "quota"}]}'), "pull access denied.*: quota"),
        ("cdn", response(403), r"GET https://cdn.invalid/data through proxy .* answers 403$"),
    ],
    ids=["password", "empty token", "denied", "cdn"],
)
async def test_permanent_registry_error_is_explained_and_not_retried(hub, tmp_path, step, fault, message):
    hub.faults[step] = [fault]
    with pytest.raises(RuntimeServiceError, match=message):
        await pull(tmp_path, LOGIN)


async def test_a_download_resumes_for_as_long_as_it_advances(hub, tmp_path):
    hub.cut = 150
    hub.faults["cdn"] = [b"HTTP/1.1 200 OK\r\n\r\n" + LAYER[:100]]  # no length: the cut looks like the end
    await pull(tmp_path)
    ranges = [seen.headers.get("range") for seen in hub.requests("cdn")]
    assert ranges == [None, *(f"bytes={start}-" for start in range(100, 1024, 150))]


async def test_a_stalled_download_fails_and_has_reported_its_progress(hub, tmp_path):
    hub.cut, hub.faults["cdn"] = 0, [response(200, LAYER)[:-512]]
    with progress.tracking() as tracker:
        tracker.expect(IMAGE.layer_digests[0], len(LAYER))
        with pytest.raises(RuntimeServiceError, match=r"cdn.invalid through proxy .* broke off at 512 of 1024 bytes"):
            await pull(tmp_path)
    assert str(tracker).endswith("(50%)")
    assert list(tmp_path.iterdir()) == []
