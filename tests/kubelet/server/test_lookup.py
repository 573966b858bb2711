"""The kubelet's answer for a path that only upstream's serves."""

from minik8s.componentbase import upstream
from tests.kubelet.conftest import Node
from tests.kubelet.server.client import KubeletClient


async def test_path_of_a_missing_feature_names_its_limit(node: Node) -> None:
    await node.start()
    client = KubeletClient(node)
    for gate in upstream.settings("gates"):
        for segment in gate.values:
            assert await client.get(f"/{segment}") == (404, upstream.limit(gate.flag))
    _, headers, _, writer = await client.open("POST", "/checkpoint/default/web/c")
    writer.close()
    assert "ContainerCheckpoint is missing" in headers["warning"]
    assert await client.get("/nothing") == (404, "Not Found")
