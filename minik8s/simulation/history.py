"""Follows every change in the store, as an etcd client that no fault reaches, and keeps the current objects."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import NamedTuple

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.etcd_raft.client import EtcdClient
from minik8s.etcd_raft.client.results import PUT, Event
from minik8s.simulation.errors import Guarantee, Violation

#: The key range of the whole store.
FIRST_KEY = b"\0"
END = b"\0"


class Change(NamedTuple):
    """One write. ``old`` is None for a creation and ``new`` for a deletion; ``obj`` is the last that is known."""

    revision: int
    kind: str
    old: Object | None
    new: Object | None
    obj: Object

    @property
    def type(self) -> str:
        """The type of its watch event."""
        if self.new is None:
            return "DELETED"
        return "ADDED" if self.old is None else "MODIFIED"


class History:
    """The store's content at ``revision``. Each of ``listeners`` is called with every change of an API object, after
    it has been applied here.
    """

    def __init__(self, store: EtcdClient) -> None:
        self.store = store
        self.revision = 1
        self.listeners: list[Callable[[Change], None]] = []
        #: Store key -> the revision and value of its last write.
        self.values: dict[bytes, tuple[int, bytes]] = {}
        #: Kind -> ``namespace/name`` -> object. Custom kinds are qualified by their group.
        self.objects: defaultdict[str, dict[str, Object]] = defaultdict(dict)
        self._by_key: dict[bytes, tuple[str, Object]] = {}

    def list(self, kind: str, namespace: str | None = None) -> list[Object]:
        """Return the objects of a kind, in one namespace or in all."""
        objects = self.objects[kind].values()
        return [obj for obj in objects if namespace is None or meta.namespace(obj) == namespace]

    def everything(self) -> Iterable[Object]:
        """Return the objects of all kinds."""
        return [obj for _, obj in self._by_key.values()]

    async def run(self) -> None:
        """Follow the store until cancelled. Raises Violation if its watch skips a revision."""
        async with self.store.watch(FIRST_KEY, END, start_revision=self.revision + 1) as watcher:
            async for batch in watcher:
                for event in batch.events:
                    self._apply(event)

    def _apply(self, event: Event) -> None:
        """Apply one store event, and notify the listeners if it is about an API object."""
        key = event.kv.key
        revision = event.kv.mod_revision
        if revision not in (self.revision, self.revision + 1):
            raise Violation(Guarantee.WATCH, f"the store's watch went from revision {self.revision} to {revision}")
        self.revision = revision
        kind, old = self._by_key.pop(key, ("", None))
        new = None
        if event.type == PUT:
            value = event.kv.value
            self.values[key] = revision, value
            if value.startswith(b'{"kind"') and b"/masterleases/" not in key:
                new = orjson.loads(value)
                kind = _qualified(new)
                self._by_key[key] = kind, new
                self.objects[kind][meta.key(new)] = new
        else:
            self.values.pop(key, None)
            if old is not None:
                del self.objects[kind][meta.key(old)]
        if (obj := new or old) is not None:
            change = Change(revision, kind, old, new, obj)
            for listener in self.listeners:
                listener(change)


def _qualified(obj: Object) -> str:
    """Return an object's kind, with its group if it is a custom one."""
    group = obj["apiVersion"].rpartition("/")[0]
    kind = str(obj["kind"])
    return f"{kind}.{group}" if "." in group and not group.endswith(".k8s.io") else kind


def describe(obj: Object) -> str:
    """Return an object's kind and name, such as ``Pod default/web-0``."""
    return f"{obj['kind']} {meta.key(obj)}"
