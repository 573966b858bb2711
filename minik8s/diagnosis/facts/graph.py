"""The graph of what depends on what. A vertex is an object or a part of one, such as a container or a connection."""

import enum
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Any, ClassVar, NamedTuple, Self, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import podspec, status
from minik8s.diagnosis.facts.store import Facts, version_of
from minik8s.diagnosis.model import ComponentState, Hop, Ref

#: How many objects of one relation are followed from one vertex.
FAN_OUT = 20

_BY_KIND: dict[tuple[str, str], type[Vertex]] = {}
_OVERRIDES: list[type[Vertex]] = []


class Relation(enum.Enum):
    """What an edge means for the faults that lie behind it."""

    #: They explain the symptoms in front of it.
    DEPENDS = enum.auto()
    #: They are reported, but explain nothing.
    BESIDE = enum.auto()
    #: Only those on the way of a request are reported.
    EXPOSED = enum.auto()
    #: Only those whose evidence names the object that was asked about are reported.
    USED_BY = enum.auto()


class Edge(NamedTuple):
    """Leads to another vertex. ``similar`` counts further pods in the same state, for which the target stands.

    ``is_guess`` is true if nothing shows that a program's failure has to do with the target.
    """

    target: Vertex
    relation: Relation = Relation.DEPENDS
    similar: int = 0
    is_guess: bool = False


class Link(NamedTuple):
    """A ``field`` that names another object. ``use`` leads up to that name in a sentence."""

    ref: Ref
    use: str
    field: str = ""
    hop: str = ""
    #: Whether the object cannot work at all without the other.
    is_vital: bool = True


class Vertex:
    """The facts about one object or part. Get one with :meth:`at`, so that each exists once and keeps what it knows."""

    #: The kinds whose objects this class stands for. Empty for a part.
    kinds: ClassVar[str] = ""
    #: For the answer's list of what was checked.
    checked: ClassVar[str] = ""
    #: Whether a request passes through it, so that its hops are shown.
    is_on_path: ClassVar[bool] = False
    #: Whether it stands for a whole object.
    is_whole = False

    @override
    def __init_subclass__(cls) -> None:
        for kind in vars(cls).get("kinds", "").split():
            _BY_KIND[version_of(kind).rpartition("/")[0], kind] = cls
        if "takes" in vars(cls):
            _OVERRIDES.append(cls)

    def __init__(self, facts: Facts, obj: Object) -> None:
        self.facts = facts
        self.obj = obj
        self.ref = Ref.from_object(obj)
        self.name = self.ref.name
        self.namespace = self.ref.namespace
        self.spec: Object = status.mapping(obj.get("spec"))
        self.status: Object = status.mapping(obj.get("status"))

    @classmethod
    def at(cls, facts: Facts, obj: Object, *arguments: Any) -> Self:
        """Return the one vertex of this class for an object and the arguments that name a part of it."""
        key = (cls, Ref.from_object(obj), arguments)
        if key not in facts.vertices:
            facts.vertices[key] = cls(facts, obj, *arguments)
        return facts.vertices[key]

    @classmethod
    def takes(cls, facts: Facts, obj: Object) -> bool:
        """Return whether this class stands for an object whatever its kind, because of the state that it is in."""
        return False

    def edges(self) -> Iterable[Edge]:
        """Return the edges that start here."""
        return ()

    def links(self) -> Iterable[Link]:
        """Return the objects that its fields name, and that should exist."""
        return ()

    def hops(self) -> Iterable[Hop]:
        """Return the steps that a request takes here. A rule's finding replaces the step at which it fails."""
        return ()

    def is_incidental(self, line: str) -> bool:
        """Return whether a line of its log is not the error that it fails with."""
        return False

    def field_path(self, name: str) -> str:
        """Return the path of one of its fields in the whole object."""
        return name

    def summary(self) -> str:
        """Return its state as the rest of a sentence that begins with its name."""
        return status.summary(self.obj)

    @property
    def is_asked_about(self) -> bool:
        """Whether the user named this very object."""
        return self.ref == self.facts.subject

    @cached_property
    def is_shipped(self) -> bool:
        """Whether it comes from a chart. Charts have Services, ports and policies for parts that are switched off."""
        return podspec.is_shipped(self.obj)

    def to(self, objects: Iterable[Object | None], relation: Relation = Relation.DEPENDS) -> list[Edge]:
        """Return edges to some objects."""
        present = [obj for obj in objects if obj]
        if omitted := len(present[FAN_OUT:]):
            self.facts.skip(f"{omitted} more objects that {self.ref} depends on")
        return [Edge(vertex_of(self.facts, obj), relation) for obj in present[:FAN_OUT]]

    def to_pods(self, pods: Iterable[Object], relation: Relation = Relation.DEPENDS) -> list[Edge]:
        """Return an edge to one pod of each group that is in the same state: the newest, or if ready the oldest.

        The pod that was asked about stands for its group, so that its faults explain the symptoms in front of it.
        """
        groups: dict[object, list[Object]] = {}
        warned = self.facts.read(("warned", self.namespace), lambda reader: reader.warned(self.namespace), None) or {}
        for pod in sorted(pods, key=lambda each: (each["metadata"].get("creationTimestamp", ""), meta.name(each))):
            node = pod["spec"].get("nodeName")
            is_cut_off = not self.facts.stopped.keys().isdisjoint((node, f"kubelet-{node}"))
            events = warned.get(("Pod", meta.name(pod)), ()) if meta.condition_is_true(pod, "Ready") else ()
            warnings = frozenset(event.get("reason") for event in events)
            groups.setdefault((podspec.signature(pod), is_cut_off, warnings), []).append(pod)
        if omitted := len(list(groups)[FAN_OUT:]):
            self.facts.skip(f"{wording.count(omitted, 'more group')} of the pods of {self.ref}")
        edges = []
        for group in list(groups.values())[:FAN_OUT]:
            chosen = group[0] if meta.condition_is_true(group[0], "Ready") else group[-1]
            chosen = next((pod for pod in group if Ref.from_object(pod) == self.facts.subject), chosen)
            edges.append(Edge(vertex_of(self.facts, chosen), relation, len(group) - 1))
        return edges

    def to_components(self, *names: str) -> Iterator[Edge]:
        """Yield an edge to each stopped component with one of these names, or whose name begins with one."""
        for name in self.facts.stopped:
            if name in names or name.partition("-")[0] in names:
                yield Edge(Component.named(self.facts, name))


class Component(Vertex):
    """A process of the cluster, or the network link of a node."""

    #: The components that hold a Lease in kube-system -> its name.
    LEASES: ClassVar = {"scheduler": "kube-scheduler", "controllers": "kube-controller-manager"}

    @classmethod
    def named(cls, facts: Facts, name: str) -> Self:
        """Return the vertex of a component."""
        is_node = name in facts.stopped and facts.stopped[name].state == "partitioned"
        type_meta = {"apiVersion": "v1", "kind": "Node"} if is_node else {"apiVersion": "", "kind": "Component"}
        return cls.at(facts, {**type_meta, "metadata": {"name": name}})

    @property
    def known(self) -> ComponentState:
        """What the caller knows of it."""
        return self.facts.stopped.get(self.name, ComponentState("running"))

    @property
    def state(self) -> str:
        return self.known.state

    @property
    def replicas(self) -> tuple[int, int]:
        """How many of its numbered replicas are up without it, and how many there are with it, as far as is known."""
        kind = self.name.rpartition("-")[0]
        others = [
            Component.named(self.facts, name)
            for name in self.facts.states
            if name != self.name and name.rpartition("-")[0] == kind and name.rpartition("-")[2].isdecimal()
        ]
        return sum(other.state not in ("paused", "down") for other in others), len(others) + 1

    @property
    def lease(self) -> Object:
        """The spec of its leader Lease, which is all that another machine's cluster shows of it."""
        if self.name not in self.LEASES:
            return {}
        ref = Ref("Lease", self.LEASES[self.name], "kube-system", version_of("Lease"))
        # Its own reader: that a user may not read kube-system is no gap worth reporting.
        lease = self.facts.read(("lease", ref), lambda reader: type(reader)(reader.client).get(ref), None)
        return (lease or {}).get("spec") or {}

    @override
    def summary(self) -> str:
        return f"is {self.state}"


def class_of(api_version: str, kind: str) -> type[Vertex]:
    """Return the class that stands for the objects of a kind."""
    return _BY_KIND.get((api_version.rpartition("/")[0], kind), _BY_KIND["", "*"])


def vertex_of(facts: Facts, obj: Object) -> Vertex:
    """Return the vertex that stands for a whole object."""
    by_kind = class_of(obj["apiVersion"], obj["kind"])
    vertex = next((each for each in _OVERRIDES if each.takes(facts, obj)), by_kind).at(facts, obj)
    vertex.is_whole = True
    return vertex
