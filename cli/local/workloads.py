"""Waits for the workloads that ``mk8s up -f`` applied, shows image pulls, and says why a pod cannot start.

The counterpart of ``kubectl rollout status`` for several objects at once, with what ``kubectl describe pod`` would add.
"""

import asyncio
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.local import sudo
from minik8s.cli.printers.terminal import escaped
from minik8s.cluster.lifecycle.deadline import Deadline
from minik8s.cluster.lifecycle.progress import Progress

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

#: (apiVersion, kind) -> plural.
KINDS = {
    ("apps/v1", "Deployment"): "deployments",
    ("apps/v1", "StatefulSet"): "statefulsets",
    ("apps/v1", "DaemonSet"): "daemonsets",
    ("batch/v1", "Job"): "jobs",
    ("v1", "Pod"): "pods",
}
#: Reason -> seconds for which it may last, while nothing else progresses, before we give up. Each covers a retry or two: a registry
#: may recover, and an application often crashes until its database is up. Other reasons are reported and waited out.
_GRACE = {
    "InvalidImageName": 0.0,
    "ErrImageNeverPull": 0.0,
    "Failed": 0.0,
    "ErrImagePull": 15.0,
    "ImagePullBackOff": 15.0,
    "CreateContainerConfigError": 15.0,
    "CreateContainerError": 15.0,
    "RunContainerError": 15.0,
    "StartError": 15.0,
    "FailedCreate": 30.0,
    "FailedCreatePodSandBox": 30.0,
    "FailedMount": 30.0,
    "Unschedulable": 30.0,
    "SchedulingGated": 30.0,
    "CrashLoopBackOff": 45.0,
}
#: Usual for a moment while a cluster or a volume comes up, so they are only reported after some seconds without progress.
_TRANSIENT = ("Unschedulable", "SchedulingGated", "FailedCreate", "FailedMount", "Unhealthy")
_TRANSIENT_SECONDS = 3.0
_PULLING = "Pulling image"
_POD_POLL_SECONDS = 0.5


@dataclass(frozen=True)
class Workload:
    api_version: str
    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind.lower()} {self.name}"


@dataclass(frozen=True)
class Problem:
    """The reason why a pod is not running. ``subject`` names the pod, or the workload that cannot create one."""

    subject: str
    reason: str
    message: str

    def __str__(self) -> str:
        return escaped(": ".join(filter(None, (self.subject, self.reason, " ".join(self.message.split())))))


async def wait(client: "Client", workloads: list[Workload], progress: Progress, deadline: Deadline) -> bool:
    """Wait until Deployments are available and the pods of other kinds have started. On failure, print why and return
    False.
    """
    if not workloads:
        return True
    async with progress.spinning(f"waiting for {workloads[0]}"):
        return await _Waiter(client, workloads, progress, deadline).run()


class _Waiter:
    def __init__(self, client: "Client", workloads: list[Workload], progress: Progress, deadline: Deadline) -> None:
        self._client, self._progress, self._deadline = client, progress, deadline
        self._pending: dict[Workload, Object] = {workload: {} for workload in workloads}
        self._reported: set[tuple[Workload, str]] = set()
        self._failing_since: dict[Workload, float] = {}

    async def run(self) -> bool:
        from minik8s.kubeclient import ApiError, TransportError

        began = inspected = time.monotonic()
        while True:
            try:
                await self._refresh()
                if not self._pending:
                    return True
                if time.monotonic() - inspected > _POD_POLL_SECONDS or self._deadline.expired:
                    if not await self._inspect():
                        return False
                    inspected = time.monotonic()
            except (ApiError, TransportError) as error:
                if self._deadline.expired or (isinstance(error, ApiError) and error.code < 500 and error.code != 429):
                    raise
            # Poll less often the longer it takes: on a slow machine each request takes CPU from the pods.
            await asyncio.sleep(min(max(0.05, (time.monotonic() - began) / 20), 3.0))

    async def _refresh(self) -> None:
        for workload in list(self._pending):
            resource = self._client.resource(workload.api_version, KINDS[workload.api_version, workload.kind])
            live = self._pending[workload] = await resource.get(workload.name, workload.namespace)
            if workload.kind == "Deployment" and is_available(live):
                self._finish(workload, "is available")
            elif workload.kind == "Pod" and has_started(live):
                self._finish(workload, "has started")

    def _finish(self, workload: Workload, how: str) -> None:
        del self._pending[workload]
        self._deadline.extend()
        self._progress.done(f"{workload} {how}")

    async def _inspect(self) -> bool:
        """Check the pods of every pending workload and report their problems. Return False if the wait should be
        abandoned.
        """
        problems: dict[Workload, list[Problem]] = {}
        pulls: list[str] = []
        for workload, live in list(self._pending.items()):
            pods = await self._pods(workload, live)
            if workload.kind not in ("Deployment", "Pod") and _pods_have_started(live, pods):
                self._finish(workload, "has started")
                continue
            self._deadline.observe(*(milestone for pod in pods for milestone in _milestones(workload, pod)))
            pulls += [message for pod in pods for message in _pull_messages(pod)]
            found = find_problems(live, pods, await self._warnings(workload.namespace))
            if workload.kind != "Deployment" and self._is_left_pending(found):
                del self._pending[workload]
                self._progress.note(f"{workload} is pending: {found[0]}")
                continue
            problems[workload] = found
        if pulls:  # the kubelet fails a pull that stalls
            self._deadline.extend()
            self._progress.update(escaped("; ".join(dict.fromkeys(pulls))))
        elif problems:
            self._progress.update(f"waiting for {next(iter(problems))}", log=False)
        return all(self._keep_waiting(workload, found) for workload, found in problems.items())

    def _is_left_pending(self, problems: list[Problem]) -> bool:
        """Return whether to stop waiting for a pod that stays unschedulable or gated.

        That may be intended, so it counts as a failure only for a Deployment.
        """
        unscheduled = bool(problems) and all(each.reason in ("Unschedulable", "SchedulingGated") for each in problems)
        return unscheduled and self._deadline.stalled >= _TRANSIENT_SECONDS

    async def _pods(self, workload: Workload, live: Object) -> list[Object]:
        """Return the workload's pods.

        For a Deployment, return only those of its newest ReplicaSet: older pods may be the broken ones being
        replaced.
        """
        if workload.kind == "Pod":
            return [live]
        if workload.kind == "Deployment":
            sets = await self._owned("apps/v1", "replicasets", live)
            current = [each for each in sets if _revision(each) == _revision(live)]
            return await self._owned("v1", "pods", current[0]) if current and _is_observed(live) else []
        return await self._owned("v1", "pods", live)

    async def _owned(self, api_version: str, plural: str, owner: Object) -> list[Object]:
        listed = await self._client.resource(api_version, plural).list(owner["metadata"]["namespace"])
        return [
            item
            for item in listed["items"]
            if not item["metadata"].get("deletionTimestamp")
            and any(ref["uid"] == owner["metadata"]["uid"] for ref in item["metadata"].get("ownerReferences") or ())
        ]

    async def _warnings(self, namespace: str) -> list[Object]:
        listed = await self._client.resource("v1", "events").list(namespace, field_selector="type=Warning")
        return listed["items"]

    def _keep_waiting(self, workload: Workload, problems: list[Problem]) -> bool:
        now, stalled = time.monotonic(), self._deadline.stalled
        if not any(problem.reason in _GRACE for problem in problems):
            self._failing_since.pop(workload, None)
        elif workload not in self._failing_since:
            self._failing_since[workload] = now
        lasted = min(stalled, now - self._failing_since.get(workload, now))
        fatal = [problem for problem in problems if lasted >= _GRACE.get(problem.reason, float("inf"))]
        if fatal or self._deadline.expired:
            self._give_up(workload, fatal or problems)
            return False
        for problem in problems:
            due = problem.reason not in _TRANSIENT or stalled >= _TRANSIENT_SECONDS
            key = (workload, problem.reason.replace("ImagePullBackOff", "ErrImagePull"))  # one failure, two states
            if due and key not in self._reported:
                self._reported.add(key)
                self._progress.note(str(problem))
        return True

    def _give_up(self, workload: Workload, problems: list[Problem]) -> None:
        state = "is not available" if workload.kind == "Deployment" else "is not running"
        conditions = (self._pending[workload].get("status") or {}).get("conditions") or ()
        said = "; ".join(c["message"] for c in conditions if c.get("status") != "True" and c.get("message"))
        why = f": {problems[0]}" if problems else f" after {self._deadline}{f': {said}' if said else ''}"
        self._progress.note(f"{workload} {state}{why}")
        mk8s = sudo.command() + ("" if workload.namespace == "default" else f" -n {workload.namespace}")
        self._progress.note(f"see {mk8s} describe pods, and {mk8s} logs {workload.kind.lower()}/{workload.name}")


def _revision(item: Object) -> str | None:
    return (item["metadata"].get("annotations") or {}).get("deployment.kubernetes.io/revision")


def _is_observed(live: Object) -> bool:
    return (live.get("status") or {}).get("observedGeneration", 0) >= live["metadata"].get("generation", 0)


def is_available(deployment: Object) -> bool:
    """Return whether the Deployment's newest generation is fully available and no older replicas remain."""
    status, wanted = deployment.get("status") or {}, deployment["spec"].get("replicas", 1)
    updated = status.get("updatedReplicas", 0)
    rolled_out = updated >= max(wanted, status.get("replicas", 0))
    return _is_observed(deployment) and rolled_out and status.get("availableReplicas", 0) >= wanted


def has_started(pod: Object) -> bool:
    """Return whether the pod counts as started: all its containers are running or have succeeded.

    A running init container also counts, because it may run for arbitrarily long.
    """
    status = pod.get("status") or {}
    if any("running" in (each.get("state") or {}) for each in status.get("initContainerStatuses") or ()):
        return True
    states = [container.get("state") or {} for container in status.get("containerStatuses") or ()]
    running = bool(states) and all("running" in s or s.get("terminated", {}).get("exitCode") == 0 for s in states)
    return status.get("phase") == "Succeeded" or running


def _pods_have_started(live: Object, pods: list[Object]) -> bool:
    """Return whether a StatefulSet, DaemonSet or Job has at least one started pod, or needs no pods.

    One pod is enough, because all of them come from the same template.
    """
    spec, status = live["spec"], live.get("status") or {}
    if spec.get("suspend") or 0 in (spec.get("replicas"), spec.get("parallelism"), spec.get("completions")):
        return True
    if _is_observed(live) and status.get("desiredNumberScheduled") == 0:
        return True
    return bool(status.get("succeeded")) or any(has_started(pod) for pod in pods)


def _containers(pod: Object) -> list[Object]:
    status = pod.get("status") or {}
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def _milestones(workload: Workload, pod: Object) -> Iterator[tuple[object, ...]]:
    name = pod["metadata"]["name"]
    yield workload, name
    for condition in (pod.get("status") or {}).get("conditions") or ():
        if condition["status"] == "True":
            yield workload, name, condition["type"]
    for container in _containers(pod):
        if "waiting" not in (container.get("state") or {}):
            yield workload, name, "container", container["name"]


def _pull_messages(pod: Object) -> list[str]:
    messages = (((c.get("state") or {}).get("waiting") or {}).get("message", "") for c in _containers(pod))
    return [message for message in messages if message.startswith(_PULLING)]


def find_problems(live: Object, pods: list[Object], warnings: list[Object]) -> list[Problem]:
    """Return the problems that keep the workload's pods from running, from their status or else from Warning events."""
    found = [problem for pod in pods if (problem := _pod_problem(pod, warnings))]
    subject = f"{live['kind'].lower()} {live['metadata']['name']}"
    for condition in (live.get("status") or {}).get("conditions") or ():
        if condition["type"] in ("ReplicaFailure", "Failed") and condition["status"] == "True":
            reason = "Failed" if condition["type"] == "Failed" else "FailedCreate"
            found.append(Problem(subject, reason, condition.get("message", "")))
    if not pods and not found and (event := _last_warning(live, warnings)):
        found.append(Problem(subject, event.get("reason", ""), event.get("message", "")))
    return found


def _pod_problem(pod: Object, warnings: list[Object]) -> Problem | None:
    subject, status = f"pod {pod['metadata']['name']}", pod.get("status") or {}
    # A controller replaces a failed pod, so that is a crash loop. A bare pod stays failed.
    crashed = (
        "CrashLoopBackOff" if pod["metadata"].get("ownerReferences") or status.get("phase") != "Failed" else "Failed"
    )
    for container in _containers(pod):
        state = container.get("state") or {}
        waiting = state.get("waiting") or {}
        ended = state.get("terminated") or (container.get("lastState") or {}).get("terminated") or {}
        if waiting.get("reason") not in (None, "ContainerCreating", "PodInitializing", "CrashLoopBackOff"):
            return Problem(subject, waiting["reason"], waiting.get("message", ""))
        if ended.get("exitCode") and not container.get("ready"):
            if ended.get("reason") == "StartError":
                return Problem(subject, "StartError", ended.get("message", ""))
            how = f"container {container['name']} exited with {ended['exitCode']} ({ended.get('reason', 'Error')})"
            return Problem(subject, crashed, f"{how} {ended.get('message', '')}")
    if status.get("phase") == "Failed":
        return Problem(subject, crashed, f"{status.get('reason', '')} {status.get('message', '')}")
    conditions = {condition["type"]: condition for condition in status.get("conditions") or ()}
    if (scheduled := conditions.get("PodScheduled", {})).get("status") == "False":
        return Problem(subject, scheduled.get("reason", "Unschedulable"), scheduled.get("message", ""))
    event = _last_warning(pod, warnings)
    if not event or conditions.get("Ready", {}).get("status") == "True" or _pull_messages(pod):
        return None
    # Events outlive their cause: a failed mount or sandbox is history once a container has started.
    started = any("waiting" not in (container.get("state") or {}) for container in _containers(pod))
    relevant = ("Unhealthy",) if started else ("FailedCreatePodSandBox", "FailedMount", "FailedAttachVolume")
    return Problem(subject, event["reason"], event.get("message", "")) if event.get("reason") in relevant else None


def _last_warning(item: Object, warnings: list[Object]) -> Object | None:
    events = [event for event in warnings if event["involvedObject"].get("uid") == item["metadata"]["uid"]]
    return max(events, key=lambda event: event.get("lastTimestamp") or event.get("eventTime") or "", default=None)
