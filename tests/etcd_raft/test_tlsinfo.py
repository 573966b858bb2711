"""Members and clients keep working while their certificates and CA are rotated."""

import asyncio
from pathlib import Path

import pytest

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from minik8s.etcd_raft.tlsinfo import TLS, client_context, server_context
from tests.waiting import stretched

MEMBER = Request("member", "member", sans=("127.0.0.1",), server=True, client=True)


def renew(folder: Path) -> TLS:
    """Replace the CA and all certificates, so that old and new ones do not trust each other."""
    for file in folder.glob("*"):
        file.unlink()
    pki = Pki(folder)
    pki.authority("ca", "test-ca")
    pki.ensure(MEMBER)
    return TLS(*(str(folder / name) for name in ("member.crt", "member.key", "ca.crt")), client_auth=True)


async def _echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while line := await reader.readline():
        writer.write(line)
    writer.close()


async def test_rotated_certificates_apply_to_new_connections_only(tmp_path: Path) -> None:
    tls = renew(tmp_path)
    server = await asyncio.start_server(_echo, "127.0.0.1", 0, ssl=server_context(tls, "h2"))
    port, context = server.sockets[0].getsockname()[1], client_context(tls)
    open_ones = []
    for _ in range(3):
        current = context()
        current.set_alpn_protocols(["h2"])
        open_ones.append(await asyncio.open_connection("127.0.0.1", port, ssl=current))
        for reader, writer in open_ones:
            assert writer.get_extra_info("ssl_object").selected_alpn_protocol() == "h2"
            writer.write(b"still there\n")
            assert await asyncio.wait_for(reader.readline(), stretched(5)) == b"still there\n"
        renew(tmp_path)
    for _, writer in open_ones:
        writer.close()
        await writer.wait_closed()
    server.close()
    await server.wait_closed()


def test_a_file_that_is_missing_at_the_start_is_named(tmp_path: Path) -> None:
    tls = renew(tmp_path)
    (tmp_path / "member.key").unlink()
    with pytest.raises(FileNotFoundError, match=r"member\.key"):
        server_context(tls)


def test_missing_certificate_file_keeps_the_previous_context(tmp_path: Path) -> None:
    context = client_context(renew(tmp_path))
    before = context()
    (tmp_path / "member.key").unlink()
    assert context() is before
