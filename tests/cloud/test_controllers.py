"""The cloud controllers against a real API server, with a fake provider."""

import contextlib
from collections.abc import AsyncIterator, Iterator, Sequence
from ipaddress import IPv4Address
from typing import Any

import pytest
import pytest_asyncio

from minik8s.apimachinery.meta import Object
from minik8s.cloud.local import LocalCloud
from minik8s.cloud.nodes import UNINITIALIZED, CloudNodeController
from minik8s.cloud.ownership import trim
from minik8s.cloud.provider import CloudError, Instance, require_loopback_client
from minik8s.cloud.services import FINALIZER, ServiceController
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory
from tests.apiserver.harness import ApiServer
from tests.cloud.serving import NOT_YET, api_server, client_of, events_of, running
from tests.waiting import eventually_async

PLACE = {"topology.kubernetes.io/zone": "here"}


class Cloud:
    """A fake provider. ``balancers`` maps each Service to its node names; ``machines`` names the existing instances."""

    name = "test"

    def __init__(self) -> None:
        self.balancers: dict[str, list[str]] = {}
        self.machines = {"node-a", "node-b"}

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        meta = service["metadata"]
        if service["spec"].get("loadBalancerIP") == "192.0.2.99":
            raise CloudError("192.0.2.99 is not ours")
        require_loopback_client(service)
        self.balancers[f"{meta['namespace']}/{meta['name']}"] = sorted(node["metadata"]["name"] for node in nodes)
        return [{"ip": "192.0.2.1"}]

    async def delete_balancer(self, key: str) -> None:
        self.balancers.pop(key, None)

    def instance(self, node: str) -> Instance | None:
        return Instance(f"test:///{node}", PLACE) if node in self.machines else None


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    with api_server(tmp_path_factory.mktemp("cloud")) as server:
        yield server


@pytest_asyncio.fixture
async def admin(server: ApiServer) -> AsyncIterator[Client]:
    async with Client(Config.load(str(server.kubeconfig))) as client:
        yield client


@pytest_asyncio.fixture
async def cloud(server: ApiServer, admin: Client) -> AsyncIterator[Cloud]:
    cloud = Cloud()
    for name in ("node-a", "node-b"):
        with contextlib.suppress(ApiError):
            await admin.resource("v1", "nodes").delete(name)
        await make_node(admin, name)
    async with client_of(server, "system:cloud-controller-manager") as client:
        informers = InformerFactory(client)
        loops = ServiceController(client, informers, cloud), CloudNodeController(client, informers, cloud)
        async with running(informers.run(), *(loop.run() for loop in loops)):
            yield cloud


async def make_node(admin: Client, name: str, **spec: Any) -> None:
    nodes = admin.resource("v1", "nodes")
    await nodes.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "spec": spec})
    await say_ready(admin, name, "True")


async def say_ready(admin: Client, name: str, status: str) -> None:
    condition = {"type": "Ready", "status": status, "reason": "Test", "message": ""}
    await admin.resource("v1", "nodes").patch(name, {"status": {"conditions": [condition]}}, subresource="status")


async def make_service(admin: Client, name: str, **spec: Any) -> None:
    spec = {"type": "LoadBalancer", "selector": {"app": name}, "ports": [{"port": 80}], **spec}
    made = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"}, "spec": spec}
    await admin.resource("v1", "services").create(made)


async def test_service_has_an_address_only_while_it_is_a_load_balancer(cloud: Cloud, admin: Client) -> None:
    services = admin.resource("v1", "services")
    await make_service(admin, "web")

    async def address() -> Any:
        found = await services.get("web", "default")
        return found["status"]["loadBalancer"].get("ingress"), found["metadata"].get("finalizers")

    async def served() -> bool:
        return (await address())[0] == [{"ip": "192.0.2.1", "ipMode": "VIP"}]

    await eventually_async(served, "the Service has its address", ignoring=NOT_YET)
    assert (await address())[1] == [FINALIZER]
    assert cloud.balancers["default/web"] == ["node-a", "node-b"]

    await say_ready(admin, "node-a", "False")

    async def moved() -> bool:
        return cloud.balancers["default/web"] == ["node-b"]

    await eventually_async(moved, "no traffic for a node that is not ready", ignoring=NOT_YET)

    await services.patch("web", {"spec": {"type": "ClusterIP"}}, "default")

    async def gone() -> bool:
        return await address() == (None, None)

    await eventually_async(gone, "neither address nor finalizer", ignoring=NOT_YET)
    assert "default/web" not in cloud.balancers

    async def told() -> bool:
        reasons = {
            "EnsuringLoadBalancer",
            "EnsuredLoadBalancer",
            "UpdatedLoadBalancer",
            "DeletingLoadBalancer",
            "DeletedLoadBalancer",
        }
        events = await events_of(admin, "web")
        return events.get("Type") == "LoadBalancer -> ClusterIP" and reasons <= set(events)

    await eventually_async(told, "upstream's events", ignoring=NOT_YET)


async def test_service_is_pending_for_as_long_as_it_cannot_be_served(cloud: Cloud, admin: Client) -> None:
    services = admin.resource("v1", "services")
    await make_service(admin, "ranged")
    for network in ("127.0.0.0/8", "203.0.113.0/24") * 4:  # more often than another controller may remove an address
        await services.patch("ranged", {"spec": {"loadBalancerSourceRanges": [network]}}, "default")

        async def follows(is_served: bool = network == "127.0.0.0/8") -> bool:
            has_address = "ingress" in (await services.get("ranged", "default"))["status"]["loadBalancer"]
            return has_address == ("default/ranged" in cloud.balancers) == is_served

        await eventually_async(follows, f"the address follows {network}")

    async def told() -> bool:
        return "add 127.0.0.1/32" in (await events_of(admin, "ranged"))["SyncLoadBalancerFailed"]

    await eventually_async(told, "an event says why", ignoring=NOT_YET)


async def test_deleting_a_service_deletes_its_load_balancer(cloud: Cloud, admin: Client) -> None:
    await make_service(admin, "short")

    async def there() -> bool:
        return "default/short" in cloud.balancers

    await eventually_async(there, "a balancer", ignoring=NOT_YET)
    await admin.resource("v1", "services").delete("short", "default")

    async def gone() -> bool:
        try:
            await admin.resource("v1", "services").get("short", "default")
        except ApiError as error:
            return error.not_found and "default/short" not in cloud.balancers
        return False

    await eventually_async(gone, "both are gone", ignoring=NOT_YET)


async def wait_for_service(admin: Client, name: str, address: str | None, finalizers: list[str] | None) -> None:
    async def is_so() -> bool:
        service = await admin.resource("v1", "services").get(name, "default")
        points = service["status"]["loadBalancer"].get("ingress") or [{}]
        return (points[0].get("ip"), service["metadata"].get("finalizers")) == (address, finalizers)

    await eventually_async(is_so, f"Service {name} has {address} and the finalizers {finalizers}", ignoring=NOT_YET)


async def publish_as_metallb(admin: Client, name: str, points: list[Object] | None) -> None:
    patch = {"status": {"loadBalancer": {"ingress": points}}}
    await admin.resource("v1", "services").patch(name, patch, "default", subresource="status", field_manager="metallb")


async def test_service_is_left_to_a_controller_that_gives_it_an_address(cloud: Cloud, admin: Client) -> None:
    await make_service(admin, "shared")
    await wait_for_service(admin, "shared", "192.0.2.1", [FINALIZER])
    await publish_as_metallb(admin, "shared", [{"ip": "192.0.2.200"}])
    await wait_for_service(admin, "shared", "192.0.2.200", None)
    assert "default/shared" not in cloud.balancers

    await publish_as_metallb(admin, "shared", None)
    await wait_for_service(admin, "shared", "192.0.2.1", [FINALIZER])


async def test_service_is_left_to_a_controller_that_keeps_removing_its_address(cloud: Cloud, admin: Client) -> None:
    await make_service(admin, "contested")
    for _ in range(3):
        await wait_for_service(admin, "contested", "192.0.2.1", [FINALIZER])
        await publish_as_metallb(admin, "contested", None)
    await wait_for_service(admin, "contested", None, None)

    async def has_event() -> bool:
        return "keeps removing" in (await events_of(admin, "contested"))["SteppedBack"]

    await eventually_async(has_event, "an event", ignoring=NOT_YET)


async def test_disabled_controller_takes_back_only_what_it_wrote(server: ApiServer, admin: Client) -> None:
    await make_service(admin, "theirs")
    await publish_as_metallb(admin, "theirs", [{"ip": "192.0.2.200"}])
    await admin.resource("v1", "services").patch("theirs", {"metadata": {"finalizers": [FINALIZER]}}, "default")
    await make_service(admin, "was-ours")
    for enabled, address, finalizers in ((True, "192.0.2.1", [FINALIZER]), (False, None, None)):
        async with client_of(server, "system:cloud-controller-manager") as client:
            informers = InformerFactory(client, transform=trim)
            controller = ServiceController(client, informers, Cloud(), enabled=enabled)
            async with running(informers.run(), controller.run()):
                await wait_for_service(admin, "was-ours", address, finalizers)
                await controller.reconcile("default/theirs")
        await wait_for_service(admin, "theirs", "192.0.2.200", [FINALIZER])


async def test_provider_error_is_recorded_as_an_event(cloud: Cloud, admin: Client) -> None:
    await make_service(admin, "picky", loadBalancerIP="192.0.2.99")
    await make_service(admin, "others", loadBalancerClass="example.com/metal")

    async def told() -> bool:
        wanted = "Error syncing load balancer: failed to ensure load balancer: 192.0.2.99 is not ours"
        return (await events_of(admin, "picky")).get("SyncLoadBalancerFailed") == wanted

    await eventually_async(told, "an event", ignoring=NOT_YET)
    assert "default/others" not in cloud.balancers
    assert await events_of(admin, "others") == {}, "whoever implements its class will come"


async def test_service_cannot_take_another_services_address_across_a_restart(server: ApiServer, admin: Client) -> None:
    services = admin.resource("v1", "services")

    @contextlib.asynccontextmanager
    async def serving() -> AsyncIterator[LocalCloud]:
        async with client_of(server, "system:cloud-controller-manager") as client:
            informers, cloud = InformerFactory(client), LocalCloud("127.99.1.0/24")
            async with running(informers.run(), ServiceController(client, informers, cloud).run()):
                yield cloud

    async def address(name: str) -> str:
        return str((await services.get(name, "default"))["status"]["loadBalancer"]["ingress"][0]["ip"])

    async with serving():
        for name in ("a-thief", "owner"):
            await make_service(admin, name, ports=[{"port": 8080}])
        owned = await eventually_async(lambda: address("owner"), "an address", ignoring=NOT_YET)
        await eventually_async(lambda: address("a-thief"), "another", ignoring=NOT_YET)
        await services.patch("a-thief", {"spec": {"loadBalancerIP": owned}}, "default")

        async def refused() -> bool:
            said = (await events_of(admin, "a-thief")).get("SyncLoadBalancerFailed", "")
            return said.endswith(f"{owned} is in use by another")

        await eventually_async(refused, "an event", ignoring=NOT_YET)

    async with serving() as cloud:

        async def holder() -> str | None:
            return cloud._families["IPv4"].pool._holders.get(IPv4Address(owned))

        assert await eventually_async(holder, "somebody has it", ignoring=NOT_YET) == "default/owner"


async def test_local_traffic_goes_to_nodes_with_endpoints(cloud: Cloud, admin: Client) -> None:
    await make_service(admin, "local", externalTrafficPolicy="Local")
    endpoint = {"addresses": ["10.0.0.1"], "conditions": {"ready": True}, "nodeName": "node-b"}
    meta = {"name": "local-1", "namespace": "default", "labels": {"kubernetes.io/service-name": "local"}}
    slices = admin.resource("discovery.k8s.io/v1", "endpointslices")
    await slices.create({"metadata": meta, "addressType": "IPv4", "endpoints": [endpoint], "ports": [{"port": 80}]})

    async def there() -> bool:
        return cloud.balancers.get("default/local") == ["node-b"]

    await eventually_async(there, "only the node that has an endpoint", ignoring=NOT_YET)


async def test_nodes_are_initialized_and_deleted_with_their_instances(cloud: Cloud, admin: Client) -> None:
    nodes = admin.resource("v1", "nodes")
    cloud.machines.add("node-c")
    taint = {"key": UNINITIALIZED, "value": "true", "effect": "NoSchedule"}
    await make_node(admin, "node-c", taints=[taint])
    await make_node(admin, "stranger")

    async def initialized() -> bool:
        node = await nodes.get("node-c")
        placed = PLACE.items() <= node["metadata"]["labels"].items()
        taints = [t["key"] for t in node["spec"].get("taints") or ()]
        return placed and node["spec"].get("providerID") == "test:///node-c" and UNINITIALIZED not in taints

    await eventually_async(initialized, "the node has its place, and pods may come", ignoring=NOT_YET)
    cloud.machines.discard("node-c")
    await say_ready(admin, "stranger", "Unknown")
    await say_ready(admin, "node-c", "Unknown")

    async def names() -> Any:
        left = {node["metadata"]["name"] for node in (await nodes.list())["items"]}
        return left if "node-c" not in left else None

    assert "stranger" in await eventually_async(names, "a node without a machine is deleted", ignoring=NOT_YET)
    await nodes.delete("stranger")
