"""The PodTopologyLabels admission plugin copies a node's topology labels to the pods bound to it."""

from minik8s.apimachinery.meta import Object
from tests.apiserver.conftest import Api
from tests.apiserver.manifests import pod


async def test_a_pod_gets_the_zone_of_its_node_when_it_is_bound(api: Api, namespace: str) -> None:
    node, pods = f"node-{namespace}", f"/api/v1/namespaces/{namespace}/pods"
    labels = {"topology.kubernetes.io/zone": "a", "topology.kubernetes.io/region": "north", "rack": "7"}
    await api.create("/api/v1/nodes", {"metadata": {"name": node, "labels": labels}})
    await api.synced("/api/v1/nodes")
    await api.create(pods, pod("bound"))
    target: Object = {"metadata": {"name": "bound"}, "target": {"name": node}}
    await api.create(f"{pods}/bound/binding", target)
    await api.create(pods, {**pod("placed", nodeName=node), "metadata": {"name": "placed", "labels": {"a": "b"}}})
    zone = {name: value for name, value in labels.items() if name != "rack"}
    assert (await api.get(f"{pods}/bound"))["metadata"]["labels"] == zone
    assert (await api.get(f"{pods}/placed"))["metadata"]["labels"] == {"a": "b", **zone}
    await api.http.delete(f"/api/v1/nodes/{node}")
