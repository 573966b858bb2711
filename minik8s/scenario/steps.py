"""Performs the steps of a scenario. Each one acts, then waits until the workloads have settled."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, discovery
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH, ResourceClient
from minik8s.scenario import ScenarioError, manifests, model
from minik8s.scenario.calls import NodeFailer, for_each, retried
from minik8s.scenario.manifests import Workload
from minik8s.scenario.observer import Observer, Pod
from minik8s.util import wait
from minik8s.util.world import current_world

#: Receives what a step is doing, how much of it is done, and how much there is.
type OnProgress = Callable[[str, int, int], None]

#: Status codes to ignore. For a deletion by uid, a conflict means that the name belongs to a newer pod.
_GONE = (404, 409)
_EXISTS = (409,)
#: Conditions are checked at most this often, however many objects change.
_CHECK_SECONDS = 0.05
_PROGRESS_STEPS = 200


@dataclass
class _Group:
    """The workloads of one ``create`` step, as the later steps have left them."""

    step: model.Create
    workloads: list[Workload]
    replicas: int
    revision: int = 0


@dataclass
class Changes:
    """What the steps have changed outside their namespaces, and clean-up must undo."""

    cordoned: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    objects: list[tuple[ResourceClient, str]] = field(default_factory=list)  # cluster-scoped ones, by name


def title(action: model.Action) -> str:
    """Describe a step in a few words, such as ``create web: 10 Deployments of 30 pods``."""
    match action:
        case model.Create():
            size = "" if action.kind == "DaemonSet" else f" of {_counted(action.replicas, 'pod')}"
            return f"create {action.name}: {_counted(action.count, action.kind)}{size}"
        case model.CreateObjects():
            return f"create {_counted(len(action.objects) * (action.copies or 1), 'object')}"
        case model.Scale():
            return f"scale {action.name} to {action.replicas}"
        case model.Roll():
            return f"roll {action.name}"
        case model.Churn():
            return f"churn {action.name}: {action.rate:g} pods/s for {action.duration:g}s"
        case model.Fail():
            return f"fail {_selection(action)} for {action.duration:g}s"
        case model.Drain():
            return f"drain {_selection(action)}"
        case model.Wait():
            return f"wait {action.duration:g}s"


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _selection(action: model.Drain) -> str:
    return " of ".join(filter(None, (_counted(action.nodes, "node") if action.nodes else "", action.zone)))


class Steps:
    """Performs steps in ``namespaces``. A wait or call fails after ``timeout`` seconds without progress."""

    def __init__(
        self,
        client: Client,
        observer: Observer,
        namespaces: list[str],
        failer: NodeFailer,
        timeout: float,
        on_progress: OnProgress,
    ) -> None:
        self._client = client
        self._observer = observer
        self._namespaces = namespaces
        self._failer = failer
        self._timeout = timeout
        self._on_progress = on_progress
        self._pods = client.resource("v1", "pods")
        self._nodes = client.resource("v1", "nodes")
        self._groups: dict[str, _Group] = {}
        self.changes = Changes()

    async def perform(self, action: model.Action) -> None:
        """Perform one step. Raises ScenarioError or ApiError."""
        match action:
            case model.Create():
                await self._create(action)
            case model.CreateObjects():
                await self._create_objects(action)
            case model.Scale():
                self._groups[action.name].replicas = action.replicas
                await self._patch(self._groups[action.name], {"spec": {"replicas": action.replicas}})
            case model.Roll():
                group = self._groups[action.name]
                group.revision += 1
                await self._patch(group, manifests.roll_patch(group.revision))
            case model.Churn():
                await self._churn(action)
            case model.Fail():
                await self._fail(action)
            case model.Drain():
                await self._drain(action)
            case model.Wait():
                await self._sleep(action.duration)

    # --- workloads

    async def _create(self, step: model.Create) -> None:
        spaces = self._namespaces
        workloads = [Workload(spaces[n % len(spaces)], f"{step.name}-{n + 1}", n + 1) for n in range(step.count)]
        replicas = len(self._observer.nodes) if step.kind == "DaemonSet" else step.replicas
        group = _Group(step, workloads, replicas)
        self._groups[step.name] = group

        async def create(workload: Workload) -> None:
            for obj in manifests.objects(step, workload):
                resource = self._client.resource(*manifests.RESOURCES[obj["kind"]])
                await retried(partial(resource.create, obj), self._timeout, ignore=_EXISTS)
            self._on_progress("pods ready", *self._settled([group]))

        await for_each(workloads, create, step.rate / replicas if step.rate and replicas else None)
        await self._settle([group])

    async def _patch(self, group: _Group, patch: Object) -> None:
        resource = self._client.resource(*manifests.RESOURCES[group.step.kind])

        async def change(workload: Workload) -> None:
            call = partial(resource.patch, workload.name, patch, workload.namespace, content_type=STRATEGIC_MERGE_PATCH)
            await retried(call, self._timeout)
            self._on_progress("pods ready", *self._settled([group]))

        await for_each(group.workloads, change)
        await self._settle([group])

    async def _create_objects(self, step: model.CreateObjects) -> None:
        suffixes = [f"-{number + 1}" for number in range(step.copies)] if step.copies else [""]
        done = 0

        async def create(resource: ResourceClient, namespaced: bool, obj: Object, index: int) -> None:
            nonlocal done
            metadata = {**obj["metadata"], "name": obj["metadata"]["name"] + suffixes[index]}
            metadata["namespace"] = self._namespaces[index % len(self._namespaces)] if namespaced else ""
            if not namespaced:
                if await retried(partial(resource.get, metadata["name"]), self._timeout, ignore=(404,)):
                    raise ScenarioError(f"{obj['kind']} {metadata['name']} exists already, and is not the scenario's")
                self.changes.objects.append((resource, metadata["name"]))
            await retried(partial(resource.create, {**obj, "metadata": metadata}), self._timeout, ignore=_EXISTS)
            done += 1
            self._on_progress("objects created", done, len(step.objects) * len(suffixes))

        for obj in step.objects:
            kind = await self._discover(obj["apiVersion"], obj["kind"])
            resource = self._client.resource(kind.api_version, kind.plural)
            await for_each(range(len(suffixes)), partial(create, resource, kind.namespaced, obj))

    async def _discover(self, api_version: str, kind: str) -> discovery.ApiResource:
        """Return the resource of a kind. One whose definition the scenario has created is waited for."""
        defined = any(resource.plural == "customresourcedefinitions" for resource, _ in self.changes.objects)
        async for _ in wait.AsyncAttempts(self._timeout if defined else 0.0, 0.2):
            for resource in await retried(partial(discovery.served, self._client), self._timeout) or ():
                if (resource.api_version, resource.kind) == (api_version, kind):
                    return resource
        raise ScenarioError(f"the cluster has no kind {kind} in {api_version}")

    async def _churn(self, step: model.Churn) -> None:
        group = self._groups[step.name]
        total = round(step.rate * step.duration)
        if total and not group.replicas:
            raise ScenarioError(f"{step.name} has no pods to churn")
        victims = self._victims(step.name)
        deleted = set[str]()
        end = current_world().monotonic() + step.duration

        async def delete(_: int) -> None:
            pod = next(victims)
            if pod is not None:
                deleted.add(pod.uid)
                call = partial(self._pods.delete, pod.name, pod.namespace, uid=pod.uid)
                await retried(call, self._timeout, ignore=_GONE)
            self._on_progress("pods deleted", len(deleted), total)

        # A cluster that cannot keep up gets fewer deletions, and not a longer step.
        await for_each((n for n in range(total) if current_world().monotonic() <= end), delete, step.rate)
        await self._await_gone(deleted)
        await self._settle([group])

    def _victims(self, group: str) -> Iterator[Pod | None]:
        """Yield a group's ready pods in random order, each once and without end; None whenever there is none."""
        pods = self._observer.pods
        taken = set[str]()
        while True:
            batch = [
                pod for pod in pods.values() if pod.group == group and pod.state == "ready" and pod.uid not in taken
            ]
            current_world().random.shuffle(batch)
            taken.update(pod.uid for pod in batch)
            yield from batch
            if not batch:
                yield None

    # --- nodes

    def select(self, step: model.Drain) -> list[str]:
        """Return the names of the nodes that a ``drain`` or ``fail`` step acts on. Raises ScenarioError if too few."""
        nodes = self._observer.nodes.values()
        names = sorted((n.name for n in nodes if step.zone in ("", n.zone)), key=lambda name: (len(name), name))
        if not names:
            zones = ", ".join(sorted({node.zone for node in nodes}))
            raise ScenarioError(f"no hollow node is in zone {step.zone}; the zones are {zones}")
        if len(names) < (step.nodes or 0):
            raise ScenarioError(f"cannot {title(step)}: there are only {len(names)}")
        return names[: step.nodes]

    async def _drain(self, step: model.Drain) -> None:
        """Cordon the nodes, evict the scenario's pods from them, wait for the replacements, and uncordon."""
        names = self.select(step)
        self.changes.cordoned = [name for name in names if not self._observer.nodes[name].cordoned]
        await for_each(self.changes.cordoned, partial(self._set_unschedulable, True))
        drained = set(names)
        daemon_sets = {name for name, g in self._groups.items() if g.step.kind == "DaemonSet"}
        pods = [p for p in self._observer.pods.values() if p.node in drained and p.group and p.group not in daemon_sets]
        pods = [pod for pod in pods if pod.state != "succeeded"]
        done = 0

        async def evict(pod: Pod) -> None:
            nonlocal done
            metadata = {"name": pod.name, "namespace": pod.namespace}
            options = {"preconditions": {"uid": pod.uid}}
            body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata, "deleteOptions": options}
            call = partial(self._pods.create, body, name=pod.name, subresource="eviction")
            await retried(call, self._timeout, ignore=_GONE)
            done += 1
            self._on_progress("pods evicted", done, len(pods))

        await for_each(pods, evict)
        await self._await_gone({pod.uid for pod in pods})
        if len(names) == len(self._observer.nodes):  # the replacements have nowhere else to go
            await self.uncordon()
        await self._settle()
        await self.uncordon()

    async def _set_unschedulable(self, value: bool | None, node: str) -> None:
        call = partial(self._nodes.patch, node, {"spec": {"unschedulable": value}})
        await retried(call, self._timeout, ignore=(404,))

    async def uncordon(self) -> None:
        """Uncordon the nodes that a ``drain`` step has cordoned."""
        await for_each(self.changes.cordoned, partial(self._set_unschedulable, None))
        self.changes.cordoned = []

    async def _fail(self, step: model.Fail) -> None:
        names = self.select(step)
        self.changes.failed = names
        await for_each(names, partial(self._call_failer, self._failer.fail))
        await self._sleep(step.duration)
        await self.recover()
        nodes = self._observer.nodes
        await self._until("nodes ready", lambda: (sum(n not in nodes or nodes[n].ready for n in names), len(names)))
        await self._settle()

    async def _call_failer(self, call: Callable[[str], Awaitable[None]], node: str) -> None:
        await retried(partial(call, node), self._timeout, ignore=(404,))

    async def recover(self) -> None:
        """Bring back the nodes that a ``fail`` step has failed."""
        await for_each(self.changes.failed, partial(self._call_failer, self._failer.recover))
        self.changes.failed = []

    # --- waiting

    async def _sleep(self, seconds: float) -> None:
        began = current_world().monotonic()
        while (elapsed := current_world().monotonic() - began) < seconds - 1e-3:
            self._on_progress("seconds", int(elapsed), round(seconds))
            await asyncio.sleep(min(max(1.0, seconds / _PROGRESS_STEPS), seconds - elapsed))

    def _settled(self, groups: list[_Group]) -> tuple[int, int]:
        """Return the number of pods in their expected state, and the total that exist or should. The workloads are
        settled when both are equal.
        """
        done = 0
        total = 0
        for group in groups:
            name = group.step.name
            wanted = len(group.workloads) * group.replicas
            done += min(wanted, self._observer.settled[name, str(group.revision)])
            # As upstream, a Job may run an extra pod after a lost response, and that one is never removed.
            total += wanted if group.step.kind == "Job" else max(wanted, self._observer.live[name])
        return done, total

    async def _settle(self, groups: list[_Group] | None = None) -> None:
        """Wait until the groups, or all, have exactly their pods, ready at the current revision or else succeeded."""
        chosen = [g for g in self._groups.values() if g.step.kind != "Job"] if groups is None else groups
        what = "pods succeeded" if groups and groups[0].step.kind == "Job" else "pods ready"
        await self._until(what, partial(self._settled, chosen))

    async def _await_gone(self, uids: set[str]) -> None:
        await self._until("pods gone", lambda: (sum(uid not in self._observer.pods for uid in uids), len(uids)))

    async def _until(self, what: str, measure: Callable[[], tuple[int, int]]) -> None:
        """Wait until ``measure()`` returns two equal numbers, done and total.

        Raises ScenarioError if the gap between them does not shrink within the timeout.
        """
        changed = self._observer.changed
        smallest_gap = None
        deadline = 0.0
        while True:
            changed.clear()
            done, total = measure()
            self._on_progress(what, done, total)
            if done == total:
                return
            if smallest_gap is None or total - done < smallest_gap:
                smallest_gap = total - done
                deadline = current_world().monotonic() + self._timeout
            elif current_world().monotonic() >= deadline:
                raise ScenarioError(f"{done} of {total} {what}, and no progress for {self._timeout:g}s{self._cause()}")
            await wait.for_event(changed, deadline - current_world().monotonic())
            await asyncio.sleep(_CHECK_SECONDS)

    def _cause(self) -> str:
        """Return the most common reason why pods wait, as the end of a sentence."""
        problems = Counter(pod.problem for pod in self._observer.pods.values() if pod.problem)
        return "".join(f"; {_counted(count, 'pod')}: {problem}" for problem, count in problems.most_common(1))
