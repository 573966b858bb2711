"""Watches a scenario's pods and the hollow nodes. It keeps a few fields of each, and counts as they change."""

import asyncio
from collections import Counter
from collections.abc import Collection
from typing import NamedTuple

from minik8s.api import hollow
from minik8s.api.pod import TERMINAL_PHASES
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Informer
from minik8s.scenario.manifests import GROUP, REVISION
from minik8s.scenario.results import Latency, Result, Sample
from minik8s.util.world import current_world

_IDENTITY = ("name", "namespace", "uid", "resourceVersion")


class Pod(NamedTuple):
    """What a scenario knows of a pod.

    ``state`` is ``ready``, ``unready``, ``terminating``, ``succeeded`` or ``failed``. ``problem`` says why an unready
    pod waits. ``group`` is empty for a pod that no ``create`` step made.
    """

    namespace: str
    name: str
    uid: str
    group: str
    revision: str
    node: str
    state: str
    restarts: int
    problem: str
    created: str
    of_job: bool

    @property
    def settled(self) -> bool:
        """Whether the pod has reached its expected state. A pod that is configured to crash counts as settled while it
        restarts.
        """
        if self.of_job:
            return self.state == "succeeded"
        return self.state == "ready" or (self.state == "unready" and self.restarts > 0)


class Node(NamedTuple):
    """What a scenario knows of a hollow node."""

    name: str
    zone: str
    ready: bool
    cordoned: bool


class Observer:
    """Follows the pods in ``namespaces``, and records their start latencies in ``result``.

    ``live`` counts each group's pods that have not failed, and ``settled`` those of each group and revision that are
    settled. ``changed`` is set by every change.
    """

    def __init__(self, client: Client, namespaces: Collection[str], result: Result) -> None:
        self._namespaces = set(namespaces)
        self._result = result
        self._began = current_world().monotonic()
        self.changed = asyncio.Event()
        self.pods: dict[str, Pod] = {}  # by UID
        self.nodes: dict[str, Node] = {}
        self.live = Counter[str]()
        self.settled = Counter[tuple[str, str]]()
        self._counts = Counter[str]()
        self._starting: dict[str, float] = {}  # UID -> when the pod was created
        only_namespace = next(iter(namespaces)) if len(namespaces) == 1 else None
        self._pods = Informer(client.resource("v1", "pods"), namespace=only_namespace, transform=self._slim_pod)
        self._pods.on(self._pod_changed, lambda old, new: self._pod_changed(new), self._pod_deleted)
        self._nodes = Informer(client.resource("v1", "nodes"), label_selector=hollow.LABEL, transform=_slim_node)
        self._nodes.on(self._node_changed, lambda old, new: self._node_changed(new), self._node_deleted)

    def now(self) -> float:
        """Return the seconds since the run began."""
        return current_world().monotonic() - self._began

    async def run(self) -> None:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._pods.run())
            group.create_task(self._nodes.run())

    async def wait_synced(self) -> None:
        """Wait for the first lists of pods and nodes."""
        await self._pods.wait_synced()
        await self._nodes.wait_synced()

    def sample(self) -> Sample:
        """Return the current counts."""
        counts = self._counts
        nodes = self.nodes.values()
        ready = sum(node.ready for node in nodes)
        cordoned = sum(node.cordoned for node in nodes)
        pods = (counts[name] for name in ("ready", "unready", "terminating", "created", "deleted"))
        return Sample._make((self.now(), *pods, ready, len(nodes) - ready, cordoned))

    # --- pods

    def _slim_pod(self, pod: Object) -> Object:
        """Reduce a pod to its identity and its :class:`Pod` record, which is None outside the scenario's namespaces."""
        metadata = pod["metadata"]
        record = _record(pod) if metadata["namespace"] in self._namespaces else None
        return {"metadata": {field: metadata[field] for field in _IDENTITY}, "record": record}

    def _pod_changed(self, slim: Object) -> None:
        pod: Pod | None = slim["record"]
        if pod is None:
            return
        if old := self.pods.get(pod.uid):
            self._count(old, -1)
        else:
            self._counts["created"] += 1
            # The timestamp has whole seconds, so it only corrects for a watch that is more than a second late.
            late = max(0.0, current_world().time() - meta.parse_time(pod.created) - 1)
            self._starting[pod.uid] = self.now() - late
        self.pods[pod.uid] = pod
        self._count(pod, 1)
        if pod.state in ("ready", "succeeded") and pod.uid in self._starting:
            self._result.pod_starts.append(Latency(self.now(), self.now() - self._starting.pop(pod.uid)))

    def _pod_deleted(self, slim: Object) -> None:
        if pod := self.pods.pop(slim["metadata"]["uid"], None):
            self._starting.pop(pod.uid, None)
            self._counts["deleted"] += 1
            self._count(pod, -1)

    def _count(self, pod: Pod, sign: int) -> None:
        """Add a pod to the counters, or with a ``sign`` of -1 take it out."""
        self._counts[pod.state] += sign
        self.live[pod.group] += sign * (pod.state != "failed")
        self.settled[pod.group, pod.revision] += sign * pod.settled
        self.changed.set()

    # --- nodes

    def _node_changed(self, slim: Object) -> None:
        self.nodes[slim["metadata"]["name"]] = slim["record"]
        self.changed.set()

    def _node_deleted(self, slim: Object) -> None:
        del self.nodes[slim["metadata"]["name"]]
        self.changed.set()


def _record(pod: Object) -> Pod:
    metadata = pod["metadata"]
    status = pod.get("status") or {}
    labels = metadata.get("labels") or {}
    containers = status.get("containerStatuses") or ()
    if metadata.get("deletionTimestamp"):
        state = "terminating"
    elif status.get("phase") in TERMINAL_PHASES:
        state = status["phase"].lower()
    else:
        state = "ready" if meta.condition_is_true(pod, "Ready") else "unready"
    return Pod(
        namespace=metadata["namespace"],
        name=metadata["name"],
        uid=metadata["uid"],
        group=labels.get(GROUP, ""),
        revision=labels.get(REVISION, ""),
        node=pod["spec"].get("nodeName", ""),
        state=state,
        restarts=sum(container["restartCount"] for container in containers),
        problem=_problem(pod) if state == "unready" else "",
        created=metadata["creationTimestamp"],
        of_job=pod["spec"].get("restartPolicy") != "Always",
    )


def _problem(pod: Object) -> str:
    """Return why a pod is not ready: a container's waiting reason, or else the scheduler's message."""
    waiting = (c["state"].get("waiting") for c in (pod.get("status") or {}).get("containerStatuses") or ())
    reason: str = next((state.get("reason", "") for state in waiting if state), "")
    return reason or (meta.get_condition(pod, "PodScheduled") or {}).get("message", "")


def _slim_node(node: Object) -> Object:
    metadata = node["metadata"]
    zone = (metadata.get("labels") or {}).get("topology.kubernetes.io/zone", "")
    record = Node(
        metadata["name"], zone, meta.condition_is_true(node, "Ready"), bool(node["spec"].get("unschedulable"))
    )
    return {"metadata": {field: metadata[field] for field in _IDENTITY if field in metadata}, "record": record}
