"""The probes of components on kubeadm's nodes and in Compose's containers."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from minik8s.cluster.providers import probe
from minik8s.cluster.providers.kubeadm import afterapi
from minik8s.componentbase.serving import asgi


@pytest.fixture(autouse=True)
def own_network(monkeypatch):
    monkeypatch.setattr(probe, "netns", Mock())


async def answering(statuses):
    factory = asgi.protocol_factory(lambda scope, receive, send: asgi.respond(send, statuses.pop(0)), idle=600)
    return await asyncio.get_running_loop().create_server(factory, "127.0.0.1", 0)


async def test_health_follows_the_status(monkeypatch):
    monkeypatch.setattr(probe, "_TIMEOUT", 600)
    async with await answering([200, 401, 503]) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/readyz"
        assert [await asyncio.to_thread(probe.health, 1, url) for _ in range(3)] == ["ok", "ok", "HTTP 503"]


@pytest.mark.linux
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_closed_port_is_told_from_a_silent_one(scheme, monkeypatch):
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        url = f"{scheme}://127.0.0.1:{listener.getsockname()[1]}/readyz"
        assert probe.health(1, url) == "refused"
        listener.listen()
        monkeypatch.setattr(probe, "_TIMEOUT", 0.01)
        assert probe.health(1, url) == "no answer"


async def test_a_component_starts_once_the_api_is_ready(monkeypatch):
    statuses = [500, 200, 200]
    monkeypatch.setattr(afterapi, "os", Mock())
    monkeypatch.setattr(afterapi.unverified, "context", lambda: None)
    async with await answering(statuses) as server:
        monkeypatch.setattr(afterapi, "_PORT", server.sockets[0].getsockname()[1])
        await asyncio.to_thread(afterapi.main, ["false", "--v=2"])
    assert statuses == [200]
    afterapi.os.execv.assert_called_once_with("false", ["false", "--v=2"])
