"""An open connection's client is judged by the CAs that the server trusts now."""

import asyncio
import socket
import ssl

import httpx
import pytest

from minik8s.apiserver.authentication import x509
from minik8s.apiserver.serving.server import build
from minik8s.net.x509.certificate import CertificateError
from tests.apiserver.harness import Pki
from tests.waiting import eventually_async


async def who_am_i(scope, receive, send):
    try:
        name = scope["connection"].user(x509.user_of).name
    except CertificateError:
        name = "nobody"
    body = f"{name} from {scope['client'][1]}".encode()
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"%d" % len(body))]})
    await send({"type": "http.response.body", "body": body})


@pytest.mark.parametrize("http2", [False, True])
async def test_removing_a_ca_ends_the_identity_of_its_clients_and_of_no_others(tmp_path, http2):
    kept, removed = (Pki(tmp_path / name, name) for name in ("kept", "removed"))
    bundle = tmp_path / "bundle.crt"
    bundle.write_bytes(kept.ca.read_bytes() + removed.ca.read_bytes())
    server = build(who_am_i, *map(str, kept.issue("server", "server", server=True)), str(bundle))
    listener = socket.create_server(("127.0.0.1", 0))
    url = f"https://127.0.0.1:{listener.getsockname()[1]}"
    serving = asyncio.create_task(server.serve(sockets=[listener]))

    def client_of(pki):
        context = ssl.create_default_context(cafile=kept.ca)
        context.load_cert_chain(*pki.issue("user", "user"))
        limits = httpx.Limits(keepalive_expiry=None)
        return httpx.AsyncClient(verify=context, http2=http2, trust_env=False, timeout=60, limits=limits)

    try:
        async with client_of(kept) as stays, client_of(removed) as goes:
            before = [(await client.get(url)).text for client in (stays, goes)]
            assert all(text.startswith("user from") for text in before)
            bundle.write_bytes(kept.ca.read_bytes())

            async def is_nobody():
                return (await goes.get(url)).text == before[1].replace("user", "nobody")

            await eventually_async(is_nobody, "the same connection has no user")
            assert (await stays.get(url)).text == before[0]
    finally:
        server.stop()
        await serving
