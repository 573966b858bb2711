"""The phases of ``mk8s node add`` and ``node remove``."""

import asyncio
import shlex
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import restarting, up
from minik8s.cluster.operations.nodes import membership, nodedata
from minik8s.cluster.operations.phases import replicas, verify
from minik8s.cluster.operations.workflow import baselines, runner
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Diagnosis
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import JoinedControlPlane, Worker
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util.errors import error_text


def add(home: Home, progress: Progress, *, dry_run: bool = False) -> list[str]:
    """Add a node on this machine and wait until it is Ready, or finish doing so. Return the new nodes' names."""
    with failure.exclusively(home, progress.note):
        journal = Journal(home, "node-add", f"mk8s node add --name {home.name}")
        provider = provider_of(home)
        before = journal.facts.setdefault("nodes", provider.spec.node_names)

        def added() -> list[str]:
            return [node for node in provider_of(home).spec.node_names if node not in before]

        new = added()  # by an earlier attempt
        resume = partial(restarting.start, home, progress)

        def start() -> None:
            new.append(up.add_node(home, progress))

        def undo() -> None:
            for node in added():
                pods = _evictable(_ask(membership.listed(home, "pods")), node)
                if pods or _losses(home, node, pods):
                    raise ClusterError(f"{node} has pods or volumes already, and is kept")
                membership.remove(home, node)
                _ask(membership.delete_node(home, node))

        description = "start one more node, and wait until it is Ready"
        phases = [
            Phase("add", description, resume if new else start, check=provider.nodes.require_resizable, undo=undo)
        ]
        runner.run(phases, journal, progress, dry_run=dry_run)
        return [] if dry_run else new


def remove(
    home: Home, node: str, drain: Callable[[], None], progress: Progress, *, force: bool = False, dry_run: bool = False
) -> list[str]:
    """Remove a node of this machine after its ``drain``, or a lost machine. Return the names of what was removed."""
    command = ["mk8s", "node", "remove", node, *(["--force"] if force else []), "--name", home.name]
    with failure.exclusively(home, progress.note):
        provider = provider_of(home)
        match provider.spec.role:
            case Worker():
                raise ClusterError(
                    "this machine is a worker: run this on a control plane, or mk8s down --leave to leave the cluster"
                )
            case JoinedControlPlane():
                provider.require_running()
            case _:
                provider.nodes.require_resizable()
        journal = Journal(home, f"node-remove-{node}", shlex.join(command))
        removed: list[str] = []

        def unregister() -> None:
            removed.extend(_ask(membership.delete_node(home, node)) or [f"machine {node}"])

        teardown = Phase("remove", f"stop {node}, and delete its data", lambda: provider.nodes.remove_node(node))
        if "schedulable" in journal.facts and node not in provider.spec.node_names:  # an earlier attempt drained it
            local = [teardown]
        elif _ask(membership.is_unreachable_remote(home, node, may_be_gone=bool(journal.facts))):
            journal.facts["lost"] = True
            local = []
        else:
            local = [*_draining(provider, journal, node, drain, progress, force=force), teardown]
        description = f"delete {node} from the cluster, and a lost control plane's members and other nodes"
        runner.run([*local, Phase("unregister", description, unregister)], journal, progress, dry_run=dry_run)
        return removed


def _draining(
    cluster: Diagnosis, journal: Journal, node: str, drain: Callable[[], None], progress: Progress, *, force: bool
) -> list[Phase]:
    """Return the phases that move a node's pods away. They are verified while the node can still take them back."""
    home = journal.home
    nodes = _ask(membership.listed(home, "nodes"))
    registered = [obj for obj in nodes if meta.name(obj) == node]
    was_schedulable = journal.facts.setdefault(
        "schedulable", any(not obj["spec"].get("unschedulable") for obj in registered)
    )

    def check() -> None:
        pods = _ask(membership.listed(home, "pods"))
        if not force and (lost := _losses(home, node, pods)):
            raise ClusterError(
                f"removing {node} would delete:\n"
                + "".join(f"  {each}\n" for each in lost)
                + f"Move or delete that first. To lose it: mk8s node remove {node} --force --name {home.name}"
            )
        ready = list(filter(replicas.is_ready, pods))
        affected = set(map(replicas.workload, _evictable(ready, node)))
        moving = (pod for pod in ready if replicas.workload(pod) in affected)
        remaining = (obj for obj in nodes if meta.name(obj) != node and meta.name(obj) in cluster.spec.node_names)
        present = replicas.expected(moving, nodes=remaining)
        journal.facts[baselines.EVICTED] = baselines.merged(journal.facts.get(baselines.EVICTED), present)

    def evict() -> None:
        if registered:
            drain()

    async def uncordon() -> None:
        if was_schedulable:
            async with verify.admin_client(home) as client:
                await client.resource("v1", "nodes").patch(node, {"spec": {"unschedulable": None}})
            progress.note(f"{node} is schedulable again; the pods that were evicted do not move back")

    def await_moved() -> None:
        evicted = journal.facts[baselines.EVICTED]
        verify.await_return(
            cluster, evicted, progress, is_settled=lambda pod: replicas.is_ready(pod) or _needs(pod, node)
        )
        journal.mark_verified(baselines.EVICTED)
        stranded = {replicas.workload(pod) for pod in _ask(membership.listed(home, "pods")) if _needs(pod, node)}
        for workload in sorted(stranded.intersection(evicted["ready"])):
            progress.note(f"no other node can run all pods of {workload}")

    return [
        Phase("drain", f"cordon {node}, and evict its pods", evict, check=check, undo=lambda: _ask(uncordon())),
        Phase("verify-workloads", "wait until their replacements are ready", await_moved, undo=Undo.NOT_JOURNALLED),
    ]


def _needs(pod: Object, node: str) -> bool:
    """Return whether a pod cannot run anywhere but on the cordoned ``node``."""
    conditions = pod.get("status", {}).get("conditions") or ()
    return pod["spec"].get("nodeName") == node or any(each.get("reason") == "Unschedulable" for each in conditions)


def _evictable(pods: list[Object], node: str) -> list[Object]:
    """Return a node's pods, except those that every node has."""
    owned = ((pod, meta.controller_of(pod)) for pod in pods if pod["spec"].get("nodeName") == node)
    return [pod for pod, owner in owned if not owner or owner["kind"] not in ("DaemonSet", "Node")]


def _losses(home: Home, node: str, pods: list[Object]) -> list[str]:
    return nodedata.losses(home, node, _evictable(pods, node), _ask(membership.listed(home, "persistentvolumes")))


def _ask[T](requests: Coroutine[Any, Any, T]) -> T:
    try:
        return asyncio.run(requests)
    except (ApiError, TransportError) as error:
        raise ClusterError(f"the API server failed ({error_text(error)}): see mk8s status") from None
