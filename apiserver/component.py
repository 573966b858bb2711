"""The API server as a process: the cache, what it keeps in the cluster itself, compaction and serving, side by side."""

import asyncio
import gc
import logging
import os

from minik8s.apiserver import bootstrap, capabilities
from minik8s.apiserver.app import App
from minik8s.apiserver.build import build_context
from minik8s.apiserver.context import Context
from minik8s.apiserver.options import Options
from minik8s.apiserver.server import build
from minik8s.apiserver.storage.compactor import Compactor
from minik8s.componentbase.connection import handed_over, listen
from minik8s.componentbase.world import MACHINE, World, enter

log = logging.getLogger("apiserver")
#: A request makes thousands of small objects and no cycles, and the cache is large and has none: to look for garbage as often as
#: Python does by default costs a fifth of a write.
_GARBAGE_THRESHOLDS = (20_000, 20, 50)
#: At the end: how often we look for watches that have only begun.
_LOOK_SECONDS = 0.05


async def run(options: Options, world: World = MACHINE) -> int:
    """Runs until cancelled; 1 when an option names something that cannot be used."""
    enter(world)
    # Our children only exec (OpenAPI documents): gRPC need not prepare for a fork, nor log that it could not.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    gc.set_threshold(*_GARBAGE_THRESHOLDS)
    try:
        if options.cert_dir and not any(map(os.path.exists, (options.tls_cert_file, options.tls_private_key_file))):
            from minik8s.apiserver import selfsigned

            selfsigned.generate(options)
        capabilities.allow_privileged = options.allow_privileged
        context = build_context(options)
        authorities = (options.client_ca_file, options.requestheader_client_ca_file)
        server = build(_app(context), options.tls_cert_file, options.tls_private_key_file, *authorities)
        listeners = handed_over()
        own = (options.bind_address, options.secure_port)
        if own not in [listener.getsockname()[:2] for listener in listeners]:  # else it was our predecessor's
            listeners.append(listen(*own))
    except ValueError as error:
        log.error("%s", error)
        return 1
    cache = asyncio.create_task(context.cacher.run(), name="cacher")
    owned = asyncio.create_task(bootstrap.run(context), name="bootstrap")
    compactor = asyncio.create_task(Compactor(context.store).run(), name="compactor")
    serving = asyncio.create_task(server.serve(sockets=listeners), name="server")
    log.info("serving on https://%s:%d", options.bind_address, options.secure_port)
    try:
        done, _ = await asyncio.wait((cache, owned, compactor, serving), return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
        raise RuntimeError(f"{next(iter(done)).get_name()} ended unexpectedly")
    finally:
        owned.cancel()
        await asyncio.gather(owned, return_exceptions=True)
        server.stop()
        while not serving.done():  # the last requests may begin watches, too
            for resource_cache in context.cacher.caches.values():
                resource_cache.close_watchers()
            await asyncio.wait([serving], timeout=_LOOK_SECONDS)
        for task in (cache, compactor):
            task.cancel()
        await asyncio.gather(cache, compactor, return_exceptions=True)
        await context.store.client.close()


def _app(context: Context) -> App:
    options = context.options
    if not (options.audit_policy_file and (options.audit_log_path or options.audit_webhook_config_file)):
        return App(context)
    from minik8s.apiserver.audit import auditor

    return App(context, auditor.from_options(options))
