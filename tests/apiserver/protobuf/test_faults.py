"""Injected faults reach clients that read protobuf."""

import pytest

from minik8s.apiserver.protobuf import MEDIA_TYPE
from tests.apiserver.harness import ApiServer, Store
from tests.apiserver.manifests import config_map
from tests.apiserver.protobuf.client import STREAMING_LIST, TYPED, decoded, watching


@pytest.fixture(scope="module")
def server(tmp_path_factory, pki):
    folder = tmp_path_factory.mktemp("faulty")
    store = Store(folder / "store", "etcd_raft")
    started = ApiServer(folder, store, pki, "--enable-fault-injection")
    try:
        store.start()
        started.start()
        yield started
    finally:
        started.stop()
        store.stop()


@pytest.fixture
def maps(namespace):
    return f"/api/v1/namespaces/{namespace}/configmaps"


async def inject(api, fault, verb):
    await api.create("/debug/faults/rules", {"fault": fault, "verb": verb, "client": "admin", "kind": "ConfigMap"})


@pytest.mark.parametrize("headers", [TYPED, {"accept": MEDIA_TYPE}])
async def test_watch_expires_in_protobuf(api, maps, headers):
    created = await api.create(maps, config_map("a"))
    await inject(api, "expire", "MODIFIED")
    async with watching(api, maps, headers) as events:
        assert await anext(events) == ("ADDED", created)
        await api.patch(f"{maps}/a", {"data": {"k": "v"}})
        assert [(event_type, obj["code"]) async for event_type, obj in events] == [("ERROR", 410)]


async def test_stale_reads_are_protobuf(api, maps):
    created = await api.create(maps, config_map("a"))
    patched = await api.patch(f"{maps}/a", {"data": {"k": "v"}})
    await api.synced(maps)
    await inject(api, "stale", "get")
    assert decoded(await api.http.get(f"{maps}/a?resourceVersion=0", headers=TYPED)) == created
    await inject(api, "stale", "list")
    async with watching(api, maps, **STREAMING_LIST, resourceVersion=0) as events:
        assert await anext(events) == ("ADDED", created)
        assert (await anext(events))[0] == "BOOKMARK"
        assert await anext(events) == ("MODIFIED", patched)


async def test_write_that_times_out_is_applied_and_answers_with_a_protobuf_status(api, maps):
    await inject(api, "timeout", "create")
    assert decoded(await api.http.post(maps, json=config_map("a"), headers=TYPED), 504)["reason"] == "Timeout"
    assert (await api.get(f"{maps}/a"))["metadata"]["name"] == "a"


async def test_watch_that_is_refused_gets_a_status_and_not_a_stream(api, maps):
    refused = await api.http.get(maps, params={"watch": "true", "labelSelector": "a b"}, headers=TYPED)
    assert decoded(refused, 400)["reason"] == "BadRequest"
