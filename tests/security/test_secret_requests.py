"""No request, accepted or refused, carries a Secret's value or a token into what an API server records or refuses with."""

import json
import secrets
import zlib

import pytest
import yaml

from minik8s.etcd_raft.client import EtcdClient
from tests import otlp
from tests.apiserver.admission import webhook_server
from tests.apiserver.conftest import Api, http_client
from tests.apiserver.encryption.keys import key
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.security.markers import MARKER, NUMBER, encoded, leaks
from tests.waiting import eventually_async

SECRETS = "/api/v1/namespaces/default/secrets"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
JSON, YAML, APPLY = "application/json", "application/yaml", "application/apply-patch+yaml"
MERGE, STRATEGIC = "application/merge-patch+json", "application/strategic-merge-patch+json"
JSON_PATCH = "application/json-patch+json"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
VALID = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "db", "annotations": {LAST_APPLIED: json.dumps({"stringData": {"password": MARKER}})}},
    "data": {"password": encoded()},
}
#: Changes to ``VALID``: one that is accepted, then the mistakes that people make.
CHANGES = [
    {"stringData": {"user": MARKER}},
    {"data": {"user": MARKER}},
    {"data": {"user": NUMBER}},
    {"data": {"user": [encoded()]}},
    {"data": {"bad key": encoded()}},
    {"data": MARKER},
    {"data": [{"user": MARKER}]},
    {"stringData": {"user": MARKER, "port": NUMBER}},
    {"stringData": {"user": {"name": MARKER}}},
    {"stringData": {"user": MARKER, "$patch": "wrong"}},
    {"stringData": {"user": MARKER, "$retainKeys": ["other"]}},
    {"stringData": {"user": MARKER}, "$retainKeys": MARKER},
    {"stringData": {"user": MARKER}, "$setElementOrder/data": [MARKER]},
    {"stringData": {"user": MARKER * 50_000}},
    {"stringdata": {"user": MARKER}},
    {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": "{" + MARKER}},
    {"type": "kubernetes.io/tls"},
    {"immutable": "yes"},
    {"kind": None},
    {"kind": "ConfigMap"},
    {"apiVersion": "v2"},
    {"metadata": {"name": "db", "labels": {"a": "b c"}}},
    {"metadata": {"name": "db", "resourceVersion": "1"}},
    {"metadata": {"name": "db", "annotations": {LAST_APPLIED: {"stringData": {"password": MARKER}}}}},
    {"metadata": {"name": "db", "ownerReferences": [{"name": "no uid"}]}},
]
MALFORMED = [
    f'{{"kind": "Secret", "stringData": {{"user": {MARKER}}}}}',
    f'{{"kind": "Secret", "stringData": {{"user": "{MARKER}"',
    f'{{"kind": "Secret", "stringData": {{"user": "{MARKER}", "user": "{MARKER}"}}}}',
    f'[{{"stringData": {{"user": "{MARKER}"}}}}]',
    f'"{MARKER}"',
    f'{{"a": "{NUMBER}", ',
    *(
        f"apiVersion: v1\nkind: Secret\nmetadata: {{name: db}}\nstringData:\n  user: {value}\n"
        for value in (f"*{MARKER}", f"!{MARKER}", f"@{MARKER}", f"{MARKER}: a: b", f'"{MARKER}', f"!!int {MARKER}")
    ),
]
OPERATIONS = [
    {"op": "test", "path": "/data/password", "value": MARKER},
    {"op": "add", "path": "/data/user", "value": MARKER},
    {"op": "add", "path": "/missing/user", "value": MARKER},
    {"op": "copy", "from": "/data/password", "path": "/immutable"},
    {"op": "wrong", "path": "/data/user", "value": MARKER},
    {"path": NUMBER % 10, "value": MARKER},
]


def requests():
    """Yield the method, path, media type and body of every request."""
    one = f"{SECRETS}/db?fieldManager=test"
    whole = [json.dumps({**VALID, **change}) for change in CHANGES]
    for body in (*whole, *MALFORMED):
        yield "POST", SECRETS, JSON, body.replace('"db"', '"new"')
        yield "POST", f"{SECRETS}?fieldValidation=Strict", YAML, body
        yield "POST", SECRETS.replace("secrets", "secret"), JSON, body
        yield "PUT", one, JSON, body
        yield "PATCH", one, APPLY, body
        yield "PATCH", f"{one}&fieldValidation=Strict", APPLY, body
    for body in (*map(json.dumps, CHANGES), *MALFORMED):
        for media in (MERGE, STRATEGIC):
            yield "PATCH", f"{one}&fieldValidation=Strict", media, body
    for operation in OPERATIONS:
        yield "PATCH", one, JSON_PATCH, json.dumps([operation])
    for spec in ({"token": MARKER}, {"token": [MARKER]}, {"token": MARKER, "audiences": 1}):
        yield "POST", REVIEWS, JSON, json.dumps({"spec": spec})
        yield "POST", REVIEWS, JSON, json.dumps({"apiVersion": 1, "spec": spec})
    for method in ("GET", "DELETE"):
        for path in (f"{SECRETS}/db", SECRETS):
            yield method, f"{path}?resourceVersion=wrong", JSON, json.dumps({**VALID, "preconditions": {"uid": "a"}})
            yield method, path, JSON, ""


@pytest.fixture
def server(tmp_path):
    encryption = {"resources": ["secrets"], "providers": [key("aesgcm")]}
    audit = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}
    (tmp_path / "keys.yaml").write_text(yaml.safe_dump({"kind": "EncryptionConfiguration", "resources": [encryption]}))
    (tmp_path / "policy.yaml").write_text(yaml.safe_dump(audit))
    flags = (
        f"--encryption-provider-config={tmp_path}/keys.yaml",
        f"--audit-policy-file={tmp_path}/policy.yaml",
        f"--audit-log-path={tmp_path}/audit.log",
        "-v=9",
    )
    store = Store(tmp_path / "store", "etcd_raft")
    made = ApiServer(tmp_path / "server", store, Pki(tmp_path / "pki"), *flags)
    try:
        store.start()
        made.start()
        yield made
    finally:
        made.stop()
        store.stop()


async def install_webhook_that_quotes_the_secret(api, hooks):
    def review(request):
        return webhook_server.deny(f"too weak: {request['object']['data']}")

    hook = {
        "name": "strength.example.com",
        "clientConfig": hooks.on("/strength", review),
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    await api.create(path, {"metadata": {"name": "strength"}, "webhooks": [hook]})
    await api.get(path)  # a read waits until the server's caches have it


async def shared_spans(store):
    """Return every batch of spans that the API server has put into the store, decompressed."""
    client = EtcdClient([store.url])
    name = b"/registry/minik8s-tracing/spans"
    batches = []
    try:
        found = await client.get(name)
        while found.kvs:
            batches.append(zlib.decompress(found.kvs[0].value[8:]))
            found = await client.get(name, revision=found.kvs[0].mod_revision - 1)
    finally:
        await client.close()
    return b"".join(batches)


async def test_no_request_leaks_a_secret_or_a_token(server, tmp_path):
    trace = secrets.token_hex(16)
    headers = {"authorization": f"Bearer {TOKEN}", "traceparent": f"00-{trace}-00f067aa0ba902b7-01"}
    places, codes = {}, set()
    with otlp.collector() as collector:
        async with http_client(server, headers=headers) as client, webhook_server.running(server.pki) as hooks:
            api = Api(client)
            await api.call("PUT", "/debug/tracing", {"enabled": True, "endpoint": collector.url})
            await api.create(SECRETS, VALID)
            for method, path, media, body in requests():
                response = await client.request(method, path, content=body, headers={"content-type": media})
                codes.add(response.status_code)
                shown = response.headers.get("warning", "") + ("" if response.is_success else response.text)
                places[f"response to {method} {path} {media} {body[-150:]}"] = shown
            for header in (f"Bearer {MARKER}", f"Bearer {MARKER}.{MARKER}.{MARKER}", f"Basic {encoded()}", MARKER):
                places[header] = (await client.get(SECRETS, headers={"authorization": header})).text
            await install_webhook_that_quotes_the_secret(api, hooks)
            assert encoded() in (await api.create(SECRETS, VALID, 403))["message"], (
                "the caller reads the webhook's text"
            )
            await api.get("/api/v1/namespaces/default/configmaps/the-last-request", 404)

            async def recorded():
                places["export"] = b"".join(span.SerializeToString() for _, span in collector.of(trace))
                places["shared spans"] = await shared_spans(server.store)
                return all(b"the-last-request" in places[name] for name in ("export", "shared spans"))

            await eventually_async(recorded, "the last span is exported and stored", 60)
            for path in (f"/debug/tracing/traces/{trace}", "/debug/tracing/traces", "/metrics", "/api/v1/events"):
                places[path] = (await client.get(path)).raise_for_status().text
    server.stop()
    places |= {str(path): path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    assert codes >= {200, 201, 400, 404, 409, 422, 500}
    assert b"secrets" in places[str(tmp_path / "audit.log")]
    assert "secrets/db 422" in places[f"/debug/tracing/traces/{trace}"]
    assert leaks(places) == {}
