"""The TLS and authorization flags of the scheduler and the controller manager."""

import asyncio
import ssl
from contextlib import asynccontextmanager

import httpx
import pytest

from minik8s.componentbase.options import SecureServing
from minik8s.kubeclient.secureserving import SecureHealthServer
from tests.apiserver.authentication import identity_server
from tests.apiserver.harness import Pki


@asynccontextmanager
async def serving(**flags):
    server = SecureHealthServer(SecureServing(**flags), "test")
    await server.start()
    try:
        yield server.port
    finally:
        await server.stop()


def unverified():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def status(port, path, context=None, token=""):
    headers = {"authorization": f"Bearer {token}"} if token else {}
    async with httpx.AsyncClient(verify=context or unverified(), trust_env=False, timeout=120) as client:
        return (await client.get(f"https://127.0.0.1:{port}{path}", headers=headers)).status_code


async def test_metrics_need_authorization_and_health_does_not(tmp_path):
    pki = Pki(tmp_path / "pki")
    administrator = unverified()
    administrator.load_cert_chain(*pki.issue("admin", "admin", ["system:masters"]))
    with identity_server.running(pki) as reviews:
        kubeconfig = str(identity_server.kubeconfig(tmp_path / "kubeconfig", pki, reviews.url))
        flags = {"authentication_kubeconfig": kubeconfig, "authorization_kubeconfig": kubeconfig}
        async with serving(client_ca_file=str(pki.ca), **flags) as port:
            assert await status(port, "/healthz") == 200
            assert await status(port, "/metrics") == 403
            assert await status(port, "/metrics", token="wrong") == 401
            assert await status(port, "/metrics", administrator) == 200
            reviews.users["right"] = {"username": "prometheus"}
            reviews.allowed.add("get")
            assert await status(port, "/metrics", token="right") == 200
    assert reviews.asked[-1]["spec"]["nonResourceAttributes"] == {"verb": "get", "path": "/metrics"}


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ({"tls_min_version": "VersionTLS12"}, [128, 256]),
        ({"tls_min_version": "VersionTLS13"}, []),
        ({"tls_cipher_suites": ("TLS_AES_128_GCM_SHA256",)}, []),
        ({"tls_cipher_suites": ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_RSA_WITH_AES_128_CBC_SHA")}, [256]),
    ],
)
async def test_tls_flags_narrow_the_suites_of_tls_12(flags, expected):
    accepted = []
    async with serving(**flags) as port:
        assert await status(port, "/metrics") == 200
        for bits in (128, 256):
            context = unverified()
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(f"AES{bits}")
            try:
                _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
            except OSError:
                continue
            writer.transport.abort()
            accepted.append(bits)
    assert accepted == expected
