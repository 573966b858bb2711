"""The facts of one question. Each is read once, when it is first needed.

Vertices and rules are plain functions of :class:`Facts`. One that needs something unread is interrupted by
:class:`Unread`, and :func:`settled` reads it and calls the function again. So neither does any I/O of its own.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES
from minik8s.diagnosis import wording
from minik8s.diagnosis.model import ComponentState, ComponentStates, Ref
from minik8s.diagnosis.reader import Reader, event_time
from minik8s.diagnosis.records import Record
from minik8s.diagnosis.sockets import Sockets
from minik8s.kubeclient import failureevents
from minik8s.kubeclient.rest import Client
from minik8s.util.world import current_world

#: A survey reads the logs of up to this many failing pods, and of as many ready ones.
_SURVEY_LOGS = 50
#: A kind that is served in several versions is read in its first.
_VERSIONS = {resource.kind: resource.api_version for resource in reversed(RESOURCES)}
_VERSIONS |= dict.fromkeys(("Gateway", "GatewayClass", "HTTPRoute"), "gateway.networking.k8s.io/v1")


def version_of(kind: str) -> str:
    """Return the apiVersion in which a well-known kind is read."""
    return _VERSIONS.get(kind, "v1")


def ref_to(kind: str, name: str, namespace: str = "") -> Ref:
    """Return the reference to an object of a well-known kind."""
    return Ref(kind, name, namespace, version_of(kind))


def _is_failure(event: Object) -> bool:
    return event.get("reason") == failureevents.REASON and failureevents.ANNOTATION in meta.annotations(event)


def is_current_failure(event: Object, now: float) -> bool:
    """Return whether an event is a component's record of a failure, and the component still renews it."""
    return _is_failure(event) and event_time(event) >= meta.format_time(now - failureevents.VALID_SECONDS)


class Unread(Exception):
    """A fact is needed that has not been read yet. Awaiting ``read()`` adds it."""

    def __init__(self, read: Callable[[], Awaitable[None]]) -> None:
        self.read = read


async def settled[T](function: Callable[..., T], *arguments: object) -> T:
    """Return the result of a function of the facts, after reading whatever it needs."""
    while True:
        try:
            return function(*arguments)
        except Unread as unread:
            await unread.read()


class Facts:
    """What has been read of one cluster. None stands for what is unreadable, and is never taken for absence.

    Without a ``reader``, only what was :meth:`given` is known.
    """

    def __init__(self, reader: Reader | None, now: float, stopped: ComponentStates | None = None) -> None:
        self.reader = reader
        self.now = now
        #: The state of each component that the caller knows of.
        given = (stopped or {}).items()
        self.states = {name: ComponentState(state) if isinstance(state, str) else state for name, state in given}
        #: The same for those that do not work.
        self.stopped = {name: each for name, each in self.states.items() if each.state != "running"}
        self.ignores_policies = any(each.ignores_policies for each in self.states.values())
        self.is_survey = reader is not None and reader.scope is not None
        #: The object that the user named.
        self.subject: Ref | None = None
        #: The name of the federation member that these facts are about, and the facts of this one's members.
        self.cluster = ""
        self.members: list[Facts] = []
        self.resources = AsyncExitStack()
        self.unchecked: dict[str, None] = {}
        self.vertices: dict[object, Any] = {}
        self._known: dict[Hashable, Any] = {}
        self._logged: dict[str, set[Ref]] = {"ready": set(), "failing": set()}

    def read[U, T](self, key: Hashable, load: Callable[[Reader], Awaitable[T]], unknown: U) -> T | U:
        """Return the fact named ``key``. Raises :class:`Unread` if ``load`` must be awaited first."""
        if key in self._known:
            return self._known[key]
        if (reader := self.reader) is None:
            return unknown

        async def gather() -> None:
            self._known[key] = await reader.once(("fact", key), lambda: load(reader))

        raise Unread(gather)

    @classmethod
    def given(
        cls, now: float = 0, obj: Object | None = None, events: Sequence[Object] = (), **kinds: list[Object] | None
    ) -> Facts:
        """Return facts that consist of an object's ``events``, and of all objects of some ``kinds``."""
        facts = cls(None, now)
        for kind, objects in kinds.items():
            facts._known["items", kind, "", ""] = objects
            facts._known["items", kind, meta.namespace(obj) if obj else "", ""] = objects
        if obj:
            ref = Ref.from_object(obj)
            facts._known["events", ref] = list(events)
            facts._known["warnings", ref] = [event for event in events if event.get("type") == "Warning"]
        return facts

    def skip(self, what: str) -> None:
        """Record something that the answer does not cover."""
        self.unchecked[what] = None

    def get(self, ref: Ref) -> Object | None:
        """Return an object, or None if it is missing or unreadable."""
        return self.read(ref, lambda reader: reader.get(ref), None) if ref.name else None

    def controller(self, obj: Object, *kinds: str) -> Object | None:
        """Return an object's controller, if it is of one of these kinds."""
        owner = meta.controller_of(obj)
        if not owner or owner["kind"] not in kinds:
            return None
        return self.get(ref_to(owner["kind"], owner["name"], meta.namespace(obj)))

    def is_missing(self, ref: Ref) -> bool:
        """Return whether the server says that an object does not exist."""
        return bool(ref.name) and self.read(("missing", ref), lambda reader: reader.is_missing(ref), False)

    def items(self, kind: str, namespace: str = "", labels: str = "", *, version: str = "") -> list[Object] | None:
        """Return the objects of a kind in a namespace, or in all; None if they are unreadable."""
        key = ("items", version + kind, namespace, labels)
        return self.read(key, lambda r: r.items(version or version_of(kind), kind, namespace, labels=labels), None)

    def all(self, kind: str, namespace: str = "", labels: str = "") -> list[Object]:
        """Like :meth:`items`, with nothing for what is unreadable."""
        return self.items(kind, namespace, labels) or []

    def widest(self, kind: str, namespace: str) -> list[Object]:
        """Return the objects of a kind in all namespaces, or in this one if the others are unreadable."""
        return self.all(kind) or self.all(kind, namespace)

    def names(self, ref: Ref, namespace: str) -> list[Object]:
        """Return the metadata of the objects of a reference's kind in a namespace, or in all."""
        key = ("names", ref.api_version, ref.kind, namespace)
        return self.read(key, lambda reader: reader.metadata(ref.api_version, ref.kind, namespace), None) or []

    def everything(self, namespace: str) -> list[Object]:
        """Return the metadata of all objects in a namespace."""
        return self.read(("everything", namespace), lambda reader: reader.everything(namespace), [])

    def kinds(self) -> dict[tuple[str, str], tuple[str, bool]]:
        """Return the plural of each kind that can be listed, and whether it is namespaced."""
        return self.read("kinds", lambda reader: reader.kinds(), {})

    def served(self) -> dict[tuple[str, str], bool]:
        """Return whether each served resource is namespaced, by its group and plural."""
        resources = self.read("served", lambda reader: reader.served(), [])
        return {(each.group, each.plural): each.namespaced for each in resources}

    def namespaces(self) -> dict[str, dict[str, str]] | None:
        """Return the labels of each namespace, or None if they are unreadable."""
        listed = self.items("Namespace")
        return None if listed is None else {meta.name(each): meta.labels(each) for each in listed}

    def events(self, obj: Object) -> list[Object]:
        """Return the events about an object, oldest first."""
        return self.read(("events", Ref.from_object(obj)), lambda reader: reader.events(obj), [])

    def failures(self, obj: Object) -> list[Object]:
        """Return the events which say that a component's code is raising for an object now."""
        return [event for event in self._warnings(obj) if is_current_failure(event, self.now)]

    def warnings(self, obj: Object) -> list[Object]:
        """Return the other Warning events about an object, oldest first."""
        return [event for event in self._warnings(obj) if not _is_failure(event)]

    def _warnings(self, obj: Object) -> list[Object]:
        """Return the Warning events about an object, oldest first."""
        return self.read(("warnings", Ref.from_object(obj)), lambda reader: reader.warnings(obj), [])

    def sockets(self, pod: Object) -> Sockets | str:
        """Return a pod's sockets, or why they are unknown."""
        return self.read(("sockets", Ref.from_object(pod)), lambda reader: reader.sockets(pod), "it was not asked")

    def counters(self, pod: Object, container: str) -> Mapping[str, float]:
        """Return the kubelet's resource counters of a container, by their names in cAdvisor; empty if unknown."""
        node = pod["spec"].get("nodeName", "")
        if self._is_hollow(pod):
            return {}
        counters = self.read(("counters", node), lambda reader: reader.counters(node), None)
        if counters is None:
            self.skip("CPU throttling and memory kills: the kubelet's counters are unreadable")
        return (counters or {}).get((meta.namespace(pod), meta.name(pod), container), {})

    def log(self, pod: Object, name: str, count: int, *, previous: bool = False) -> Sequence[Record]:
        """Return the end of a container's log; nothing once a survey has read as many logs as it may."""
        ref = Ref.from_object(pod)
        if self._is_hollow(pod):
            return ()
        state = "ready" if meta.condition_is_true(pod, "Ready") else "failing"
        if self.is_survey and len(self._logged[state] | {ref}) > _SURVEY_LOGS:
            self.skip(f"the logs of more than {_SURVEY_LOGS} {state} workloads: ask about one by name")
            return ()
        self._logged[state].add(ref)
        key = ("log", ref, name, count, previous)
        return self.read(key, lambda reader: reader.records(pod, name, count, previous=previous), ())

    def _is_hollow(self, pod: Object) -> bool:
        node = self.get(Ref("Node", pod["spec"].get("nodeName", ""))) if self.is_survey else None
        return node is not None and hollow.LABEL in meta.labels(node)

    def near_miss(self, ref: Ref, referrer: Ref | None = None) -> dict[str, Any]:
        """Return what a missing object may have been meant to be: the ``closest`` name, the ``homes`` of its
        namesakes, or the few ``others`` of its kind.
        """
        others = [meta.name(each) for each in self.names(ref, ref.namespace) if Ref.from_object(each) != referrer]
        if alike := wording.closest(ref.name, others):
            return {"closest": f"{ref.kind.lower()}/{alike}"}
        anywhere = self.names(ref, "") if ref.namespace else []
        homes = [meta.namespace(each) for each in anywhere if meta.name(each) == ref.name]
        return {"homes": homes, "others": others if len(others) <= wording.SHOWN else []}


@asynccontextmanager
async def gathering(client: Client, stopped: ComponentStates | None, scope: str | None = None) -> AsyncIterator[Facts]:
    """Yield the facts for one question, and afterwards close the clients that were opened for it."""
    reader = Reader(client, scope)
    facts = Facts(reader, current_world().time(), stopped)
    for name, each in facts.stopped.items():
        is_silent = name.startswith("kubelet-") and each.state in ("paused", "down")
        if is_silent or each.state == "partitioned":
            reader.avoid_kubelet(name.removeprefix("kubelet-"), f"{name} is {each.state}")
    async with facts.resources:
        yield facts
