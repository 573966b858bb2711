"""Certificates that are renewed under a running server and its clients."""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import patch

import pytest
import pytest_asyncio

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.certs.kubeconfig import Access, render, save
from minik8s.cluster.planning.parts import Request
from minik8s.componentbase.health import HealthServer
from minik8s.kubeclient import Client, TransportError
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.transport.blocking import BlockingClient
from tests.waiting import stretched

SERVER = Request("server", "some-server", sans=("127.0.0.1",), server=True)
USER = Request("admin", "admin", client=True)


def make(folder: Path) -> Pki:
    pki = Pki(folder)
    pki.authority("ca", "test-ca")
    for request in (SERVER, USER):
        pki.ensure(request)
    return pki


@pytest_asyncio.fixture
async def server(tmp_path: Path) -> AsyncIterator[HealthServer]:
    pki = make(tmp_path)
    made = HealthServer("127.0.0.1", 0, cert_file=str(pki.certificate("server")), key_file=str(pki.key("server")))
    await made.start()
    save(tmp_path / "kubeconfig", render(Access("test", f"https://127.0.0.1:{made.port}", "admin", "admin"), pki))
    yield made
    await made.stop()


def renew(folder: Path, *names: str) -> Pki:
    for name in names:
        os.unlink(folder / f"{name}.crt")
    return make(folder)


async def seen(port: int, trusted: Path) -> tuple[asyncio.StreamWriter, str]:
    """Open a TLS connection, and return it with the server's certificate."""
    context = ssl.create_default_context(cafile=str(trusted))
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    return writer, ssl.DER_cert_to_PEM_cert(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))


async def test_new_connections_get_the_renewed_certificate_and_old_ones_survive(
    server: HealthServer, tmp_path: Path
) -> None:
    old, before = await seen(server.port, tmp_path / "ca.crt")
    renew(tmp_path, "server")
    new, after = await seen(server.port, tmp_path / "ca.crt")
    assert after == (tmp_path / "server.crt").read_text() != before
    reader = asyncio.StreamReader()
    old.transport.set_protocol(asyncio.StreamReaderProtocol(reader))
    old.write(b"GET /healthz HTTP/1.1\r\nhost: test\r\n\r\n")
    assert (await asyncio.wait_for(reader.readline(), stretched(5))).startswith(b"HTTP/1.1 200")
    for writer in (old, new):
        writer.transport.abort()


async def test_mismatched_certificate_and_key_keep_the_old_context(server: HealthServer, tmp_path: Path) -> None:
    key = (tmp_path / "server.key").read_bytes()
    _, before = await seen(server.port, tmp_path / "ca.crt")
    renew(tmp_path, "server")
    new = (tmp_path / "server.key").read_bytes()
    (tmp_path / "server.key").write_bytes(key)
    assert (await seen(server.port, tmp_path / "ca.crt"))[1] == before
    (tmp_path / "server.key").write_bytes(new)
    assert (await seen(server.port, tmp_path / "ca.crt"))[1] == (tmp_path / "server.crt").read_text()


async def test_running_client_survives_a_corrupted_kubeconfig(server: HealthServer, tmp_path: Path) -> None:
    config = Config.load(str(tmp_path / "kubeconfig"))
    for text in ("{", "users: me", "current-context: none"):
        async with Client(config) as client:
            (tmp_path / "kubeconfig").write_text(text)
            await client.request("GET", "/healthz")


async def test_client_trusts_a_ca_renewed_in_its_kubeconfig(server: HealthServer, tmp_path: Path) -> None:
    async with Client(Config.load(str(tmp_path / "kubeconfig"))) as client:
        await client.request("GET", "/healthz")
        os.unlink(tmp_path / "ca.key")  # with its old key, the new CA would still be trusted
        pki = renew(tmp_path, "ca")
    async with Client(client.config) as client:
        with pytest.raises(TransportError, match="certificate verify failed"):
            await client.request("GET", "/healthz")
        save(tmp_path / "kubeconfig", render(Access("test", client.config.server, "admin", "admin"), pki))
        await client.request("GET", "/healthz")


async def test_blocking_client_reconnects_with_a_renewed_certificate(server: HealthServer, tmp_path: Path) -> None:
    config = Config.load(str(tmp_path / "kubeconfig"))

    async def count_connections() -> list[int]:
        client = BlockingClient(config.server, config.tls())
        with patch.object(client, "_connect", wraps=client._connect) as connect:
            await client.request("GET", "/healthz", timeout=stretched(30))
            first = client._idle
            assert first is not None
            with patch.object(first, "hung_up", return_value=False):  # whatever the server's idle timeout is
                client._release(client._acquire())
                before = connect.call_count
                access = Access("test", config.server, "admin", "admin")
                save(tmp_path / "kubeconfig", render(access, renew(tmp_path, "admin")))
                await client.request("GET", "/healthz", timeout=stretched(30))
        await client.close()
        return [before, connect.call_count]

    assert await asyncio.to_thread(asyncio.run, count_connections()) == [1, 2]


def test_reload_does_not_restore_a_client_certificate_that_the_caller_removed(tmp_path: Path) -> None:
    pki = make(tmp_path)
    save(tmp_path / "kubeconfig", render(Access("test", "https://127.0.0.1", "admin", "admin"), pki))
    config = Config.load(str(tmp_path / "kubeconfig"))
    assert config._renewed().cert
    assert not config._replace(cert=b"", key=b"")._renewed().cert
