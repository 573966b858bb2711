"""``mk8s federation rebalance``. Upstream: Karmada's WorkloadRebalancer, which sets the same field of the binding."""

import time

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.federation import bindings
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.resource import builder
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.session import Session
from minik8s.cli.util.terminal import escaped
from minik8s.kubeclient.federation import API_VERSION, members
from minik8s.util import wait

_TRIGGER = "rescheduleTriggeredAt"


class FederationRebalanceOptions(GlobalOptions):
    timeout: float = flags.duration("how long to wait for the add-on's decision (0: no limit)", default="60s")


@declare(
    "federation rebalance",
    FederationRebalanceOptions,
    usage="(TYPE NAME... | TYPE/NAME...)",
    examples="mk8s federation rebalance statefulset/db   # moved replicas start on other volumes: no data is copied",
)
async def rebalance(session: Session, options: FederationRebalanceOptions) -> int:
    """Place the named workloads as their policies now say, even if that takes replicas from their volumes."""
    _, named = await builder.parse_names(session, options.words)
    if not named:
        raise UsageError("name the workloads to move, such as 'mk8s federation rebalance statefulset/db'")
    if not await members(session.client):
        raise CliError("this cluster has no members: select the hub with --cluster-name")

    listed = (await session.client.resource(API_VERSION, "resourcebindings").list(session.namespace))["items"]
    by_uid = {binding["spec"]["resource"].get("uid"): binding for binding in listed}
    bindings = {}
    for item in named:  # all are checked before any moves
        template = await item.resource.at(session.client).get(item.name, item.namespace)
        binding = by_uid.get(meta.uid(template))
        if binding is None or "placement" not in binding["spec"]:
            raise CliError(f"no PropagationPolicy has placed {item.label}")
        bindings[item.label] = binding

    deadline = time.monotonic() + (options.timeout or float("inf"))
    for label, before in bindings.items():
        after = await _reschedule(session, label, before, deadline)
        scheduled = meta.get_condition(after, "Scheduled") or {}
        if scheduled.get("status") != "True" and scheduled.get("reason") != "ExceededQuota":
            raise CliError(f"{label} was not moved: {escaped(scheduled.get('message', ''))}")
        _report(label, before, after)
    return 0


async def _reschedule(session: Session, label: str, binding: Object, deadline: float) -> Object:
    """Set a binding's trigger, and return the binding once the add-on has decided."""
    api = session.client.resource(API_VERSION, "resourcebindings")
    name = meta.name(binding)
    namespace = session.namespace
    patch = {"metadata": {"uid": meta.uid(binding)}, "spec": {_TRIGGER: meta.now_rfc3339()}}
    if _TRIGGER not in (await api.patch(name, patch, namespace))["spec"]:
        raise CliError("the hub has an earlier federation API: run 'mk8s federation join' again for any member")
    async for _ in wait.AsyncAttempts(deadline - time.monotonic(), 0.1, session.client.sleep):
        binding = await api.get(name, namespace)
        observed = (meta.get_condition(binding, "Scheduled") or {}).get("observedGeneration")
        if _TRIGGER not in binding["spec"] and observed == binding["metadata"]["generation"]:
            return binding
    raise CliError(f"{label} will be rebalanced when the add-on runs, but that has not answered")


def _report(label: str, before: Object, after: Object) -> None:
    old = bindings.placement(before)
    new = bindings.destination(after)
    if old == new:
        print(escaped(f"{label} is placed as its policy says: {new}"))
        return
    print(escaped(f"{label} rebalanced: {old or 'the hub'} -> {new}; old replicas stop once the new ones are ready"))
    if "pinned" in after["spec"]:
        print_error("Warning: no data is copied. The claims of the old replicas are kept where they are")
