"""One client's watch: a buffer of encoded events waiting to be sent. Upstream: ``cacheWatcher``.

Events are added synchronously when a change arrives. They are either pulled by a task (``take``) or, more cheaply,
pushed by an ``Outbox`` in one write per batch of changes. A client that reads too slowly is disconnected when its
buffer is full, so that it delays nobody else; it then resumes or relists.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from typing import Protocol

from minik8s.apiserver.cacher.entry import Attributes, Change, Entry
from minik8s.util.world import current_world

#: The buffer limit for one client. Bytes are shared between watchers, so this bounds delay more than memory.
MAX_WAITING_BYTES = 16 << 20
MAX_WAITING_EVENTS = 20_000
#: The size of one write. Written bytes are no longer shared, so a stalled client holds about this much memory.
WRITE_BYTES = 256 * 1024
#: The length of one slice of writing.
_SLICE_SECONDS = 0.002
#: After a round of writes to at least this many watchers, the next waits this long for each of them, up to a limit.
_MANY_WATCHERS = 32
_GAP_A_WATCHER = 0.00008
_LONGEST_GAP = 0.01
#: The loop's turns in which a request gets from its socket to its handler, or from the store to its response.
_TURNS_OF_A_REQUEST = 3
#: The objects or changes from a watch's backlog that one write looks at, and the time that it may take.
_BACKLOG_STEP = 100
_BACKLOG_SECONDS = 0.01
#: How many times the usual limits may queue up behind a backlog.
_BEHIND_BACKLOG = 4

type Matches = Callable[[Attributes], bool]


class Representation(Protocol):
    """The encoding of watch events: objects, Table or PartialObjectMetadata, in JSON or protobuf. Equal encodings have
    the same ``key``.
    """

    @property
    def is_json(self) -> bool: ...

    @property
    def key(self) -> object: ...

    @property
    def following(self) -> Representation:
        """Return the representation for events after the first, which omits a Table's column definitions."""
        ...

    def event(self, event_type: str, body: bytes) -> bytes: ...

    def bookmark(self, revision: int, initial_events_end: bool) -> bytes: ...


class Outbox:
    """Schedules the socket writes of all watchers, so that each sends its accumulated events in one write.

    A write costs the same for one event as for ten, and writing to hundreds of watchers takes longer than the gap
    between changes. So if more changes are on their way, a round of writes to many watchers is followed by a gap of a
    few milliseconds, in which events accumulate. A long round is written in short time slices, between which other
    tasks run.
    """

    def __init__(self) -> None:
        self.has_writers: Callable[[], bool] = lambda: False
        """Returns whether this server is handling a request that writes."""
        self._dirty: deque[Watcher] = deque()
        self._planned = False
        self.stamp: Callable[[bytes, int], bytes] | None = None
        """While tracing is on, adds the trace context of a revision to its JSON events."""
        self._clock = current_world().monotonic
        self._round_size = 0  # the watchers that were waiting when the current round began
        self._round_left = 0
        self._turns_to_yield = 0
        self._gap_until = 0.0

    def add(self, watcher: Watcher) -> None:
        """Schedule a flush of the watcher."""
        self._dirty.append(watcher)
        if not self._planned:
            self._planned = True
            self._plan()

    def _plan(self) -> None:
        loop = asyncio.get_running_loop()
        pause = self._gap_until - self._clock()
        if pause <= 0:
            loop.call_soon(self._slice)
        else:
            loop.call_later(pause, self._slice)

    def _slice(self) -> None:
        began = self._clock()
        while self._dirty and not self._turns_to_yield and self._clock() - began < _SLICE_SECONDS:
            if not self._round_left:
                self._round_size = len(self._dirty)
                self._round_left = self._round_size
                self._yield_in_a_long_round()  # so that the writer gets its response, and can go on
            elif self._round_left > 1:
                self._flush_next()
                if self._round_left == 1:
                    self._yield_in_a_long_round()  # so that requests that have come meanwhile begin
            elif self._end_round():
                break
        self._turns_to_yield = max(self._turns_to_yield - 1, 0)
        self._planned = bool(self._dirty)
        if self._planned:
            self._plan()

    def _yield_in_a_long_round(self) -> None:
        if self._round_size >= _MANY_WATCHERS:
            self._turns_to_yield = _TURNS_OF_A_REQUEST

    def _flush_next(self) -> None:
        self._round_left -= 1
        self._dirty.popleft().flush()

    def _end_round(self) -> bool:
        """Write to the round's last watcher, and return whether a gap follows.

        That is decided before the write, so a client that waits for every event before its next change gets no gap.
        """
        needs_gap = self._round_size >= _MANY_WATCHERS and (len(self._dirty) > 1 or self.has_writers())
        self._flush_next()
        if needs_gap:
            self._gap_until = self._clock() + min(self._round_size * _GAP_A_WATCHER, _LONGEST_GAP)
        return needs_gap


class Watcher:
    """One client's queue of watch events. ``ResourceCache.watch`` registers it, and ``close`` unregisters it."""

    __slots__ = (
        "_backlog", "_bytes", "_closed_by", "_limit_factor", "_matches", "_out", "_outbox", "_push", "_queued",
        "_refused", "_representation", "_since", "_wake", "closed", "index", "scope",
    )  # fmt: skip

    def __init__(
        self,
        scope: str,
        matches: Matches | None,
        representation: Representation,
        closed_by: Callable[[Watcher], None],
        outbox: Outbox,
        since: int = 0,
    ) -> None:
        self.scope = scope
        self.index: tuple[str, str] | None = None
        self.closed = False
        self._matches = matches
        self._representation = representation
        self._closed_by = closed_by
        self._since = since
        self._out: list[bytes] = []
        self._bytes = 0
        self._wake: asyncio.Future[None] | None = None
        self._outbox = outbox
        self._push: Callable[[bytes], bool] | None = None
        self._queued = False
        self._backlog: Iterator[bytes] | None = None  # precedes `_out`; yields b"" for each item that is not selected
        self._refused = b""  # a part of the backlog that the client could not take yet
        self._limit_factor = 1

    def begin_with_objects(self, entries: list[Entry], attributes: Callable[[Entry], Attributes]) -> None:
        """Start with an ADDED event for each selected object. They are encoded as the client reads, however many."""
        matches = self._matches

        def added(entry: Entry, representation: Representation) -> bytes:
            return representation.event("ADDED", entry.body) if matches is None or matches(attributes(entry)) else b""

        self._begin(entries, added)

    def begin_with_changes(
        self, changes: list[Change], attributes: Callable[[Entry], Attributes], rebody: Callable[[Entry, int], bytes]
    ) -> None:
        """Start with the events for earlier changes. They are encoded as the client reads, however many."""

        def event(change: Change, representation: Representation) -> bytes:
            event_type = self._event_type(change, attributes)
            return self._encode(event_type, change, rebody, representation) if event_type else b""

        self._begin(changes, event)

    def _begin[T](self, items: list[T], encode: Callable[[T, Representation], bytes]) -> None:
        def events(representation: Representation) -> Iterator[bytes]:
            for item in items:
                data = encode(item, representation)
                if data:
                    representation = representation.following
                    self._representation = representation
                yield data

        if items:
            self._backlog = events(self._representation)
            self._limit_factor = _BEHIND_BACKLOG

    def _from_backlog(self) -> bytes:
        """Encode and return the next part of the backlog, which may be empty."""
        part = []
        size = 0
        clock = self._outbox._clock  # noqa: SLF001
        deadline = clock() + _BACKLOG_SECONDS
        for data in self._backlog or ():
            part.append(data)
            size += len(data)
            if size >= WRITE_BYTES or len(part) >= _BACKLOG_STEP or clock() > deadline:
                break
        else:
            self._backlog = None
        return b"".join(part)

    def offer(
        self,
        change: Change,
        attributes: Callable[[Entry], Attributes],
        rebody: Callable[[Entry, int], bytes],
    ) -> None:
        """Queue the event for a change. With a selector, an update becomes ADDED or DELETED if the object starts or
        stops matching.

        Changes up to the start revision are skipped; the client may have seen them at another API server.
        """
        if change.revision <= self._since:
            return
        event_type = change.type if self._matches is None else self._event_type(change, attributes)
        if not event_type:
            return
        representation = self._representation
        key = (event_type, representation.key)
        data = change.encoded.get(key)
        if data is None:
            data = self._encode(event_type, change, rebody, representation)
            change.encoded[key] = data
        self._representation = representation.following
        self.put(data)

    def _event_type(self, change: Change, attributes: Callable[[Entry], Attributes]) -> str:
        """Return the type of the event that the selector makes of a change, or "" if it is not selected."""
        matches = self._matches
        if matches is None:
            return change.type
        matches_now = change.entry is not None and matches(attributes(change.entry))
        matched_before = change.previous is not None and matches(attributes(change.previous))
        if matches_now:
            return "MODIFIED" if matched_before else "ADDED"
        return "DELETED" if matched_before else ""

    def _encode(
        self, event_type: str, change: Change, rebody: Callable[[Entry, int], bytes], representation: Representation
    ) -> bytes:
        if event_type == "DELETED":
            assert change.previous is not None, "what matched before was there before"
            body = rebody(change.previous, change.revision)
        else:
            assert change.entry is not None, "what matches now is there"
            body = change.entry.body
        data = representation.event(event_type, body)
        if self._outbox.stamp is not None and representation.is_json:
            data = self._outbox.stamp(data, change.revision)
        return data

    def put(self, data: bytes) -> None:
        """Queue an encoded event. End the watch if too many are waiting."""
        if self.closed:
            return
        self._out.append(data)
        self._bytes += len(data)
        factor = self._limit_factor
        if self._bytes > MAX_WAITING_BYTES * factor or len(self._out) > MAX_WAITING_EVENTS * factor:
            # Dropping an event would leave the client wrong for ever. After a close, it resumes from its last one.
            self.close()
        elif self._push is not None:
            if not self._queued:
                self._queued = True
                self._outbox.add(self)
        elif self._wake is not None:
            self._wake_up()

    @property
    def waiting(self) -> bool:
        """Whether there are unsent events."""
        return bool(self._out or self._refused) or self._backlog is not None

    def push_to(self, push: Callable[[bytes], bool]) -> None:
        """Send all events through ``push`` from now on. It must return False while the client is not reading."""
        self._push = push
        self.flush()

    def flush(self) -> None:
        """Write queued events until the client stops reading. Called by the outbox, and when it reads again."""
        self._queued = False
        if self._limit_factor > 1 and not self._flush_backlog():
            return
        while self._out and self._push is not None:
            count, size = self._next_write()
            if not self._push(b"".join(self._out[:count])):
                return
            del self._out[:count]
            self._bytes -= size
        if not self._out:
            self._limit_factor = 1

    def _flush_backlog(self) -> bool:
        """Write one part of the backlog, and schedule the next. Return whether all of it has been written."""
        if self._push is None:
            return False
        data = self._refused or self._from_backlog()
        self._refused = b""
        if data and not self._push(data):
            self._refused = data
            return False
        if self._backlog is None:
            return True
        self._queued = True
        self._outbox.add(self)
        return False

    def _next_write(self) -> tuple[int, int]:
        """Return how many queued events fit into one write, and their size."""
        if self._bytes <= WRITE_BYTES:
            return len(self._out), self._bytes
        size = 0
        for count, data in enumerate(self._out, 1):
            size += len(data)
            if size >= WRITE_BYTES:
                return count, size
        return len(self._out), size

    async def ended(self, timeout: float) -> bool:
        """Wait up to ``timeout`` seconds for the watcher to close, and return whether it is closed."""
        if not self.closed:
            await self._sleep(timeout)
        return self.closed

    async def _sleep(self, timeout: float) -> None:
        loop = asyncio.get_running_loop()
        self._wake = loop.create_future()
        timer = loop.call_later(timeout, self._wake_up)
        try:
            await self._wake
        finally:
            self._wake = None
            timer.cancel()

    def _wake_up(self) -> None:
        if self._wake is not None and not self._wake.done():
            self._wake.set_result(None)

    def put_bookmark(self, revision: int, *, initial_events_end: bool = False) -> None:
        """Queue a BOOKMARK event, which tells the client that it has seen everything up to ``revision``."""
        self.put(self._representation.bookmark(revision, initial_events_end))

    async def take(self, timeout: float) -> bytes:
        """Wait for events and return all that are queued; return empty bytes after ``timeout`` seconds or if the
        watcher is closed.
        """
        while self._backlog is not None:
            data = self._from_backlog()
            if self._backlog is not None:
                await asyncio.sleep(0)
            if data:
                return data
        if not self._out and not self.closed:
            await self._sleep(timeout)
        data = b"".join(self._out)
        self._out = []
        self._bytes = 0
        self._limit_factor = 1
        return data

    def close(self) -> None:
        """End the watch. No more events are added, but queued ones can still be taken."""
        if self.closed:
            return
        self.closed = True
        self._closed_by(self)
        self._wake_up()

    def discard(self) -> None:
        """End the watch and drop the events that have not been sent."""
        self.close()
        self._backlog = None
        self._push = None
        self._refused = b""
        self._out = []
        self._bytes = 0
