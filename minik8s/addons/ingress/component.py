"""The ingress controller process: informers, listeners and graceful shutdown."""

import asyncio
import ipaddress
import logging
import ssl
from pathlib import Path

from minik8s.addons.ingress import certificates
from minik8s.addons.ingress.controller import IngressController
from minik8s.addons.ingress.downstream import ClientProtocol, Find, ProxyState
from minik8s.addons.ingress.gatewayapi import GROUP
from minik8s.addons.ingress.gatewayapi.controller import GatewayController
from minik8s.addons.ingress.options import Options
from minik8s.apimachinery.meta import Object
from minik8s.componentbase import liveness
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config, failureevents
from minik8s.kubeclient.definitions import wait_established
from minik8s.net.listeners import CIPHERS, listen
from minik8s.net.tls.tlsalerts import AlertingContext
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger(__name__)

#: Grace period for in-flight responses at shutdown.
_SHUTDOWN_GRACE_SECONDS = 4.0
_BACKLOG = 1024


async def run(options: Options, world: World = MACHINE) -> None:
    """Run the ingress controller and proxy until cancelled. ``world`` supplies the clock, randomness and network."""
    enter(world)
    system.raise_open_file_limit()
    certs = certificates.Certificates(_default_certificate(options))
    local = ipaddress.ip_address(options.bind_address).is_loopback
    health = HealthServer(options.bind_address, options.healthz_port, metrics=False)
    async with Client(Config.load(options.kubeconfig or None), user_agent="ingress-controller", http2=True) as client:
        failures = failureevents.install(client, "ingress-controller")
        controller = IngressController(
            client,
            options.controller_class,
            load_balancer_ingress(options),
            certs,
            local=local,
            stand_in=options.stand_in,
            ports=(options.http_port, options.https_port),
            host_address=options.host_address,
        )
        proxy = ProxyState(options.trusted_proxies)
        controller.on_gone = proxy.pool.drop
        health.add_check("informer-sync", controller.informers.unsynced, ready_only=True)
        await health.start()
        servers: list[asyncio.Server] = []

        async def serve() -> None:
            # Listening before the routes are known would answer 404.
            await controller.ready.wait()
            servers.extend(await _listen(options, proxy, controller.find, certs.front))
            log.info("HTTP on %s:%d, HTTPS on port %d", options.bind_address, options.http_port, options.https_port)
            await proxy.sweep()

        async def serve_gateways() -> None:
            """Run the Gateway controller once the Gateway API CRDs are installed."""
            if options.gateway_pool:
                # HTTPRoute is installed last of the CRDs that we need.
                await wait_established(client, f"httproutes.{GROUP}")
            else:
                await asyncio.Event().wait()
            gateways = GatewayController(
                client,
                proxy,
                options.gateway_pool,
                backends=controller.backends,
                services=controller.services,
                secrets=controller.secrets,
                make_default=lambda: _default_certificate(options),
            )
            await gateways.run()

        try:
            await client.wait_ready()  # informers back off for seconds; a starting API server is ready sooner
            await first_failure(controller.informers.run(), controller.run(), serve(), serve_gateways(), failures.run())
        finally:
            with liveness.stopping():
                for server in servers:
                    server.close()
                await wait.until_async(lambda: not proxy.busy, _SHUTDOWN_GRACE_SECONDS, 0.02)
                await health.stop()


def load_balancer_ingress(options: Options) -> Object:
    """Return the entry for an Ingress's ``status.loadBalancer.ingress``. It omits the default ports, 80 and 443."""
    entry: Object = {"ip": options.publish_status_address or options.bind_address}
    if (options.http_port, options.https_port) != (80, 443):
        entry["ports"] = [{"port": port, "protocol": "TCP"} for port in (options.http_port, options.https_port)]
    return entry


def _default_certificate(options: Options) -> TlsFiles:
    """Return the TLS context for hosts without a Secret. Without a certificate, their handshakes fail."""
    files = [file for file in (options.tls_cert_file, options.tls_private_key_file) if file]

    def make() -> ssl.SSLContext:
        if files:
            certificate, key = (Path(file).read_bytes() for file in files)
            return certificates.context(certificate, key)
        without_certificate = AlertingContext(ssl.PROTOCOL_TLS_SERVER)
        without_certificate.set_ciphers(CIPHERS)
        return without_certificate

    return TlsFiles(files, make)


async def _listen(options: Options, proxy: ProxyState, find: Find, context: ssl.SSLContext) -> list[asyncio.Server]:
    """Open the HTTP and HTTPS listeners."""
    loop = asyncio.get_running_loop()
    plain = await loop.create_server(
        lambda: ClientProtocol(proxy, find, "http", options.http_port),
        sock=listen(options.bind_address, options.http_port),
        backlog=_BACKLOG,
    )
    secure = await loop.create_server(
        lambda: ClientProtocol(proxy, find, "https", options.https_port),
        sock=listen(options.bind_address, options.https_port),
        backlog=_BACKLOG,
        ssl=context,
        ssl_handshake_timeout=10.0,
    )
    return [plain, secure]
