"""The cloud-controller-manager process: health server, leader election, then the service and node controllers."""

import contextlib
import logging
from collections.abc import AsyncIterator

from minik8s.cloud import ownership
from minik8s.cloud.local import LocalCloud
from minik8s.cloud.machineports import MachinePorts
from minik8s.cloud.nodes import CloudNodeController
from minik8s.cloud.options import Options
from minik8s.cloud.provider import Provider
from minik8s.cloud.services import ServiceController
from minik8s.componentbase import liveness
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config, InformerFactory, failureevents
from minik8s.kubeclient.leaderelection import LostLeadership, run_with_leader_election
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger(__name__)


async def run(options: Options, world: World = MACHINE) -> int:
    """Run the cloud-controller-manager until cancelled. Return the exit code, which is 1 if it loses leadership.

    ``world`` supplies the clock, randomness and network; simulations pass their own.
    """
    enter(world)
    async with _provider(options) as provider:
        return await _run(options, provider)


@contextlib.asynccontextmanager
async def _provider(options: Options) -> AsyncIterator[Provider]:
    if options.cloud_provider == "local":
        own_addresses = options.node_ip or options.bind_address
        yield LocalCloud(
            options.load_balancer_pool,
            options.node_network,
            own_addresses,
            options.instances,
            proxies_read_annotation=options.proxies_read_annotation,
            needs_node_ports=options.needs_node_ports,
        )
        return
    from minik8s.cloud.docker import DockerCloud  # noqa: PLC0415 - needs the docker package

    provider = await DockerCloud.connect(options.load_balancer_pool, options.node_network)
    try:
        yield provider
    finally:
        with liveness.stopping():
            await provider.close()


async def _run(options: Options, provider: Provider) -> int:
    health = HealthServer(
        options.bind_address,
        options.secure_port,
        cert_file=options.tls_cert_file,
        key_file=options.tls_private_key_file,
        metrics=False,
    )
    await health.start()
    try:
        async with Client(Config.load(options.kubeconfig or None), user_agent=ownership.MANAGER, http2=True) as client:
            failures = failureevents.install(client, "cloud-controller-manager")
            informers = InformerFactory(client, transform=ownership.trim)
            machine_ports = None
            if options.publish_services:
                machine_ports = MachinePorts(set(map(int, options.reserved_ports)), options.cluster_networks)
            enabled = options.load_balancers
            services = ServiceController(client, informers, provider, enabled=enabled, machine_ports=machine_ports)
            loops = [services.run]
            if options.manage_nodes:
                loops.append(CloudNodeController(client, informers, provider).run)
            if options.cloud_provider == "docker":
                from minik8s.cloud import docker, published  # noqa: PLC0415

                assert isinstance(provider, docker.DockerCloud)
                loops.append(published.PortPublisher(client, informers, provider, services).run)
            health.add_check("apiserver", client.not_ready, ready_only=True)
            health.add_check("informer-sync", informers.unsynced, ready_only=True)

            async def lead() -> None:
                await first_failure(*(loop() for loop in loops))

            # Informers back off for seconds; a starting API server is ready sooner.
            await client.wait_ready()
            try:
                await first_failure(informers.run(), failures.run(), run_with_leader_election(options, client, lead))
            except LostLeadership as error:
                log.error("%s", error)
                return 1
            return 0
    finally:
        with liveness.stopping():
            await health.stop()
