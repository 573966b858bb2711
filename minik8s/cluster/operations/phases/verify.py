"""The verification that ends every operation: the workloads that were ready must be ready again.

First each restarted component must have acted (:mod:`.firstsync`). Then the pods, their controllers and the nodes are
compared with a record from before the first change (:mod:`.replicas`). A record that an operation leaves unverified
is kept, and each later ``up`` and operation warns once, until its workloads are ready or deleted.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from http import HTTPStatus
from pathlib import Path

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import STALL_TIMEOUT, Deadline
from minik8s.cluster.operations.phases import firstsync, replicas
from minik8s.cluster.operations.phases.firstsync import Restarts
from minik8s.cluster.operations.phases.replicas import Replicas
from minik8s.cluster.operations.workflow import baselines
from minik8s.cluster.operations.workflow.baselines import WORKLOADS, Baseline
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Diagnosis, Handle
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, Client, Config, ConfigError, TransportError
from minik8s.util import wait

_LIST_TIMEOUT = 15.0
_RECHECK_TIMEOUT = 10.0
_POLL_INTERVAL = 0.5
_QUIET_SECONDS = 10.0
_LISTED = 10
#: The controllers that replace a pod, with their API versions.
_CONTROLLERS = {
    "deployment": "apps/v1",
    "replicaset": "apps/v1",
    "statefulset": "apps/v1",
    "daemonset": "apps/v1",
    "replicationcontroller": "v1",
}


def workloads(journal: Journal, progress: Progress, *, restarts_pods: bool = True, warns: bool = True) -> Phase:
    """Return the phase that waits for this machine's workloads. Its check records which are ready.

    If the operation ``restarts_pods``, only new containers count. Unless the phase ``warns`` of what earlier
    operations have left unverified, ``up`` does so in the same command.
    """
    restarts = Restarts()

    def describe(pods: list[Object], nodes: list[Object]) -> Baseline:
        names = set(map(meta.name, nodes))
        local = [pod for pod in pods if pod["spec"].get("nodeName") in names]
        return replicas.expected(filter(replicas.is_ready, local), local if restarts_pods else (), nodes)

    def check() -> None:
        nonlocal restarts
        restarts = record(provider_of(journal.home), journal, WORKLOADS, describe, progress)

    def recorded() -> Baseline | None:
        before: Baseline | None = journal.facts.get(WORKLOADS)
        if before and not restarts_pods:  # stored by <= 0.5.0, whose journals list them even so
            return {**before, "containers": []}
        return before

    def verify() -> None:
        if not (before := recorded()):
            return
        cluster = provider_of(journal.home)  # the operation may have changed its spec
        have_returned = await_return(cluster, before, progress, restarts=restarts, nodes=cluster.spec.node_names)
        journal.mark_verified(WORKLOADS)
        if recheck(journal.home, progress, warns=warns) and have_returned:
            progress.done("the workloads that were ready are ready again")

    description = "wait until the workloads that are ready now are ready again"
    return Phase("verify-workloads", description, verify, check=check, undo=Undo.NOT_JOURNALLED)


def recheck(home: Home, progress: Progress, file: Path | None = None, *, warns: bool = True) -> bool:
    """Wait briefly for a record whose verification has failed, if there is one. Return False if it has to stay.

    Since the user may be unable to mend the workloads, this raises no error. Unless it ``warns``, it asks only once.
    """
    file = file or home.unverified_workloads
    before = baselines.read(file)
    if not before.get("failed"):
        return True
    cluster = provider_of(home)
    nodes = cluster.spec.node_names if before.get("local") else None
    of_operation = before.get("of_operation")
    try:
        are_checked = await_return(cluster, before, progress, nodes=nodes, timeout=_RECHECK_TIMEOUT if warns else 0)
    except ClusterError as error:
        if warns:
            progress.note(f"since {'an earlier operation' if of_operation else 'the restore'}, {error}")
        return False
    file.unlink()
    if are_checked and of_operation:
        progress.done("the workloads that an earlier operation left unverified are ready or deleted")
    elif are_checked:
        progress.done("the restored workloads are ready")
    return True


def traffic(journal: Journal, progress: Progress) -> Phase:
    """Return the phase that runs ``doctor``'s probe on this machine's nodes, if :func:`workloads` saw ready pods."""
    had_ready_pods = False

    def check() -> None:
        nonlocal had_ready_pods
        had_ready_pods = bool(journal.facts.get(WORKLOADS, {}).get("ready"))

    def verify() -> None:
        if had_ready_pods:
            probe_nodes(journal.home, progress)

    return Phase("verify-traffic", "send requests between test pods", verify, check=check, undo=Undo.NOT_JOURNALLED)


def probe_nodes(home: Home, progress: Progress) -> None:
    from minik8s.cluster.operations import probe  # noqa: PLC0415 - slow to import

    provider = provider_of(home)
    report = probe.run(provider, timeout=STALL_TIMEOUT, nodes=provider.spec.node_names, outside_names=False)
    if report.leftover:
        progress.note(report.leftover)
    if report.failure:
        raise ClusterError(f"the cluster runs, but fails a check of mk8s doctor: {report.failure}")
    skipped = ", ".join(result.step for result in report.skipped)
    progress.done(f"the checks of mk8s doctor pass (not tried: {skipped or 'none'})")


def record(
    cluster: Diagnosis,
    journal: Journal,
    fact: str,
    describe: Callable[[list[Object], list[Object]], Baseline],
    progress: Progress,
) -> Restarts:
    """Add to a journal's ``fact`` what ``describe`` makes of the pods and of this machine's nodes, if the cluster runs.

    Return what selects the components that this attempt, or an unfinished one, restarts.
    """
    if not cluster.is_running():
        return Restarts()

    async def ask() -> Baseline:
        async with admin_client(cluster.home) as client, asyncio.timeout(_LIST_TIMEOUT):
            return describe(await _pods(cluster, client), await _nodes(client, cluster.spec.node_names))

    try:
        journal.facts[fact] = baselines.merged(journal.facts.get(fact), asyncio.run(ask()))
    except (ApiError, ConfigError, TransportError, TimeoutError) as error:  # the operation may be the repair
        if fact not in journal.facts:
            progress.note(f"cannot list the pods, so their return is not verified: {str(error) or 'no answer'}")
    return Restarts() if journal.is_unfinished else Restarts.from_now(cluster)


def await_return(
    cluster: Diagnosis,
    before: Baseline,
    progress: Progress,
    *,
    restarts: Restarts | None = None,
    nodes: Collection[str] | None = None,
    is_settled: Callable[[Object], bool] = replicas.is_ready,
    timeout: float | None = None,
) -> bool:
    """Wait until no pod is :func:`replicas.missing`, and no node has a new condition. Raises ClusterError.

    Return whether there were workloads, and each could be checked. What could not be is noted.
    """

    async def await_components(restarts: Restarts) -> None:
        async with admin_client(cluster.home) as client:
            await firstsync.await_components(cluster, client, restarts, progress)

    async def await_workloads() -> list[Object]:
        deadline = Deadline(timeout)
        waiting = Counter(before["ready"])
        conditions = [f"{node} could not be asked" for node in before.get("conditions", ())]
        pods: list[Object] = []
        async with admin_client(cluster.home) as client, progress.spinning("waiting for the workloads"):
            async for _ in wait.AsyncAttempts(None, _POLL_INTERVAL):
                failure = ""
                try:
                    async with asyncio.timeout(_LIST_TIMEOUT):
                        conditions = await _new_conditions(client, before)
                        pods = await _pods(cluster, client)
                        controllers = {} if is_worker else await _controllers(client)
                    waiting = replicas.missing(before, pods, controllers, nodes, is_settled)
                except (ApiError, TransportError, TimeoutError) as error:
                    failure = str(error) or f"no answer within {_LIST_TIMEOUT:g} s"
                if not waiting and not conditions:
                    break
                deadline.observe((waiting.total(), len(conditions)))
                if deadline.expired and failure:
                    raise ClusterError(f"after {deadline}, the workloads and nodes cannot be checked: {failure}")
                if deadline.expired:
                    raise _not_returned(sorted(waiting), conditions, deadline)
                progress.update(
                    f"waiting for {min(waiting, default='the nodes')}", log=deadline.stalled > _QUIET_SECONDS
                )
        return pods

    is_worker = not cluster.spec.role.runs_control_plane
    if restarts is not None:
        cluster.in_network(lambda: asyncio.run(await_components(restarts)))
    pods = asyncio.run(await_workloads())
    if not before["ready"]:
        return False
    here = Counter(replicas.workload(pod) for pod in pods if replicas.is_ready(pod))
    gone = sorted(Counter(before["ready"]) - here)
    if not is_worker:
        # Only its operator knows how many pods a custom resource wants.
        unknown = [name for name in gone if name.partition("/")[0] not in (*_CONTROLLERS, "pod")]
        for name in unknown[:_LISTED]:
            progress.note(f"not checked whether its controller replaces the missing pods; see: mk8s why {name}")
        return not unknown
    progress.note("only the pods on this node were checked: a worker may not ask their controllers")
    for name in gone[:_LISTED]:
        progress.note(f"not checked whether the pods that left this node run; on a control plane: mk8s why {name}")
    return not gone


def _not_returned(waiting: list[str], conditions: list[str], deadline: Deadline) -> ClusterError:
    if not waiting:
        return ClusterError(f"after {deadline}, {', '.join(conditions)}; see: mk8s why -A")
    lines = [f"these workloads were ready before, and are not after {deadline}; to see why:"]
    lines += [f"  mk8s why {name}" for name in waiting[:_LISTED]]
    if waiting[_LISTED:]:
        lines.append(f"  and {len(waiting) - _LISTED} more")
    return ClusterError("\n".join([*lines, *conditions]))


async def _new_conditions(client: Client, before: Baseline) -> list[str]:
    """Describe those that may pass. A pressure raises ClusterError, since the ready pods are about to be evicted."""
    known = before.get("conditions", {})
    found = []
    for node in await _nodes(client, known):
        name = meta.name(node)
        for condition in sorted(set(replicas.conditions(node)) - set(known[name])):
            if condition in replicas.PRESSURES:
                raise ClusterError(
                    f"{name} has {condition} now, so pods will be evicted: free what it lacks, or lower "
                    "--eviction-hard. The condition clears some minutes after that"
                )
            found.append(f"{name} reports {condition}")
    return found


async def _nodes(client: Client, names: Iterable[str]) -> list[Object]:
    """Return those that exist."""
    found = []
    for name in names:
        try:
            found.append(await client.resource("v1", "nodes").get(name))
        except ApiError as error:
            if error.code != HTTPStatus.NOT_FOUND:
                raise
    return found


async def _pods(cluster: Handle, client: Client) -> list[Object]:
    """A worker may list only its own."""
    spec = cluster.spec
    selector = "" if spec.role.runs_control_plane else f"spec.nodeName={spec.node_names[0]}"
    return list((await client.resource("v1", "pods").list(field_selector=selector))["items"])


async def _controllers(client: Client) -> dict[str, Replicas]:
    """Return what each controller wants and has, by the names of :func:`replicas.workload`."""
    found = {}
    for kind, api_version in _CONTROLLERS.items():
        for owner in (await client.resource(api_version, f"{kind}s").list())["items"]:
            found[f"{kind}/{meta.name(owner)} -n {meta.namespace(owner)}"] = Replicas.of(owner)
    return found


def admin_client(home: Home) -> Client:
    return Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-operation")
