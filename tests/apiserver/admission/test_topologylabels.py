"""The PodTopologyLabels admission plugin copies a node's topology labels to the pods bound to it."""

from tests.apiserver.conftest import Api
from tests.apiserver.manifests import pod


async def test_a_pod_gets_the_zone_of_its_node_when_it_is_bound(api: Api, namespace: str) -> None:
    node, pods = f"node-{namespace}", f"/api/v1/namespaces/{namespace}/pods"
    labels = {"topology.kubernetes.io/zone": "a", "topology.kubernetes.io/region": "north", "rack": "7"}
    await api.create("/api/v1/nodes", {"metadata": {"name": node, "labels": labels}})
    await api.synced("/api/v1/nodes")
    for name, target in (("bound", {"kind": "Node", "name": node}), ("kindless", {"name": node})):
        await api.create(pods, pod(name))
        await api.create(f"{pods}/{name}/binding", {"metadata": {"name": name}, "target": target})
    await api.create(pods, {**pod("placed", nodeName=node), "metadata": {"name": "placed", "labels": {"a": "b"}}})
    zone = {name: value for name, value in labels.items() if name != "rack"}
    assert (await api.get(f"{pods}/bound"))["metadata"]["labels"] == zone
    assert (await api.get(f"{pods}/placed"))["metadata"]["labels"] == {"a": "b", **zone}
    assert "labels" not in (await api.get(f"{pods}/kindless"))["metadata"]
    await api.http.delete(f"/api/v1/nodes/{node}")
