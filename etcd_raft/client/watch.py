"""Client-side watches, multiplexed on one stream and resumed after losing the stream, the member or the leader.

A ``Watcher`` tracks the next revision it needs. When the stream ends, the watch is recreated from that revision at
any endpoint, and duplicate events are dropped. A slow consumer does not block others: beyond ``MAX_QUEUED`` batches
its watch is cancelled at the server, and resumed once the queue is drained.
"""

import asyncio
import logging
import re
from collections import deque
from collections.abc import AsyncIterator
from typing import Any, Protocol

from minik8s.etcd_raft.client.connection import Connection, Stream
from minik8s.etcd_raft.client.errors import Compacted, EtcdError, Unavailable
from minik8s.etcd_raft.client.results import Event, WatchBatch
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.util.backoff import Backoff
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

MAX_QUEUED = 4096
_PATH = "/etcdserverpb.Watch/Watch"
# Makes a member without a leader end the stream, so that we fail over.
_REQUIRE_LEADER = (("hasleader", "true"),)
_BACKOFF = Backoff(initial=0.02, cap=1.0)
_BROADCAST_ID = -1  # a progress response with this id is for every watch on the stream
_STATUS_PATH = "/etcdserverpb.Maintenance/Status"
_STATUS_SECONDS = 1.0


def supports_progress_requests(version: str) -> bool:
    """Return whether this release of etcd answers a progress request only after the events that the answer covers.

    Upstream: ``endpointSupportsRequestWatchProgress``.
    """
    match = re.fullmatch(r"v?(\d+)\.(\d+)\.(\d+)(-[^+]+)?(\+.+)?", version)
    if match is None:
        return False
    release = (int(match[1]), int(match[2]), int(match[3]), not match[4])  # a pre-release precedes its release
    return (3, 4, 31, True) <= release < (3, 5, 0, False) or release >= (3, 5, 13, True)


class Watcher:
    """One watch: ``async with client.watch(...) as w: async for batch in w: ...``. Entering waits until it is created.

    Batches contain whole revisions in order, each event once. Raises ``Compacted`` if the needed history is gone and
    ``EtcdError`` if the store rejects the watch. A lost connection is not an error: the watch resumes.
    """

    def __init__(self, stream: WatchStream, request: Any) -> None:
        self._stream = stream
        self.request = request
        self.next_revision: int = request.start_revision
        self.watch_id: int | None = None  # set while the watch exists on the server
        self.paused = False
        self._queue: deque[WatchBatch] = deque()
        self._wake = asyncio.Event()
        self._created = asyncio.Event()
        self._error: EtcdError | None = None

    async def __aenter__(self) -> Watcher:
        self._stream.add(self)
        try:
            await self._created.wait()
        except asyncio.CancelledError:
            self._stream.remove(self)
            raise
        if self._error is not None and not self._queue:
            raise self._error
        return self

    async def __aexit__(self, *exc: object) -> None:
        self._stream.remove(self)

    def __aiter__(self) -> AsyncIterator[WatchBatch]:
        return self

    async def __anext__(self) -> WatchBatch:
        while not self._queue:
            if self._error is not None:
                raise self._error
            if self.paused:
                self.paused = False
                self._stream.create(self)
            self._wake.clear()
            await self._wake.wait()
        return self._queue.popleft()

    async def request_progress(self) -> bool:
        """Request a progress notification, which arrives as a batch with ``is_progress``, unless the request is lost.

        Return False, and request nothing, unless the member's version is known to answer correctly.
        """
        return await self._stream.request_progress()

    # ---- called by the stream

    def created(self, watch_id: int, revision: int) -> None:
        self.watch_id = watch_id
        if self.next_revision == 0:
            self.next_revision = revision + 1  # pin "from now" to a revision for reconnects
        self._created.set()

    def deliver(self, response: Any) -> None:
        """Queue a response's events, except those already delivered, or its progress notification."""
        revision = response.header.revision
        if response.events:
            events = [Event(event) for event in response.events if event.kv.mod_revision >= self.next_revision]
            if not events:
                return
            self.next_revision = events[-1].kv.mod_revision + 1
            self._push(WatchBatch(events, events[-1].kv.mod_revision))
            return
        if response.watch_id != _BROADCAST_ID:  # only a notification for this very watch moves the resume point
            self.next_revision = max(self.next_revision, revision + 1)
        self._push(WatchBatch([], revision, is_progress=True))

    def _push(self, batch: WatchBatch) -> None:
        self._queue.append(batch)
        self._wake.set()
        if len(self._queue) >= MAX_QUEUED and not self.paused:
            self.paused = True
            self._stream.cancel_on_server(self)

    def fail(self, error: EtcdError) -> None:
        self._error = error
        self.watch_id = None
        self._created.set()
        self._wake.set()


class Endpoints(Protocol):
    """The part of ``EtcdClient`` that the watch stream needs: ``connection`` is the connection to the current endpoint,
    and ``leave`` fails over to the next one.
    """

    @property
    def connection(self) -> Connection: ...
    def leave(self, connection: Connection) -> None: ...


class WatchStream:
    """The gRPC stream shared by a client's watches. It opens with the first watcher and reconnects while any remain."""

    def __init__(self, endpoints: Endpoints) -> None:
        self._endpoints = endpoints
        self._watchers: dict[Watcher, None] = {}
        self._by_id: dict[int, Watcher] = {}
        self._pending: deque[Watcher] = deque()  # create requests are answered in order
        self._outbox: asyncio.Queue[Any] = asyncio.Queue()
        self._task: asyncio.Task[None] | None = None
        self._connection: Connection | None = None  # that of the open stream
        self._version: str | None = None  # of the member that serves the open stream, once it is needed

    def add(self, watcher: Watcher) -> None:
        self._watchers[watcher] = None
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run(), name="etcd-watch")
        elif self._connection is not None:
            self.create(watcher)

    def remove(self, watcher: Watcher) -> None:
        self._watchers.pop(watcher, None)
        self.cancel_on_server(watcher)

    def create(self, watcher: Watcher) -> None:
        """Send a watcher's create request. Does nothing while disconnected: reconnecting recreates all watches."""
        if self._connection is None:
            return
        watcher.request.start_revision = watcher.next_revision
        request = pb.WatchRequest()
        request.create_request.CopyFrom(watcher.request)
        self._pending.append(watcher)
        self._outbox.put_nowait(request)

    def cancel_on_server(self, watcher: Watcher) -> None:
        watch_id = watcher.watch_id
        watcher.watch_id = None
        if watch_id is not None and self._by_id.pop(watch_id, None) is not None:
            self._outbox.put_nowait(pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=watch_id)))

    async def request_progress(self) -> bool:
        """Do as :meth:`Watcher.request_progress`. Each stream has its own check, since members are upgraded singly."""
        outbox = self._outbox
        if self._connection is None:
            return True
        version = self._version
        if version is None:
            try:
                status = await self._connection.unary(_STATUS_PATH, b"", _STATUS_SECONDS)
            except EtcdError as error:
                log.debug("cannot read the store's version: %s", error)
                return False
            version = pb.StatusResponse.FromString(status).version
            if outbox is self._outbox:
                self._version = version
        if not supports_progress_requests(version):
            return False
        outbox.put_nowait(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))
        return True

    async def close(self) -> None:
        task = self._task
        self._task = None
        for watcher in self._watchers:
            watcher.fail(EtcdError("CANCELLED", "the client was closed"))
        self._watchers.clear()
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _run(self) -> None:
        """Keep a stream open, failing over to the next endpoint whenever it ends."""
        pauses = _BACKOFF.delays()
        retries = RetryLog(log)
        while True:
            connection = self._endpoints.connection
            try:
                if await self._serve(connection):
                    pauses = _BACKOFF.delays()
            except EtcdError as error:
                if not isinstance(error, Unavailable) and error.code not in ("CANCELLED", "UNKNOWN", "INTERNAL"):
                    for watcher in list(self._watchers):
                        self._watchers.pop(watcher)
                        watcher.fail(error)
                retries.failed(f"watch stream to {connection.endpoint} ended", error, logging.DEBUG)
            self._endpoints.leave(connection)
            await asyncio.sleep(next(pauses))

    async def _serve(self, connection: Connection) -> bool:
        """Run one watch stream until it ends. Return whether the server sent any response."""
        stream = await connection.stream(_PATH, _REQUIRE_LEADER)
        self._outbox = asyncio.Queue()
        self._pending.clear()
        self._by_id.clear()
        self._connection = connection
        self._version = None
        for watcher in self._watchers:
            watcher.watch_id = None
            if not watcher.paused:
                self.create(watcher)
        sender = asyncio.create_task(self._send(stream), name="etcd-watch-send")
        answered = False
        try:
            while (data := await stream.receive()) is not None:
                answered = True
                self._handle(pb.WatchResponse.FromString(data))
        except EtcdError:
            if not answered:
                raise
        finally:
            self._connection = None
            sender.cancel()
            stream.cancel()
            await asyncio.gather(sender, return_exceptions=True)
        return answered

    async def _send(self, stream: Stream) -> None:
        try:
            while True:
                await stream.send((await self._outbox.get()).SerializeToString())
        except EtcdError as error:
            log.debug("cannot send on the watch stream: %s", error)  # the receiving side reports the end

    def _handle(self, response: Any) -> None:
        if response.created:
            self._on_created(response)
            if not response.canceled:
                return
        if response.canceled:
            self._on_canceled(response)
        elif response.watch_id == _BROADCAST_ID:
            for watcher in list(self._by_id.values()):
                watcher.deliver(response)
        elif (target := self._by_id.get(response.watch_id)) is not None:
            target.deliver(response)

    def _on_created(self, response: Any) -> None:
        watcher = self._pending.popleft()
        if response.canceled:  # the server rejected the watch
            if watcher in self._watchers:
                del self._watchers[watcher]
                watcher.fail(_cancel_error(response))
            return
        if watcher in self._watchers:
            self._by_id[response.watch_id] = watcher
            watcher.created(response.watch_id, response.header.revision)
        else:  # the watcher was closed before the response arrived
            request = pb.WatchCancelRequest(watch_id=response.watch_id)
            self._outbox.put_nowait(pb.WatchRequest(cancel_request=request))

    def _on_canceled(self, response: Any) -> None:
        watcher = self._by_id.pop(response.watch_id, None)
        if watcher is None or watcher not in self._watchers:
            return  # our own cancellation, confirmed
        self._watchers.pop(watcher)
        watcher.fail(_cancel_error(response))


def _cancel_error(response: Any) -> EtcdError:
    if response.compact_revision:
        text = "etcdserver: mvcc: required revision has been compacted"
        return Compacted("OUT_OF_RANGE", text, compact_revision=response.compact_revision)
    return EtcdError("CANCELLED", response.cancel_reason or "etcdserver: watch canceled")
