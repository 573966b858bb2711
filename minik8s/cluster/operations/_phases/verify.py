"""Verifies that the workloads which were ready before an operation are ready again."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from http import HTTPStatus
from typing import TypedDict

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import STALL_TIMEOUT, Deadline
from minik8s.cluster.operations._workflow.journal import Journal
from minik8s.cluster.operations._workflow.runner import Phase
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.componentbase import wait
from minik8s.kubeclient import ApiError, Client, Config, ConfigError, TransportError

_FACT = "workloads"
_PRESSURE_FACT = "pressures"
_PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure")
_LIST_TIMEOUT = 15.0
_POLL_INTERVAL = 0.5
_LISTED = 10
#: The controllers that replace a pod, with their API versions.
_CONTROLLERS = {
    "deployment": "apps/v1",
    "replicaset": "apps/v1",
    "statefulset": "apps/v1",
    "daemonset": "apps/v1",
    "replicationcontroller": "v1",
}


class Baseline(TypedDict):
    #: The number of ready pods, by the arguments with which ``mk8s why`` names their controller.
    ready: dict[str, int]
    #: The containers that ran. Until its kubelet reports, a pod's stored status still calls them ready.
    containers: list[str]


def workloads(journal: Journal, progress: Progress, *, restarts_pods: bool = True) -> Phase:
    """Return the phase that waits for this machine's workloads. Its check records which are ready.

    If the operation ``restarts_pods``, only new containers count. A node that has come under pressure fails the phase,
    since its ready pods are about to be evicted. A restarted kubelet reports that before it renews its Lease.
    """
    home = journal.home

    def record() -> None:
        provider = provider_of(home)
        if not provider.is_running():
            return
        try:
            pods = asyncio.run(_pods(home))
            if _PRESSURE_FACT not in journal.facts:
                journal.facts[_PRESSURE_FACT] = asyncio.run(_pressures(home))
        except (ApiError, ConfigError, TransportError, TimeoutError) as error:  # the operation may be the repair
            progress.note(f"cannot list the pods, so their return is not verified: {str(error) or 'no answer'}")
            return
        journal.facts[_FACT] = baseline(pods, provider.spec.node_names, journal.facts.get(_FACT))

    def verify() -> None:
        before: Baseline | None = journal.facts.get(_FACT)
        if before and before["ready"]:
            stale = before["containers"] if restarts_pods else []
            wanted: Baseline = {"ready": before["ready"], "containers": stale}
            asyncio.run(_await_ready(home, wanted, journal.facts.get(_PRESSURE_FACT), progress))
            progress.done("the workloads that were ready are ready again")

    description = "wait until the workloads that are ready now are ready again"
    return Phase("verify-workloads", description, verify, check=record, changes_cluster=False)


def traffic(journal: Journal, progress: Progress) -> Phase:
    """Return the phase that runs ``doctor``'s probe on this machine's nodes, if :func:`workloads` saw ready pods."""

    def verify() -> None:
        if journal.facts.get(_FACT, {}).get("ready"):
            probe_nodes(journal.home, progress)

    return Phase("verify-traffic", "send requests between test pods", verify, changes_cluster=False)


def probe_nodes(home: Home, progress: Progress) -> None:
    from minik8s.cluster.operations import probe  # slow to import

    provider = provider_of(home)
    report = probe.run(provider, timeout=STALL_TIMEOUT, nodes=provider.spec.node_names, outside_names=False)
    if report.leftover:
        progress.note(report.leftover)
    if report.failure:
        raise ClusterError(f"the cluster runs, but fails a check of mk8s doctor: {report.failure}")
    skipped = ", ".join(result.step for result in report.skipped)
    progress.done(f"the checks of mk8s doctor pass (not tried: {skipped or 'none'})")


def baseline(pods: list[Object], nodes: Collection[str], earlier: Baseline | None = None) -> Baseline:
    """Describe the ready pods on ``nodes`` that a restart must bring back, with those of an ``earlier`` attempt."""
    lasting = [pod for pod in pods if pod["spec"].get("restartPolicy", "Always") == "Always"]
    ready = _count_ready(lasting, nodes) | Counter(earlier["ready"] if earlier else {})
    running = {container for pod in lasting for container in containers(pod)}
    return {"ready": dict(ready), "containers": sorted(running.union(earlier["containers"] if earlier else ()))}


def missing(before: Baseline, pods: list[Object], nodes: Collection[str], desired: Mapping[str, int]) -> list[str]:
    """Return the workloads with fewer ready pods than ``before``.

    One that has fewer pods here by now needs only those, and any that it lacks of its :func:`desired_replicas`.
    """
    stale = set(before["containers"])
    ready = _count_ready((pod for pod in pods if stale.isdisjoint(containers(pod))), nodes)
    local = [pod for pod in pods if pod["spec"].get("nodeName") in (None, *nodes) and not meta.is_deleting(pod)]
    active = (pod for pod in pods if not meta.is_deleting(pod))
    uncreated = Counter(desired) - Counter(map(workload, active))
    needed = Counter(map(workload, local)) + uncreated
    return sorted(name for name, count in before["ready"].items() if ready[name] < min(count, needed[name]))


async def desired_replicas(client: Client) -> dict[str, int]:
    """Return how many pods each controller wants, by the names of :func:`workload`."""
    desired = {}
    for kind, api_version in _CONTROLLERS.items():
        for owner in (await client.resource(api_version, f"{kind}s").list())["items"]:
            count = owner["spec"].get("replicas", owner.get("status", {}).get("desiredNumberScheduled", 0))
            desired[f"{kind}/{meta.name(owner)} -n {meta.namespace(owner)}"] = count
    return desired


def _count_ready(pods: Iterable[Object], nodes: Collection[str]) -> Counter[str]:
    local = (pod for pod in pods if pod["spec"].get("nodeName") in nodes and not meta.is_deleting(pod))
    return Counter(workload(pod) for pod in local if meta.condition_is_true(pod, "Ready"))


def workload(pod: Object) -> str:
    owner = meta.controller_of(pod)
    name = f"{owner['kind'].lower()}/{owner['name']}" if owner and owner["kind"] != "Node" else f"pod/{meta.name(pod)}"
    return f"{name} -n {meta.namespace(pod)}"


def containers(pod: Object) -> list[str]:
    statuses = pod.get("status", {}).get("containerStatuses") or []
    running = [(status, status.get("state", {}).get("running")) for status in statuses]
    return [f"{status.get('containerID')} {state.get('startedAt')}" for status, state in running if state]


async def _await_ready(home: Home, before: Baseline, pressures: list[str] | None, progress: Progress) -> None:
    """``pressures`` are the nodes' from before. The journal of an earlier release has None."""
    nodes = provider_of(home).spec.node_names
    deadline = Deadline()
    waiting = sorted(before["ready"])
    async with progress.spinning("waiting for the workloads"):
        async for _ in wait.AsyncAttempts(None, _POLL_INTERVAL):
            with contextlib.suppress(ApiError, TransportError, TimeoutError):
                if pressures is not None and (new := sorted(set(await _pressures(home)) - set(pressures))):
                    raise ClusterError(f"{', '.join(new)} now, so pods will be evicted; check --eviction-hard")
                pods = await _pods(home)
                waiting = missing(before, pods, nodes, await _desired(home))
                deadline.observe(*_count_ready(pods, nodes).items(), len(waiting))
            if not waiting:
                return
            if deadline.expired:
                break
            progress.update(f"waiting for {waiting[0]}" + (f" and {len(waiting) - 1} more" if waiting[1:] else ""))
    raise not_ready(waiting, deadline)


def not_ready(waiting: list[str], deadline: Deadline) -> ClusterError:
    lines = [f"these workloads were ready before, and are not after {deadline}; to see why:"]
    lines += [f"  mk8s why {name}" for name in waiting[:_LISTED]]
    if waiting[_LISTED:]:
        lines.append(f"  and {len(waiting) - _LISTED} more")
    return ClusterError("\n".join(lines))


async def _pods(home: Home) -> list[Object]:
    async with admin_client(home) as client, asyncio.timeout(_LIST_TIMEOUT):
        pods = client.resource("v1", "pods")
        try:
            return list((await pods.list())["items"])
        except ApiError as error:
            nodes = provider_of(home).spec.node_names
            if error.code != HTTPStatus.FORBIDDEN or len(nodes) != 1:
                raise
        # A worker may list only its own.
        return list((await pods.list(field_selector=f"spec.nodeName={nodes[0]}"))["items"])


async def _pressures(home: Home) -> list[str]:
    """Describe each pressure condition of this machine's nodes."""
    found = []
    async with admin_client(home) as client, asyncio.timeout(_LIST_TIMEOUT):
        for name in provider_of(home).spec.node_names:
            try:
                node = await client.resource("v1", "nodes").get(name)
            except ApiError as error:
                if error.code == HTTPStatus.NOT_FOUND:
                    continue
                raise
            found += [f"{name} has {condition}" for condition in _PRESSURES if meta.condition_is_true(node, condition)]
    return found


async def _desired(home: Home) -> dict[str, int]:
    async with admin_client(home) as client, asyncio.timeout(_LIST_TIMEOUT):
        try:
            return await desired_replicas(client)
        except ApiError as error:
            if error.code != HTTPStatus.FORBIDDEN:
                raise
    return {}  # a worker may list no controllers


def admin_client(home: Home) -> Client:
    return Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-operation")
