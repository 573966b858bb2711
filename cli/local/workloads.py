"""Waits for the workloads that ``mk8s up -f`` applied, shows image pulls, and says why a pod cannot start.

The counterpart of ``kubectl rollout status`` for several objects at once, with the diagnosis of ``mk8s why``.
"""

import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, override

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.terminal import escaped
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.progress import Progress
from minik8s.diagnosis import diagnose, given
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.facts import workloads as workload_facts
from minik8s.diagnosis.reader import events_about
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util.wait import AsyncAttempts
from minik8s.util.world import current_world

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
#: Reason -> seconds for which it may last, while nothing else progresses, before we give up. Each covers a retry or
#: two: a registry may recover, and an application often crashes until its database is up. Other reasons are reported
#: and waited out.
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
    "SandboxBackOff": 30.0,
    "Unschedulable": 30.0,
    "SchedulingGated": 30.0,
    "CrashLoopBackOff": 45.0,
}
#: Usual for a moment while a cluster or a volume comes up, so reported only after some seconds without progress.
_TRANSIENT = ("Unschedulable", "SchedulingGated", "FailedCreate", "FailedMount", "Unhealthy", "NetworkNotReady")
_TRANSIENT_SECONDS = 3.0
#: Findings that every workload has on its way up.
_STARTING = ("NotObserved", "NotScheduled", "ContainerCreating", "PodInitializing", "NotReady")
_POD_POLL_SECONDS = 0.5


@dataclass(frozen=True)
class Workload:
    api_version: str
    kind: str
    namespace: str
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.kind.lower()} {self.name}"


@dataclass(frozen=True)
class Problem:
    """The reason why a pod is not running. ``subject`` names the pod, or the workload that cannot create one."""

    subject: str
    reason: str
    message: str

    @override
    def __str__(self) -> str:
        return escaped(": ".join(filter(None, (self.subject, self.reason, " ".join(self.message.split())))))


async def wait(client: Client, workloads: list[Workload], progress: Progress, deadline: Deadline) -> bool:
    """Wait until Deployments are available and the pods of other kinds have started. On failure, print why and return
    False.
    """
    if not workloads:
        return True
    async with progress.spinning(f"waiting for {workloads[0]}"):
        return await _Waiter(client, workloads, progress, deadline).run()


class _Waiter:
    """Polls the pending workloads until each has started, or one has failed for too long."""

    def __init__(self, client: Client, workloads: list[Workload], progress: Progress, deadline: Deadline) -> None:
        self._client = client
        self._progress = progress
        self._deadline = deadline
        self._pending: dict[Workload, Object] = {workload: {} for workload in workloads}
        self._reported: set[tuple[Workload, str]] = set()
        self._failing_since: dict[Workload, float] = {}

    async def run(self) -> bool:
        """Return True once no workload is pending, or False after explaining why one will not start."""
        inspected = time.monotonic()
        # Poll less often the longer it takes: on a slow machine each request takes CPU from the pods.
        async for _ in AsyncAttempts(None, lambda elapsed: min(max(0.05, elapsed / 20), 3.0)):
            try:
                await self._refresh()
                if not self._pending:
                    break
                if time.monotonic() - inspected > _POD_POLL_SECONDS or self._deadline.expired:
                    if not await self._inspect():
                        return False
                    inspected = time.monotonic()
            except (ApiError, TransportError) as error:
                is_permanent = isinstance(error, ApiError) and error.code < 500 and error.code != 429
                if is_permanent or self._deadline.expired:
                    raise
        return True

    async def _refresh(self) -> None:
        for workload in list(self._pending):
            resource = self._client.resource(workload.api_version, KINDS[workload.api_version, workload.kind])
            live = await resource.get(workload.name, workload.namespace)
            self._pending[workload] = live
            if workload.kind == "Deployment" and is_available(live):
                self._finish(workload, "is available")
            elif workload.kind == "Pod" and has_started(live):
                self._finish(workload, "has started")

    def _finish(self, workload: Workload, outcome: str) -> None:
        del self._pending[workload]
        self._deadline.extend()
        self._progress.done(f"{workload} {outcome}")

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
            its_problems = find_problems(live, pods, await self._warnings(workload.namespace))
            if workload.kind != "Deployment" and self._is_left_pending(its_problems):
                await self._explain(workload, "is pending")
                del self._pending[workload]
                continue
            problems[workload] = its_problems
        if pulls:  # the kubelet fails a pull that stalls
            self._deadline.extend()
            self._progress.update(escaped("; ".join(dict.fromkeys(pulls))))
        elif problems:
            self._progress.update(f"waiting for {next(iter(problems))}", log=False)
        for workload, its_problems in problems.items():
            if not self._keep_waiting(workload, its_problems):
                state = "is not available" if workload.kind == "Deployment" else "is not running"
                await self._explain(workload, f"{state} after {self._deadline}" if self._deadline.expired else state)
                return False
        return True

    def _is_left_pending(self, problems: list[Problem]) -> bool:
        """Return whether to stop waiting for a pod that stays unschedulable or gated.

        That may be intended, so it counts as a failure only for a Deployment.
        """
        reasons = {problem.reason for problem in problems}
        unscheduled = bool(reasons) and reasons <= {"Unschedulable", "SchedulingGated"}
        return unscheduled and self._deadline.stalled >= _TRANSIENT_SECONDS

    async def _pods(self, workload: Workload, live: Object) -> list[Object]:
        """Return the workload's pods.

        For a Deployment, return only those of its newest ReplicaSet: older pods may be the broken ones being
        replaced.
        """
        if workload.kind == "Pod":
            return [live]
        if workload.kind == "Deployment":
            replica_sets = await self._owned("apps/v1", "replicasets", live)
            revision = workload_facts.revision(live)
            current = [replica_set for replica_set in replica_sets if workload_facts.revision(replica_set) == revision]
            return await self._owned("v1", "pods", current[0]) if current and workload_facts.is_observed(live) else []
        return await self._owned("v1", "pods", live)

    async def _owned(self, api_version: str, plural: str, owner: Object) -> list[Object]:
        listed = await self._client.resource(api_version, plural).list(owner["metadata"]["namespace"])
        return [
            {"apiVersion": api_version, "kind": listed["kind"].removesuffix("List"), **item}  # items have neither
            for item in listed["items"]
            if not item["metadata"].get("deletionTimestamp")
            and any(ref["uid"] == owner["metadata"]["uid"] for ref in item["metadata"].get("ownerReferences") or ())
        ]

    async def _warnings(self, namespace: str) -> list[Object]:
        listed = await self._client.resource("v1", "events").list(namespace, field_selector="type=Warning")
        return listed["items"]

    def _keep_waiting(self, workload: Workload, problems: list[Problem]) -> bool:
        """Report a workload's new problems. Return False if one has outlasted its grace period, or time is up."""
        now = time.monotonic()
        stalled = self._deadline.stalled
        if not any(problem.reason in _GRACE for problem in problems):
            self._failing_since.pop(workload, None)
        elif workload not in self._failing_since:
            self._failing_since[workload] = now
        lasted = min(stalled, now - self._failing_since.get(workload, now))
        fatal = [problem for problem in problems if lasted >= _GRACE.get(problem.reason, float("inf"))]
        if fatal or self._deadline.expired:
            return False
        for problem in problems:
            due = problem.reason not in _TRANSIENT or stalled >= _TRANSIENT_SECONDS
            key = (workload, problem.reason.replace("ImagePullBackOff", "ErrImagePull"))  # one failure, two states
            if due and key not in self._reported:
                self._reported.add(key)
                self._progress.note(str(problem))
        return True

    async def _explain(self, workload: Workload, state: str) -> None:
        """Print that the wait for a workload is over, with what ``mk8s why`` would print."""
        diagnosis = await diagnose(self._client, self._pending[workload])
        self._progress.note(f"{workload} {state}:")
        for line in filter(None, diagnosis.text().split("\n")):
            self._progress.note(f"  {line}")


def is_available(deployment: Object) -> bool:
    """Return whether the Deployment's newest generation is fully available and no older replicas remain."""
    status = deployment.get("status") or {}
    wanted = deployment["spec"].get("replicas", 1)
    updated = status.get("updatedReplicas", 0)
    rolled_out = updated >= max(wanted, status.get("replicas", 0))
    return workload_facts.is_observed(deployment) and rolled_out and status.get("availableReplicas", 0) >= wanted


def has_started(pod: Object) -> bool:
    """Return whether the pod counts as started: all its containers are running or have succeeded.

    A running init container also counts, because it may run for arbitrarily long.
    """
    status = pod.get("status") or {}
    if any("running" in (container.get("state") or {}) for container in status.get("initContainerStatuses") or ()):
        return True
    states = [container.get("state") or {} for container in status.get("containerStatuses") or ()]
    is_running = bool(states) and all(map(_runs_or_has_succeeded, states))
    return status.get("phase") == "Succeeded" or is_running


def _runs_or_has_succeeded(state: Object) -> bool:
    return "running" in state or state.get("terminated", {}).get("exitCode") == 0


def _pods_have_started(live: Object, pods: list[Object]) -> bool:
    """Return whether a StatefulSet, DaemonSet or Job has at least one started pod, or needs no pods.

    One pod is enough, because all of them come from the same template.
    """
    spec = live["spec"]
    status = live.get("status") or {}
    if spec.get("suspend") or 0 in (spec.get("replicas"), spec.get("parallelism"), spec.get("completions")):
        return True
    if workload_facts.is_observed(live) and status.get("desiredNumberScheduled") == 0:
        return True
    return bool(status.get("succeeded")) or any(has_started(pod) for pod in pods)


def _milestones(workload: Workload, pod: Object) -> Iterator[tuple[object, ...]]:
    """Yield a key for each stage that the pod has reached. A new key counts as progress."""
    name = pod["metadata"]["name"]
    yield workload, name
    for condition in (pod.get("status") or {}).get("conditions") or ():
        if condition["status"] == "True":
            yield workload, name, condition["type"]
    for container in podspec.statuses(pod):
        if "waiting" not in (container.get("state") or {}):
            yield workload, name, "container", container["name"]


def _pull_messages(pod: Object) -> list[str]:
    """Return the progress of the pod's image pulls: a container that is starting has no other message."""
    waits = [(each.get("state") or {}).get("waiting") or {} for each in podspec.statuses(pod)]
    return [waiting["message"] for waiting in waits if waiting.get("reason") in _STARTING and waiting.get("message")]


def find_problems(live: Object, pods: list[Object], warnings: list[Object]) -> list[Problem]:
    """Return the problems that keep the workload's pods from running, from their status or else from Warning events."""
    findings = []
    for listed in pods:
        pod = {"kind": "Pod", "spec": {}, **listed}  # the items of a list have no kind
        for finding in given.pod_findings(pod, events_about(pod, warnings), current_world().time()):
            # A controller replaces a failed pod, so that is a crash loop. A bare pod stays failed.
            replaced = finding.reason == "Failed" and pod["metadata"].get("ownerReferences")
            findings.append(replace(finding, reason="CrashLoopBackOff") if replaced else finding)
    if live["kind"] != "Pod":
        findings += given.workload_findings(live, events_about(live, warnings), len(pods))
    return [
        Problem(f"{finding.path[0].kind.lower()} {finding.path[0].name}", finding.reason, finding.message)
        for finding in findings
        if finding.reason not in _STARTING
    ]
