"""Envelope encryption with a KMS v2 plugin."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
import yaml
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.encryption import kms_pb2 as pb
from minik8s.apiserver.encryption.kms import KMSPlugin
from minik8s.apiserver.encryption.providers import KeyUnavailable
from minik8s.util import world
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.encryption.keys import SECRETS, configured, key, stored
from tests.apiserver.encryption.plugin import Kms
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.waiting import eventually_async

AT = b"/registry/secrets/default/one"


@pytest_asyncio.fixture
async def plugin(tmp_path: Path) -> AsyncIterator[Kms]:
    made = Kms(tmp_path)
    await made.start()
    yield made
    await made.stop()


class Later(world.World):
    seconds = 0.0

    def time(self) -> float:
        return super().time() + self.seconds


@contextmanager
def later() -> Iterator[Later]:
    made = Later()
    world.enter(made)
    yield made
    world.enter(world.MACHINE)


async def patiently[T](call: Callable[[], T]) -> T:
    while True:
        try:
            return call()
        except KeyUnavailable as missing:
            await missing.fetch_key()


async def test_kms_value_has_upstream_format_and_many_writes_need_one_plugin_call(tmp_path: Path, plugin: Kms) -> None:
    sealed = configured(tmp_path, plugin.configured())
    values = [await patiently(lambda: sealed.seal(b"open sesame", AT)) for _ in range(3)]
    assert len(set(values)) == 3
    assert plugin.calls == {"Status": 1, "Encrypt": 1}
    # Decrypt as upstream does, with an independent implementation of each step.
    prefix, found = b"k8s:enc:kms:v2:vault:", pb.EncryptedObject()
    assert values[0].startswith(prefix)
    found.ParseFromString(values[0][len(prefix) :])
    assert (found.keyID, found.encryptedDEKSourceType) == ("first", pb.HKDF_SHA256_XNONCE_AES_GCM_SEED)
    source = found.encryptedDEKSource
    seed = plugin.keys["first"].decrypt(source[:12], source[12:], None)
    info, nonce, rest = found.encryptedData[:32], found.encryptedData[32:44], found.encryptedData[44:]
    assert AESGCM(HKDFExpand(SHA256(), 32, info).derive(seed)).decrypt(nonce, rest, AT) == b"open sesame"


async def test_another_server_decrypts_a_kms_value_and_key_rotation_makes_it_stale(tmp_path: Path, plugin: Kms) -> None:
    first = configured(tmp_path, plugin.configured())
    value = await patiently(lambda: first.seal(b"{}", AT))
    with later() as clock:
        second = configured(tmp_path, plugin.configured())
        await second.plugins[0].check()
        assert await patiently(lambda: second.open(value, AT)) == (b"{}", second.form)
        assert plugin.calls["Decrypt"] == 1
        with pytest.raises(ValueError, match="message authentication failed"):
            second.open(value, b"/registry/secrets/mine/one")
        plugin.key_id = "second"
        clock.seconds = 61
        newer = await patiently(lambda: second.seal(b"{}", AT))
        assert second.open(newer, AT) == (b"{}", second.form)
        assert second.open(value, AT)[1] != second.form


async def test_kms_outage_stops_writes_after_three_minutes_but_never_reads(tmp_path: Path, plugin: Kms) -> None:
    sealed = configured(tmp_path, plugin.configured())
    value = await patiently(lambda: sealed.seal(b"{}", AT))
    await plugin.stop()
    with later() as clock:
        clock.seconds = 170
        assert await patiently(lambda: sealed.seal(b"{}", AT))
        clock.seconds = 190
        with pytest.raises(
            ValueError, match=r'encryptedDEKSource with keyID hash "sha256:[0-9a-f]{64}" expired at .*Z'
        ):
            await patiently(lambda: sealed.seal(b"{}", AT))
        assert sealed.open(value, AT)[0] == b"{}"
        wrong = await sealed.plugins[0].check()
        assert wrong
        assert wrong.startswith(
            "failed to perform status section of the healthz check for KMS Provider vault, error: rpc"
        )


async def test_invalid_kms_responses_give_upstream_errors(plugin: Kms) -> None:
    plugin.healthz, plugin.key_id = "sealed", ""
    wrong = await KMSPlugin("vault", plugin.endpoint, 3.0).check()
    assert wrong == (
        "kmsv2 Provider vault is not healthy, error: [got unexpected healthz status: sealed, "
        'got invalid KMSv2 KeyID hash "": keyID is empty]'
    )


async def test_undecryptable_seed_gives_an_error_that_names_the_object(tmp_path: Path, plugin: Kms) -> None:
    first, second = (configured(tmp_path, plugin.configured()) for _ in range(2))
    value = await patiently(lambda: first.seal(b"{}", AT))
    plugin.keys.clear()
    with pytest.raises(StatusError) as refused:
        await patiently(lambda: second.open(value, AT))
    assert refused.value.message == (
        'Internal error occurred: unable to transform key "/registry/secrets/default/one": failed to decrypt DEK, error: '
        "rpc error: code = NotFound desc = there is no key first"
    )


@pytest.mark.parametrize(
    ("wrong", "why"),
    [
        ({"apiVersion": "v1"}, "KMS v1 is not supported"),
        ({"apiVersion": "v3"}, "unsupported apiVersion v3 for KMS provider, only v1 and v2 are supported"),
        ({"name": "a:b"}, "invalid KMS provider name a:b, must not contain ':'"),
        ({"endpoint": "tcp://1.2.3.4"}, 'unsupported scheme "tcp" for KMS provider, only unix is supported'),
        ({"timeout": "0s"}, "timeout should be a positive value"),
        ({"cachesize": "5"}, "cachesize is not supported in v2"),
    ],
)
def test_invalid_kms_configuration_is_rejected(tmp_path: Path, wrong: dict[str, str], why: str) -> None:
    with pytest.raises(ValueError, match="--encryption-provider-config") as refused:
        configured(tmp_path, Kms(tmp_path).configured(**wrong))
    assert why in str(refused.value)


async def test_server_encrypts_secrets_with_kms_and_reloads_its_configuration(
    tmp_path: Path, pki: Pki, plugin: Kms
) -> None:
    store, config = Store(tmp_path / "store", "etcd_raft"), tmp_path / "encryption.yaml"
    flags = (f"--encryption-provider-config={config}", "--encryption-provider-config-automatic-reload")
    server = ApiServer(tmp_path / "server", store, pki, "--disable-admission-plugins=ServiceAccount", *flags)

    def configure(*providers: object) -> None:
        entry = {"resources": ["secrets"], "providers": list(providers)}
        config.write_text(yaml.safe_dump({"kind": "EncryptionConfiguration", "resources": [entry]}))

    async def rewritten(prefix: bytes) -> None:
        """Send no-op patches, which rewrite a value under an old key, until it is stored with ``prefix``."""
        async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:

            async def has_prefix():
                if (await stored(store, "one")).startswith(prefix):
                    return True
                await Api(client).patch(f"{SECRETS}/one", {})
                return False

            await eventually_async(has_prefix, f"the Secret is stored with {prefix!r}", 20, interval=0.1)

    async def secret() -> Any:
        async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            return (await Api(client).get(f"{SECRETS}/one"))["data"]

    try:
        configure(key("aesgcm"))
        store.start()
        await asyncio.to_thread(server.start)
        async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            await Api(client).create(SECRETS, {"metadata": {"name": "one"}, "stringData": {"a": "sesame"}})
            assert (await stored(store, "one")).startswith(b"k8s:enc:aesgcm:v1:key1:")
            configure(plugin.configured())
            refusal = "can read /registry/secrets/default/one"
            await eventually_async(
                lambda: refusal in server.process.log.read_text(), "a lossy version is refused", interval=0.1
            )
            configure(plugin.configured(), key("aesgcm"))
            await rewritten(b"k8s:enc:kms:v2:vault:")
            assert (await client.get("/healthz/kms-providers")).text == "ok"
        server.stop()
        configure(plugin.configured())
        await asyncio.to_thread(server.start)
        assert await secret() == {"a": "c2VzYW1l"}
        assert plugin.calls["Decrypt"] >= 1, "the new process has to learn the old seed"
    finally:
        server.stop()
        store.stop()
