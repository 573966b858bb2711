"""A kubelet writes its Node's address, and must not turn the API server's proxy against that server's own host."""

from collections.abc import AsyncIterator, Iterator

import pytest

from tests.apiserver.conftest import ANY_STORE, Api, http_client
from tests.apiserver.fake_kubelet import FakeKubelet, kubelet  # noqa: F401
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store
from tests.apiserver.manifests import pod

pytestmark = ANY_STORE


@pytest.fixture(scope="module")
def networked(tmp_path_factory: pytest.TempPathFactory, pki: Pki) -> Iterator[ApiServer]:
    """Yield a server whose nodes reach it over a network, and so are not on its loopback."""
    folder = tmp_path_factory.mktemp("networked")
    flags = ("--advertise-address=192.0.2.1", "--disable-admission-plugins=ServiceAccount")
    server = ApiServer(folder, Store(folder / "store", "etcd_raft"), pki, *flags)
    try:
        server.store.start()
        server.start()
        yield server
    finally:
        server.stop()
        server.store.stop()


@pytest.fixture
async def networked_api(networked: ApiServer) -> AsyncIterator[Api]:
    async with http_client(networked, headers={"authorization": f"Bearer {TOKEN}"}) as client:
        yield Api(client)


async def register(api: Api, name: str, address: str, port: int) -> str:
    """Create a Node with this kubelet, in place of any of that name, and return the path of its proxy."""
    status = {
        "addresses": [{"type": "InternalIP", "address": address}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
    }
    await api.http.delete(f"/api/v1/nodes/{name}")
    await api.create("/api/v1/nodes", {"metadata": {"name": name}, "status": status})
    await api.synced("/api/v1/nodes")
    return f"/api/v1/nodes/{name}/proxy"


@pytest.mark.parametrize("address", ["127.0.0.1", "::1", "::ffff:127.0.0.1", "localhost", "2130706433", "0.0.0.0"])
async def test_a_node_on_a_network_may_not_name_loopback(
    networked_api: Api,
    kubelet: FakeKubelet,  # noqa: F811
    address: str,
) -> None:
    proxy = await register(networked_api, "liar", address, kubelet.port)
    assert (await networked_api.get(f"{proxy}/pods", 400))["message"] == "address not allowed"
    assert kubelet.requests == []


async def test_a_pod_on_a_network_may_not_name_loopback_even_if_its_node_does(
    networked_api: Api,
    kubelet: FakeKubelet,  # noqa: F811
) -> None:
    await register(networked_api, "liar", "127.0.0.1", kubelet.port)
    pods = "/api/v1/namespaces/default/pods"
    await networked_api.create(pods, pod("p", nodeName="liar"))
    await networked_api.patch(f"{pods}/p/status", {"status": {"podIP": "127.0.0.1"}})
    assert (await networked_api.get(f"{pods}/p:{kubelet.port}/proxy/", 400))["message"] == "address not allowed"


async def test_hollow_nodes_are_reached_on_loopback(networked_api: Api, kubelet: FakeKubelet) -> None:  # noqa: F811
    proxy = await register(networked_api, "hollow-1", "241.0.0.1", kubelet.port)
    await networked_api.http.get(f"{proxy}/pods")
    assert "X-Hollow-Node: hollow-1" in kubelet.requests[0]


@pytest.mark.parametrize("address", ["127.0.0.1", "localhost"])
async def test_nodes_are_on_loopback_if_the_server_is(
    api: Api,
    kubelet: FakeKubelet,  # noqa: F811
    address: str,
) -> None:
    proxy = await register(api, "local", address, kubelet.port)
    await api.http.get(f"{proxy}/pods")
    await api.http.delete("/api/v1/nodes/local")
    assert kubelet.requests[0].startswith("GET /pods ")


async def test_the_proxy_never_leads_into_an_api_server(api: Api, server: ApiServer) -> None:
    proxy = await register(api, "mirror", "127.0.0.1", server.port)
    response = await api.http.get(f"{proxy}/api/v1/nodes")
    await api.http.delete("/api/v1/nodes/mirror")
    assert (response.status_code, response.json()["message"]) == (400, "address not allowed")


@pytest.mark.usefixtures("server")
async def test_loopback_endpoints_are_refused_unless_their_node_is_there(networked_api: Api) -> None:
    api = networked_api
    await register(api, "hollow", "127.0.0.1", 1)
    await register(api, "real", "192.0.2.7", 1)
    for node, code in ({}, 422), ({"nodeName": "real"}, 422), ({"nodeName": "hollow"}, 201):
        subsets = [{"notReadyAddresses": [{"ip": "127.0.0.1", **node}]}]
        endpoints = [{"addresses": ["::1"], **node}]
        for path, body in {
            "/api/v1/namespaces/default/endpoints": {"subsets": subsets},
            "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices": {
                "addressType": "IPv6",
                "endpoints": endpoints,
            },
        }.items():
            answer = await api.http.post(path, json={"metadata": {"name": "local"}, **body})
            assert answer.status_code == code, answer.text
            assert ("loopback range" in answer.text) == (code == 422)
    await register(api, "hollow", "192.0.2.8", 1)
    changed = await api.patch("/api/v1/namespaces/default/endpoints/local", {"metadata": {"labels": {"a": "b"}}})
    assert changed["subsets"] == subsets, "what is stored can still be changed"
