"""Runs the API server process: the watch cache, bootstrap, compaction and the HTTP server, as concurrent tasks."""

import asyncio
import ipaddress
import logging
import os

from minik8s.api.validation import capabilities
from minik8s.apiserver.app import App
from minik8s.apiserver.build import build_context
from minik8s.apiserver.context import Context
from minik8s.apiserver.http2.connection import DEFAULT_STREAMS, Http2Settings
from minik8s.apiserver.options import Options
from minik8s.apiserver.poststarthooks import bootstrap
from minik8s.apiserver.serving.server import build
from minik8s.apiserver.storage.compactor import Compactor
from minik8s.componentbase import liveness
from minik8s.net.listeners import listen, take_over
from minik8s.net.tls.selfsigned import write
from minik8s.util import wait
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger("apiserver")
#: During shutdown, how often newly started watches are closed.
_DRAIN_POLL_SECONDS = 0.05
_CERTIFICATE_NAMES = ("localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc")


async def run(options: Options, world: World = MACHINE) -> int:
    """Run the API server until cancelled. Return the exit status 1 if an option is unusable.

    ``world`` supplies the clock, randomness and network: by default the real machine's, or simulated ones in tests.
    """
    enter(world)
    # Child processes (for OpenAPI) only exec, so gRPC need not prepare for a fork or log that it cannot.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    try:
        if options.cert_dir and not any(map(os.path.exists, (options.tls_cert_file, options.tls_private_key_file))):
            _generate_certificate(options)
        capabilities.allow_privileged = options.allow_privileged
        context = build_context(options)
        authorities = (options.client_ca_file, options.requestheader_client_ca_file)
        app = _app(context)
        server = build(
            app,
            options.tls_cert_file,
            options.tls_private_key_file,
            *authorities,
            options=options,
            http2=_http2(options),
        )
        listeners, missing = take_over(options.bind_address, options.secure_port)
        listeners += [listen(*address) for address in missing]
    except ValueError as error:
        log.error("%s", error)
        return 1

    caching = asyncio.create_task(context.cacher.run(), name="cacher")
    bootstrapping = asyncio.create_task(bootstrap.run(context), name="bootstrap")
    compacting = asyncio.create_task(Compactor(context.store).run(), name="compactor")
    serving = asyncio.create_task(server.serve(sockets=listeners), name="server")
    for host in options.bind_address.split(","):
        log.info("serving on https://%s:%d", host, options.secure_port)
    try:
        done, _ = await asyncio.wait((caching, bootstrapping, compacting, serving), return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
        raise RuntimeError(f"{next(iter(done)).get_name()} ended unexpectedly")
    finally:
        with liveness.stopping():
            await wait.cancel(bootstrapping)
            server.stop()
            async with app.flushing():
                while not serving.done():  # the last requests may start new watches
                    for resource_cache in context.cacher.caches.values():
                        resource_cache.close_watchers()
                    await asyncio.wait([serving], timeout=_DRAIN_POLL_SECONDS)
            await wait.cancel(caching, compacting)
            await context.store.client.close()


def _http2(options: Options) -> Http2Settings | None:
    if options.disable_http2_serving:
        return None
    return Http2Settings(options.http2_max_streams_per_connection or DEFAULT_STREAMS, float(options.goaway_chance))


def _app(context: Context) -> App:
    options = context.options
    has_audit_backend = options.audit_log_path or options.audit_webhook_config_file
    if not (options.audit_policy_file and has_audit_backend):
        return App(context)
    from minik8s.apiserver.audit import auditor  # noqa: PLC0415

    return App(context, auditor.from_options(options))


def _generate_certificate(options: Options) -> None:
    """Write a certificate that is valid for a year, and its key, to the files that the options name."""
    service = ipaddress.ip_network(options.service_cluster_ip_range.split(",")[0])[1]
    addresses = {str(service), "127.0.0.1", options.advertise_address}
    write(options.tls_cert_file, options.tls_private_key_file, "kube-apiserver", _CERTIFICATE_NAMES, addresses)
