"""A client that prefers protobuf, as client-go does, gets the same objects as one that asks for JSON."""

import pytest

from minik8s.apiserver.protobuf import MEDIA_TYPE
from minik8s.apiserver.protobuf.encode import encode_body
from tests.apiserver.conftest import ANY_STORE
from tests.apiserver.extensions.made import definition, instance
from tests.apiserver.manifests import config_map, deployment
from tests.apiserver.protobuf.client import STREAMING_LIST, TYPED, decoded, metadata_only, watching
from tests.waiting import eventually_async

pytestmark = ANY_STORE
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SENDING = {**TYPED, "content-type": MEDIA_TYPE}


@pytest.fixture
def maps(namespace):
    return f"/api/v1/namespaces/{namespace}/configmaps"


async def test_writes_and_reads_answer_with_the_current_object(api, maps):
    headers = {**TYPED, "content-type": MEDIA_TYPE}
    created = decoded(await api.http.post(maps, content=encode_body(config_map("a", k="1")), headers=headers), 201)
    assert created == await api.get(f"{maps}/a") == decoded(await api.http.get(f"{maps}/a", headers=TYPED))
    changed = encode_body({**created, "data": {"k": "2"}})
    updated = decoded(await api.http.put(f"{maps}/a", content=changed, headers=headers))
    assert updated["data"] == {"k": "2"}
    assert updated == await api.get(f"{maps}/a") == decoded(await api.http.get(f"{maps}/a", headers=TYPED))
    conflict = decoded(await api.http.put(f"{maps}/a", content=changed, headers=headers), 409)
    assert (conflict["kind"], conflict["reason"], conflict["details"]["name"]) == ("Status", "Conflict", "a")
    assert decoded(await api.http.delete(f"{maps}/a", headers=TYPED))["status"] == "Success"


async def test_dry_run_answers_with_what_would_be_stored(api, maps):
    created = await api.create(maps, config_map("a", k="1"))
    await api.http.get(f"{maps}/a", headers=TYPED)
    changed = {**created, "data": {"k": "2"}}
    assert decoded(await api.http.put(f"{maps}/a?dryRun=All", json=changed, headers=TYPED))["data"] == {"k": "2"}
    assert decoded(await api.http.get(f"{maps}/a", headers=TYPED)) == created


async def test_list_equals_the_json_list_whole_paged_and_empty(api, maps):
    assert "items" not in decoded(await api.http.get(maps, headers=TYPED))
    for name in "abc":
        await api.create(maps, config_map(name, k=name * 200_000))  # gzipped, and sent in several pieces
    listed = decoded(await api.http.get(maps, headers=TYPED))
    exact = {"resourceVersion": listed["metadata"]["resourceVersion"], "resourceVersionMatch": "Exact"}
    assert listed == await api.get(maps, **exact)
    first = decoded(await api.http.get(maps, params={**exact, "limit": 2}, headers=TYPED))
    assert first == await api.get(maps, **exact, limit=2)
    rest = decoded(await api.http.get(maps, params={"continue": first["metadata"]["continue"]}, headers=TYPED))
    assert first["items"] + rest["items"] == listed["items"]


async def test_streaming_list_sends_the_objects_a_bookmark_and_then_changes(api, maps):
    created = await api.create(maps, config_map("a"))
    async with watching(api, maps, **STREAMING_LIST) as events:
        assert await anext(events) == ("ADDED", created)
        event_type, bookmark = await anext(events)
        assert (event_type, bookmark["kind"]) == ("BOOKMARK", "ConfigMap")
        assert bookmark["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
        patched = await api.patch(f"{maps}/a", {"data": {"k": "v"}})
        assert await anext(events) == ("MODIFIED", patched)
        await api.call("DELETE", f"{maps}/a")
        event_type, deleted = await anext(events)
        assert (event_type, deleted["data"]) == ("DELETED", {"k": "v"})
        assert int(deleted["metadata"]["resourceVersion"]) > int(patched["metadata"]["resourceVersion"])


async def test_watch_that_cannot_start_sends_its_error_as_an_event(api, maps):
    async with watching(api, maps, **STREAMING_LIST, resourceVersion=10**12) as events:
        assert [(event_type, obj["code"]) async for event_type, obj in events] == [("ERROR", 504)]


async def test_event_of_a_traced_write_is_plain_protobuf(api, maps):
    traced = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01"}
    await api.call("PUT", "/debug/tracing/sessions/protobuf")
    try:
        async with watching(api, maps) as events:
            created = await api.call("POST", maps, config_map("a"), headers=traced)
            assert await anext(events) == ("ADDED", created)
    finally:
        await api.call("DELETE", "/debug/tracing/sessions/protobuf")


async def test_each_version_of_a_kind_has_its_own_encoding(api, namespace):
    path = f"/apis/autoscaling/%s/namespaces/{namespace}/horizontalpodautoscalers"
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
    spec = {"scaleTargetRef": target, "maxReplicas": 3, "targetCPUUtilizationPercentage": 50}
    await api.create(path % "v1", {"metadata": {"name": "a"}, "spec": spec})
    for version in ("v1", "v2", "v1"):
        served = decoded(await api.http.get(f"{path % version}/a", headers=TYPED))
        expected = await api.get(f"{path % version}/a")
        assert (served["apiVersion"], served["spec"]) == (expected["apiVersion"], expected["spec"])


async def test_subresources_and_reviews_answer_in_protobuf(api, namespace):
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    await api.create(path, deployment("a"))
    assert decoded(await api.http.get(f"{path}/a/scale", headers=TYPED)) == await api.get(f"{path}/a/scale")
    review = await api.http.post("/apis/authentication.k8s.io/v1/selfsubjectreviews", json={}, headers=TYPED)
    assert decoded(review, 201)["status"]["userInfo"]["username"] == "admin"


async def test_custom_kind_is_json_and_only_its_metadata_is_protobuf(api, namespace):
    crd = definition("deployments", "Deployment", group="apps.example.com")  # not the built-in apps/v1 Deployment
    response = await api.http.post(CRDS, content=encode_body(crd), headers=SENDING)
    assert decoded(response, 201)["spec"]["versions"] == crd["spec"]["versions"]
    try:
        path = f"/apis/apps.example.com/v1/namespaces/{namespace}/deployments"

        async def is_served():
            return (await api.http.get(path)).is_success

        await eventually_async(is_served, "the custom kind to be served")
        await api.call("POST", path, instance(crd, "a"), 406, headers={"accept": MEDIA_TYPE})  # and writes nothing
        created = await api.call("POST", path, instance(crd, "a"), headers=TYPED)
        assert created == await api.call("GET", f"{path}/a", headers=TYPED)
        assert [created["spec"]] == [item["spec"] for item in (await api.call("GET", path, headers=TYPED))["items"]]

        partial = {"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": created["metadata"]}
        assert decoded(await api.http.get(f"{path}/a", headers=metadata_only())) == partial
        only = {"accept": metadata_only()["accept"].partition(",")[0]}
        assert decoded(await api.http.get(f"{path}/a", headers=only)) == partial
        listed = decoded(await api.http.get(path, headers=metadata_only("PartialObjectMetadataList")))
        assert (listed["kind"], listed["items"]) == ("PartialObjectMetadataList", [{"metadata": created["metadata"]}])
        async with watching(api, path, metadata_only()) as events:
            assert await anext(events) == ("ADDED", partial)
        headers = {**metadata_only(), "content-type": "application/merge-patch+json"}
        assert decoded(await api.http.patch(f"{path}/a", content=b"{}", headers=headers)) == partial
    finally:
        await api.call("DELETE", f"{CRDS}/{crd['metadata']['name']}")


@pytest.mark.parametrize(
    ("accept", "media_type"),
    [
        (f"application/json,{MEDIA_TYPE}", "application/json"),
        (f"{MEDIA_TYPE};q=0.5,application/json", "application/json"),
        (f"application/yaml,{MEDIA_TYPE}", "application/yaml"),
        (f"{MEDIA_TYPE};as=Table;g=meta.k8s.io;v=v1,application/json", "application/json"),
        (f"{MEDIA_TYPE}, */*", MEDIA_TYPE),
        (f"{MEDIA_TYPE},application/yaml", MEDIA_TYPE),
    ],
)
async def test_most_preferred_encoding_is_used_for_objects_lists_and_errors(api, accept, media_type):
    for path in ("/api/v1/namespaces/default", "/api/v1/namespaces?limit=1", "/api/v1/namespaces/none"):
        response = await api.http.get(path, headers={"accept": accept})
        assert response.headers["content-type"] == media_type, path


async def test_api_service_is_written_and_listed_in_protobuf(api):
    path = "/apis/apiregistration.k8s.io/v1/apiservices"
    spec = {"group": "other.example", "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 10}
    metadata = {"name": "v1.other.example"}
    body = encode_body(
        {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": metadata, "spec": spec}
    )
    assert decoded(await api.http.post(f"{path}?dryRun=All", content=body, headers=SENDING), 201)["spec"] == spec
    assert "v1.apps" in [item["metadata"]["name"] for item in decoded(await api.http.get(path, headers=TYPED))["items"]]


@pytest.mark.parametrize("accept", [MEDIA_TYPE, "application/json"])
async def test_revision_data_comes_back_in_the_bytes_that_go_wrote(api, namespace, accept):
    path = f"/apis/apps/v1/namespaces/{namespace}/controllerrevisions"
    data = rb'{"command":"a \u0026\u0026 b \u003e c \u003c d\u2028\n\\u003e"}'
    body = b'{"metadata":{"name":"bytes"},"revision":1,"data":%b}' % data
    headers = {"accept": accept, "content-type": "application/json"}
    assert data in (await api.http.post(path, content=body, headers=headers)).content
    for url in (f"{path}/bytes", path, f"{path}?limit=1", f"{path}?watch=true&timeoutSeconds=1"):
        assert data in (await api.http.get(url, headers=headers)).content, url
