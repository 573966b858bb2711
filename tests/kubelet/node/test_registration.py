"""Tests of the Node object and its Lease on a real API server."""

import asyncio
from unittest.mock import AsyncMock

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.release import BUILD
from minik8s.kubeclient import ApiError
from tests.kubelet.conftest import Node, condition


async def test_node_registers_with_labels_taints_and_capacity(node: Node) -> None:
    kubelet = await node.start("--node-labels=zone=a", "--register-with-taints=k=v:NoSchedule", "--max-pods=7")
    shown = await node.api.resource("v1", "nodes").get(node.name)
    labels = shown["metadata"]["labels"]
    assert labels["kubernetes.io/hostname"] == node.name
    assert (labels["zone"], labels["kubernetes.io/os"]) == ("a", "linux")
    assert {"key": "k", "value": "v", "effect": "NoSchedule"} in shown["spec"]["taints"]
    status = shown["status"]
    assert condition(shown, "Ready") == "True"
    assert {c["type"] for c in status["conditions"]} == {"MemoryPressure", "DiskPressure", "PIDPressure", "Ready"}
    assert status["capacity"]["pods"] == "7"
    assert int(status["capacity"]["cpu"]) == kubelet.machine.cpus
    assert status["addresses"][0] == {"type": "InternalIP", "address": "127.0.0.1"}
    assert status["daemonEndpoints"]["kubeletEndpoint"]["Port"] == node.port
    assert status["nodeInfo"]["containerRuntimeVersion"] == "fake://1.0"
    assert status["nodeInfo"]["kubeletVersion"] == BUILD
    assert status["images"] == [{"names": ["busybox:1"], "sizeBytes": 1000}]


async def test_restarted_kubelet_adopts_its_existing_node(node: Node) -> None:
    nodes = node.api.resource("v1", "nodes")
    await node.start()
    before = await nodes.get(node.name)
    await node.kill()
    await nodes.patch(node.name, {"metadata": {"labels": {"mine": "yes"}}, "spec": {"unschedulable": True}})
    await node.start("--node-labels=zone=b", "--max-pods=9")
    after = await nodes.get(node.name)
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert (after["metadata"]["labels"]["mine"], after["metadata"]["labels"]["zone"]) == ("yes", "b")
    assert after["spec"]["unschedulable"]
    assert after["status"]["capacity"]["pods"] == "9"


async def test_node_lease_is_created_and_renewed(node: Node) -> None:
    await node.start()
    leases = node.api.resource("coordination.k8s.io/v1", "leases")

    async def lease() -> Object | None:
        listed = await leases.list("kube-node-lease", field_selector=f"metadata.name={node.name}")
        return listed["items"][0] if listed["items"] else None

    found = await node.until("the lease", lease)
    shown = await node.api.resource("v1", "nodes").get(node.name)
    assert found["spec"]["holderIdentity"] == node.name
    assert found["spec"]["leaseDurationSeconds"] == 40
    assert found["metadata"]["ownerReferences"][0]["uid"] == shown["metadata"]["uid"]
    before = found["spec"]["renewTime"]
    await node.kill()
    await node.start()

    async def renewed() -> bool:
        now = await lease()
        return now is not None and now["spec"]["renewTime"] > before

    await node.until("the lease renewed by the next kubelet", renewed)


async def test_a_runtime_that_breaks_makes_the_node_unready(node: Node) -> None:
    await node.start("--node-status-update-frequency=50ms")
    nodes = node.api.resource("v1", "nodes")
    node.runtime.network_ready = False

    async def unready() -> bool:
        return condition(await nodes.get(node.name), "Ready") == "False"

    await node.until("NotReady", unready)
    node.runtime.network_ready = True

    async def ready() -> bool:
        return condition(await nodes.get(node.name), "Ready") == "True"

    await node.until("Ready again", ready)


async def test_extended_resource_is_allocatable_until_removed_from_capacity(node: Node) -> None:
    await node.start("--node-status-update-frequency=50ms")
    nodes = node.api.resource("v1", "nodes")

    async def patch(value: str | None) -> None:
        await nodes.patch(node.name, {"status": {"capacity": {"example.com/dongle": value}}}, subresource="status")

    async def allocatable() -> tuple[str | None]:
        return ((await nodes.get(node.name))["status"]["allocatable"].get("example.com/dongle"),)

    async def has(value: str | None) -> bool:
        return await allocatable() == (value,)

    await patch("3")
    await node.until("three dongles to allocate", lambda: has("3"))
    await patch(None)
    await node.until("none", lambda: has(None))
    assert "cpu" in (await nodes.get(node.name))["status"]["capacity"]


async def test_a_refusal_to_create_nodes_stops_only_a_new_one_and_is_reported(node: Node, monkeypatch) -> None:
    kubelet = await node.start()
    registration = kubelet.registration
    refusal = ApiError(500, {"message": 'failed calling webhook "policy.example.com"'})
    monkeypatch.setattr(registration._nodes, "create", AsyncMock(side_effect=refusal))
    assert (await registration.register())["metadata"]["name"] == node.name

    await node.api.resource("v1", "nodes").delete(node.name)
    registering = asyncio.create_task(registration.register())
    try:
        await node.until("the refusal", lambda: kubelet.registration_failure == refusal.message)
    finally:
        registering.cancel()
        await asyncio.gather(registering, return_exceptions=True)


async def test_the_second_address_of_one_type_is_removed(node: Node) -> None:
    nodes = node.api.resource("v1", "nodes")
    await node.start()
    own = (await nodes.get(node.name))["status"]["addresses"]
    await node.kill()
    stale = [own[0], {"type": "InternalIP", "address": "fd00::1"}, *own[1:]]
    await nodes.patch(node.name, {"status": {"addresses": stale}}, subresource="status")
    await node.start()

    async def is_corrected() -> bool:
        return (await nodes.get(node.name))["status"]["addresses"] == own

    await node.until("only the kubelet's own addresses", is_corrected)
