"""A server that is listening but has not synced its caches must not give wrong responses."""

import asyncio
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apiserver.conftest import Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Process, Store
from tests.apiserver.manifests import config_map
from tests.waiting import eventually, eventually_async

MAPS = "/api/v1/namespaces/default/configmaps"
RBAC = "/apis/rbac.authorization.k8s.io/v1"


@pytest.fixture
def own(tmp_path: Path, pki: Pki) -> Iterator[ApiServer]:
    store = Store(tmp_path / "store", "etcd_raft")
    server = ApiServer(
        tmp_path, store, pki, "--authorization-mode=Node,RBAC", "--disable-admission-plugins=ServiceAccount"
    )
    try:
        store.start()
        server.start()
        yield server
    finally:
        store.stop(signal.SIGCONT)
        server.stop()
        store.stop()


async def listening(server: ApiServer) -> None:
    _, writer = await eventually_async(lambda: asyncio.open_connection("127.0.0.1", server.port), ignoring=OSError)
    writer.close()


async def test_requests_wait_for_roles_to_load_instead_of_being_denied(own: ApiServer) -> None:
    async with http_client(own, headers={"authorization": f"Bearer {TOKEN}"}) as client:
        admin = Api(client)
        await admin.create(MAPS, config_map("a"))
        role = {
            "metadata": {"name": "reader"},
            "rules": [{"verbs": ["list"], "apiGroups": [""], "resources": ["configmaps"]}],
        }
        await admin.create(f"{RBAC}/clusterroles", role)
        binding = {
            "metadata": {"name": "plain"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "reader"},
            "subjects": [{"kind": "User", "name": "plain"}],
        }
        await admin.create(f"{RBAC}/clusterrolebindings", binding)
    own.stop()
    own.store.stop(signal.SIGSTOP)  # a frozen store keeps the server from syncing
    own.process = Process("apiserver", own.command(), own.folder)
    await listening(own)
    async with http_client(own) as client, asyncio.timeout(30):
        as_plain, as_admin = ({"authorization": f"Bearer {token}"} for token in ("plain-token", TOKEN))
        asked = [
            asyncio.create_task(client.get(MAPS, params={"resourceVersion": version}, headers=headers))
            for version in ("", "0")
            for headers in (as_plain, as_admin)
        ]
        for headers in ({}, as_plain):
            assert (await client.get("/version", headers=headers)).status_code == 200, "what needs no store is answered"
        assert not any(task.done() for task in asked)
        own.store.stop(signal.SIGCONT)
        for answer in await asyncio.gather(*asked):
            assert answer.status_code == 200, answer.text
            assert [item["metadata"]["name"] for item in answer.json()["items"]] == ["a"]
        await asyncio.to_thread(eventually, own.ready, "ready")


async def test_a_new_role_binding_takes_effect_immediately(own: ApiServer) -> None:
    """This also holds on a second API server, whose cache lags slightly."""
    other = ApiServer(own.folder / "other", own.store, own.pki, *own.flags)
    other.start()
    try:
        async with (
            http_client(own, headers={"authorization": f"Bearer {TOKEN}"}) as client,
            http_client(other, headers={"authorization": "Bearer plain-token"}) as plain,
        ):
            admin = Api(client)
            for i in range(20):
                namespace = f"n{i}"
                await admin.create("/api/v1/namespaces", {"metadata": {"name": namespace}})
                binding = {
                    "metadata": {"name": "plain"},
                    "roleRef": {
                        "apiGroup": "rbac.authorization.k8s.io",
                        "kind": "ClusterRole",
                        "name": "cluster-admin",
                    },
                    "subjects": [{"kind": "User", "name": "plain"}],
                }
                await admin.create(f"{RBAC}/namespaces/{namespace}/rolebindings", binding)
                answer = await plain.get(f"/api/v1/namespaces/{namespace}/pods")
                assert answer.status_code == 200, answer.text
    finally:
        other.stop()
