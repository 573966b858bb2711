"""The facts about a pod as a whole: how far it has come, and what it waits for."""

import enum
from collections.abc import Iterator
from functools import cached_property
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts import network, podspec
from minik8s.diagnosis.facts.containers import Container, State
from minik8s.diagnosis.facts.graph import Component, Edge, Link, Relation, Vertex
from minik8s.diagnosis.facts.store import ref_to
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import last_event

#: The reasons of the events that keep all containers from starting.
_SETUP = (
    "FailedMount",
    "FailedAttachVolume",
    "FailedCreatePodSandBox",
    "SandboxBackOff",
    "NetworkNotReady",
    "FailedPrepareDynamicResources",
)


class Stage(enum.Enum):
    """Where a pod is held up."""

    #: It is ready or complete, or its containers say what is wrong.
    PAST = enum.auto()
    FAILED = enum.auto()
    #: The scheduler has rejected it, or has not looked at it.
    REJECTED = enum.auto()
    UNSEEN = enum.auto()
    #: Its volumes or its sandbox cannot be set up.
    SETUP = enum.auto()
    #: Some of its containers have completed.
    PARTLY_DONE = enum.auto()
    #: Its containers are ready, but a readiness gate or the node's silence keeps the pod from being so.
    GATED = enum.auto()
    ORPHANED = enum.auto()
    CREATING = enum.auto()


def _has_completed(container: Container) -> bool:
    has_ended = bool(container.ended) and not container.was_interrupted
    return has_ended and not (container.is_init or container.is_running or container.waiting)


def _is_pulling(waiting: Object) -> bool:
    """Return whether a waiting state shows a pull's progress, which is the only message that these reasons have."""
    return waiting.get("reason") in ("ContainerCreating", "PodInitializing") and bool(waiting.get("message"))


class Pod(Vertex):
    """A pod."""

    kinds = "Pod"
    checked = "the scheduling and volumes of pods"

    @property
    def node(self) -> str:
        """The name of its node, or an empty string."""
        return self.spec.get("nodeName", "")

    @cached_property
    def containers(self) -> list[Container]:
        """Its containers that have a status; none if the kubelet has failed the whole pod, or it is complete."""
        phase = self.status.get("phase")
        is_over = phase == "Succeeded" or (phase == "Failed" and self.status.get("reason"))
        statuses = [] if is_over else podspec.statuses(self.obj)
        return [Container.at(self.facts, self.obj, container["name"]) for container in statuses]

    @cached_property
    def stage(self) -> Stage:
        """Where it is held up."""
        states = {container.state for container in self.containers}
        is_done = self.status.get("phase") == "Succeeded" or meta.condition_is_true(self.obj, "Ready")
        if self.status.get("phase") == "Failed" and State.CRASHING not in states:
            return Stage.FAILED
        if is_done or states & {State.BLOCKED, State.CRASHING}:
            return Stage.PAST
        if (meta.get_condition(self.obj, "PodScheduled") or {}).get("status") == "False":
            return Stage.REJECTED
        if self.setup_failure:
            return Stage.SETUP
        if not self.node:
            return Stage.UNSEEN
        if any(map(_has_completed, self.containers)):
            return Stage.PARTLY_DONE
        if states & {State.UNREADY, State.INITIALIZING}:
            return Stage.PAST
        if self.closed_gates and meta.condition_is_true(self.obj, "ContainersReady"):
            return Stage.GATED
        is_up = self.status.get("phase") == "Running" and all(each.status.get("ready") for each in self.containers)
        return Stage.ORPHANED if is_up else Stage.CREATING

    @property
    def setup_failure(self) -> Object | None:
        """The event about a failed mount or sandbox. That is history once an image is pulled or a container starts."""
        if all(container.waiting and not _is_pulling(container.waiting) for container in self.containers):
            return last_event(self.facts.events(self.obj), *_SETUP)
        return None

    @property
    def was_evicted_by_pressure(self) -> bool:
        """Whether its node was short of a resource. An eviction for the pod's own limits sets no such condition."""
        disruption = meta.get_condition(self.obj, "DisruptionTarget") or {}
        return self.status.get("reason") == "Evicted" and disruption.get("reason") == "TerminationByKubelet"

    @cached_property
    def references(self) -> list[podspec.Reference]:
        """The ConfigMaps, Secrets and keys that its volumes need."""
        return list(podspec.references({**self.obj, "spec": {"volumes": podspec.volumes_in_use(self.obj)}}))

    @property
    def closed_gates(self) -> list[str]:
        """The readiness gates that are not True."""
        gates = [gate["conditionType"] for gate in self.spec.get("readinessGates") or ()]
        return [gate for gate in gates if not meta.condition_is_true(self.obj, gate)]

    @property
    def rejection(self) -> str:
        """The scheduler's message, if it has rejected the pod."""
        condition = meta.get_condition(self.obj, "PodScheduled") or {}
        return " ".join(condition.get("message", "").split()).partition(" preemption: ")[0]

    def _device_claims(self) -> Iterator[Ref]:
        for entry in self.spec.get("resourceClaims") or () if not self.node else ():
            kind = "ResourceClaim" if entry.get("resourceClaimName") else "ResourceClaimTemplate"
            name = entry.get("resourceClaimName") or entry.get("resourceClaimTemplateName", "")
            yield ref_to(kind, name, self.namespace)

    @override
    def links(self) -> Iterator[Link]:
        if not podspec.is_active(self.obj):
            return
        yield from (Link(ref, "resourceClaims names") for ref in self._device_claims())
        if self.stage in (Stage.CREATING, Stage.ORPHANED):
            yield Link(Ref("Node", self.node), "nodeName names", "spec.nodeName")
        if self.stage is not Stage.PAST:
            return
        if (account := self.spec.get("serviceAccountName", "default")) != "default":
            yield Link(Ref("ServiceAccount", account, self.namespace), "serviceAccountName names", is_vital=False)
        if self.spec.get("subdomain") and podspec.owner_kind(self.obj) not in ("StatefulSet", "Job"):
            service = Ref("Service", self.spec["subdomain"], self.namespace)
            yield Link(service, "it has no DNS name: its subdomain needs", "spec.subdomain", is_vital=False)

    @override
    def edges(self) -> Iterator[Edge]:
        yield from map(Edge, self.containers)
        yield from self.to_components(f"kubelet-{self.node}", self.node)
        if not self.node and self.spec.get("schedulerName", "default-scheduler") == "default-scheduler":
            yield Edge(Component.named(self.facts, "scheduler"))
        if podspec.is_active(self.obj):
            yield from self.to(map(self.facts.get, [*podspec.claims(self.obj), *self._device_claims()]))
        if self.stage in (Stage.CREATING, Stage.ORPHANED) or self.was_evicted_by_pressure:
            yield from self.to([self.facts.get(Ref("Node", self.node))])
        # The scheduler may be upstream's, which gives its reasons only as text.
        if self.stage is Stage.REJECTED and "untolerated taint" in self.rejection:
            nodes = self.facts.all("Node")
            ailing = [node for node in nodes if "node.kubernetes.io/" in str(node["spec"].get("taints"))]
            yield from self.to(ailing, Relation.BESIDE if "Insufficient" in self.rejection else Relation.DEPENDS)
        if self.is_asked_about:
            yield from network.services_in_front(self, meta.labels(self.obj))

    @override
    def summary(self) -> str:
        phase = self.status.get("phase", "Pending")
        if phase == "Running":
            ready = "and ready" if meta.condition_is_true(self.obj, "Ready") else "but not ready"
            return f"is Running {ready} on {self.node}"
        return {"Succeeded": "has completed", "Failed": "has failed"}.get(phase, f"is {phase}")
