"""The audit events that a real server writes."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.apiserver.admission.webhook_server import patch, running
from tests.apiserver.authentication import identity_server
from tests.apiserver.authentication.identity_server import IdentityServer
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.waiting import eventually_async

POLICY = """
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
- {level: None, nonResourceURLs: ["/readyz*", "/livez*"]}
- {level: None, users: ["system:apiserver"]}
- {level: Metadata, resources: [{resources: [secrets]}]}
- {level: RequestResponse, resources: [{resources: [configmaps]}]}
- {level: Metadata}
"""


@pytest.fixture(scope="module")
def collector(pki: Pki) -> Iterator[IdentityServer]:
    with identity_server.running(pki) as server:
        yield server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory, pki: Pki, collector: IdentityServer) -> Iterator[ApiServer]:
    folder = tmp_path_factory.mktemp("audited")
    hook = identity_server.kubeconfig(folder / "webhook", pki, collector.url)
    (folder / "policy.yaml").write_text(POLICY)
    store = Store(folder / "store", "etcd_raft")
    started = ApiServer(
        folder, store, pki, "--disable-admission-plugins=ServiceAccount", "--authorization-mode=RBAC",
        f"--audit-policy-file={folder / 'policy.yaml'}", f"--audit-log-path={folder / 'audit.log'}",
        f"--audit-webhook-config-file={hook}", "--audit-webhook-batch-max-size=5", "--audit-webhook-batch-max-wait=100ms",
    )  # fmt: skip
    try:
        store.start()
        started.start()
        yield started
    finally:
        started.stop()
        store.stop()


@pytest.fixture
async def api(server: ApiServer) -> AsyncIterator[Api]:
    headers = {"authorization": f"Bearer {TOKEN}", "user-agent": "auditor/1"}
    async with http_client(server, headers=headers) as client:
        yield Api(client)


async def event(server: ApiServer, **wanted: Any) -> dict[str, Any]:
    """Wait for the first logged event with the given fields, and return it."""

    def logged() -> dict[str, Any] | None:
        events = map(json.loads, log(server).splitlines())
        return next((found for found in events if all(found.get(k) == v for k, v in wanted.items())), None)

    return await eventually_async(logged, f"an audit event with {wanted}")


def log(server: ApiServer) -> str:
    """Return the audit log's complete lines."""
    return Path(server.folder / "audit.log").read_text().rpartition("\n")[0]


async def test_a_create_is_audited_with_user_object_and_response(server: ApiServer, api: Api) -> None:
    maps = "/api/v1/namespaces/default/configmaps"
    made = await api.create(maps, {"metadata": {"name": "one"}, "data": {"a": "b"}}, fieldManager="me")
    found = await event(server, requestURI=f"{maps}?fieldManager=me")
    assert found["user"]["username"] == "admin"
    assert (found["verb"], found["stage"], found["userAgent"]) == ("create", "ResponseComplete", "auditor/1")
    assert found["sourceIPs"] == ["127.0.0.1"]
    assert found["objectRef"] == {
        "resource": "configmaps", "namespace": "default", "name": "one", "apiVersion": "v1"
    }  # fmt: skip
    assert found["responseStatus"] == {"metadata": {}, "code": 201}
    assert found["requestObject"]["data"] == {"a": "b"}
    assert found["responseObject"]["metadata"]["uid"] == made["metadata"]["uid"]
    assert "managedFields" not in found["responseObject"]["metadata"]
    assert found["annotations"]["authorization.k8s.io/decision"] == "allow"


async def test_secret_data_is_not_written_to_the_audit_log(server: ApiServer, api: Api) -> None:
    body = {"metadata": {"name": "key"}, "stringData": {"password": "open sesame"}}
    await api.create("/api/v1/namespaces/default/secrets", body)
    found = await event(server, requestURI="/api/v1/namespaces/default/secrets", verb="create")
    assert found["objectRef"]["name"] == "key"
    assert "sesame" not in Path(server.folder / "audit.log").read_text()


async def test_denied_and_unauthenticated_requests_are_audited(server: ApiServer, api: Api) -> None:
    path = "/api/v1/namespaces/default/pods/none"
    answer = await api.http.get(path, headers={"authorization": "Bearer plain-token", "audit-id": "mine"})
    assert (answer.status_code, answer.headers["audit-id"]) == (403, "mine")
    found = await event(server, auditID="mine")
    assert found["responseStatus"]["reason"] == "Forbidden"
    assert found["annotations"]["authorization.k8s.io/decision"] == "forbid"
    await api.http.get(path, headers={"authorization": "Bearer wrong", "audit-id": "nobody"})
    assert (await event(server, auditID="nobody"))["responseStatus"]["code"] == 401


async def test_a_deeply_nested_body_cannot_suppress_its_audit_event(server: ApiServer, api: Api) -> None:
    """JSON can be parseable yet too deeply nested to serialize again, even in place of a name."""
    deep = b'{"a":' * 400 + b"1" + b"}" * 400
    for number, body in enumerate((deep, b'{"metadata":{"name":%b}}' % deep)):
        headers = {"content-type": "application/json", "audit-id": f"deep-{number}"}
        answer = await api.http.post("/api/v1/namespaces/default/configmaps", content=body, headers=headers)
        assert answer.status_code == 400
        found = await event(server, auditID=f"deep-{number}")
        assert found["responseStatus"]["code"] == 400
        assert "requestObject" not in found
        assert found["annotations"]["audit.minik8s.io/omitted"] == "nested too deeply"


async def test_an_impersonated_request_is_audited_with_both_users(server: ApiServer, api: Api) -> None:
    await api.http.get("/api/v1/nodes", headers={"impersonate-user": "ann", "audit-id": "as-ann"})
    found = await event(server, auditID="as-ann")
    assert (found["user"]["username"], found["impersonatedUser"]["username"]) == ("admin", "ann")


async def test_a_watch_is_audited_when_it_starts_and_when_it_ends(server: ApiServer, api: Api) -> None:
    query = {"watch": "true", "timeoutSeconds": "1"}
    await api.http.get("/api/v1/services", params=query, headers={"audit-id": "watching"})
    for stage in ("ResponseStarted", "ResponseComplete"):
        assert (await event(server, auditID="watching", stage=stage))["verb"] == "watch"


async def test_discovery_is_audited_and_the_policy_excludes_health(server: ApiServer, api: Api) -> None:
    await api.http.get("/version", headers={"audit-id": "version"})
    await api.http.get("/readyz", headers={"audit-id": "readiness"})
    await api.http.get("/version", headers={"audit-id": "later"})
    assert (await event(server, auditID="version"))["responseStatus"]["code"] == 200
    await event(server, auditID="later")
    assert "readiness" not in log(server)


async def test_admission_webhook_patches_and_annotations_are_audited(server: ApiServer, api: Api, pki: Pki) -> None:
    path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
    rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    async with running(pki) as hooks:
        added = {"op": "add", "path": "/data", "value": {"a": "b"}}
        config = hooks.on("/add", {**patch(added), "auditAnnotations": {"why": "it was empty", "no key": "x"}})
        webhook = {
            "name": "add.example.com", "clientConfig": config, "rules": [rule], "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }  # fmt: skip
        await api.create(path, {"metadata": {"name": "noted"}, "webhooks": [webhook]})
        try:
            async with asyncio.timeout(20):
                while not hooks.asked["/add"]:
                    body = {"metadata": {"generateName": "noted-"}}
                    await api.create("/api/v1/namespaces/default/configmaps", body)
        finally:
            await api.call("DELETE", f"{path}/noted")

    await eventually_async(lambda: '"add.example.com/why":"it was empty"' in log(server))
    line = next(line for line in log(server).splitlines() if "add.example.com/why" in line)
    noted = {key: text for key, text in json.loads(line)["annotations"].items() if "authorization" not in key}
    who = {"configuration": "noted", "webhook": "add.example.com"}
    assert noted.pop("add.example.com/why") == "it was empty"
    assert {key: json.loads(text) for key, text in noted.items()} == {
        "mutation.webhook.admission.k8s.io/round_0_index_0": {**who, "mutated": True},
        "patch.webhook.admission.k8s.io/round_0_index_0": {**who, "patch": [added], "patchType": "JSONPatch"},
    }


async def test_admission_policy_failures_and_annotations_are_audited(server: ApiServer, api: Api) -> None:
    group = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
    rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": "true"}, *[{"expression": "has(object.data)", "message": "empty"}] * 2],
        "auditAnnotations": [{"key": "who", "valueExpression": "'made by ' + request.userInfo.username"}],
    }
    await api.create(f"{group}policies", {"metadata": {"name": "noted"}, "spec": spec})
    bound = {"policyName": "noted", "validationActions": ["Audit"]}
    await api.create(f"{group}policybindings", {"metadata": {"name": "bound"}, "spec": bound})
    async with asyncio.timeout(20):
        while '"noted/who"' not in log(server):
            await api.create("/api/v1/namespaces/default/configmaps", {"metadata": {"generateName": "found-"}})
    await api.call("DELETE", f"{group}policybindings/bound")

    line = next(line for line in log(server).splitlines() if '"noted/who"' in line)
    annotations = json.loads(line)["annotations"]
    assert annotations["noted/who"].startswith("made by ")
    assert json.loads(annotations["validation.policy.admission.k8s.io/validation_failure"]) == [
        {
            "message": "empty",
            "policy": "noted",
            "binding": "bound",
            "expressionIndex": index,
            "validationActions": ["Audit"],
        }
        for index in (1, 2)
    ]


async def test_the_audit_webhook_gets_the_same_events_in_batches(
    server: ApiServer, api: Api, collector: IdentityServer
) -> None:
    for _ in range(7):
        await api.get("/api/v1/namespaces/default/secrets")
    written = await event(server, verb="list", userAgent="auditor/1")
    await eventually_async(lambda: written["auditID"] in {e["auditID"] for b in collector.asked for e in b["items"]})
    assert all(batch["kind"] == "EventList" and 0 < len(batch["items"]) <= 5 for batch in collector.asked)


async def test_responses_sent_as_protobuf_are_audited_as_json(server: ApiServer, api: Api) -> None:
    maps = "/api/v1/namespaces/kube-public/configmaps"
    accept = {"accept": "application/vnd.kubernetes.protobuf,application/json"}
    body = {"metadata": {"name": "binary"}, "data": {"a": "b"}}
    listing = f"{maps}?fieldSelector=metadata.name%3Dbinary"
    for method, uri, sent in [("POST", maps, body), ("GET", f"{maps}/binary", None), ("GET", listing, None)]:
        response = await api.http.request(method, uri, json=sent, headers=accept)
        assert response.content.startswith(b"k8s\0")
        logged = (await event(server, auditID=response.headers["audit-id"]))["responseObject"]
        assert [obj["data"] for obj in logged.get("items", [logged])] == [{"a": "b"}]
