"""Fixtures that serve and register admission webhooks."""

from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission.webhook_server import WebhookServer, deny, running
from tests.apiserver.conftest import Api
from tests.apiserver.harness import Pki
from tests.waiting import eventually_async

_KINDS = "/apis/admissionregistration.k8s.io/v1"
_MARK = "marked.example.com"
Configure = Callable[..., Any]


@pytest.fixture
async def hooks(pki: Pki) -> AsyncIterator[WebhookServer]:
    async with running(pki) as server:
        yield server


@pytest.fixture
async def configure(api: Api, hooks: WebhookServer, namespace: str) -> AsyncIterator[Configure]:
    """Create a webhook configuration limited to this test's namespace and wait until it takes effect; delete it after
    the test.
    """
    made: list[str] = []

    async def create(kind: str, *webhooks: Object) -> None:
        name = f"{namespace}-{len(made)}"
        path = f"{_KINDS}/{kind}webhookconfigurations"
        rule = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}
        default = {
            "rules": [rule], "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        }  # fmt: skip
        full = [{"name": f"hook-{i}.example.com", **default, **hook} for i, hook in enumerate(webhooks)]
        # The last webhook denies only a marker object, which shows when the configuration has taken effect.
        marker = {
            **default, "name": _MARK, "clientConfig": hooks.on(f"/mark{len(made)}", deny("in force")),
            "objectSelector": {"matchLabels": {_MARK: name}},
        }  # fmt: skip
        await api.create(path, {"metadata": {"name": name}, "webhooks": [*full, marker]})
        made.append(f"{path}/{name}")
        await api.synced(path)
        sent = {"metadata": {"name": "mark", "labels": {_MARK: name}}}

        async def in_force():
            return (await api.http.post(_maps(namespace), json=sent, params={"dryRun": "All"})).status_code != 201

        await eventually_async(in_force, "the webhooks take effect", 20)
        for asked in hooks.asked.values():
            asked.clear()

    yield create
    for path in made:
        await api.call("DELETE", path)
        await api.synced(path.rpartition("/")[0])


def _maps(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"
