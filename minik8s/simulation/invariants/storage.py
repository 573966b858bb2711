"""Checks that no acknowledged write is lost, and that no watch event is lost or doubled."""

import asyncio
from bisect import bisect_right
from collections import defaultdict
from typing import NamedTuple, override

import orjson

from minik8s.apimachinery import meta
from minik8s.etcd_raft.client import Compacted, EtcdError
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.simulation.errors import Guarantee, Violation
from minik8s.simulation.history import END, FIRST_KEY, Change, History, describe
from minik8s.simulation.traffic import Request

_RETRY_SECONDS = 1.0
_WATCH_SECONDS = 300


class Durability:
    """Checks each write that an API server acknowledges against the history, and the history against the store."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._written: defaultdict[int, list[str]] = defaultdict(list)  # revision -> uids
        self._awaited: defaultdict[int, list[tuple[str, str]]] = defaultdict(list)  # revision -> uids and names
        self._complete = 0  # all changes up to this revision are in `_written`
        history.listeners.append(self._changed)

    def acknowledged(self, request: Request, body: bytes) -> None:
        """Note the object in a write's response. Raises Violation if the history has another write in its place."""
        if not body.startswith(b'{"kind"') or "dryRun" in request.target:
            return
        try:
            obj = orjson.loads(body)
        except orjson.JSONDecodeError:  # a large response, sent in pieces
            return
        metadata = obj.get("metadata") or {}
        if metadata.get("uid") and metadata.get("resourceVersion"):
            revision = int(metadata["resourceVersion"])
            self._awaited[revision].append((metadata["uid"], describe(obj)))
            if revision <= self._complete:
                self._compare(revision)

    def _changed(self, change: Change) -> None:
        self._written[change.revision].append(meta.uid(change.obj))
        self._compare_up_to(change.revision - 1)

    def _compare_up_to(self, revision: int) -> None:
        for passed in range(self._complete + 1, revision + 1):
            self._compare(passed)
        self._complete = max(self._complete, revision)

    def _compare(self, revision: int) -> None:
        for uid, name in self._awaited.pop(revision, ()):
            if uid not in self._written.get(revision, ()):
                detail = f"{name} was acknowledged at revision {revision}, which holds no write of it"
                raise Violation(Guarantee.DURABILITY, detail)

    async def verify(self) -> None:
        """Raise Violation unless the store still holds all that was seen or acknowledged. Waits while it is down."""
        history = self._history
        while True:
            revision = history.revision
            expected = dict(history.values)
            promised = max(revision, *self._awaited, 0)
            try:
                current = (await history.store.get(FIRST_KEY, count_only=True)).revision
                if current < promised:
                    raise Violation(Guarantee.DURABILITY, f"the store is back at revision {current} from {promised}")
                snapshot = await history.store.get(FIRST_KEY, range_end=END, revision=revision)
                break
            except Compacted, EtcdError:
                await asyncio.sleep(_RETRY_SECONDS)
        stored = {kv.key: (kv.mod_revision, kv.value) for kv in snapshot.kvs}
        if stored != expected:
            key = min(key for key in stored | expected if stored.get(key) != expected.get(key))
            was = _describe_version(expected.get(key))
            now = _describe_version(stored.get(key))
            raise Violation(Guarantee.DURABILITY, f"at revision {revision}, {key.decode()} was {was} and now is {now}")
        self._compare_up_to(revision)


def _describe_version(entry: tuple[int, bytes] | None) -> str:
    return "absent" if entry is None else f"from revision {entry[0]}"


class _Event(NamedTuple):
    """A watch event. ``name`` is the object's ``namespace/name``, and empty for a bookmark."""

    revision: int
    type: str
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.revision} {self.type} {self.name}"


class WatchProbe:
    """Watches one kind through an API server as an informer does, and compares each event with the history."""

    def __init__(self, history: History, client: Client, kind: str, plural: str) -> None:
        self._history = history
        self._kind = kind
        self._api = client.resource("v1", plural)
        self._server = client.config.server
        self._expected: list[_Event] = []
        #: Events that the history has not reached yet: the watch's revision before each, and the event.
        self._received: list[tuple[int, _Event]] = []
        self._revision = 0
        history.listeners.append(self._changed)

    def _changed(self, change: Change) -> None:
        if change.kind == self._kind:
            self._expected.append(_Event(change.revision, change.type, meta.key(change.obj)))
        self._compare()

    def _next_after(self, revision: int) -> _Event | None:
        index = bisect_right(self._expected, revision, key=lambda event: event.revision)
        return self._expected[index] if index < len(self._expected) else None

    def _compare(self) -> None:
        """Check the received events that the history has caught up with. Raises Violation."""
        while self._received:
            before, event = self._received[0]
            if event.revision > self._history.revision:
                return
            del self._received[0]
            expected = self._next_after(before)
            if event.type == "BOOKMARK" and (expected is None or expected.revision > event.revision):
                continue
            if event != expected:
                detail = f"after revision {before}, a watch of {self._api.plural} at {self._server} got {event}"
                raise Violation(Guarantee.WATCH, f"{detail}, where the store has {expected or 'nothing'}")

    def missing(self) -> str | None:
        """Describe the first change that the watch has not delivered yet, if any."""
        event = self._next_after(self._revision)
        if event is None:
            return None
        return f"a watch at {self._server} never got {event.type} {self._kind} {event.name} (revision {event.revision})"

    async def run(self) -> None:
        """Watch until cancelled. Raises Violation for an event that is not the store's next one."""
        listed = False
        while True:
            try:
                if not listed:
                    self._revision = int((await self._api.list(limit=1))["metadata"]["resourceVersion"])
                    listed = True
                await self._watch()
            except (ApiError, TransportError) as error:
                listed = listed and not (isinstance(error, ApiError) and error.expired)
                await asyncio.sleep(_RETRY_SECONDS)

    async def _watch(self) -> None:
        async for event in self._api.watch(resource_version=str(self._revision), timeout_seconds=_WATCH_SECONDS):
            revision = int(event.object["metadata"]["resourceVersion"])
            name = "" if event.type == "BOOKMARK" else meta.key(event.object)
            self._received.append((self._revision, _Event(revision, event.type, name)))
            self._revision = revision
            self._compare()
