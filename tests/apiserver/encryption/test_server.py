"""Key rotation on an API server that encrypts Secrets at rest."""

import asyncio
import os
import subprocess
from pathlib import Path

import pytest
import yaml

from minik8s.cluster.operations.health import lockouts
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.encryption.keys import OTHER, SECRETS, key, stored
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store


async def lockouts_of(client) -> list[lockouts.Lockout]:
    return lockouts.of_store((await client.get("/debug/etcd/members")).json())


def write_anew(server: ApiServer) -> None:
    command = "kubectl get secrets -o json | kubectl replace -f -"
    environment = {**os.environ, "KUBECONFIG": str(server.kubeconfig)}
    subprocess.run(command, shell=True, check=True, env=environment, capture_output=True)


@pytest.mark.binary("kubectl")
async def test_rotating_the_encryption_key_loses_no_secret(tmp_path: Path, pki: Pki) -> None:
    store = Store(tmp_path / "store", "etcd_raft")
    config = tmp_path / "encryption.yaml"
    plain = ApiServer(tmp_path / "plain", store, pki, "--disable-admission-plugins=ServiceAccount")
    server = ApiServer(tmp_path / "server", store, pki, *plain.flags, f"--encryption-provider-config={config}")

    def configure(*providers: object) -> None:
        entry = {"resources": ["secrets"], "providers": list(providers)}
        config.write_text(yaml.safe_dump({"kind": "EncryptionConfiguration", "resources": [entry]}))

    try:
        store.start()
        plain.start()
        async with http_client(plain, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            await Api(client).create(SECRETS, {"metadata": {"name": "old"}, "stringData": {"a": "sesame"}})
        plain.stop()
        assert b"c2VzYW1l" in await stored(store, "old")

        configure(key("aesgcm"), {"identity": {}})
        server.start()
        async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            api = Api(client)
            made = await api.create(SECRETS, {"metadata": {"name": "new"}, "stringData": {"a": "sesame"}})
            assert (await api.get(f"{SECRETS}/new"))["data"] == {"a": "c2VzYW1l"}
            assert (await stored(store, "new")).startswith(b"k8s:enc:aesgcm:v1:key1:")
            assert (await api.get(SECRETS))["items"][0]["metadata"]["name"] == "new"
            # Upstream's way to encrypt existing data or retire a key: rewrite every object unchanged.
            await asyncio.to_thread(write_anew, server)
            assert (await stored(store, "old")).startswith(b"k8s:enc:aesgcm:v1:key1:")
            again = await api.get(f"{SECRETS}/new")
            assert again["metadata"]["resourceVersion"] == made["metadata"]["resourceVersion"], "nothing to write there"

            assert not await lockouts_of(client)
            for unusable in (key("aesgcm", OTHER, "key2"), key("aesgcm", OTHER), {"identity": {}}, {"rot13": {}}):
                configure(unusable)
                [lockout] = await lockouts_of(client)
                assert lockout.is_definite
                assert ("rot13" if "rot13" in unusable else "can read /registry/secrets/default/new") in lockout.cause
            configure(key("aesgcm", OTHER, "key2"), key("aesgcm"))
            [lockout] = await lockouts_of(client)
            assert "writes with the previous key" in lockout.cause
            assert "until it restarts" in (await client.put(f"{SECRETS}/new", json=again)).headers["warning"]
        server.stop()

        server.start()
        async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
            api = Api(client)
            assert [s["data"]["a"] for s in (await api.get(SECRETS))["items"]] == ["c2VzYW1l"] * 2
            await api.patch(f"{SECRETS}/old", {})
            assert (await stored(store, "old")).startswith(b"k8s:enc:aesgcm:v1:key2:")
    finally:
        plain.stop()
        server.stop()
        store.stop()
