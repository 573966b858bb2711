"""What a kubelet does with the pods that it finds when it starts again."""

import pytest

from minik8s.kubelet import managers
from tests.kubelet.conftest import Node

pytestmark = pytest.mark.linux


async def test_only_a_running_pod_that_no_longer_fits_fails(node: Node) -> None:
    nodes = node.api.resource("v1", "nodes")
    slot = {"example.com/slot": "1"}
    whole = {"resources": {"requests": slot, "limits": slot}}
    await node.start("--node-labels=disk=ssd")
    await nodes.patch(node.name, {"status": {"capacity": slot, "allocatable": slot}}, subresource="status")
    await node.create("fits", whole)
    await node.create("picky", nodeSelector={"disk": "ssd"})
    before = await node.running("fits")
    await node.running("picky")
    await node.kill()
    await node.create("a-newcomer", whole)
    await node.start("--node-labels=disk=hdd")
    for name, reason in (("picky", "NodeAffinity"), ("a-newcomer", "OutOfexample.com/slot")):
        failed = await node.pod(name, "failed", lambda pod: pod["status"]["phase"] == "Failed")
        assert failed["status"]["reason"] == reason
    assert (await node.running("fits"))["status"]["containerStatuses"] == before["status"]["containerStatuses"]


async def test_containers_of_a_deleted_pod_get_two_seconds(node: Node) -> None:
    await node.start()
    await node.create("web", terminationGracePeriodSeconds=600)
    await node.running("web")
    await node.kill()
    await node.delete("web", grace=0)
    await node.start()
    assert await node.until("it is stopped", lambda: node.runtime.asked("stop_container")) == [("c", 2.0)]


@pytest.mark.parametrize("has_pod_network", [True, False])
async def test_ready_sandbox_without_an_address_is_replaced(node: Node, monkeypatch, has_pod_network: bool) -> None:
    monkeypatch.setattr(managers, "_has_pod_network", lambda endpoint: has_pod_network)
    await node.start()
    await node.create("web")
    address = (await node.running("web"))["status"]["podIP"]
    await node.kill()
    (sandbox,) = node.runtime.sandboxes.values()
    sandbox.ips = []
    await node.start()
    expected = "10.9.0.3" if has_pod_network else "127.0.0.1"
    await node.pod("web", f"not at {address}", lambda pod: pod["status"]["podIP"] == expected)
    await node.running("web")
    assert len(node.runtime.asked("run_pod_sandbox")) == 1 + has_pod_network
