"""The proxy reads requests as the API server does, and derives the permissions that they need."""

import pytest

from minik8s.operatorcheck import rbac, staleview
from minik8s.operatorcheck.calls import Call, Reply


@pytest.mark.parametrize(
    ("line", "parts"),
    [
        ("GET /api/v1/namespaces/a/pods?watch=1", ("watch", "a", "pods", "", "")),
        ("GET /api/v1/watch/pods", ("watch", "", "pods", "", "")),
        ("GET /api/v1/pods?watch=false", ("list", "", "pods", "", "")),
        ("PUT /api/v1/namespaces/a/finalize", ("update", "", "namespaces", "a", "finalize")),
        ("PATCH /apis/x.io/v1/namespaces/a/widgets/b%3Ac/status", ("patch", "a", "widgets", "b:c", "status")),
        ("DELETE /apis/x.io/v1/widgets", ("deletecollection", "", "widgets", "", "")),
        ("GET /apis/x.io/v1", ("get", "", "", "", "")),
    ],
)
def test_a_request_is_parsed(line, parts):
    call = Call(*line.split())
    assert (call.verb, call.namespace, call.plural, call.name, call.subresource) == parts


@pytest.mark.parametrize(
    ("body", "names"),
    [
        (b'{"metadata": {"name": "a"}}', ("a", "")),
        (b"metadata:\n  generateName: a-\n", ("", "a-")),
        (b"k8s\0\x0a\x00\x12\x06\x0a\x04\x12\x02a-", ("", "a-")),
        (b"k8s\0\x12\x7f", ("", "")),
        (b"[]", ("", "")),
    ],
)
def test_the_name_of_a_new_object_is_read_from_json_yaml_and_protobuf(body, names):
    assert Call("POST", "/api/v1/namespaces", body=body).submitted_names() == names


def test_the_minimal_roles_cover_fallbacks_and_keep_what_they_can_in_the_operators_namespace():
    requests = [
        ("GET /apis/x.io/v1/widgets?watch=1&sendInitialEvents=true", 200),
        ("PATCH /api/v1/namespaces/default/secrets/a", 201),
        ("PUT /apis/coordination.k8s.io/v1/namespaces/own/leases/a", 200),
        ("GET /version", 200),
    ]
    used = {needed for line, status in requests for needed in rbac.permissions(Call(*line.split()), status)}
    cluster, own = rbac.minimal_roles(used, rbac.Account("own", "manager"))
    assert cluster["rules"] == [
        {"apiGroups": [""], "resources": ["secrets"], "verbs": ["create", "patch"]},
        {"apiGroups": ["x.io"], "resources": ["widgets"], "verbs": ["list", "watch"]},
    ]
    assert own["rules"] == [{"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["update"]}]


async def test_only_a_read_at_version_zero_gets_the_old_view_and_a_streaming_list_must_fall_back():
    forwarded = []

    async def forward(call):
        forwarded.append(call.target)
        return Reply(200, body=b'{"apiVersion":"v1","kind":"NodeList","items":[{"metadata":{"name":"a"}}]}')

    assert not staleview.accepts(Call("GET", "/api/v1/nodes"))
    refused = await staleview.read(Call("GET", "/api/v1/nodes?watch=1&sendInitialEvents=true"), 7, forward)
    assert refused.status == 422
    one = await staleview.read(Call("GET", "/api/v1/nodes/a?resourceVersion=0"), 7, forward)
    assert one.json()["kind"] == "Node"
    assert forwarded == ["/api/v1/nodes?resourceVersion=7&resourceVersionMatch=Exact&fieldSelector=metadata.name%3Da"]


def test_a_grant_is_unused_only_if_it_covers_no_request():
    rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "delete"]}]
    subjects = [{"kind": "ServiceAccount", "namespace": "own", "name": "manager"}]
    role = {"kind": "ClusterRole", "name": "a"}
    objects = [
        {"kind": "ClusterRole", "metadata": {"name": "a"}, "rules": rules},
        {"kind": "ClusterRoleBinding", "metadata": {"name": "a"}, "roleRef": role, "subjects": subjects},
    ]
    unused = rbac.unused(objects, rbac.Account("own", "manager"), [rbac.Permission("get", "", "pods", "x", "y")])
    assert rbac.by_resource(unused) == ["*.*: delete"]
