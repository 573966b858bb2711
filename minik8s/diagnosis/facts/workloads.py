"""The facts about workloads, and about the autoscalers, budgets and quotas that govern them."""

import re
from collections.abc import Iterator
from datetime import UTC
from functools import cached_property
from typing import override

from minik8s.apimachinery import cron, meta, selectors
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import access, network, podspec
from minik8s.diagnosis.facts.graph import Component, Edge, Link, Relation, Vertex
from minik8s.diagnosis.facts.store import Facts, ref_to
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import last_event

#: A Job that a CronJob started less than this long ago may still be starting.
_STARTING_SECONDS = 30.0
_EVICTED_SECONDS = 600.0
REVISION_LABEL = "controller-revision-hash"


def is_observed(workload: Object) -> bool:
    """Return whether the workload's status describes its current spec."""
    observed: int = (workload.get("status") or {}).get("observedGeneration", 0)
    return observed >= int(workload["metadata"].get("generation", 0))


def revision(obj: Object) -> str | None:
    """Return the rollout revision of a Deployment or ReplicaSet."""
    return meta.annotations(obj).get("deployment.kubernetes.io/revision")


def _counts(workload: Object) -> tuple[int, int, int]:
    """Return how many pods are wanted, available and up to date."""
    status = workload.get("status") or {}
    if workload["kind"] == "DaemonSet":
        fields = ("desiredNumberScheduled", "numberAvailable", "updatedNumberScheduled")
        wanted, available, updated = (status.get(field, 0) for field in fields)
        return wanted, available, updated
    wanted = workload["spec"].get("replicas", 1)
    rolls = workload["kind"] in ("Deployment", "StatefulSet")
    return wanted, status.get("availableReplicas", 0), status.get("updatedReplicas", 0) if rolls else wanted


def _held_back(workload: Object) -> int:
    """Return how many pods the update strategy leaves at their old revision on purpose."""
    strategy = workload["spec"].get("updateStrategy") or {}
    if strategy.get("type") == "OnDelete":
        return _counts(workload)[0]
    return int((strategy.get("rollingUpdate") or {}).get("partition") or 0)


def is_settled(workload: Object) -> bool:
    """Return whether a Job is complete, or another workload has all its pods available and up to date."""
    if workload["kind"] == "Job":
        return meta.condition_is_true(workload, "Complete")
    wanted, available, updated = _counts(workload)
    surplus = (workload.get("status") or {}).get("replicas", 0) > wanted
    return is_observed(workload) and available >= wanted and updated >= wanted - _held_back(workload) and not surplus


def summary(workload: Object) -> str:
    """Return the workload's state as the rest of a sentence, such as ``has 1 of 3 pods available``."""
    status = workload.get("status") or {}
    if workload["kind"] == "Job":
        state = "has completed" if is_settled(workload) else "has not finished"
        state = "has failed" if meta.condition_is_true(workload, "Failed") else state
        return f"{state}: " + ", ".join(f"{status.get(n, 0)} {n}" for n in ("active", "succeeded", "failed"))
    wanted, available, updated = _counts(workload)
    if not wanted and workload["kind"] != "DaemonSet":
        return "is scaled to 0"
    return f"has {available} of {wanted} pods available" + (f", {updated} up to date" if updated < wanted else "")


def _current_refusal(events: list[Object]) -> Object | None:
    event = last_event(events, "FailedCreate", "SuccessfulCreate")
    failed = last_event(events, "FailedCreate")
    # Within one second the order of events is unknown, and a refusal often follows the last pod that fitted.
    return failed if event and failed and failed.get("lastTimestamp") == event.get("lastTimestamp") else None


def _was_just_evicted(pod: Object, now: float) -> bool:
    """Return whether the kubelet has lately evicted a pod, as it will its replacement."""
    status = pod.get("status") or {}
    times = (condition.get("lastTransitionTime") or "" for condition in status.get("conditions") or ())
    return status.get("reason") == "Evicted" and max(times, default="") > meta.format_time(now - _EVICTED_SECONDS)


def owned(facts: Facts, owner: Object, kind: str) -> list[Object]:
    """Return the objects of a kind that a workload controls."""
    selector = owner["spec"].get("selector") or {}
    if owner["kind"] == "ReplicationController":
        selector = {"matchLabels": selector}
    listed = facts.all(kind, meta.namespace(owner), str(selectors.from_label_selector(selector)))
    return [each for each in listed if meta.is_controlled_by(each, owner)]


def serving_predecessor(facts: Facts, replica_set: Object) -> Object | None:
    """Return the latest older ReplicaSet of the same Deployment that still has ready pods."""
    if not (deployment := facts.controller(replica_set, "Deployment")):
        return None

    def number(obj: Object) -> int:
        return int(text) if (text := revision(obj) or "").isdecimal() else 0

    older = [other for other in owned(facts, deployment, "ReplicaSet") if number(other) < number(replica_set)]
    serving = [other for other in older if (other.get("status") or {}).get("readyReplicas")]
    return max(serving, key=number, default=None)


class Workload(Vertex):
    """A ReplicaSet or ReplicationController, and what all workloads share."""

    kinds = "ReplicaSet ReplicationController"
    checked = "the replicas and rollouts of workloads"

    @property
    def is_settled(self) -> bool:
        """Whether it is complete, or has all its pods available and up to date."""
        return is_settled(self.obj)

    @property
    def wanted(self) -> int:
        """How many pods it should have."""
        return _counts(self.obj)[0]

    @property
    def outdated(self) -> int:
        """How many of those are not up to date."""
        return self.wanted - _counts(self.obj)[2]

    @cached_property
    def pods(self) -> list[Object]:
        """The pods that it controls."""
        return owned(self.facts, self.obj, "Pod")

    @cached_property
    def refusal(self) -> Object | None:
        """The condition or event that says why its pods cannot be created now."""
        if self.is_settled or not (self.ref.kind == "Job" or is_observed(self.obj)):
            return None
        if condition := meta.get_condition(self.obj, "ReplicaFailure"):
            return dict(condition) if condition.get("status") == "True" else None
        lacks_pods = self.ref.kind in ("StatefulSet", "DaemonSet") and len(self.pods) < self.wanted
        is_idle = self.ref.kind == "Job" and not self.status.get("active") and not self.status.get("conditions")
        return _current_refusal(self.facts.events(self.obj)) if lacks_pods or is_idle else None

    @override
    def links(self) -> Iterator[Link]:
        for field, kind in (("priorityClassName", "PriorityClass"), ("runtimeClassName", "RuntimeClass")):
            if kind in (self.refusal or {}).get("message", "") and (name := self.spec["template"]["spec"].get(field)):
                yield Link(ref_to(kind, name), f"{field} names", f"spec.template.spec.{field}")

    def children(self) -> Iterator[Edge]:
        """Yield the edges to what it owns. A replaced pod says nothing about a workload that has all its pods."""
        pods = self.pods
        if self.is_settled:
            current = [pod for pod in pods if podspec.is_active(pod) and not meta.is_deleting(pod)]
            pods = current + [pod for pod in pods if _was_just_evicted(pod, self.facts.now)]
        yield from self.to_pods(pods)

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.children()
        if self.is_settled:
            yield from self.to_components("controllers")
        else:
            yield Edge(Component.named(self.facts, "controllers"))
        message = (self.refusal or {}).get("message", "")
        if match := re.search(r'failed calling webhook "([^"]+)"', message):
            hooks = access.webhooks(self.facts, self.namespace, "Mutating", "Validating")
            named = [hook for hook in hooks if hook.name == match[1]]
            called = [
                h for h in named if any(f"//{link.ref.name}.{link.ref.namespace}.svc" in message for link in h.links())
            ]
            yield from map(Edge, called or named)
        if self.is_asked_about and self.ref.kind != "Job":
            yield from network.services_in_front(self, meta.labels(self.spec["template"]))
            scalers = [
                Autoscaler.at(self.facts, each) for each in self.facts.all("HorizontalPodAutoscaler", self.namespace)
            ]
            own = [each.obj for each in scalers if (each.target.kind, each.target.name) == (self.ref.kind, self.name)]
            yield from self.to(own, Relation.BESIDE)

    @override
    def summary(self) -> str:
        return summary(self.obj)


class Deployment(Workload):
    """A Deployment."""

    kinds = "Deployment"

    @cached_property
    def newest(self) -> list[Object]:
        """The ReplicaSet of its current revision, if it has one."""
        return [each for each in owned(self.facts, self.obj, "ReplicaSet") if revision(each) == revision(self.obj)]

    @cached_property
    @override
    def refusal(self) -> Object | None:
        condition = meta.get_condition(self.obj, "ReplicaFailure") or {}
        is_own = not self.newest and not self.is_settled and condition.get("status") == "True"
        return dict(condition) if is_own else None

    @override
    def children(self) -> Iterator[Edge]:
        yield from self.to(self.newest)
        for old in owned(self.facts, self.obj, "ReplicaSet") if not self.is_settled else ():
            if (self.spec.get("strategy") or {}).get("type") == "Recreate":  # which waits for the old pods to go
                yield from self.to_pods(filter(meta.is_deleting, owned(self.facts, old, "Pod")))


class StatefulSet(Workload):
    """A StatefulSet."""

    kinds = "StatefulSet"

    @cached_property
    def stuck(self) -> list[Object]:
        """Its broken pods of an old revision, which an ordered update never replaces."""
        newest = self.status.get("updateRevision")
        partition = ((self.spec.get("updateStrategy") or {}).get("rollingUpdate") or {}).get("partition") or 0
        stuck = []
        for pod in self.pods:
            ordinal = meta.name(pod).rpartition("-")[2]
            is_held = ordinal.isdecimal() and int(ordinal) < partition
            is_old = bool(newest) and meta.labels(pod).get(REVISION_LABEL, newest) != newest
            if is_old and not (is_held or meta.condition_is_true(pod, "Ready") or meta.is_deleting(pod)):
                stuck.append(pod)
        return stuck

    @property
    def service(self) -> Ref:
        """Its governing Service."""
        return Ref("Service", self.spec.get("serviceName", ""), self.namespace)

    @override
    def children(self) -> Iterator[Edge]:
        yield from (edge for edge in super().children() if edge.target.obj not in self.stuck)
        yield from self.to([self.facts.get(self.service)], Relation.EXPOSED)


class DaemonSet(Workload):
    """A DaemonSet."""

    kinds = "DaemonSet"


class Job(Workload):
    """A Job."""

    kinds = "Job"

    @property
    def failure(self) -> Object | None:
        """The condition that says that it has failed."""
        conditions = [condition for condition in self.status.get("conditions") or () if condition["status"] == "True"]
        return next((each for each in reversed(conditions) if each["type"] in ("Failed", "FailureTarget")), None)

    @override
    def children(self) -> Iterator[Edge]:
        if self.status.get("active"):
            self.facts.skip("whether a running Job's program ever ends")
        yield from () if self.is_settled else self.to_pods(self.pods)


class CronJob(Vertex):
    """A CronJob."""

    kinds = "CronJob"
    checked = "the schedules and latest Jobs of CronJobs"

    @cached_property
    def jobs(self) -> list[Object]:
        """Its Jobs, oldest first."""
        return sorted(owned(self.facts, self.obj, "Job"), key=lambda job: job["metadata"]["creationTimestamp"])

    @property
    def active(self) -> list[Ref]:
        """Its running Jobs."""
        return [ref_to("Job", each.get("name", ""), self.namespace) for each in self.status.get("active") or ()]

    def next_run(self, after: float) -> float | None:
        """Return when it is next due, or None if never. Raises ScheduleError."""
        zone = self.spec.get("timeZone")
        return cron.Schedule(self.spec["schedule"], cron.load_zone(zone) if zone else UTC).next_after(after)

    @property
    def stuck(self) -> list[tuple[Object, list[podspec.Change]]]:
        """Its Jobs that block the others without a ready pod, with what has changed in its template since."""
        spec = podspec.from_template(self.obj)["spec"]
        stuck = []
        for job in self.jobs if self.spec.get("concurrencyPolicy") == "Forbid" else ():
            changes = [each for each in podspec.changes(job["spec"]["template"]["spec"], spec) if each.after]
            is_idle = Ref.from_object(job) in self.active and not (job.get("status") or {}).get("ready")
            stuck += [(job, changes)] if changes and is_idle and not self._is_starting(job) else []
        return stuck

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components("controllers")
        yield from self.to([job for job in self.jobs if not (self.stuck or self._is_starting(job))][-1:])

    def _is_starting(self, job: Object) -> bool:
        is_young = job["metadata"]["creationTimestamp"] > meta.format_time(self.facts.now - _STARTING_SECONDS)
        return is_young and not is_settled(job) and not (job.get("status") or {}).get("failed")

    @override
    def summary(self) -> str:
        last = self.status.get("lastScheduleTime")
        return f"last started a Job at {last}" if last else "has not started a Job yet"


class Autoscaler(Vertex):
    """A HorizontalPodAutoscaler."""

    kinds = "HorizontalPodAutoscaler"
    checked = "the targets, requests, metrics and conditions of autoscalers"

    @property
    def target(self) -> Ref:
        """What it scales."""
        target = self.spec["scaleTargetRef"]
        return Ref(target["kind"], target["name"], self.namespace, target.get("apiVersion", ""))

    @property
    def apis(self) -> dict[str, list[Object]]:
        """The APIServices of each API group that its metrics come from. Empty unless it fails to get them."""
        is_failing = (meta.get_condition(self.obj, "ScalingActive") or {}).get("reason", "").startswith("FailedGet")
        if not is_failing or (listed := self.facts.items("APIService")) is None:
            return {}
        prefixes = {"Pods": "custom.", "Object": "custom.", "External": "external."}
        groups = [prefixes.get(metric["type"], "") + "metrics.k8s.io" for metric in self.spec.get("metrics") or ()]
        return {group: [each for each in listed if each["spec"].get("group") == group] for group in groups}

    @override
    def links(self) -> list[Link]:
        return [Link(self.target, "scaleTargetRef names", "spec.scaleTargetRef.name")]

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components("controllers")
        yield from self.to([self.facts.get(self.target), *(each for group in self.apis.values() for each in group)])

    @override
    def summary(self) -> str:
        if wanted := self.status.get("desiredReplicas"):
            return f"wants {wording.count(wanted, 'replica')} of {self.target}"
        return f"has not worked out a size for {self.target}"


class Budget(Vertex):
    """A PodDisruptionBudget."""

    kinds = "PodDisruptionBudget"
    checked = "the selectors of disruption budgets, and the evictions that they allow"

    @cached_property
    def pods(self) -> list[Object]:
        """The active pods that it guards."""
        selector = selectors.from_label_selector(self.spec.get("selector"))
        listed = self.facts.all("Pod", self.namespace)
        return [pod for pod in listed if podspec.is_active(pod) and selector.matches(meta.labels(pod))]

    @property
    def is_exhausted(self) -> bool:
        """Whether it allows no eviction."""
        return bool(self.status.get("expectedPods")) and not self.status.get("disruptionsAllowed")

    @override
    def edges(self) -> list[Edge]:
        unready = [pod for pod in self.pods if not meta.condition_is_true(pod, "Ready")]
        return self.to_pods(unready) if self.is_exhausted else []

    @override
    def summary(self) -> str:
        return f"allows {wording.count(self.status.get('disruptionsAllowed', 0), 'disruption')}"


class Quota(Vertex):
    """A ResourceQuota."""

    kinds = "ResourceQuota"
    checked = "the use of quotas"

    @override
    def edges(self) -> Iterator[Edge]:
        for kind in ("ReplicaSet", "StatefulSet", "DaemonSet", "Job") if self.is_asked_about else ():
            unsettled = [each for each in self.facts.all(kind, self.namespace) if not is_settled(each)]
            yield from self.to(unsettled, Relation.USED_BY)

    @override
    def summary(self) -> str:
        return f"limits {wording.some(self.spec.get('hard') or ()) or 'nothing'}"
