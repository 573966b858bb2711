"""Reads the objects and facts that a diagnosis needs, each once, and records what it was not able to read."""

import asyncio
import functools
import re
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from typing import TYPE_CHECKING, Any

from minik8s.api import hollow
from minik8s.apimachinery import meta, resources, selectors
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.model import Ref
from minik8s.diagnosis.records import Record, parse
from minik8s.diagnosis.sockets import Sockets
from minik8s.kubeclient import discovery
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.errors import error_text

if TYPE_CHECKING:
    from minik8s.kubeclient.discovery import ApiResource


_RECORD_LENGTH = 8000
_LOG_BYTES = 4 << 20
#: Logs and sockets come from the node, which may be what is broken.
_NODE_TIMEOUT = 5.0
#: A search through all kinds skips these: they are many, or computed, and never the cause.
_NOT_SEARCHED = ("Event", "PodMetrics", "NodeMetrics", "ComponentStatus", "Endpoints")
#: Too large to list for the sake of a few.
_READ_SINGLY = ("Secret", "ConfigMap", "CustomResourceDefinition")
_UNREAD_NAMES = 8
_CONCURRENT_REQUESTS = 16
_NO_OBJECT: Object = {"metadata": {}}
_COUNTER = re.compile(r"^container_(cpu_cfs_\w*periods_total|oom_events_total)\{(.*)\} ([\d.e+]+)", re.MULTILINE)

_selector = functools.lru_cache(1024)(selectors.parse_labels)


class _Listing:
    """The objects of one kind, indexed by name and by label."""

    def __init__(self, objects: list[Object]) -> None:
        self.objects = objects
        self.by_name = {(meta.namespace(obj), meta.name(obj)): obj for obj in objects}
        self._index: dict[tuple[str, ...], list[Object]] = {}
        for each in objects:
            for label in ((), *meta.labels(each).items()):
                self._index.setdefault((meta.namespace(each), *label), []).append(each)

    def select(self, namespace: str, labels: str) -> list[Object]:
        """Return the objects of a namespace, or of all, that match a label selector."""
        if not labels:
            return self._index.get((namespace,), []) if namespace else self.objects
        selector = _selector(labels)
        candidates = self.objects
        if namespace:
            exact = [(r.key, value) for r in selector.requirements if (value := selector.exact_match(r.key))]
            candidates = min((self._index.get((namespace, *label), []) for label in ((), *exact)), key=len)
        return [each for each in candidates if selector.matches(meta.labels(each))]


class Reader:
    """A cache of API reads for one diagnosis. A read that fails returns None and is listed in :attr:`unread`.

    With ``scope``, a namespace or "" for all, the first read of a kind there lists all its objects, and answers the
    later ones. Tasks may share a reader.
    """

    def __init__(self, client: Client, scope: str | None = None) -> None:
        self.client = client
        self.scope = scope
        self._results: dict[Hashable, Any] = {}
        self._locks: dict[Hashable, asyncio.Lock] = {}
        self._slots = asyncio.Semaphore(_CONCURRENT_REQUESTS)
        self._missing: set[Ref] = set()
        self._failures: dict[str, dict[str, None]] = {}
        #: Node -> why asking its kubelet again is pointless.
        self._silent: dict[str, str] = {}

    @property
    def unread(self) -> tuple[str, ...]:
        """What could not be read, one line for each kind of failure."""
        return tuple(f"{wording.some(failed, _UNREAD_NAMES)}: {why}" for why, failed in self._failures.items())

    def record_failure(self, what: str, why: str) -> None:
        """Add something to :attr:`unread`."""
        self._failures.setdefault(why, {})[what] = None

    def avoid_kubelet(self, node: str, why: str) -> None:
        """Send no request to a node's kubelet, which is known not to answer."""
        self._silent[node] = why

    async def once[T](self, key: Hashable, read: Callable[[], Awaitable[T]]) -> T:
        """Return the result of ``read``, which is called only for the first use of ``key``."""
        if key not in self._results:
            async with self._locks.setdefault(key, asyncio.Lock()):
                if key not in self._results:
                    self._results[key] = await read()
        return self._results[key]

    async def get(self, ref: Ref) -> Object | None:
        """Return an object, or None if it is missing or unreadable."""
        return await self.once(ref, lambda: self._get(ref))

    async def is_missing(self, ref: Ref) -> bool:
        """Return whether the server says that the object does not exist. An unreadable object is not missing."""
        await self.get(ref)
        return ref in self._missing

    async def items(
        self, api_version: str, kind: str, namespace: str = "", *, labels: str = "", fields: str = ""
    ) -> list[Object] | None:
        """List the objects of a kind, each with its apiVersion and kind. Return None if they are unreadable."""
        if not fields and self.scope in ("", namespace):
            listing = await self._listing(api_version, kind, self.scope or "")
            return None if listing is None else listing.select(namespace, labels)
        key = (api_version, kind, namespace, labels, fields)
        return await self.once(key, lambda: self._list(api_version, kind, namespace, labels, fields))

    async def metadata(self, api_version: str, kind: str, namespace: str = "") -> list[Object] | None:
        """Like :meth:`items`, but read only the objects' metadata."""
        key = ("metadata", api_version, kind, namespace)
        return await self.once(key, lambda: self._list(api_version, kind, namespace, metadata_only=True))

    async def events(self, obj: Object) -> list[Object]:
        """Return the events about an object, oldest first."""
        ref = Ref.from_object(obj)
        if self.scope is not None:
            return await self._indexed_events(obj, "")
        name = ref.name.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=")
        fields = f"involvedObject.kind={ref.kind},involvedObject.name={name}"
        return events_about(obj, await self.items("v1", "Event", ref.namespace or "default", fields=fields) or [])

    async def warnings(self, obj: Object) -> list[Object]:
        """Return the Warning events about an object, oldest first. One request serves a whole namespace."""
        return await self._indexed_events(obj, "type=Warning")

    async def warned(self, namespace: str) -> dict[tuple[str, str], list[Object]]:
        """Return the Warning events of a namespace, or with a scope of "" of all, by their object's kind and name."""
        return await self._event_index("" if self.scope == "" else namespace or "default", "type=Warning")

    async def records(self, pod: Object, container: str, count: int, *, previous: bool = False) -> list[Record]:
        """Return the records in the last ``count`` lines of a container's log."""
        lines = await self._log(pod, container, count, previous, timestamps="true")
        return parse(line[:_RECORD_LENGTH] for line in lines)

    async def _log(self, pod: Object, container: str, count: int, previous: bool, **params: Any) -> list[str]:
        what = f"the log of {Ref.from_object(pod)}"
        if why := self._silent.get(pod["spec"].get("nodeName", "")):
            self.record_failure(what, why)
            return []
        path = self.client.resource("v1", "pods").path(meta.namespace(pod), meta.name(pod), "log")
        params |= {"container": container, "tailLines": count, "limitBytes": _LOG_BYTES}
        params["previous"] = "true" if previous else ""
        read = functools.partial(self.client.request, "GET", path, params=params, timeout=_NODE_TIMEOUT)
        response = await self.once((path, *params.values()), lambda: self._attempt(what, read()))
        return response.content.decode(errors="replace").splitlines()[-count:] if response else []

    async def sockets(self, pod: Object) -> Sockets | str:
        """Return a pod's sockets as its kubelet reports them, or else the reason why they are unknown."""
        return await self.once(("sockets", Ref.from_object(pod)), lambda: self._sockets(pod))

    async def counters(self, node: str) -> dict[tuple[str, ...], dict[str, float]] | None:
        """Return a kubelet's counters of CPU throttling and memory kills by namespace, pod and container, or None."""
        if node in self._silent:
            return None
        path = self.client.resource("v1", "nodes").path(None, node, "proxy")
        try:
            async with self._slots:
                response = await self.client.request("GET", f"{path}/metrics/cadvisor", timeout=_NODE_TIMEOUT)
        except ApiError, TransportError:
            return None
        counters: dict[tuple[str, ...], dict[str, float]] = {}
        for name, text, value in _COUNTER.findall(response.content.decode(errors="replace")):
            labels = dict(re.findall(r'(\w+)="([^"]*)"', text))
            key = tuple(labels.get(each, "") for each in ("namespace", "pod", "container"))
            counters.setdefault(key, {})[name] = float(value)
        return counters

    async def is_allowed(self, user: str, groups: list[str], attributes: Object) -> bool | None:
        """Return whether a user may make a request, or None if we may not ask. A SubjectAccessReview is not stored."""
        review = {"spec": {"user": user, "groups": groups, "resourceAttributes": attributes}}
        review_type = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview"}
        reviews = self.client.resource("authorization.k8s.io/v1", "subjectaccessreviews")
        answer = await self._attempt(f"the rights of {user}", reviews.create({**review_type, **review}))
        return None if answer is None else bool(answer["status"].get("allowed"))

    async def everything(self, namespace: str) -> list[Object]:
        """Return the metadata of all objects in a namespace, or in the whole cluster if ``namespace`` is empty."""
        objects: list[Object] = []
        for (api_version, kind), (_, namespaced) in (await self.kinds()).items():
            if kind not in _NOT_SEARCHED and (namespaced or not namespace):
                objects += await self.metadata(api_version, kind, namespace) or []
        return objects

    async def kinds(self) -> dict[tuple[str, str], tuple[str, bool]]:
        """Return the plural of each kind that can be listed, and whether it is namespaced, by apiVersion and kind."""
        return {(r.api_version, r.kind): (r.plural, r.namespaced) for r in await self.served() if "list" in r.verbs}

    async def served(self) -> list[ApiResource]:
        """Return the resources that the server serves, each in its preferred version."""
        resources = await self.once(
            "served", lambda: self._attempt("the list of kinds", discovery.preferred(self.client))
        )
        return resources or []

    async def _get(self, ref: Ref) -> Object | None:
        if (row := await self._resource(ref.api_version, ref.kind)) is None:
            return None
        plural, namespaced = row
        namespace = ref.namespace if namespaced else ""
        in_scope = self.scope is not None and (self.scope in ("", namespace) or not namespaced)
        if in_scope and ref.kind not in _READ_SINGLY:
            listing = await self._listing(ref.api_version, ref.kind, namespace and (self.scope or ""))
            if listing and (obj := listing.by_name.get((namespace, ref.name))):
                return obj
        read = self.client.resource(ref.api_version, plural).get(ref.name, namespace)
        return await self._attempt(str(ref), read, ref)

    async def _listing(self, api_version: str, kind: str, namespace: str) -> _Listing | None:
        async def read() -> _Listing | None:
            listed = await self._list(api_version, kind, namespace)
            return None if listed is None else _Listing(listed)

        return await self.once(("listing", api_version, kind, namespace), read)

    async def _indexed_events(self, obj: Object, fields: str) -> list[Object]:
        namespace = "" if self.scope == "" else meta.namespace(obj) or "default"
        index = await self._event_index(namespace, fields)
        return events_about(obj, index.get((obj["kind"], meta.name(obj)), []))

    async def _event_index(self, namespace: str, fields: str) -> dict[tuple[str, str], list[Object]]:
        async def read() -> dict[tuple[str, str], list[Object]]:
            index: dict[tuple[str, str], list[Object]] = {}
            for event in await self._list("v1", "Event", namespace, fields=fields) or ():
                involved = event["involvedObject"]
                index.setdefault((involved.get("kind", ""), involved.get("name", "")), []).append(event)
            return index

        return await self.once(("events", namespace, fields), read)

    async def _sockets(self, pod: Object) -> Sockets | str:
        node = pod["spec"].get("nodeName", "")
        if self.scope is not None and hollow.LABEL in meta.labels(await self.get(Ref("Node", node)) or _NO_OBJECT):
            return "hollow nodes run no processes"
        path = self.client.resource("v1", "nodes").path(None, node, "proxy")
        try:
            async with self._slots:
                if node in self._silent:
                    return self._silent[node]
                where = f"{path}/sockets/{meta.namespace(pod)}/{meta.name(pod)}"
                sockets = Sockets.from_json(await self.client.json("GET", where, timeout=_NODE_TIMEOUT))
        except ApiError as error:
            reasons = {403: "that needs the right to get nodes/proxy", 404: "the kubelet does not report sockets"}
            return reasons.get(error.code, error.message.strip())
        except TransportError:
            return self._silent.setdefault(node, f"the kubelet of {node} does not answer")
        except ValueError, KeyError, TypeError:
            return "the kubelet does not report sockets"
        if pod["spec"].get("runtimeClassName") and not sockets.listening:
            return "a runtime class may have a network stack of its own"
        return sockets

    async def _list(
        self,
        api_version: str,
        kind: str,
        namespace: str,
        labels: str = "",
        fields: str = "",
        *,
        metadata_only: bool = False,
    ) -> list[Object] | None:
        if (row := await self._resource(api_version, kind)) is None:
            return None
        plural, namespaced = row
        resource = self.client.resource(api_version, plural, metadata_only=metadata_only)
        what = f"{plural} in all namespaces" if namespaced and not namespace else plural
        listed = await self._attempt(what, resource.list(namespace, label_selector=labels, field_selector=fields))
        if listed is None:
            return None
        return [{**item, "apiVersion": api_version, "kind": kind} for item in listed["items"]]

    async def _resource(self, api_version: str, kind: str) -> tuple[str, bool] | None:
        """Return a kind's plural and whether it is namespaced, or None if the server does not serve it."""
        if built_in := resources.by_kind(api_version, kind):
            return built_in.plural, built_in.namespaced
        group = api_version.rpartition("/")[0]
        return next(((r.plural, r.namespaced) for r in await self.served() if (r.kind, r.group) == (kind, group)), None)

    async def _attempt[T](self, what: str, read: Coroutine[Any, Any, T], ref: Ref | None = None) -> T | None:
        """Await a read. On failure, record ``what`` as unread, or ``ref`` as missing after a 404, and return None."""
        try:
            async with self._slots:
                return await read
        except ApiError as error:
            if error.not_found and ref is not None:
                self._missing.add(ref)
                return None
            why = "forbidden" if error.code == 403 else error.message
        except TransportError as error:
            why = error_text(error)
        finally:
            read.close()  # if this was cancelled while it waited for a slot, the read never started
        self.record_failure(what, why)
        return None


def event_time(event: Object) -> str:
    """Return when an event last happened, in whole seconds of RFC 3339, so that times compare as text."""
    when = (event.get("series") or {}).get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime")
    return f"{when[:19]}Z" if when else ""


def events_about(obj: Object, events: list[Object]) -> list[Object]:
    """Return those of the events that are about this object and not an earlier one of its name, oldest first."""
    uids = (meta.uid(obj), meta.name(obj))  # a kubelet puts its node's name in the uid field
    return sorted((event for event in events if event["involvedObject"].get("uid") in uids), key=event_time)


def last_event(events: list[Object], *reasons: str) -> Object | None:
    """Return the last event with one of the reasons, or the last Warning if no reason is given."""
    wanted = [e for e in events if (e.get("reason") in reasons if reasons else e.get("type") == "Warning")]
    return wanted[-1] if wanted else None
