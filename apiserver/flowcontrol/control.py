"""Seats for the server's requests, as the FlowSchemas and PriorityLevelConfigurations of now say.

This server computes on one core, so more seats make nobody faster, and all others wait longer. Therefore a level's seats are its own
(upstream lends idle ones to others), and a long list takes as many as it costs (upstream: ten at most).
"""

import asyncio
from functools import partial
from math import ceil
from typing import Any

from minik8s.apimachinery.errors import too_many_requests
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.cacher import Cacher, Change
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.flowcontrol import defaults
from minik8s.apiserver.flowcontrol.metrics import FlowControlCollector
from minik8s.apiserver.flowcontrol.queues import Flow, FullError, Level, Limits, Place
from minik8s.apiserver.flowcontrol.schemas import FlowSchema, in_order
from minik8s.apiserver.request import Receive, Request
from minik8s.componentbase.world import here

#: Objects that a list reads for one seat (upstream's).
_OBJECTS_A_SEAT = 100
#: Who asks for what is remembered, so that most requests are told apart by one look into a dict.
_REMEMBERED = 4096
_BODILESS = ("GET", "HEAD")
_LONGEST_WAIT = 60.0
#: How long a request keeps its seats while its body comes.
_BODY_SECONDS = 1.0


class FlowControl:
    """``seats`` of all levels together, 0 for no limit; nobody waits longer than a quarter of ``timeout`` seconds."""

    def __init__(self, cacher: Cacher, seats: int, timeout: float) -> None:
        self.levels: dict[str, Level] = {}
        self.collector = FlowControlCollector(self.levels)
        self._cacher = cacher
        self._seats = seats
        self._patience = min(timeout / 4, _LONGEST_WAIT)
        self._schemas: list[FlowSchema] = []
        self._known: dict[Any, tuple[Level, Flow, Any]] = {}
        self._uids: dict[str, str] = {}
        self._changed = True
        self._objects = {plural: _cache(cacher, plural) for plural in ("flowschemas", "prioritylevelconfigurations")}
        for cache in self._objects.values():
            cache.listeners.append(self._listen)

    async def enter(self, request: Request) -> None:
        """Once there is a seat, until ``request.leave()``; raises 429 when there is none in time, or no room to wait."""
        request.leave()  # a request with a slow body enters twice
        level, flow, request.flow = self._of(request)
        try:
            place = level.enter(flow, 1 if request.info.name else self._width(request), here().monotonic())
        except FullError:
            raise too_many_requests("Too many requests, please try again later.") from None
        request.leave = partial(_leave, level, place)
        if place.began is None:
            await self._wait(request, level, place)
        if request.method not in _BODILESS and getattr(getattr(request.receive, "__self__", None), "more_body", True):
            request.receive = self._patiently(request)

    def _patiently(self, request: Request) -> Receive:
        """Receives the request's body. Who sends it slowly takes nobody's place meanwhile, and has to ask for one again."""
        receive, leaving, whole = request.receive, None, False

        async def piece() -> Any:
            # It must not name itself: a circle would keep the request, with a body of megabytes, until somebody looks for garbage.
            nonlocal leaving, whole
            if whole:  # who asks on waits for the end of the connection
                return await receive()
            loop = asyncio.get_running_loop()
            leaving = leaving or loop.call_later(_BODY_SECONDS, request.leave)
            message = await receive()
            if not message.get("more_body"):
                request.receive, whole = receive, True
                leaving.cancel()
                if leaving.when() <= loop.time():
                    await self.enter(request)
            return message

        return piece

    async def _wait(self, request: Request, level: Level, place: Place) -> None:
        place.wake = wake = asyncio.get_running_loop().create_future()
        connection = request.scope.get("connection")
        if connection is not None:
            connection.on_lost(lambda: _wake(place))
        why = "cancelled"
        try:
            async with asyncio.timeout(self._patience):
                await wake
        except TimeoutError:
            why = "time-out"
        if place.began is None:
            level.count(place.flow, why)
            request.leave()
            raise too_many_requests("Too many requests, please try again later.")

    def _of(self, request: Request) -> tuple[Level, Flow, Any]:
        """The level and the flow of a request, and the headers that tell of them."""
        if self._changed:
            self._configure()
        user, info = request.user, request.info
        key = (user.name, user.groups, info.verb, info.group, info.plural, info.subresource, info.namespace)
        found = self._known.get(key) if info.plural else None
        if found is None:
            schema = next((s for s in self._schemas if s.matches(user, info)), self._schemas[-1])
            level = self.levels[schema.level]
            found = (level, (schema.name, schema.distinguisher(user, info)), self._headers(schema))
            if info.plural:
                if len(self._known) >= _REMEMBERED:
                    self._known.clear()
                self._known[key] = found
        return found

    def _width(self, request: Request) -> int:
        """Seats: a list, and a watch that begins with one, takes more of them the more objects there are."""
        info = request.info
        if info.resource is None or not self._lists(request):
            return 1
        if request.query.get("fieldSelector", "").startswith("metadata.name="):
            return 1
        return ceil(len(self._cacher.caches.get(info.resource.storage_prefix, ())) / _OBJECTS_A_SEAT) or 1

    @staticmethod
    def _lists(request: Request) -> bool:
        if request.info.verb != "watch":
            return request.info.verb == "list"
        return request.query.get("resourceVersion", "") in ("", "0") or request.flag("sendInitialEvents")

    # --- configuration

    def _listen(self, change: Change | None) -> None:
        self._changed = True

    def _configure(self) -> None:
        """Reads the objects, with those of the defaults that are not there (yet). Levels that go are used until they are empty."""
        self._changed = False
        self._known.clear()
        levels = self._read("prioritylevelconfigurations", defaults.levels())
        total = sum(map(_shares, levels.values()))
        for name, obj in levels.items():
            limits = self._limits(obj, total)
            level = self.levels.get(name)
            if level is None:
                self.levels[name] = Level(name, limits)
            elif level.limits != limits:
                level.configure(limits)
        for name in self.levels.keys() - levels.keys():
            del self.levels[name]
        self._uids = {name: obj["metadata"].get("uid", "") for name, obj in levels.items()}
        self._schemas = in_order(self._read("flowschemas", defaults.schemas()).values(), levels)

    def _read(self, plural: str, standard: list[Object]) -> dict[str, Object]:
        """By name, with the standard ones that are not there: they will be. Mandatory ones are what they have to be."""
        cache = self._objects[plural]
        found = {entry.key: cache.codec.decode_body(entry.body) for entry in cache.entries()}
        for obj in standard:
            name = obj["metadata"]["name"]
            if name in defaults.MANDATORY:
                found[name] = {**found.get(name, obj), "spec": obj["spec"]}
            found.setdefault(name, obj)
        return found

    def _limits(self, level: Object, shares: int) -> Limits:
        limited = level["spec"].get("limited")
        if limited is None or not self._seats:
            return Limits(None)
        seats = max(1, ceil(self._seats * _shares(level) / max(shares, 1)))
        queuing = limited["limitResponse"].get("queuing")
        if not queuing:
            return Limits(seats)
        return Limits(seats, queuing["queues"], queuing["handSize"], queuing["queueLengthLimit"])

    def _headers(self, schema: FlowSchema) -> tuple[tuple[bytes, bytes], ...]:
        uids = (self._uids[schema.level], schema.uid)
        if not all(uids):
            return ()
        names = (b"x-kubernetes-pf-prioritylevel-uid", b"x-kubernetes-pf-flowschema-uid")
        return tuple(zip(names, (uid.encode() for uid in uids), strict=True))


def _leave(level: Level, place: Place) -> None:
    if not place.left:
        for begun in level.leave(place, here().monotonic()):
            _wake(begun)


def _wake(place: Place) -> None:
    if place.wake is not None and not place.wake.done():
        place.wake.set_result(None)


def _shares(level: Object) -> int:
    spec = level["spec"]
    shares: int = (spec.get("limited") or spec.get("exempt") or {}).get("nominalConcurrencyShares", 0)
    return shares


def _cache(cacher: Cacher, plural: str) -> ResourceCache:
    row = lookup(defaults.GROUP, "v1", plural)
    assert row is not None, f"{plural} is a row of the resource table"
    return cacher.cache(row)
