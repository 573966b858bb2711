"""The protobuf encoder, and responses for clients that accept nothing else."""

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.protobuf import MEDIA_TYPE, MalformedBody, decode_body
from minik8s.apiserver.protobuf.encode import encode_body
from tests.apiserver.conftest import Api
from tests.apiserver.manifests import config_map
from tests.apiserver.protobuf.client import watching
from tests.apiserver.protobuf.wire import body, field, pair

ONLY = {"accept": MEDIA_TYPE}


def test_encoded_bytes_match_those_of_a_go_client() -> None:
    obj = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "one", "labels": {"a": "b"}},
        "data": {"x": ""},
    }
    meta = field(1, "one") + field(11, pair("a", "b"))
    theirs = body("v1", "ConfigMap", field(1, meta) + field(2, pair("x", "")))
    assert encode_body(obj) + field(3, "") + field(4, "") == theirs, "but for two that are empty"


@pytest.mark.parametrize(
    ("api_version", "kind", "spec"),
    [
        ("v1", "Pod", {"volumes": [{"name": "v", "secret": {"secretName": "s", "defaultMode": 420}}]}),
        ("v1", "Service", {"ports": [{"port": 80, "targetPort": 0}, {"port": 81, "targetPort": "web"}]}),
        ("apps/v1", "Deployment", {"replicas": -1, "paused": True, "strategy": {"rollingUpdate": {"maxSurge": "25%"}}}),
        ("coordination.k8s.io/v1", "Lease", {"renewTime": "1969-12-31T23:59:59.250000Z"}),
        ("v1", "PersistentVolume", {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}),
        ("authorization.k8s.io/v1", "SubjectAccessReview", {"extra": {"a": ["b", "c"]}, "user": "jane"}),
    ],
)
def test_protobuf_encoding_round_trips(api_version: str, kind: str, spec: Object) -> None:
    obj = {"apiVersion": api_version, "kind": kind, "spec": spec}
    assert decode_body(encode_body(obj)) == obj


def test_encoding_a_kind_without_a_protobuf_form_fails() -> None:
    with pytest.raises(MalformedBody, match='no kind "Table" is registered'):
        encode_body({"apiVersion": "meta.k8s.io/v1", "kind": "Table"})


async def test_protobuf_only_client_can_read_write_and_watch(api: Api, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    made = await api.http.post(path, json=config_map("one", a="b"), headers=ONLY)
    assert (made.status_code, made.headers["content-type"]) == (201, MEDIA_TYPE)
    assert decode_body(made.content) == await api.get(f"{path}/one")
    listed = decode_body((await api.http.get(path, headers=ONLY)).content)
    assert [item["data"] for item in listed["items"]] == [{"a": "b"}]
    missing = await api.http.get(f"{path}/none", headers=ONLY)
    assert (missing.status_code, decode_body(missing.content)["reason"]) == (404, "NotFound")
    async with watching(api, path, ONLY) as events:
        assert await anext(events) == ("ADDED", await api.get(f"{path}/one"))
    alone = await api.http.get(
        f"{path}/one", headers={"accept": f"{MEDIA_TYPE};as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
    )
    assert decode_body(alone.content)["kind"] == "PartialObjectMetadata"


async def test_table_is_not_served_as_protobuf(api: Api) -> None:
    table = {"accept": f"{MEDIA_TYPE};as=Table;g=meta.k8s.io;v=v1"}
    assert (await api.call("GET", "/api/v1/nodes", code=406, headers=table))["reason"] == "NotAcceptable"
