"""Kills each control-plane process and a hollow kubelet during churn, and looks for anything lost or doubled.

It is the ``--kill`` part of :mod:`benchmarks.scale`; the test suite runs it at 200 nodes. It deletes ten pods a second,
and meanwhile sends SIGKILL to the store, the API server, the scheduler, the controllers and a hollow kubelet in turn.
It then checks that:

- every acknowledged write is stored, and a resuming watch saw it once;
- each workload has exactly its pods, no other pod moved or restarted, and no address is used twice;
- no node became NotReady, and no other process restarted.
"""

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Callable
from functools import partial

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.state import pidfile
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.scenario.calls import retried
from minik8s.scenario.engine import Run
from minik8s.scenario.model import Scenario
from minik8s.scenario.results import StepResult
from minik8s.testing import Cluster

VICTIMS = ("etcd-0", "apiserver-0", "scheduler", "controllers", "hollow-kubelet-0")
WORKLOADS = 10
REPLICAS = 10
#: Each churn step deletes pods for this long, and its victim is killed at the fifth deletion.
CHURN_SECONDS = 3
CHURN_RATE = 10
KILL_AT = 5
TIMEOUT = 300.0
#: A pod's node and container IDs, none of which a kill may change.
type Placement = tuple[str, tuple[str, ...]]


class Ledger:
    """Creates numbered ConfigMaps without pause, and follows them with one watch that resumes by resourceVersion."""

    def __init__(self, client: Client, namespace: str) -> None:
        self._maps = client.resource("v1", "configmaps")
        self._namespace = namespace
        self.acknowledged: list[str] = []
        self._seen = Counter[str]()

    async def write(self) -> None:
        """Write until cancelled. Only a create that was answered with success counts as acknowledged."""
        for number in itertools.count():
            entry = {"metadata": {"name": f"ledger-{number}", "labels": {"ledger": "true"}}}
            with contextlib.suppress(ApiError, TransportError):
                self.acknowledged.append(meta.name(await self._maps.create(entry, self._namespace)))
            await asyncio.sleep(0.05)

    async def watch(self) -> None:
        """Count each entry's events until cancelled. After a 410, a list adds the entries that were not seen."""
        version = ""
        while True:
            try:
                if not version:
                    listed = await self._maps.list(self._namespace, label_selector="ledger")
                    self._seen.update({meta.name(item) for item in listed["items"]} - self._seen.keys())
                    version = listed["metadata"]["resourceVersion"]
                async for event in self._maps.watch(self._namespace, resource_version=version, label_selector="ledger"):
                    version = event.object["metadata"]["resourceVersion"]
                    if event.type != "BOOKMARK":
                        self._seen[meta.name(event.object)] += 1
            except (ApiError, TransportError) as error:
                version = "" if isinstance(error, ApiError) and error.expired else version
                await asyncio.sleep(0.1)

    async def problems(self) -> list[str]:
        """Compare the acknowledged entries with the store and with the watch. Stop writing first."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(60):
                while self.acknowledged and self.acknowledged[-1] not in self._seen:
                    await asyncio.sleep(0.05)
        stored = {
            meta.name(item) for item in (await self._maps.list(self._namespace, label_selector="ledger"))["items"]
        }
        return _describe_problems(
            {
                "acknowledged writes were lost": [name for name in self.acknowledged if name not in stored],
                "watch events were lost": [name for name in self.acknowledged if name not in self._seen],
                "watch events were doubled": [name for name, count in self._seen.items() if count > 1],
                "ledger was never written": [] if self.acknowledged else ["ledger-0"],
            }
        )


def _describe_problems(affected: dict[str, list[str]]) -> list[str]:
    return [f"{len(names)} {problem}, such as {names[0]}" for problem, names in affected.items() if names]


def restarts(cluster: Cluster) -> Counter[str]:
    """Count how often the supervisor has restarted each process."""
    records = {name: pidfile.load(cluster.home.run / f"{name}.pid") for name in cluster.components}
    return Counter({name: record.restarts for name, record in records.items() if record and record.restarts})


async def _pods(client: Client) -> AsyncIterator[Object]:
    token = ""
    while True:
        page = await retried(partial(client.resource("v1", "pods").list, limit=2000, continue_=token), TIMEOUT)
        assert page is not None
        for pod in page["items"]:
            yield pod
        if not (token := page["metadata"].get("continue", "")):
            return


def _placement(pod: Object) -> Placement:
    containers = pod["status"].get("containerStatuses") or ()
    return pod["spec"].get("nodeName", ""), tuple(container.get("containerID", "") for container in containers)


async def _pod_problems(client: Client, before: dict[str, Placement], namespace: str) -> list[str]:
    """Compare all pods with those ``before`` the kills, and check the replicas of the workloads in ``namespace``."""
    after = {}
    addresses = Counter[str]()
    sizes = Counter[str]()
    restarted = []
    async for pod in _pods(client):
        after[meta.uid(pod)] = _placement(pod)
        addresses[pod["status"].get("podIP", "")] += 1
        if pod["metadata"]["namespace"] == namespace:
            sizes[pod["metadata"]["labels"]["app"]] += 1
        if any(container["restartCount"] for container in pod["status"].get("containerStatuses") or ()):
            restarted.append(meta.name(pod))
    names = [*(f"web-{number + 1}" for number in range(WORKLOADS)), "db-1"]
    return _describe_problems(
        {
            "pods outside the churn were lost or changed": [uid for uid in before if after.get(uid) != before[uid]],
            "pods appeared outside the churn": ["?"] * (len(after.keys() - before.keys()) - sizes.total()),
            "workloads have the wrong number of pods": [name for name in names if sizes[name] != REPLICAS],
            "pod addresses are used twice": [address for address, count in addresses.items() if address and count > 1],
            "containers were restarted": restarted,
        }
    )


def _scenario() -> Scenario:
    churn = {"churn": {"name": "web", "rate": CHURN_RATE, "duration": f"{CHURN_SECONDS}s"}}
    steps = [
        {"create": {"name": "db", "kind": "StatefulSet", "replicas": REPLICAS}},
        {"create": {"name": "web", "count": WORKLOADS, "replicas": REPLICAS, "services": 2}},
        *[churn] * len(VICTIMS),
        {"roll": {"name": "db"}},  # every process must work again for this to end
    ]
    return Scenario.model_validate({"kind": "Scenario", "name": "kills", "timeout": f"{TIMEOUT}s", "steps": steps})


async def kill_during_churn(cluster: Cluster, client: Client, report: Callable[[str, str], None]) -> list[str]:
    """Kill each of :data:`VICTIMS` in turn with SIGKILL, and return what was lost or doubled.

    ``report(label, text)`` gets the time that each recovery took. Raises ScenarioError if the cluster does not recover.
    """
    before = {meta.uid(pod): _placement(pod) async for pod in _pods(client)}
    restarted = restarts(cluster)
    killed: dict[int, str] = {}  # by step number

    def advanced(activity: str, done: int, total: int) -> None:
        number = len(run.result.steps)
        if activity == "pods deleted":
            due = done >= KILL_AT
        else:
            due = activity == "pods gone"
        if due and number not in killed:
            killed[number] = VICTIMS[len(killed)]
            cluster.kill(killed[number])

    def finished(step: StepResult) -> None:
        if victim := killed.get(len(run.result.steps)):
            report(
                f"kill {victim}",
                step.error or f"churn of {CHURN_SECONDS} s settled after {step.ended - step.began:.1f} s",
            )

    run = Run(client, _scenario(), probe=False, on_progress=advanced, on_step=finished)
    ledger = Ledger(client, "default")
    writing = asyncio.create_task(ledger.write())
    watching = asyncio.create_task(ledger.watch())
    try:
        result = await run.execute(keep=True)
        writing.cancel()
        problems = await ledger.problems() + await _pod_problems(client, before, run.namespaces[0])
    finally:
        writing.cancel()
        watching.cancel()
        await asyncio.gather(writing, watching, return_exceptions=True)
    if (new_restarts := restarts(cluster) - restarted) != Counter(VICTIMS):
        problems.append(f"each victim should have restarted once and nothing else, but: {dict(new_restarts)}")
    if unready := max(sample.nodes_unready for sample in result.samples):
        problems.append(f"{unready} nodes were marked as not Ready")
    return problems
