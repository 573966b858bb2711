"""The admission and conversion webhook client, without an API server."""

import asyncio
import base64
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, cast

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.apiserver.webhooks.client import CallFailed, WebhookClient, trust
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location
from tests.apiserver.admission.webhook_server import Handler, WebhookServer, running
from tests.apiserver.harness import Pki

_QUESTION: Object = {"request": {"uid": "u"}}


@pytest.fixture
async def server(pki: Pki) -> AsyncIterator[WebhookServer]:
    async with running(pki) as made:
        yield made


def _client() -> WebhookClient:
    """Return a client without a context, which only Service lookups need."""
    return WebhookClient(cast(Context, None))


async def _refused(config: Object) -> str:
    with pytest.raises(CallFailed) as error:
        await _client().ask(config, _QUESTION, 5)
    return str(error.value)


async def test_an_open_connection_is_reused(server: WebhookServer) -> None:
    client, config = _client(), server.on("/", {"allowed": True})

    answers = [await client.ask(config, _QUESTION, 5) for _ in range(3)]
    await server.close()
    answers.append(await client.ask(config, _QUESTION, 5))

    assert [answer["response"]["allowed"] for answer in answers] == [True] * 4
    assert server.connections == 2


async def test_concurrent_calls_use_separate_connections(server: WebhookServer) -> None:
    async def slowly(request: Object) -> Any:
        while len(server.asked["/"]) < 3:
            await asyncio.sleep(0)
        return {"allowed": True}

    client, config = _client(), server.on("/", slowly)

    await asyncio.gather(*(client.ask(config, _QUESTION, 5) for _ in range(3)))

    assert server.connections == 3


async def test_only_servers_verified_by_the_ca_bundle_are_called(server: WebhookServer, tmp_path: Path) -> None:
    config = server.on("/", {"allowed": True})
    another = base64.b64encode(Pki(tmp_path / "another").ca.read_bytes()).decode()
    tls = "tls: failed to verify certificate: x509: certificate"

    assert f"{tls} signed by unknown authority" in await _refused({**config, "caBundle": another})
    assert "unable to parse bytes as PEM block" in await _refused({**config, "caBundle": "AAAA"})
    with pytest.raises(HttpError, match=f"{tls} is valid for .*, not other.default.svc"):
        await httpstream.connect(Location("127.0.0.1", server.port, trust(server.bundle), "other.default.svc"))
    assert server.asked["/"] == []


def _redirect(location: str, status: int = 307) -> Handler:
    head = f"HTTP/1.1 {status} X\r\nLocation: {location}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    return lambda _: head.encode()


@pytest.mark.parametrize(("status", "is_absolute"), [(307, False), (308, True)])
async def test_a_redirect_on_the_same_server_is_followed(server: WebhookServer, status: int, is_absolute: bool) -> None:
    url = server.on("/check/", {"allowed": False})["url"]
    config = server.on("/check", _redirect(f"{url if is_absolute else '/check/'}?a=b", status))

    answer = await _client().ask(config, _QUESTION, 5)

    assert answer["response"] == {"uid": "u", "allowed": False}
    assert server.targets[-1] == "/check/?a=b"


async def test_a_redirect_to_another_server_is_refused(server: WebhookServer, pki: Pki) -> None:
    async with running(pki) as other:
        elsewhere = other.on("/", {"allowed": True})["url"]
        for location in (elsewhere, elsewhere.removeprefix("https:"), f"http://127.0.0.1:{server.port}/"):
            assert "into the webhook's clientConfig" in await _refused(server.on("/", _redirect(location)))

    assert (other.connections, len(server.targets)) == (0, 3)


async def test_a_loop_of_redirects_ends(server: WebhookServer) -> None:
    assert "stopped after 10 redirects" in await _refused(server.on("/", _redirect("/")))


@pytest.mark.parametrize("url", ["https://.nobody.invalid/", f"https://{'x' * 70}.y/"])
async def test_an_unresolvable_host_fails_with_no_such_host(url: str) -> None:
    assert "no such host" in await _refused({"url": url})


async def test_an_invalid_port_is_an_unparsable_url() -> None:
    assert "Unparsable URL" in await _refused({"url": "https://127.0.0.1:99999/"})
