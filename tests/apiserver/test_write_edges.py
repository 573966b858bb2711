"""Untidy updates and deletions get the answers that kube-apiserver gives."""

import pytest

from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.manifests import config_map, deployment, service
from tests.waiting import eventually_async

pytestmark = ANY_STORE
_TABLE = {"accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}


@pytest.fixture
async def one(api: Api, namespace: str) -> str:
    """Create a ConfigMap and return its path."""
    await api.create(f"/api/v1/namespaces/{namespace}/configmaps", config_map("one"))
    return f"/api/v1/namespaces/{namespace}/configmaps/one"


@pytest.mark.parametrize("metadata", [{"deletionTimestamp": "2040-01-01T00:00:00Z"}, {"deletionGracePeriodSeconds": 5}])
async def test_update_cannot_begin_a_deletion(api: Api, one: str, metadata) -> None:
    refused = await api.patch(one, {"metadata": metadata}, code=422)

    assert "field is immutable" in refused["message"]


@pytest.mark.parametrize(
    ("query", "code"), [("uid=another", 409), ("resourceVersion=1", 409), ("propagationPolicy=", 422)]
)
async def test_deletion_takes_its_options_from_the_query(api: Api, one: str, query: str, code: int) -> None:
    await api.call("DELETE", f"{one}?{query}", code=code)
    await api.get(one)


async def test_deletion_with_the_body_null_has_default_options(api: Api, one: str) -> None:
    await api.call("DELETE", one, b"null", 200)
    await api.get(one, 404)


async def test_update_in_a_namespace_that_is_gone_gets_404(api: Api, namespace: str, one: str) -> None:
    path = f"/api/v1/namespaces/{namespace}"
    terminating = await api.call("DELETE", path)
    await api.patch(one, {"data": {"a": "b"}})
    await api.call("PUT", f"{path}/finalize", terminating | {"spec": {}})

    async def is_refused() -> bool:
        return (await api.http.put(one, json=config_map("one"))).status_code == 404

    await eventually_async(is_refused, "admission has seen the namespace go", 20)
    await api.call("DELETE", one, code=200)


async def test_create_whose_name_is_taken_gets_its_warnings(api: Api, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/services"
    headless = service("one", clusterIP="None", sessionAffinity="ClientIP")
    await api.create(path, headless)

    response = await api.http.post(path, json=headless)

    assert response.status_code == 409
    assert "spec.SessionAffinity is ignored for headless services" in response.headers["warning"]


async def test_scale_and_deletecollection_answer_with_a_table(api: Api, namespace: str) -> None:
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    await api.create(path, deployment("one"))

    scale = await api.call("GET", f"{path}/one/scale", headers=_TABLE)
    deleted = await api.call("DELETE", path, headers=_TABLE)

    assert scale["rows"][0]["cells"][:3] == ["one", 3, 0]
    assert [row["cells"][0] for row in deleted["rows"]] == ["one"]


async def test_token_is_reviewed_without_the_newline_of_its_file(api: Api, namespace: str) -> None:
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    await api.create(accounts, {"metadata": {"name": "one"}})
    token = (await api.create(f"{accounts}/one/token", {"spec": {}}))["status"]["token"]

    review = await api.create("/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": f"{token}\n"}})

    assert review["status"]["user"]["username"] == f"system:serviceaccount:{namespace}:one"
