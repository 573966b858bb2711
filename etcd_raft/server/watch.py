"""The Watch service, which multiplexes any number of watches on one stream.

Responses, events and progress notifications share one ordered outbox per stream, so a notification never overtakes
earlier events. If the client stops reading, the outbox fills and its watchers become unsynced and catch up from
history later, so memory stays bounded.
"""

import asyncio
from collections import deque
from typing import Any, Protocol

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.auth.users import READ
from minik8s.etcd_raft.mvcc import errors, wire
from minik8s.etcd_raft.mvcc.watch import Watcher
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.server.config import GRPC_OVERHEAD_BYTES
from minik8s.etcd_raft.server.services import Services, current_user

_FULL_BYTES = 4 << 20
_SEND_BYTES = 64 * 1024
_BROADCAST_ID = -1


class Duplex(Protocol):
    """A bidirectional stream of encoded messages."""

    async def receive(self) -> bytes | None: ...

    async def send(self, *messages: bytes) -> None: ...


class WatchService(Services):
    def __init__(self, member: Any) -> None:
        super().__init__(member)
        self.streams: set[WatchStream] = set()

    async def serve(self, duplex: Duplex, require_leader: bool = False) -> None:
        """Serve one watch stream until the client cancels it. Its watches outlast the client's half-close."""
        stream = WatchStream(self)
        self.streams.add(stream)
        sender = asyncio.create_task(stream.drain(duplex))
        receiver = asyncio.create_task(stream.listen(duplex))
        guard = asyncio.create_task(self._require_leader()) if require_leader else None
        tasks = [task for task in (sender, receiver, guard) if task is not None]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
            for task in done:
                task.result()
        finally:
            self.streams.discard(stream)
            stream.close()
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _require_leader(self) -> None:
        """Raise NO_LEADER after three election timeouts without a leader, for streams that require one."""
        missing = 0
        interval = self.node.election_seconds
        while True:
            if not missing:
                await self.node.leaderless.wait()
            await asyncio.sleep(interval if missing else interval / 2)
            missing = missing + 1 if not self.node.leader else 0
            if missing >= 3:
                raise errors.NO_LEADER

    def notify_progress(self) -> None:
        """Send the periodic progress notification to watches that requested it and had no events since the last one."""
        for stream in self.streams:
            stream.periodic_progress()


class WatchStream:
    """The server side of one watch stream: it creates and cancels watches as the client requests, and queues the events
    that the store's ``WatchHub`` delivers for them.
    """

    def __init__(self, service: WatchService) -> None:
        self._service = service
        self._hub = service.state.hub
        self._watchers: dict[int, Watcher] = {}
        self._next_id = 0
        self._outbox: deque[bytes] = deque()
        self._outbox_bytes = 0
        self._wake = asyncio.Event()
        self._progress_requested = False

    # ---- called by the watch hub

    @property
    def full(self) -> bool:
        return self._outbox_bytes >= _FULL_BYTES

    def events(self, watcher: Watcher, revision: int, events: list[bytes]) -> None:
        header = self._service.header()
        if not watcher.fragment:
            self._put(header + wire.watch_body(watcher.id, events))
            return
        limit = self._service.node.max_request_bytes + GRPC_OVERHEAD_BYTES
        for fragment in _fragments(header, watcher.id, events, limit):
            self._put(fragment)

    def compacted(self, watcher: Watcher, revision: int) -> None:
        self._watchers.pop(watcher.id, None)
        header = self._service.header_message()
        header.ClearField("revision")  # etcd sends no revision here
        response = pb.WatchResponse(header=header, watch_id=watcher.id, canceled=True, compact_revision=revision)
        self._put(response.SerializeToString())

    # ---- the client's side

    async def listen(self, duplex: Duplex) -> None:
        """Handle the client's requests until it has sent its last."""
        while (data := await duplex.receive()) is not None:
            request = pb.WatchRequest.FromString(data)
            match request.WhichOneof("request_union"):
                case "create_request":
                    self._create(request.create_request)
                case "cancel_request":
                    self._cancel(request.cancel_request.watch_id)
                case "progress_request":
                    self._progress_requested = True
                    self._answer_progress()

    async def drain(self, duplex: Duplex) -> None:
        """Send the outbox to the client until cancelled."""
        while True:
            while self._outbox:
                was_full = self.full
                messages = []
                size = 0
                while self._outbox and size < _SEND_BYTES:  # batch messages into one write
                    messages.append(self._outbox.popleft())
                    size += len(messages[-1])
                self._outbox_bytes -= size
                await duplex.send(*messages)
                if was_full and not self.full:
                    self._service.node.wake()  # let unsynced watchers continue
            self._answer_progress()
            if not self._outbox:
                self._wake.clear()
                await self._wake.wait()

    def close(self) -> None:
        for watcher in self._watchers.values():
            self._hub.remove(watcher)
        self._watchers.clear()

    def _put(self, data: bytes) -> None:
        self._outbox.append(data)
        self._outbox_bytes += len(data)
        self._wake.set()

    def _respond(self, **fields: Any) -> None:
        response = pb.WatchResponse(header=self._service.header_message(), **fields)
        self._put(response.SerializeToString())

    def _create(self, request: Any) -> None:
        """Validate and authorize a create request, then register the watcher with the hub."""
        store = self._service.state.store
        key = request.key or b"\0"
        end = request.range_end

        if request.start_revision < 0:
            self._reject(errors.COMPACTED.text)
            return
        try:
            self._service.state.auth.require(current_user.get(), READ, key, end)
        except errors.StoreError:
            # etcd reports every auth failure as this full gRPC error string, and its clients match on it.
            self._reject(f"rpc error: code = PermissionDenied desc = {errors.PERMISSION_DENIED.text}")
            return
        if end and end != b"\0" and key >= end:
            self._reject("mvcc: watcher range is empty")
            return
        id = request.watch_id or self._free_id()
        if id in self._watchers:
            self._reject("mvcc: duplicate watch ID provided on the WatchStream")
            return
        watcher = Watcher(self, id, key, end, request.start_revision or store.revision + 1)
        watcher.prev_kv = request.prev_kv
        watcher.progress_notify = request.progress_notify
        watcher.fragment = request.fragment
        watcher.no_put = pb.WatchCreateRequest.NOPUT in request.filters
        watcher.no_delete = pb.WatchCreateRequest.NODELETE in request.filters
        self._watchers[id] = watcher
        self._respond(watch_id=id, created=True)
        self._hub.add(watcher)
        if not self._hub.is_synced(watcher):
            self._service.node.wake()

    def _reject(self, reason: str) -> None:
        self._respond(watch_id=_BROADCAST_ID, created=True, canceled=True, cancel_reason=reason)

    def _free_id(self) -> int:
        while self._next_id in self._watchers:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def _cancel(self, id: int) -> None:
        watcher = self._watchers.pop(id, None)
        if watcher is not None:
            self._hub.remove(watcher)
            self._respond(watch_id=id, canceled=True)

    # ---- progress

    def _answer_progress(self) -> None:
        """Answer a pending progress request once all watchers of this stream are synced, unless it has none."""
        if not self._progress_requested or not all(self._hub.is_synced(w) for w in self._watchers.values()):
            return  # retried whenever the outbox is drained
        self._progress_requested = False
        if any(self._is_ahead(w) for w in self._watchers.values()):
            return  # as in etcd: a progress notification below a watch's start revision would look like a regression
        if self._watchers:
            self._respond(watch_id=_BROADCAST_ID)

    def _is_ahead(self, watcher: Watcher) -> bool:
        """Report whether a watcher starts at a future revision beyond the next one."""
        return watcher.next > self._service.state.store.revision + 1

    def periodic_progress(self) -> None:
        for watcher in self._watchers.values():
            if (
                watcher.progress_notify
                and watcher.quiet
                and self._hub.is_synced(watcher)
                and not self._is_ahead(watcher)
            ):
                self._respond(watch_id=watcher.id)
            watcher.quiet = True


def _fragments(header: bytes, watch_id: int, events: list[bytes], limit: int) -> list[bytes]:
    """Encode events as watch responses below ``limit`` bytes, unless one is larger. Upstream: ``sendFragments``."""
    whole = header + wire.watch_body(watch_id, events)
    if len(whole) < limit:
        return [whole]
    room = limit - len(header + wire.watch_body(watch_id, (), fragment=True))
    parts: list[list[bytes]] = [[]]
    size = 0
    for event in events:
        encoded_size = len(wire.watch_body(0, [event]))
        if size + encoded_size >= room and parts[-1]:
            parts.append([])
            size = 0
        parts[-1].append(event)
        size += encoded_size
    return [header + wire.watch_body(watch_id, part, fragment=part is not parts[-1]) for part in parts]


async def notify_periodically(service: WatchService, seconds: float) -> None:
    """Send progress notifications until cancelled, with jitter so that members do not synchronize."""
    while True:
        await asyncio.sleep(seconds * (0.9 + 0.2 * environment.current().random.random()))
        service.notify_progress()
