"""The facts about nodes, about objects that are being deleted, and about those of any other kind."""

from collections.abc import Iterator
from functools import cached_property
from typing import override

from minik8s.api import clockskew
from minik8s.apimachinery import meta, resources
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.facts.graph import FAN_OUT, Edge, Relation, Vertex
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.facts.workloads import Budget
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.reader import Reader

CLAIM_PROTECTION = "kubernetes.io/pvc-protection"
CRD_CLEANUP = "customresourcecleanup.apiextensions.k8s.io"
#: A deletion that began less than this long ago is not stuck yet.
_DELETING_SECONDS = 40.0


def _dependents(vertex: Vertex) -> list[Object]:
    uid = meta.uid(vertex.obj)
    everything = vertex.facts.everything(vertex.namespace)
    return [each for each in everything if any(owner.get("uid") == uid for owner in meta.owner_references(each))]


def _to_whole(vertex: Vertex, objects: list[Object]) -> list[Edge]:
    """Return edges to objects of which only the metadata has been read. Owners come before pods."""
    chosen = sorted(objects, key=lambda each: (each["kind"] in ("Secret", "ConfigMap"), each["kind"] == "Pod"))
    whole = [each if each["kind"] == "Secret" else vertex.facts.get(Ref.from_object(each)) for each in chosen[:FAN_OUT]]
    return vertex.to([*whole, *chosen[FAN_OUT:]])


async def _clock_skews(reader: Reader) -> dict[str, str]:
    nodes = await reader.items("v1", "Node") or []
    if len(set(clockskew.kernels(nodes).values())) < 2:
        return {}
    return clockskew.of_nodes(nodes, await reader.items("coordination.k8s.io/v1", "Lease", clockskew.LEASES) or [])


class Node(Vertex):
    """A node."""

    kinds = "Node"
    checked = "the conditions of nodes"

    @cached_property
    def drained(self) -> list[Object]:
        """The pods that a drain has yet to deal with, if it is cordoned and was asked about."""
        if not (self.is_asked_about and self.spec.get("unschedulable")):
            return []
        fields = f"spec.nodeName={self.name}"
        pods = self.facts.read(("on node", self.name), lambda reader: reader.items("v1", "Pod", fields=fields), None)
        return list(filter(podspec.is_active, pods or ()))

    @cached_property
    def clock_skew(self) -> str:
        """How its clock differs from those of the other machines; empty if it does not."""
        skews = self.facts.read("clock skews", _clock_skews, None)
        return skews.get(self.name, "") if skews else ""

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components(self.name, f"kubelet-{self.name}", f"proxy-{self.name}")
        staying = [pod for pod in self.drained if podspec.owner_kind(pod) not in ("DaemonSet", "Node")]
        budgets = [Budget.at(self.facts, budget) for budget in self.facts.all("PodDisruptionBudget")] if staying else []
        uids = set(map(meta.uid, staying))
        yield from self.to([each.obj for each in budgets if uids & set(map(meta.uid, each.pods))], Relation.BESIDE)
        yield from self.to_pods(filter(meta.is_deleting, staying), Relation.BESIDE)

    @override
    def summary(self) -> str:
        return "is Ready" if meta.condition_is_true(self.obj, "Ready") else "is NotReady"


class Deleted(Vertex):
    """An object of any kind that has been deleted, and is still there."""

    @classmethod
    @override
    def takes(cls, facts: Facts, obj: Object) -> bool:
        return meta.is_deleting(obj)

    @property
    def is_stuck(self) -> bool:
        """Whether it has been going for longer than usual, or the user asks about it or about what waits for it."""
        metadata = self.obj["metadata"]
        grace = metadata.get("deletionGracePeriodSeconds") or 0
        began = meta.parse_time(metadata.get("deletionTimestamp") or meta.format_time(self.facts.now)) - grace
        return not self.facts.is_survey or bool(self.facts.now - began >= max(_DELETING_SECONDS, grace))

    @property
    def is_stopping(self) -> bool:
        """Whether it is a pod whose kubelet has not confirmed that its containers have stopped."""
        has_grace = self.obj["metadata"].get("deletionGracePeriodSeconds")
        return self.ref.kind == "Pod" and bool(has_grace and self.spec.get("nodeName"))

    @cached_property
    def holders(self) -> list[Object]:
        """The objects that it waits for."""
        holders = list(self.facts.everything(self.name)) if self.ref.kind == "Namespace" else []
        if meta.has_finalizer(self.obj, CLAIM_PROTECTION):
            holders += [pod for pod in self.facts.all("Pod", self.namespace) if self.ref in podspec.claims(pod)]
        if meta.has_finalizer(self.obj, meta.FOREGROUND_FINALIZER):
            holders += _dependents(self)
        if meta.has_finalizer(self.obj, CRD_CLEANUP) and self.ref.kind == "CustomResourceDefinition":
            version = next((each["name"] for each in self.spec["versions"] if each.get("served")), "")
            holders += self.facts.items(self.spec["names"]["kind"], version=f"{self.spec['group']}/{version}") or []
        return holders

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components("controllers")
        yield from _to_whole(self, list(filter(meta.is_deleting, self.holders)))
        if self.is_stopping:
            yield from self.to([self.facts.get(Ref("Node", self.spec["nodeName"]))])

    @override
    def summary(self) -> str:
        return "is Terminating"


class Other(Vertex):
    """An object of a kind that has no class of its own."""

    kinds = "*"
    checked = "conditions"

    @cached_property
    def dependents(self) -> list[Object] | None:
        """What an object of a custom kind owns; None if that was not looked for."""
        if self.facts.is_survey or resources.by_kind(self.ref.api_version, self.ref.kind):
            return None
        self.facts.skip(f"the spec of a {self.ref.kind}, which only its controller understands")
        return _dependents(self)

    @override
    def edges(self) -> Iterator[Edge]:
        yield from _to_whole(self, self.dependents or [])
        if self.is_asked_about and self.ref.kind in ("ConfigMap", "Secret"):
            pods = self.facts.all("Pod", self.namespace)
            users = [pod for pod in pods if any(reference.target == self.ref for reference in podspec.references(pod))]
            yield from self.to_pods(users, Relation.USED_BY)
