"""Every generated chain gets the verdict that the real API server gave it."""

import asyncio
import contextlib
import json
import ssl
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from pathlib import Path

import jwt
import pytest

from minik8s.apiserver.authentication import x509
from minik8s.apiserver.authentication.oidc import OpenIdTokens
from minik8s.apiserver.authentication.serviceaccount import InvalidToken
from minik8s.apiserver.options.identity import IdentityOptions
from minik8s.apiserver.webhooks.client import CallFailed, trust
from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.net.tls import peercerts
from minik8s.net.x509.certificate import CertificateError, pem_blocks
from minik8s.net.x509.verify import Pool, verify_server
from tests.apiserver.conftest import http_client
from tests.apiserver.harness import ApiServer, Pki, Store
from tests.net.x509 import chains, traits, uses
from tests.net.x509.chains import Chain
from tests.net.x509.uses import Peer

RECORDED = uses.recorded()
#: Chains that OpenSSL alone gets wrong in either direction, and one that is plainly bad.
FEW = (
    "equal-names leaf:no-key-ids",
    "trust-intermediate",
    "root:signs-SHA-224",
    "equal-names leaf:no-key-ids leaf:forged",
)


@pytest.fixture(scope="module")
def generated() -> dict[str, Chain]:
    return {description: chains.generate(description) for description in RECORDED}


@pytest.fixture(scope="module")
def server(generated: dict[str, Chain], tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    folder = tmp_path_factory.mktemp("verdicts")
    store = Store(folder / "store", "etcd_raft")
    server = ApiServer(
        folder, store, Pki(folder / "pki"), *uses.client_flags([generated[name] for name in FEW], folder)
    )
    try:
        store.start()
        server.start()
        yield server
        assert "Traceback" not in (folder / "apiserver.log").read_text()
    finally:
        server.stop()
        store.stop()


def test_every_chain_has_a_recorded_verdict() -> None:
    assert list(RECORDED) == chains.descriptions()


def _as_webhook(peer: Peer) -> str:
    try:
        uses.handshake(trust(peer.client_config["caBundle"]), peer.serving_context(), traits.HOST)
    except CallFailed, ssl.SSLError:
        return "refused"
    return "called"


def _as_client(peer: Peer, version: ssl.TLSVersion) -> str:
    try:
        user = x509.user_of(peer.connect_in_memory(version))
    except ssl.SSLError:
        return "disconnected"
    except CertificateError:
        return "401"
    return "403" if user is None else peer.describe(user.name, user.uid, [*user.groups])


def test_every_chain_is_judged_as_upstream(generated: dict[str, Chain]) -> None:
    def verdict(chain: Chain) -> str:
        try:
            presented = peercerts.parse_presented([*pem_blocks(chain.sent.encode())])
            verify_server(presented, Pool.from_pem(chain.bundle.encode()), traits.HOST, time.time())
        except ValueError:
            return "refused"
        return "called"

    wrong = [
        name for name, chain in generated.items() if not uses.agrees(name, RECORDED[name], "webhook", verdict(chain))
    ]
    assert not wrong


def _check_handshakes(sample: Iterable[Chain], folder: Path, *versions: ssl.TLSVersion) -> None:
    wrong = []
    for chain in sample:
        peer = Peer(chain, folder)
        row = RECORDED[chain.description]
        verdicts = [("webhook", _as_webhook(peer))]
        verdicts += [("client", _as_client(peer, version)) for version in versions if "client" in row]
        for use, seen in verdicts:
            if not uses.agrees(chain.description, row, use, seen):
                wrong.append(f"{chain.description}: {seen} as {use}")
    assert not wrong, "\n".join(wrong)


def test_handshakes_with_chains_that_openssl_dislikes(generated: dict[str, Chain], tmp_path: Path) -> None:
    disliked = ("leaf:any-usage", "leaf:only-enciphers", "leaf:key-RSA-1024", "leaf:expired", "intermediate:any-usage")
    sample = [generated[description] for description in (*chains.SHAPES, *FEW, *disliked)]
    _check_handshakes(sample, tmp_path, ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2)


def test_handshakes_with_every_chain(generated: dict[str, Chain], tmp_path: Path) -> None:
    _check_handshakes(generated.values(), tmp_path, ssl.TLSVersion.TLSv1_3)


async def test_an_api_server_in_every_use(server: ApiServer, generated: dict[str, Chain], tmp_path: Path) -> None:
    async with uses.serving([generated[name] for name in FEW], tmp_path) as peers, http_client(server) as client:
        caller = uses.Caller(client)
        await caller.prepare()
        for peer, as_webhook in zip(peers, await caller.webhooks(peers), strict=True):
            row = RECORDED[peer.chain.description]
            calls = [as_webhook, await caller.conversion(peer), await caller.apiservice(peer)]
            assert calls == [row["webhook"]] * 3, peer.chain.description
            for use, seen in (await uses.as_client(server.url, peer)).items():
                assert uses.agrees(peer.chain.description, row, use, seen), f"{peer.chain.description}: {seen} as {use}"


async def _ask_oidc_provider(peer: Peer, bundle: Path) -> None:
    issuer = f"https://127.0.0.1:{peer.port}/asked"
    tokens = OpenIdTokens(IdentityOptions(oidc_issuer_url=issuer, oidc_client_id="a", oidc_ca_file=str(bundle)))
    with contextlib.suppress(InvalidToken):
        await tokens.identify(jwt.encode({"iss": issuer}, None, "none"), ())


async def _ask_kubeconfig_webhook(peer: Peer, bundle: Path) -> None:
    url = f"https://127.0.0.1:{peer.port}/asked"
    cluster = {"server": url, "certificate-authority": str(bundle), "tls-server-name": traits.HOST}
    document = {
        "clusters": [{"name": "hook", "cluster": cluster}],
        "users": [{"name": "hook", "user": {}}],
        "contexts": [{"name": "hook", "context": {"cluster": "hook", "user": "hook"}}],
        "current-context": "hook",
    }
    kubeconfig = bundle.with_suffix(".json")
    kubeconfig.write_text(json.dumps(document))
    with contextlib.suppress(WebhookError):
        await GenericWebhook("--flag", str(kubeconfig), backoff=0.001).post({})


@pytest.mark.parametrize(("use", "ask"), [("oidc", _ask_oidc_provider), ("webhook", _ask_kubeconfig_webhook)])
async def test_servers_that_flags_name(
    generated: dict[str, Chain], tmp_path: Path, use: str, ask: Callable[[Peer, Path], Awaitable[None]]
) -> None:
    sample = [description for description, row in RECORDED.items() if "oidc" in row] if use == "oidc" else FEW
    async with uses.serving([generated[description] for description in sample], tmp_path) as peers:
        for peer in peers:
            bundle = tmp_path / f"{peer.chain.label}.crt"
            await asyncio.to_thread(bundle.write_text, peer.chain.bundle)
            await ask(peer, bundle)
            assert peer.verdict("/asked") == RECORDED[peer.chain.description][use], peer.chain.description
