"""Front-proxy authentication by request headers."""

import ssl
from collections.abc import Callable
from typing import Any

import httpx
import pytest

from tests.apiserver.conftest import ANY_STORE, http_client
from tests.apiserver.harness import TOKEN, ApiServer, Pki

pytestmark = ANY_STORE


@pytest.fixture
def certified(server: ApiServer, proxy_pki: Pki) -> Callable[[str], httpx.AsyncClient]:
    """Return a factory of clients whose certificate is from the front-proxy CA."""

    def client(name: str) -> httpx.AsyncClient:
        context = ssl.create_default_context(cafile=str(server.pki.ca))
        context.load_cert_chain(*proxy_pki.issue(name, name))
        return httpx.AsyncClient(base_url=server.url, verify=context, trust_env=False, timeout=90)

    return client


REVIEW = "/apis/authentication.k8s.io/v1/selfsubjectreviews"


async def test_only_a_front_proxy_can_set_the_user_by_headers(
    server: ApiServer, certified: Callable[[str], httpx.AsyncClient]
) -> None:
    says = {"X-Remote-User": "ann", "X-Remote-Uid": "7", "X-Remote-Group": "dev, ops", "X-Remote-Extra-Team%2fA": "x"}
    body: dict[str, Any] = {"json": {"kind": "SelfSubjectReview", "apiVersion": "authentication.k8s.io/v1"}}
    async with certified("front-proxy-client") as proxy, certified("system:admin") as other:
        user = (await proxy.post(REVIEW, headers=says, **body)).json()["status"]["userInfo"]
        assert user["username"] == "ann"
        assert user["groups"] == ["dev, ops", "system:authenticated"]
        assert (user["uid"], user["extra"]) == ("7", {"team/a": ["x"]})
        assert (await proxy.get("/api/v1/nodes")).status_code == 401, "a proxy itself is nobody"
        assert (await other.get("/api/v1/nodes", headers=says)).status_code == 401, "its name is not allowed"
        token = {"authorization": f"Bearer {TOKEN}"}
        assert (await proxy.get("/api/v1/nodes", headers=token)).status_code == 200
    async with http_client(server, headers={"authorization": "Bearer plain-token"}) as plain:
        user = (await plain.post(REVIEW, headers=says, **body)).json()["status"]["userInfo"]
        assert user["username"] == "plain"
