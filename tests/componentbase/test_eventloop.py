"""No long job or lookup of a component holds up another."""

import asyncio
import socket
import ssl
import threading

import pytest

from minik8s.componentbase.process import run
from tests.apiserver.harness import Pki
from tests.waiting import eventually

_MORE_THAN_ANY_POOL = 100


@pytest.fixture
def resolver(monkeypatch):
    """Yield the names asked for. ``two.test`` has two addresses, and no other name is answered before the test ends."""
    released = threading.Event()
    asked = []
    real = socket.getaddrinfo

    def resolve(host, port, *question):
        if not host.endswith(".test"):
            return real(host, port, *question)
        if host == "two.test":
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (ip, port)) for ip in ("127.0.0.2", "127.0.0.1")]
        asked.append(host)
        released.wait()
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    yield asked
    released.set()


def test_a_short_job_runs_beside_any_number_of_long_ones_and_no_thread_is_left():
    before = set(threading.enumerate())
    released = threading.Event()

    async def work():
        long = asyncio.gather(*(asyncio.to_thread(released.wait) for _ in range(_MORE_THAN_ANY_POOL)))
        await asyncio.sleep(0)
        try:
            short = await asyncio.wait_for(asyncio.to_thread(int, "7"), 30)
        finally:
            released.set()
            await long
        while any(thread.name == "job" for thread in set(threading.enumerate()) - before):
            await asyncio.sleep(0.01)
        return short

    assert run(work()) == 7


def test_a_job_gives_its_caller_the_error():
    with pytest.raises(ValueError, match="seven"):
        run(asyncio.to_thread(int, "seven"))


def test_a_component_ends_after_the_jobs_that_it_no_longer_awaits():
    finished = []

    def job(loop):
        eventually(lambda: not loop.is_running() or threading.active_count() > running + 1, "the component is ending")
        finished.append(True)

    async def work():
        nonlocal running
        running = threading.active_count()
        loop = asyncio.get_running_loop()
        loop.run_in_executor(None, job, loop)

    running = 0
    assert (run(work()), finished) == (0, [True])


def test_silent_names_are_asked_for_once_and_hold_up_neither_another_name_nor_the_exit(resolver):
    names = [f"silent-{number}.test" for number in range(_MORE_THAN_ANY_POOL)]

    async def work():
        for _ in range(2):
            attempts = asyncio.gather(*(asyncio.open_connection(name, 1) for name in names), return_exceptions=True)
            await asyncio.sleep(0)
            attempts.cancel()
            await asyncio.wait([attempts])
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as server:
            _, writer = await asyncio.wait_for(asyncio.open_connection("two.test", _port(server)), 30)
            writer.close()

    assert run(work()) == 0
    eventually(lambda: len(resolver) >= len(names), "each lookup has begun")
    assert sorted(resolver) == sorted(names)


def test_each_address_is_tried_and_the_certificate_must_have_the_name(resolver, tmp_path):
    pki = Pki(tmp_path)
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(*pki.issue("server", "server", server=True))  # for localhost and 127.0.0.1
    trusting = ssl.create_default_context(cafile=pki.ca)

    async def work():
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=serving) as server:
            port = _port(server)
            _, writer = await asyncio.open_connection("two.test", port, ssl=trusting, server_hostname="localhost")
            assert writer.get_extra_info("peername") == ("127.0.0.1", port)
            writer.close()
            with pytest.raises(ssl.SSLCertVerificationError, match=r"two\.test"):
                await asyncio.open_connection("two.test", port, ssl=trusting)
        with pytest.raises(ConnectionRefusedError, match="Connection refused"):
            await asyncio.open_connection("two.test", port)

    assert run(work()) == 0


def test_an_invalid_name_is_a_failed_lookup():
    async def work():
        with pytest.raises(socket.gaierror, match="invalid host name"):
            await asyncio.open_connection("a..invalid", 1)

    assert run(work()) == 0


def _port(server):
    return server.sockets[0].getsockname()[1]
