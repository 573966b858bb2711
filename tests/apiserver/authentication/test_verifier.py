"""How an issuer's keys are fetched."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.apiserver.authentication.verifier import Verifier
from minik8s.apiserver.webhooks.generic import WebhookError


async def test_discovery_goes_through_the_environments_proxy(monkeypatch):
    requests = []

    async def refuse(reader, writer):
        requests.append((await reader.readuntil(b"\r\n\r\n")).split()[:2])
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    issuer = SimpleNamespace(url="https://issuer.invalid", discovery_url="", certificate_authority="")
    async with await asyncio.start_server(refuse, "127.0.0.1") as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("NO_PROXY", "other.invalid")
        with pytest.raises(WebhookError, match=r"proxy.*403"):
            await Verifier(issuer, ["RS256"]).fetch_keys()

    assert requests == [[b"CONNECT", b"issuer.invalid:443"]]
