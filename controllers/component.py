"""The controller manager process: health server, leader election, then all controllers. Upstream:
``cmd/kube-controller-manager``.
"""

import logging

from minik8s.apimachinery.release import BUILD_INFO
from minik8s.componentbase import liveness
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.process import first_failure
from minik8s.controllers import registry
from minik8s.controllers.credentials import ControllerClientBuilder
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import Options
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory, TransportError, failureevents
from minik8s.kubeclient.discovery import ApiResource, served
from minik8s.kubeclient.leaderelection import LostLeadership, run_with_leader_election
from minik8s.kubeclient.secureserving import SecureHealthServer
from minik8s.kubeclient.sharing import Deduplicator
from minik8s.util import retry
from minik8s.util.retrylog import RetryLog
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger("controllers")
_USER_AGENT = "kube-controller-manager"


async def run(options: Options, world: World = MACHINE) -> int:
    """Run the controller manager until cancelled. Return the exit code, which is 1 if it loses the leader election
    Lease.

    ``world`` supplies the clock, randomness and network; simulations pass their own. Raises ``UnknownController`` or
    ``ConfigError`` for invalid options.
    """
    enter(world)
    entries = registry.selected(options.controllers.split(","))
    config = Config.load(options.kubeconfig or None)
    health = _health_server(options)
    health.constant_metrics = BUILD_INFO
    health.expect_check("informer-sync")
    await health.start()
    async with Client(config, user_agent=_USER_AGENT, http2=True) as client:
        accounts = ControllerClientBuilder(client, _USER_AGENT) if options.use_service_account_credentials else None
        try:
            return await _run_controllers(options, client, entries, health, accounts)
        finally:
            with liveness.stopping():
                if accounts is not None:
                    await accounts.close()
                await health.stop()


async def _run_controllers(
    options: Options,
    client: Client,
    entries: list[registry.ControllerDescriptor],
    health: HealthServer,
    accounts: ControllerClientBuilder | None,
) -> int:
    """Build the controllers and run them while this process is the leader. Return the exit code."""
    health.add_check("apiserver", client.not_ready, ready_only=True)
    await client.wait_ready()
    resources = await _discover(client)
    failures = failureevents.install(client, _USER_AGENT)
    informers = InformerFactory(client, transform=Deduplicator())
    context = Context(client, informers, options)
    loops = build(entries, context, resources, accounts)
    health.add_check("informer-sync", informers.unsynced, ready_only=True)

    async def lead() -> None:
        await first_failure(
            *(loop.run() for loop in loops), *(recorder.run() for recorder in context.recorders.values())
        )

    # The caches fill while the election is under way, so that a standby that takes over is ready at once.
    try:
        await first_failure(informers.run(), failures.run(), run_with_leader_election(options, client, lead))
    except LostLeadership as error:
        log.error("%s", error)
        return 1
    return 0


async def _discover(client: Client) -> list[ApiResource]:
    """Fetch API discovery, with retries: while a cluster starts, a ready API server may still be slow to respond."""
    retries = RetryLog(log, client.config.server)
    errors = (ApiError, TransportError)
    return await retry.on_error(lambda: served(client), errors, lambda error: retries.failed("discovery", error), 0.2)


def build(
    entries: list[registry.ControllerDescriptor],
    context: Context,
    resources: list[ApiResource],
    accounts: ControllerClientBuilder | None = None,
) -> list[BaseController]:
    """Construct and return the controllers in ``entries``, skipping those that need an unserved API resource or an
    unset flag.

    ``resources`` is the result of API discovery. If ``accounts`` is given, each controller writes as its own service
    account.
    """
    context.resources = resources
    served_resources = {f"{r.api_version}/{r.plural}" for r in resources}
    loops = []
    for entry in entries:
        missing = [need for need in entry.needs if need not in served_resources]
        unset = [f"--{flag.replace('_', '-')}" for flag in entry.flags if not getattr(context.options, flag)]
        if missing:
            log.info("skipping %s: the API server does not serve %s", entry.name, ", ".join(missing))
        elif unset:
            log.info("skipping %s: it requires %s", entry.name, ", ".join(unset))
        else:
            own_context = context.with_client(accounts.client(entry.account)) if accounts and entry.account else context
            loops.append(entry.load()(own_context))
    return loops


def _health_server(options: Options) -> HealthServer:
    if not options.is_secured:
        return HealthServer.from_options(options)
    return SecureHealthServer(options, "kube-controller-manager")
