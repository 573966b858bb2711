"""Informers: a Reflector lists and watches a resource into a cache, a Lister reads it, and handlers get the changes.

Upstream: ``client-go/tools/cache``.

Handlers run synchronously on the event loop, in order, after the cache has changed; they should only enqueue keys.
Cached objects are shared: copy one (``copy.deepcopy``) before changing it. An annotation such as
``Informer[v1.Pod]`` tells mypy their kind.

A lost watch resumes from the last resourceVersion. If that has expired (410), the reflector lists again and the
difference becomes add, update and delete calls, so a handler never misses a final state. But an object that came and
went between the watch and the list causes no call: whoever waits for one that it created uses ``Informer.expect``.

An exception costs one callback one event, and is logged and counted (:mod:`~minik8s.componentbase.handlererrors`).
If a transform raises, the object is cached untrimmed. If an index function raises, that index lacks the object.
If a handler raises, its next call for the object starts from the last version that it accepted. A component
also records each as an event (:mod:`.failureevents`).
"""

import abc
import asyncio
import builtins
import functools
import logging
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Generic, override

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ObjectT, ReadOnlyObject
from minik8s.componentbase import handlererrors
from minik8s.kubeclient import failureevents
from minik8s.kubeclient.rest import ApiError, Client, ResourceClient
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.backoff import Backoff
from minik8s.util.retrylog import RetryLog
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

type AddHandler[T = Object] = Callable[[T], None]
type UpdateHandler[T = Object] = Callable[[T, T], None]
type DeleteHandler[T = Object] = Callable[[T], None]
type IndexFunction[T = Object] = Callable[[T], Iterable[str]]
#: Trims an object of any kind, and returns it.
type Transform = Callable[[Any], Any]

#: 0.1 s doubling to 5 s, each give or take 20%.
_RETRY = Backoff(0.08, 4.0, jitter=0.5)
#: The objects in one page of a list, as in client-go.
_PAGE_SIZE = 500
#: The objects that are handled before other tasks get a turn.
_SLICE_SIZE = 200


class Reflector(abc.ABC, Generic[ObjectT]):
    """Lists and watches one resource, and feeds the results to the store that a subclass provides.

    ``transform`` trims each object before it is stored. ``failed_at`` is the event loop's time of the last failed list
    or watch.
    """

    def __init__(
        self,
        resource: ResourceClient[ObjectT],
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
        transform: Transform | None = None,
    ) -> None:
        self.resource = resource
        self.namespace = namespace
        self._transform = transform
        self._selectors: dict[str, Any] = {"label_selector": label_selector, "field_selector": field_selector}
        self._synced = asyncio.Event()
        self.resource_version = ""
        self.failed_at = float("-inf")

    @abc.abstractmethod
    def _replace(self, objects: dict[str, ObjectT]) -> None:
        """Make the store hold exactly the objects of a new list, given by key."""

    @abc.abstractmethod
    def _apply(self, type_: str, obj: ObjectT) -> None:
        """Apply an ADDED, MODIFIED or DELETED event to the store."""

    def _unchanged(self, obj: ObjectT) -> ObjectT | None:
        """Return the stored object if it is the listed ``obj`` at the same version, so that a relist holds no copy."""
        return None

    async def _replace_in_slices(self, objects: dict[str, ObjectT]) -> None:
        """Do what ``_replace`` does. A store that may be large lets other tasks run meanwhile."""
        self._replace(objects)

    def _failed(self, obj: ReadOnlyObject, operation: str, error: Exception) -> None:
        handlererrors.report(self.resource.plural, meta.key(obj), operation, error)

    def _transformed(self, obj: ObjectT) -> ObjectT:
        if self._transform is None:
            return obj
        try:
            return self._transform(obj)
        except Exception as error:
            self._failed(obj, "transform", error)
            return obj

    @property
    def has_synced(self) -> bool:
        """Whether the store has received a first complete list."""
        return self._synced.is_set()

    async def wait_synced(self) -> None:
        """Wait until the store has received a first complete list."""
        await self._synced.wait()

    async def run(self) -> None:
        """List and watch until cancelled. API and transport errors are logged and retried with back-off."""
        delays = _RETRY.delays()
        retries = RetryLog(log, self.resource.client.config.server)  # does not log every repeat of a failure
        while True:
            try:
                if not self.resource_version:
                    await self._relist()
                await self._watch()
                delays = _RETRY.delays()
                continue
            except ApiError as error:
                if error.expired:
                    log.info(
                        "%s: resourceVersion %s is too old, listing again",
                        self.resource.plural,
                        self.resource_version,
                    )
                    self.resource_version = ""
                    continue
                retries.failed(f"cannot watch {self.resource.plural}", error, logging.WARNING)
            except TransportError as error:
                retries.failed(f"cannot watch {self.resource.plural}", error)
            self.failed_at = asyncio.get_running_loop().time()
            await asyncio.sleep(next(delays))

    async def _relist(self) -> None:
        # Not resourceVersion=0: a server ignores the limit with that, and decoding one large response blocks the loop.
        # orjson shares the keys of all objects, which keeps the cache small. It also decodes the watch.
        objects: dict[str, ObjectT] = {}
        continue_token = ""
        while True:
            page: v1.List[Any] = await self.resource.list(
                self.namespace, limit=_PAGE_SIZE, continue_=continue_token, parse=orjson.loads, **self._selectors
            )
            kind = page["kind"].removesuffix("List")
            for item in page["items"]:
                # Items of a list carry neither kind nor apiVersion; handlers and owner references want both.
                item.setdefault("apiVersion", page["apiVersion"])
                item.setdefault("kind", kind)
                item = self._unchanged(item) or self._transformed(item)
                objects[meta.key(item)] = item
            continue_token = page["metadata"].get("continue", "")
            if not continue_token:
                break
        await self._replace_in_slices(objects)
        self.resource_version = page["metadata"]["resourceVersion"]
        self._synced.set()

    async def _watch(self) -> None:
        # The server ends the stream after a random time, so that the load of many watches spreads over its replicas.
        timeout = current_world().random.randint(300, 600)
        async for event in self.resource.watch(
            self.namespace,
            resource_version=self.resource_version,
            timeout_seconds=timeout,
            parse=orjson.loads,
            **self._selectors,
        ):
            version = event.object["metadata"]["resourceVersion"]
            if event.type != "BOOKMARK":
                self._apply(event.type, self._transformed(event.object))
            self.resource_version = version


class Lister(Generic[ObjectT]):
    """Reads from an informer's cache: by key, by namespace or by index.

    Upstream: ``cache.Indexer`` and the generated listers.
    """

    def __init__(self) -> None:
        self._objects: dict[str, ObjectT] = {}
        self._indexes: dict[str, tuple[IndexFunction[ObjectT], dict[str, dict[str, None]]]] = {}

    def add_index(self, name: str, function: IndexFunction[ObjectT]) -> None:
        """Add an index: ``by_index(name, value)`` then returns the objects for which ``function`` yields ``value``."""
        entries: dict[str, dict[str, None]] = {}
        self._indexes[name] = (function, entries)
        for key, obj in self._objects.items():
            for value in self._values_in_index(function, obj):
                entries.setdefault(value, {})[key] = None

    def get(self, key: str) -> ObjectT | None:
        """Return the object with this key, or None."""
        return self._objects.get(key)

    def count(self, name: str = "", value: str = "") -> int:
        """Return the number of objects: all, or those that ``by_index(name, value)`` returns."""
        return len(self._indexes[name][1].get(value, ()) if name else self._objects)

    def list(self, namespace: str | None = None) -> builtins.list[ObjectT]:
        """Return all objects, or those of one namespace."""
        if namespace is None:
            return list(self._objects.values())
        return [o for o in self._objects.values() if o["metadata"].get("namespace") == namespace]

    def keys(self) -> Iterator[str]:
        """Iterate over the keys of all objects."""
        return iter(self._objects)

    def by_index(self, name: str, value: str) -> builtins.list[ObjectT]:
        """Return the objects that have ``value`` in the index ``name``."""
        return [self._objects[key] for key in self._indexes[name][1].get(value, ())]

    def index_values(self, name: str) -> set[str]:
        """Return all values of an index that have at least one object."""
        return set(self._indexes[name][1])

    def _failed(self, obj: ReadOnlyObject, operation: str, error: Exception) -> None:
        handlererrors.report(obj.get("kind", ""), meta.key(obj), operation, error)

    def _values_in_index(self, function: IndexFunction[ObjectT], obj: ObjectT) -> dict[str, None]:
        try:
            return dict.fromkeys(function(obj))  # a generator raises only now, and so does an unhashable value
        except Exception as error:
            self._failed(obj, "index function", error)
            return {}

    def _store(self, key: str, obj: ObjectT | None, old: ObjectT | None) -> None:
        """Replace ``old`` by ``obj`` in the cache and its indexes. Either may be None."""
        if obj is None:
            del self._objects[key]
        else:
            self._objects[key] = obj
        for function, entries in self._indexes.values():
            try:
                old_values = dict.fromkeys(function(old)) if old else {}
            except Exception:  # reported when ``old`` was stored
                old_values = {value: None for value, keys in entries.items() if key in keys}
            new_values = self._values_in_index(function, obj) if obj else {}
            if old_values == new_values:
                continue
            for value in old_values:
                keys = entries.get(value)
                if keys is not None:
                    keys.pop(key, None)
                    if not keys:
                        del entries[value]
            for value in new_values:
                entries.setdefault(value, {})[key] = None


@dataclass(slots=True, eq=False)
class _Listener(Generic[ObjectT]):
    """The handlers of one call of ``Informer.on``. Upstream: ``processorListener``."""

    add: AddHandler[ObjectT] | None
    update: UpdateHandler[ObjectT] | None
    delete: DeleteHandler[ObjectT] | None
    #: For each key whose latest event raised: the last version that the handlers accepted, if any.
    accepted: dict[str, ObjectT | None] = field(default_factory=dict)


class Informer(Reflector[ObjectT], Lister[ObjectT]):
    """A reflector that keeps a cache and calls event handlers on every change. Upstream: ``SharedIndexInformer``."""

    def __init__(
        self,
        resource: ResourceClient[ObjectT],
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
        transform: Transform | None = None,
    ) -> None:
        Reflector.__init__(
            self,
            resource,
            namespace=namespace,
            label_selector=label_selector,
            field_selector=field_selector,
            transform=transform,
        )
        Lister.__init__(self)
        self._listeners: list[_Listener[ObjectT]] = []
        #: The resourceVersion of each object for which the transform or an index function has raised.
        self._failed_versions: dict[str, str] = {}
        self._listed_version = ""
        self._expected: dict[str, tuple[ObjectT, DeleteHandler[ObjectT]]] = {}  # by uid

    @override
    async def run(self) -> None:
        """List and watch until cancelled. API and transport errors are logged and retried with back-off."""
        try:
            await super().run()
        finally:
            for key in self._failed_versions:
                failureevents.resolved(self, key)
            for listener in self._listeners:
                for key in listener.accepted:
                    failureevents.resolved(listener, key)

    @override
    def _failed(self, obj: ReadOnlyObject, operation: str, error: Exception) -> None:
        super()._failed(obj, operation, error)
        key = meta.key(obj)
        self._failed_versions[key] = obj["metadata"]["resourceVersion"]
        failureevents.failed(self, key, obj, f"an informer's {operation}", error)

    def has_passed(self, written: ReadOnlyObject) -> bool:
        """Return whether the cache is at least as new as the write that returned this object."""
        return int(self.resource_version or 0) >= int(written["metadata"]["resourceVersion"])

    def expect(self, created: ObjectT, missed: DeleteHandler[ObjectT]) -> None:
        """Call ``missed(created)`` if no handler will ever see a new object, because it was gone before a relist."""
        uid = created["metadata"]["uid"]
        cached = self._objects.get(meta.key(created))
        if cached is not None and cached["metadata"]["uid"] == uid:
            return
        if int(created["metadata"]["resourceVersion"]) <= int(self._listed_version or 0):
            self._call_delete(missed, created)
        elif not self.has_passed(created):  # otherwise the watch has shown it come and go
            self._expected[uid] = (created, missed)

    @override
    async def _relist(self) -> None:
        await super()._relist()
        self._listed_version = self.resource_version
        for uid in list(self._expected):
            self.expect(*self._expected.pop(uid))

    def on(
        self,
        add: AddHandler[ObjectT] | None = None,
        update: UpdateHandler[ObjectT] | None = None,
        delete: DeleteHandler[ObjectT] | None = None,
    ) -> None:
        """Register event handlers, called as ``add(obj)``, ``update(old, new)`` and ``delete(last known obj)``.

        Objects already in the cache are passed to ``add`` immediately.
        """
        listener = _Listener(add, update, delete)
        self._listeners.append(listener)
        if add:
            for key, obj in list(self._objects.items()):
                self._notify(listener, key, None, obj)

    async def on_in_slices(
        self, add: AddHandler[ObjectT], update: UpdateHandler[ObjectT], delete: DeleteHandler[ObjectT]
    ) -> None:
        """Like ``on``, but let other tasks run while a large cache is passed to ``add``.

        The handlers must accept an update or deletion of an object that they have not seen, and an object added twice.
        """
        listener = _Listener(add, update, delete)
        self._listeners.append(listener)
        for number, key in enumerate(list(self._objects), 1):
            if (obj := self._objects.get(key)) is not None:
                self._notify(listener, key, None, obj)
            if not number % _SLICE_SIZE:
                await asyncio.sleep(0)

    def on_any(self, handler: Callable[[ObjectT], None]) -> None:
        """Register one handler for adds, updates and deletes. It gets the latest known object."""
        self.on(handler, lambda old, new: handler(new), handler)

    @override
    def _unchanged(self, obj: ObjectT) -> ObjectT | None:
        old = self._objects.get(meta.key(obj))
        return old if old and old["metadata"]["resourceVersion"] == obj["metadata"]["resourceVersion"] else None

    def _differences(self, objects: dict[str, ObjectT]) -> Iterator[tuple[str, ObjectT]]:
        for key in [k for k in self._objects if k not in objects]:
            yield "DELETED", self._objects[key]
        for obj in objects.values():
            yield "MODIFIED", obj

    @override
    def _replace(self, objects: dict[str, ObjectT]) -> None:
        for type_, obj in self._differences(objects):
            self._apply(type_, obj)

    @override
    async def _replace_in_slices(self, objects: dict[str, ObjectT]) -> None:
        for number, (type_, obj) in enumerate(self._differences(objects), 1):
            self._apply(type_, obj)
            if not number % _SLICE_SIZE:
                await asyncio.sleep(0)

    @override
    def _apply(self, type_: str, obj: ObjectT) -> None:
        key = meta.key(obj)
        old = self._objects.get(key)
        if type_ == "DELETED":
            if old is None:
                return
            self._store(key, None, old)
        else:
            if old is not None and old["metadata"]["resourceVersion"] == obj["metadata"]["resourceVersion"]:
                return
            self._store(key, obj, old)
            if self._expected:
                self._expected.pop(obj["metadata"]["uid"], None)
        failed_version = self._failed_versions.get(key)
        if failed_version and (type_ == "DELETED" or failed_version != obj["metadata"]["resourceVersion"]):
            del self._failed_versions[key]
            failureevents.resolved(self, key)
        for listener in self._listeners:
            if type_ == "DELETED":
                self._notify_deleted(listener, key, old, obj)
            elif old is not None and old["metadata"]["uid"] != obj["metadata"]["uid"]:
                # Deleted and recreated while the watch was down.
                self._notify_deleted(listener, key, old, old)
                self._notify(listener, key, None, obj)
            else:
                self._notify(listener, key, old, obj)

    def _notify(self, listener: _Listener[ObjectT], key: str, old: ObjectT | None, obj: ObjectT) -> None:
        """Call a listener's ``add`` or ``update``."""
        has_failed = key in listener.accepted
        if has_failed:
            old = listener.accepted.pop(key)  # the version that raised would also spoil the update that mends it
        try:
            if old is None:
                if listener.add:
                    listener.add(obj)
            elif listener.update:
                listener.update(old, obj)
        except Exception as error:
            listener.accepted[key] = old
            operation = "add handler" if old is None else "update handler"
            handlererrors.report(self.resource.plural, key, operation, error)
            retry = functools.partial(self._notify, listener, key, old, obj)
            failureevents.failed(listener, key, obj, f"an {operation}", error, retry)
        else:
            if has_failed:
                failureevents.resolved(listener, key)

    def _notify_deleted(self, listener: _Listener[ObjectT], key: str, old: ObjectT | None, final: ObjectT) -> None:
        """Call a listener's ``delete``: with the last version that it accepted, if it raises for the final one."""
        if key in listener.accepted:
            failureevents.resolved(listener, key)
        accepted = listener.accepted.pop(key, old)
        if listener.delete is None or self._call_delete(listener.delete, final):
            return
        if accepted is not None and accepted is not final:
            self._call_delete(listener.delete, accepted)

    def _call_delete(self, handler: DeleteHandler[ObjectT], obj: ObjectT) -> bool:
        """Call a handler, and return whether it succeeded."""
        try:
            handler(obj)
        except Exception as error:
            handlererrors.report(self.resource.plural, meta.key(obj), "delete handler", error)
            return False
        return True


def without_managed_fields(obj: Object) -> Object:
    """Drop ``managedFields``, which are often half of an object's size. For use as an informer's transform."""
    obj["metadata"].pop("managedFields", None)
    return obj


class InformerFactory:
    """Shares one informer per resource among a process's controllers. Upstream: ``SharedInformerFactory``."""

    def __init__(self, client: Client, *, transform: Transform | None = None) -> None:
        self.client = client
        self._transform = transform
        self._informers: dict[tuple[Any, ...], Informer[Any]] = {}

    def informer(
        self,
        api_version: str,
        plural: str,
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
    ) -> Informer[ObjectT]:
        """Return the shared informer for a resource and these filters, creating it if necessary."""
        key = (api_version, plural, namespace, label_selector, field_selector)
        if key not in self._informers:
            self._informers[key] = Informer(
                self.client.resource(api_version, plural),
                namespace=namespace,
                label_selector=label_selector,
                field_selector=field_selector,
                transform=self._transform,
            )
        return self._informers[key]

    def existing(self, api_version: str, plural: str) -> Informer[ObjectT] | None:
        """Return the unfiltered informer of a resource, if one was already requested."""
        return self._informers.get((api_version, plural, None, "", ""))

    def unsynced(self) -> str | None:
        """Return a message for ``/readyz`` that names the informers that have not synced yet; None if all have."""
        waiting = [i.resource.plural for i in self._informers.values() if not i.has_synced]
        return f"waiting for {', '.join(waiting)}" if waiting else None

    async def wait_synced(self) -> None:
        """Wait until all informers requested so far have synced."""
        await asyncio.gather(*(informer.wait_synced() for informer in self._informers.values()))

    async def run(self) -> None:
        """Run all informers requested so far, until cancelled."""
        async with asyncio.TaskGroup() as group:
            for informer in self._informers.values():
                group.create_task(informer.run(), name=f"informer {informer.resource.plural}")
