"""The federation process: health server, leader election, then the cluster, policy and binding controllers."""

import logging

from minik8s.addons.federation.bindings import BindingController
from minik8s.addons.federation.clusters import ClusterController
from minik8s.addons.federation.hub import Hub
from minik8s.addons.federation.options import Options
from minik8s.addons.federation.policies import PolicyController
from minik8s.componentbase import liveness
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config, failureevents
from minik8s.kubeclient.leaderelection import LostLeadership, run_with_leader_election
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger(__name__)


async def run(options: Options, world: World = MACHINE) -> int:
    """Run the add-on until cancelled. Return the exit code, which is 1 if it loses leadership.

    ``world`` supplies the clock, randomness and network; simulations pass their own.
    """
    enter(world)
    config = Config.load(options.kubeconfig or None, options.context or None)
    health = HealthServer.from_options(options)
    await health.start()
    try:
        async with Client(config, user_agent="federation") as client:
            await run_with_leader_election(options, client, lambda: _run_controllers(client, options))
    except LostLeadership as error:
        log.error("%s", error)
        return 1
    finally:
        with liveness.stopping():
            await health.stop()
    return 0


async def _run_controllers(client: Client, options: Options) -> None:
    failures = failureevents.install(client, "federation")
    async with Hub(client) as hub:
        clusters = ClusterController(hub, options)
        bindings = BindingController(hub, clusters.members)
        policies = PolicyController(hub)
        await first_failure(hub.events.run(), clusters.run(), policies.run(), bindings.run(), failures.run())
