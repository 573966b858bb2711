"""Following names outside the cluster."""

import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from minik8s.addons.ingress import externalnames


async def test_addresses_follow_dns_and_outlast_its_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    outage = socket.gaierror(socket.EAI_AGAIN, "")
    answers = [[(("192.0.2.1", 0),)], outage, [(("192.0.2.2", 0),)], socket.gaierror(socket.EAI_NONAME, "")]
    lookup = Mock(side_effect=answers)
    monkeypatch.setattr(socket, "getaddrinfo", lookup)
    monkeypatch.setattr(externalnames, "_REFRESH_SECONDS", 0)
    monkeypatch.setattr(externalnames, "_RETRY_SECONDS", 0)
    seen = asyncio.Queue()

    def changed(name: str) -> None:
        seen.put_nowait(names.addresses(name))
        if not names.addresses(name):
            names.keep(())

    names = externalnames.ExternalNames(changed, "machine.example")
    assert names.addresses("host.minik8s.internal") == []
    async with asyncio.timeout(30):
        assert [await seen.get() for _ in range(3)] == [["192.0.2.1"], ["192.0.2.2"], []]
    assert lookup.call_args.args[0] == "machine.example"


async def test_a_name_whose_resolver_is_silent_holds_up_no_other(monkeypatch):
    released = threading.Event()

    def resolve(host, *_):
        if host == "silent.example":
            released.wait()
        return [(("192.0.2.1", 0),)]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    changed = asyncio.Queue()
    names = externalnames.ExternalNames(changed.put_nowait, "")
    with ThreadPoolExecutor(1) as machine:
        monkeypatch.setattr(externalnames.netns, "machine_network", lambda: machine)
        try:
            names.addresses("silent.example")
            names.addresses("other.example")
            assert await asyncio.wait_for(changed.get(), 30) == "other.example"
        finally:
            names.keep(())
            released.set()
