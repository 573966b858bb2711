"""Starts NetworkPolicy enforcement when the first policy appears. Until then it costs one watch."""

import asyncio
import contextlib
import logging
from collections.abc import Sequence

from minik8s.api.policies.gate import TIMEOUT, announce_proxy
from minik8s.kubeclient import Client
from minik8s.kubeclient.informer import Informer, without_managed_fields
from minik8s.proxy.policies import backends
from minik8s.proxy.policies.dns import ClusterDns
from minik8s.proxy.policies.enforcer import Enforcer, run
from minik8s.proxy.policies.gate import Gate
from minik8s.proxy.program import ProgramError

log = logging.getLogger(__name__)


async def enforce(
    client: Client,
    node: str,
    interface: str,
    families: Sequence[int] = (4,),
    *,
    cluster_dns: str = "",
    pod_cidr: str = "",
    backend: str = "",
    ingress_address: str = "",
) -> None:
    """Wait for the first NetworkPolicy, then enforce policies until cancelled.

    ``cluster_dns`` is the address of the node's DNS server, if any, and ``pod_cidr`` the cluster's IPv4 pod range.
    ``backend`` is ``iptables`` or ``nftables``; by default, the first of them that works.
    ``ingress_address`` is that of the built-in Ingress controller, if it stands in for others.
    If reading policies is forbidden, that is logged and Services keep working.
    """
    policies = Informer(client.resource("networking.k8s.io/v1", "networkpolicies"), transform=without_managed_fields)
    has_policy = asyncio.Event()
    gate = Gate(node, families, lambda: bool(policies.list()))
    policies.on(lambda _: has_policy.set())
    policies.on(lambda _: gate.start())
    with contextlib.ExitStack() as stack:
        # After a boot there are no rules, so pods wait until it is known that there is no policy either.
        gate.start()
        stack.callback(gate.stop)
        stack.enter_context(announce_proxy(node))
        await client.wait_ready()
        if_forbidden = asyncio.get_running_loop().call_later(TIMEOUT, gate.stop_unless_needed)
        stack.callback(if_forbidden.cancel)
        async with asyncio.TaskGroup() as group:
            group.create_task(policies.run(), name="informer networkpolicies")
            await policies.wait_synced()
            gate.stop_unless_needed()
            existed_at_start = has_policy.is_set()
            if not existed_at_start:
                await remove_stale_rules(families)
                await has_policy.wait()
            dns = ClusterDns(cluster_dns, pod_cidr) if cluster_dns else None
            enforcers = []
            for family in families:
                name = backend or await backends.first_usable(family)
                enforcers.append(Enforcer(policies, node, interface, family, dns, backend=name, gate=gate))
            await run(enforcers, client, closed=existed_at_start, ingress_address=ingress_address)


async def remove_stale_rules(families: Sequence[int]) -> None:
    """Remove the rules that an earlier proxy left, or log why that fails."""
    try:
        await clean_up(families)
    except (ProgramError, OSError) as error:
        log.warning("cannot remove stale NetworkPolicy rules: %s", error)


async def clean_up(families: Sequence[int] = (4,)) -> None:
    """Remove the NetworkPolicy rules that an earlier proxy left. Raises ProgramError or OSError."""
    for family in families:
        await backends.remove_rules(family)
