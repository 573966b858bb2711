"""Limits on a client's requests. The sequences are those that nginx 1.22 gave with ingress-nginx's directives."""

import asyncio

import pytest

from minik8s.addons.ingress.annotations import ratelimit
from minik8s.addons.ingress.annotations.ratelimit import Limiter
from minik8s.util.world import World
from tests.addons.ingress.annotations.site import Table, served
from tests.addons.ingress.proxying import Proxy, answer, endpoint, request_of, response
from tests.waiting import eventually_async

GET = b"GET / HTTP/1.1\r\nHost: shop.example\r\n"


class Clock(World):
    now = 0.0

    def monotonic(self) -> float:
        return self.now


@pytest.fixture(autouse=True)
def clock(monkeypatch) -> Clock:
    made = Clock()
    monkeypatch.setattr(ratelimit, "current_world", lambda: made)
    return made


def admitted(limiter, annotations, client="192.0.2.1", name="web", tries=13) -> int:
    limits = served(annotations, name=name).settings.limits
    return sum(limiter.admit(limits, client) is not None for _ in range(tries))


@pytest.mark.parametrize(
    ("annotations", "counts"),
    [
        ({"limit-rps": "1"}, [6, 1, 2]),
        ({"limit-rpm": "2"}, [11, 0, 0]),
        ({"limit-rps": "1", "limit-burst-multiplier": "1"}, [2, 1, 2]),
        ({"limit-rps": "1", "limit-rpm": "2", "limit-burst-multiplier": "3"}, [4, 1, 2]),
    ],
    ids=str,
)
def test_a_burst_passes_and_then_the_rate(clock, annotations, counts) -> None:
    limiter = Limiter()
    found = []
    for clock.now in (0, 1.3, 3.5):
        found.append(admitted(limiter, annotations))
    assert found == counts


def test_each_ingress_and_client_has_its_own_limit_and_a_new_limit_applies_at_once() -> None:
    limiter = Limiter()
    one = {"limit-rpm": "1"}
    assert [admitted(limiter, one), admitted(limiter, one)] == [6, 0]
    assert [admitted(limiter, one, client="192.0.2.2"), admitted(limiter, one, name="other")] == [6, 6]
    assert admitted(limiter, {"limit-rps": "2"}) == 11


def test_memory_is_bounded_and_a_client_that_keeps_asking_is_not_forgotten(monkeypatch) -> None:
    monkeypatch.setattr(ratelimit, "MAX_BUCKETS", 4)
    limiter = Limiter()
    limits = served({"limit-rpm": "1", "limit-connections": "1"}).settings.limits
    passed = 0
    for number in range(50):
        limiter.admit(limits, f"10.0.0.{number}")()
        if leave := limiter.admit(limits, "192.0.2.1"):
            passed += 1
            leave()
    assert (passed, len(limiter._buckets), len(limiter._in_progress)) == (6, 4, 0)


@pytest.mark.parametrize(
    ("more", "statuses"),
    [
        ({}, [200, 200, 503]),
        ({"limit-allowlist": "10.0.0.1, 127.0.0.0/8"}, [200, 200, 200]),
        ({"limit-whitelist": "127.0.0.1"}, [200, 200, 200]),
        ({"limit-allowlist": "10.0.0.1"}, [200, 200, 503]),
        ({"auth-type": "basic", "auth-secret": "users"}, [401, 401, 503]),
        ({"allowlist-source-range": "10.0.0.1"}, [403, 403, 503]),
        ({"force-ssl-redirect": "true"}, [308, 308, 308]),
    ],
    ids=str,
)
async def test_the_limit_comes_after_redirects_and_before_access_control(more, statuses) -> None:
    async def backend(reader, writer) -> None:
        while await request_of(reader):
            writer.write(answer())

    async with endpoint(backend) as address, Proxy() as proxy:
        ingress = served({"limit-rpm": "1", "limit-burst-multiplier": "1", "limit-connections": "1", **more})
        proxy.find = Table(ingress, endpoints=(address,)).find
        async with proxy.client() as (reader, writer):
            writer.write((GET + b"\r\n") * 3)
            assert [(await response(reader))[0] for _ in range(3)] == statuses


@pytest.mark.parametrize("upgrade", [b"", b"Upgrade: websocket\r\n"], ids=["request", "tunnel"])
async def test_a_connection_counts_until_its_client_leaves(upgrade) -> None:
    begun = asyncio.Event()

    async def backend(reader, writer) -> None:
        _, headers, _ = await request_of(reader)
        if "upgrade" in headers:
            writer.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        if "hold" in headers:
            begun.set()
            await reader.read()
        else:
            writer.write(answer(Connection="close"))

    async def is_served() -> bool:
        return (await proxy.get()).startswith(b"HTTP/1.1 200")

    async with endpoint(backend) as address, Proxy() as proxy:
        proxy.find = Table(served({"limit-connections": "1"}), endpoints=(address,)).find
        async with proxy.client() as (reader, writer):
            writer.write(GET + upgrade + b"Hold: 1\r\n\r\n")
            await begun.wait()
            if upgrade:
                assert (await response(reader))[0] == 101
            assert b"exceeds the Ingress's limit" in await proxy.get()
        await eventually_async(is_served, "the client may connect again")
