"""Publishing NodePorts, against a real API server and a fake engine."""

from minik8s.cloud.published import PortPublisher
from minik8s.cloud.services import ServiceController
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.cloud.fake_engine import FakeEngine, cloud, nodes, service
from tests.cloud.serving import api_server, client_of, running
from tests.waiting import eventually_async


def published(engine):
    return {port for config in list(engine.configs.values()) for port in config["ExposedPorts"]}


async def test_node_ports_are_published_and_relays_of_an_earlier_cluster_are_removed(tmp_path):
    engine = FakeEngine()
    earlier = cloud(engine)
    await earlier.ensure_balancer(service("stale"), nodes("10.98.0.31"))
    await earlier.ensure_relay("default/stale/gateway", {("tcp", 80): 80}, [])
    await earlier.ensure_relay("default/stale/nodeports", {("tcp", 30001): 30001}, [])
    with api_server(tmp_path) as server:
        async with (
            Client(Config.load(str(server.kubeconfig))) as admin,
            client_of(server, "system:cloud-controller-manager") as client,
        ):
            provider = cloud(engine)
            informers = InformerFactory(client)
            publisher = PortPublisher(client, informers, provider, ServiceController(client, informers, provider))
            services = admin.resource("v1", "services")
            async with running(informers.run(), publisher.run()):
                await services.create({"apiVersion": "v1", "kind": "Service", **service(type="NodePort")}, "default")
                await eventually_async(lambda: published(engine) == {"30053/udp"})
                await services.delete("web", "default")
                await eventually_async(lambda: not engine.configs)
