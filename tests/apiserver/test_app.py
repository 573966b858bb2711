"""The FastAPI application and its filter chain, without a store."""

import gc
import weakref

import orjson
import pytest
from fastapi import FastAPI

from minik8s.apiserver.app import App
from minik8s.apiserver.audit import policy
from minik8s.apiserver.audit.auditor import PolicyAuditor
from minik8s.apiserver.build import build_context
from minik8s.apiserver.options import read
from minik8s.apiserver.routes import version


class Events(list):
    def write(self, line):
        self.append(orjson.loads(line))


@pytest.fixture
async def context(tmp_path):
    files = [f"--{name}=x" for name in ("tls-cert-file", "tls-private-key-file", "client-ca-file")]
    (tmp_path / "tokens").write_text("secret,jane,1\n")
    built = build_context(read(["--etcd-servers=http://127.0.0.1:1", f"--token-auth-file={tmp_path}/tokens", *files]))
    built.informed.set()
    return built


@pytest.fixture
def events():
    return Events()


@pytest.fixture
def app(context, events, tmp_path):
    (tmp_path / "policy").write_text("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}")
    return App(context, PolicyAuditor(policy.read(str(tmp_path / "policy")), [events]))


async def call(app, path, method="GET", token="secret", headers=(), receive=None):
    """Return the status of every response that the application started."""
    statuses = []

    async def send(message):
        if message["type"] == "http.response.start":
            statuses.append(message["status"])

    headers = [(b"authorization", f"Bearer {token}".encode()), *headers]
    await app({"type": "http", "method": method, "path": path, "query_string": b"", "headers": headers}, receive, send)
    return statuses


async def test_filters_run_in_upstreams_order(app):
    assert isinstance(app, FastAPI)
    assert [middleware.cls.__name__.removesuffix("Filter") for middleware in app.user_middleware] == [
        "RequestInfo", "Authentication", "Audit", "Impersonation", "FlowControl", "Authorization",
    ]  # fmt: skip


async def test_a_failing_route_sends_exactly_one_500(app, monkeypatch):
    """A client would take a second response for the response to its next request."""
    monkeypatch.setattr(version, "document", lambda: 1 / 0)
    assert await call(app, "/version") == [500]


@pytest.mark.parametrize(
    ("method", "path", "token", "status"),
    [
        ("GET", "/version", "secret", 200),
        ("HEAD", "/apis/apps/v1/", "secret", 200),
        ("GET", "/livez/ping", "secret", 200),
        ("POST", "/apis", "secret", 405),
        ("GET", "/api//", "secret", 404),
        ("GET", "/absent", "secret", 404),
        ("GET", "/api/v1/namespaces/a/nodes", "secret", 404),
        ("GET", "/version", "wrong", 401),
    ],
)
async def test_every_outcome_is_audited_with_its_status(app, context, events, method, path, token, status):
    assert await call(app, path, method, token) == [status]
    assert [event["stage"] for event in events] == ["RequestReceived", "ResponseComplete"]
    assert events[-1]["responseStatus"]["code"] == status
    assert "impersonatedUser" not in events[-1]
    assert context.metrics.inflight == {"mutating": 0, "readOnly": 0}


async def test_audit_event_names_the_real_and_the_impersonated_user(app, events):
    await call(app, "/version", headers=[(b"impersonate-user", b"john")])
    assert (events[-1]["user"]["username"], events[-1]["impersonatedUser"]["username"]) == ("jane", "john")


async def test_a_served_request_is_freed_without_garbage_collection(app):
    async def receive():
        raise AssertionError("the request has no body")

    reference = weakref.ref(receive)
    gc.disable()
    try:
        await call(app, "/livez/ping", receive=receive)
        del receive
        assert reference() is None
    finally:
        gc.enable()
