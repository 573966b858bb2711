"""Sets up mutating admission policies."""

from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.conftest import Api
from tests.waiting import eventually_async

_KINDS = "/apis/admissionregistration.k8s.io/v1"
_MARK = "marked.example.com"
Configure = Callable[..., Any]
_EVERYTHING = {"operations": ["CREATE", "UPDATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}


def apply(expression: str) -> Object:
    return {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}


@pytest.fixture
async def configure(api: Api, namespace: str) -> AsyncIterator[Configure]:
    """Create a policy and binding limited to this test's namespace, and wait until they take effect."""
    made: list[str] = []

    async def create(*mutations: Object, binding: Object | None = None, **spec: Any) -> str:
        name = f"{namespace}-{len(made)}"
        # The first mutation applies only to a marker object, which shows when the policy has taken effect.
        marker = apply(
            f"object.metadata.name == 'mark' ? Object{{metadata: Object.metadata{{labels: {{'{_MARK}/{name}': 'x'}}}}}} : Object{{}}"
        )
        policy = {
            "matchConstraints": {"resourceRules": [_EVERYTHING]}, "mutations": [marker, *mutations], "reinvocationPolicy": "Never", **spec,
        }  # fmt: skip
        selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
        bound = {"policyName": name, "matchResources": {"namespaceSelector": selector}, **(binding or {})}
        for plural, content in (("policies", policy), ("policybindings", bound)):
            await api.create(f"{_KINDS}/mutatingadmission{plural}", {"metadata": {"name": name}, "spec": content})
            made.append(f"{_KINDS}/mutatingadmission{plural}/{name}")

        async def in_force():
            answer = await api.http.post(
                _maps(namespace), json={"metadata": {"name": "mark"}}, params={"dryRun": "All"}
            )
            return name in answer.text

        await eventually_async(in_force, "the policy takes effect", 20)
        return name

    yield create
    for path in made:
        await api.call("DELETE", path)


def _maps(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"
