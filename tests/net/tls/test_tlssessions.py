"""Resumed sessions and refused handshakes, on a real listener."""

import asyncio
import contextlib
import socket
import ssl
from pathlib import Path

import pytest

from minik8s.net.tls import clientcerts
from tests.net.x509 import chains
from tests.net.x509.uses import Peer

_ALERT = b"\x15"


async def serve(chain: chains.Chain, folder: Path) -> asyncio.Server:
    """Start a server that trusts a chain's bundle, and tells each client its name."""

    def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            verified = clientcerts.verified(writer.get_extra_info("ssl_object"))
            writer.write(verified[0].common_name.encode() if verified else b"anonymous")

    own = chains.generate("plain")
    (folder / "server.pem").write_text(own.sent + own.key)
    (folder / "ca.crt").write_text(chain.bundle)
    context = clientcerts.ServerContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.pem")
    context.request_certificates([str(folder / "ca.crt")])
    return await asyncio.start_server(greet, "127.0.0.1", 0, ssl=context)


@pytest.mark.parametrize(
    "description", ["plain", "leaf:version-1", "intermediate:policy", "intermediate:policy leaf:version-1"]
)
async def test_a_resumed_session_keeps_its_user(description: str, tmp_path: Path) -> None:
    chain = chains.generate(description)
    client = Peer(chain, tmp_path).context(ssl.PROTOCOL_TLS_CLIENT)
    client.maximum_version = ssl.TLSVersion.TLSv1_2

    def visit_three_times(address: tuple[str, int]) -> None:
        session = None
        for _ in range(3):
            with client.wrap_socket(socket.create_connection(address, 30), session=session) as connection:
                assert connection.recv(999).endswith(b"leaf")
                assert connection.session_reused == (session is not None)
                session = connection.session

    async with await serve(chain, tmp_path) as server:
        await asyncio.to_thread(visit_three_times, server.sockets[0].getsockname())


async def test_the_hello_of_haproxys_check_gets_an_alert(tmp_path: Path) -> None:
    hello = b"\3\0" + bytes(32) + b"\0" + b"\0\2\0\x2f" + b"\1\0"  # SSLv3, no session, one suite, no compression
    message = b"\1" + len(hello).to_bytes(3) + hello
    record = b"\x16\3\0" + len(message).to_bytes(2) + message
    async with await serve(chains.generate("plain"), tmp_path) as server, asyncio.timeout(30):
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        with contextlib.closing(writer):
            writer.write(record)
            assert (await reader.readexactly(7)).startswith(_ALERT)
            writer.write(record)
            assert await reader.read() == b""
