"""The proxy's handler during one run: records what the operator does, and injects the fault of one point."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass, field

import orjson

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck import staleview
from minik8s.operatorcheck.calls import Call, Reply
from minik8s.operatorcheck.checkpoint import Ref, name_pattern
from minik8s.operatorcheck.points import ERROR_CODES, Action, Numbering, Occurrence, Point, StepTrace
from minik8s.operatorcheck.proxy import Forward
from minik8s.operatorcheck.rbac import Permission, permissions
from minik8s.operatorcheck.recorder import Recorder, split_lines

#: A request that is repeated more often than this in a step is polling, and no longer a sign of progress.
_REPEATS = 4
_FAILURES = {
    500: ("InternalError", "Internal error occurred: etcdserver: leader changed"),
    503: ("ServiceUnavailable", "the server is currently unable to handle the request"),
    504: ("Timeout", "Timeout: request did not complete within requested timeout - context deadline exceeded"),
}
_EXPIRED = orjson.dumps({"type": "ERROR", "object": StatusError(410, "Expired", "too old resource version").status()})

#: The group, plural and namespace of a watch.
type WatchKey = tuple[str, str, str]


@dataclass
class Trace:
    """What the operator did in one run.

    - ``created``: the objects that it created, with the step of the first time.
    - ``no_ops``: its successful writes that changed nothing.
    - ``rejected``: the verbs and kinds of its writes that the API server found invalid.
    - ``accepts_stale``: whether it made a read that an API server may answer from an old cache.
    """

    steps: list[StepTrace] = field(default_factory=list)
    written: set[Ref] = field(default_factory=set)
    created: dict[Ref, int] = field(default_factory=dict)
    no_ops: Counter[Occurrence] = field(default_factory=Counter)
    permissions: set[Permission] = field(default_factory=set)
    rejected: set[tuple[str, str]] = field(default_factory=set)
    leases: set[tuple[str, str]] = field(default_factory=set)
    accepts_stale: bool = False


class Injector:
    """Handles the operator's requests. ``kinds`` maps a group and plural to the kind; ``client`` limits the writes that
    are fault points to those of one user or User-Agent. ``progress`` is called on each sign of work.

    ``has_injected`` says whether the fault was injected. A watch that it holds back goes on when ``released`` is set.
    ``requests`` lists the requests since it was last cleared, and ``watches`` counts the open watches. Requests
    that need one of the ``forbidden`` permissions get a 403, and none is answered once it ``has_crashed``.
    """

    def __init__(
        self, recorder: Recorder, kinds: Callable[[Call], str], numbering: Numbering, progress: Callable[[], None]
    ) -> None:
        self.client = ""
        self.has_crashed = False
        self.trace = Trace()
        self.forbidden: frozenset[Permission] = frozenset()
        self.is_stale = False
        self.is_connected = False
        self.in_flight = 0
        self.requests: list[Occurrence] = []
        self.watches: Counter[WatchKey] = Counter()
        self.awaited: set[WatchKey] = set()
        self._recorder = recorder
        self._kinds = kinds
        self._numbering = numbering
        self._progress = progress
        self._highest_revision = 0
        self._repeats: Counter[tuple[str, str]] = Counter()
        self._events: set[tuple[str, str, int]] = set()
        self.arm(None)
        self.begin_step()

    def arm(self, point: Point | None) -> None:
        """Inject this point's fault when its time comes. The fault before it must be over."""
        self._point = point
        self.has_injected = False
        self.released = asyncio.Event()
        self.view_revision = 0

    def begin_step(self) -> None:
        self.trace.steps.append(StepTrace())
        self._numbering.counts.clear()
        self._repeats.clear()

    def restarted(self) -> None:
        self.has_crashed = False
        self.is_connected = False
        self._repeats.clear()

    @property
    def revision(self) -> int:
        """The latest revision that the operator may know of."""
        return max(self._highest_revision, self._recorder.revision)

    async def handle(self, call: Call, forward: Forward) -> Reply:
        """Answer one request of the operator, and record the progress, permissions and Leases that it shows."""
        if self.has_crashed:
            await asyncio.Future()  # until the supervisor disconnects it
        self.is_connected = True
        self._repeats[call.verb, call.path] += 1
        is_new = self._repeats[call.verb, call.path] <= (1 if call.is_bookkeeping else _REPEATS)
        is_progress = is_new and call.plural != "events"
        self.in_flight += is_progress
        try:
            reply = await self._reply(call, forward)
        finally:
            self.in_flight -= is_progress
        if is_progress:
            self._progress()

        self.trace.permissions.update(permissions(call, reply.status))
        if call.plural == "leases" and call.verb in ("create", "update", "patch") and reply.status < 300:
            self.trace.leases.add((call.namespace, call.name or call.submitted_names()[0]))
        return reply

    async def _reply(self, call: Call, forward: Forward) -> Reply:
        """Forward a request, unless the fault changes its answer."""
        needed = next(permissions(call, 0), None) if self.forbidden else None
        if needed and needed._replace(name="") in self.forbidden:
            return Reply.failure(403, "Forbidden", f"{call.plural} is forbidden: the operator may not {needed}")
        if call.is_bookkeeping or call.header("upgrade"):
            return await forward(call)
        occurrence = self._occurrence(call)
        self.requests.append(occurrence)
        if call.is_write:
            return await self._write(call, occurrence, forward)
        accepts_stale = staleview.accepts(call)
        self.trace.accepts_stale |= accepts_stale
        if self.is_stale and accepts_stale:
            reply = await staleview.read(call, self.view_revision, forward)
            self.has_injected |= reply.status == 200
        else:
            reply = await forward(call)
        if call.verb == "watch" and reply.stream:
            reply.stream = self._watch(call, reply.stream)
        return reply

    def _occurrence(self, call: Call) -> Occurrence:
        ref = Ref(call.group, self._kinds(call), call.namespace, call.name)
        if call.verb == "create" and not call.name:
            name = name_pattern(*call.submitted_names())
        elif known := self._recorder.objects.get(ref):
            name = known.pattern
        else:
            name = name_pattern(call.name, "")
        return Occurrence(call.verb, ref._replace(name=name), call.subresource, call.is_write)

    def _fault_at(self, action: Action) -> str:
        """Return the fault to inject at this action, or an empty string."""
        point = self._point
        if point is None or self.has_injected:
            return ""
        current_step = len(self.trace.steps) - 1
        return point.fault if point.step == current_step and point.action == action else ""

    async def _write(self, call: Call, occurrence: Occurrence, forward: Forward) -> Reply:
        """Forward a write, and inject the fault before or after it if it is the fault point."""
        if self.client and call.user != self.client and not call.header("user-agent").startswith(self.client):
            return await forward(call)
        if (fault := self._fault_at(self._numbering.peek(occurrence))) in ERROR_CODES:
            return self._fail(ERROR_CODES[fault])
        before = self.revision
        reply = await forward(call)
        if reply.status in (400, 422):
            self.trace.rejected.add((call.verb, occurrence.ref.kind))
        if reply.status >= 300 or not self._record_write(call, occurrence, reply, before):
            return reply
        self.trace.steps[-1].writes.append(occurrence)
        fault = self._fault_at(self._numbering.count(occurrence))
        if fault == "stale":
            self.view_revision = before
        elif fault == "lost-reply":
            return self._fail(504)
        elif fault == "crash":
            self.has_injected = True
            self.has_crashed = True
            await asyncio.Future()  # the disconnect cancels this
        return reply

    def _fail(self, code: int) -> Reply:
        self.has_injected = True
        self._progress()
        return Reply.failure(code, *_FAILURES[code])

    def _record_write(self, call: Call, occurrence: Occurrence, reply: Reply, before: int) -> bool:
        """Record a successful write, and return whether it changed anything. ``before`` is an earlier revision."""
        metadata = reply.json().get("metadata") or {}
        revision = _revision(metadata)
        ref = occurrence.ref._replace(name=call.name or metadata.get("name", ""))
        self.trace.written.add(ref)
        # The write that removes the last finalizer deletes the object, and returns it with its old version.
        is_gone = "deletionTimestamp" in metadata and not metadata.get("finalizers") and ref.kind != "Pod"
        if call.verb in ("update", "patch") and 0 < revision <= before and not is_gone:
            self.trace.no_ops[occurrence] += 1
            return False
        self._highest_revision = max(self._highest_revision, revision)
        if reply.status == 201 and not call.subresource:
            self.trace.created.setdefault(ref, len(self.trace.steps) - 1)
        return True

    async def _watch(self, call: Call, stream: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
        """Relay a watch's events. At the fault point, hold the rest back until released, and then expire the watch."""
        key = (call.group, call.plural, call.namespace)
        self.watches[key] += 1
        self.awaited.discard(key)
        from_old_view = self.is_stale and call.query.get("resourceVersion") in ("0", str(self.view_revision))
        view_revision = self.view_revision
        caught_up = self.released
        # A watch may begin with the objects that exist, which are no changes.
        start = call.query.get("resourceVersion", "")
        known = int(start) if start.isdecimal() and int(start) and not call.flag("sendInitialEvents") else self.revision
        try:
            async with contextlib.aclosing(stream), contextlib.aclosing(split_lines(stream)) as lines:
                async for line in lines:
                    event = orjson.loads(line)
                    revision = _revision(event["object"].get("metadata") or {})
                    if from_old_view and revision > view_revision:
                        await caught_up.wait()
                    if revision > known and self._hides(call, event, revision):
                        await self.released.wait()
                        self.awaited.add(key)
                        yield _EXPIRED + b"\n"
                        return
                    yield line + b"\n"
        finally:
            self.watches[key] -= 1

    def _hides(self, call: Call, event: Object, revision: int) -> bool:
        """Record an event, and return whether it is the one that the operator must not see."""
        metadata = event["object"]["metadata"]
        event_id = (event["type"], metadata.get("uid", ""), revision)
        if event["type"] == "BOOKMARK" or event_id in self._events:
            return False
        self._events.add(event_id)
        self._highest_revision = max(self._highest_revision, revision)
        name = name_pattern(metadata.get("name", ""), metadata.get("generateName", ""))
        occurrence = Occurrence(event["type"], Ref(call.group, self._kinds(call), metadata.get("namespace", ""), name))
        self.trace.steps[-1].events.append(occurrence)
        hides = bool(self._fault_at(self._numbering.count(occurrence)))
        self.has_injected |= hides
        return hides


def _revision(metadata: Object) -> int:
    text = str(metadata.get("resourceVersion", ""))
    return int(text) if text.isdecimal() else 0
