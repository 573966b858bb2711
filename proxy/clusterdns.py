"""``python -m minik8s.proxy.clusterdns``: the DNS server alone, in a pod behind the Service ``kube-dns``."""

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.componentbase import liveness, logs, process
from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.options import Connecting, Logging, outgoing_address
from minik8s.kubeclient import Client, Config, ConfigError, Informer, InformerFactory, failureevents
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.proxy.dns import namespaces as dns_namespaces
from minik8s.proxy.dns.forwarder import Forwarder
from minik8s.proxy.dns.server import DnsServer
from minik8s.proxy.dns.zone import Zone

_METRICS_PORT = 9153


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    cluster_dns: str = flag("", "ClusterIP of the Service that leads here", required=True)
    cluster_domain: str = flag("cluster.local", "domain of the cluster's names")
    host_address: str = flag("", "IPv4 address of host.minik8s.internal and its aliases")
    resolv_conf: str = flag("/etc/resolv.conf", "file that lists the upstream DNS servers")


async def run(options: Options) -> None:
    """Serve DNS on the pod's address, and health checks and metrics on CoreDNS's metrics port, until cancelled."""
    async with Client(Config.load(options.kubeconfig or None), user_agent="cluster-dns", http2=True) as client:
        failures = failureevents.install(client, "cluster-dns")
        factory = InformerFactory(client, transform=without_managed_fields)
        services: Informer[v1.Service] = factory.informer("v1", "services")
        slices: Informer[v1.EndpointSlice] = factory.informer("discovery.k8s.io/v1", "endpointslices")
        namespaces = dns_namespaces.informer(client)
        zone = Zone(
            options.cluster_domain, options.cluster_dns, services, slices, namespaces, host=options.host_address
        )
        forwarder = Forwarder(Path(options.resolv_conf), options.cluster_dns)
        # Nodes query it too, from their own addresses. The cluster's network admits nobody else.
        server = DnsServer(outgoing_address(), "0.0.0.0/0", zone, forwarder)
        for informer in (services, slices, namespaces):
            informer.on_any(lambda _: server.changed())
        health = HealthServer("0.0.0.0", _METRICS_PORT)
        health.add_check("sync", lambda: None if server.ready else "not synced yet", ready_only=True)

        async def serve() -> None:
            await factory.wait_synced()
            server.ready = True
            await asyncio.Event().wait()

        try:
            await server.start()
            await health.start()
            await client.wait_ready()  # informers back off for seconds
            await process.first_failure(factory.run(), namespaces.run(), serve(), failures.run())
        finally:
            with liveness.stopping():
                await asyncio.gather(health.stop(), server.stop())


def main(argv: Sequence[str] | None = None) -> int:
    options = parse(Options, argv, "cluster-dns", "Serves the cluster's DNS names, and forwards other queries.")
    logs.setup(options.verbosity)
    try:
        return process.run(run(options))
    except ConfigError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
