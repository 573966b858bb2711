"""The Lock and Election services: etcd's client-side recipes, run on the server. Upstream: ``v3lock`` and
``v3election``.

Each contender creates a key under the name, attached to its lease, and waits until all older keys are deleted. The
oldest key holds the lock. A key is deleted when its lease ends or its caller stops waiting.

Errors have the code UNKNOWN, as in etcd, which calls itself through its own client and passes on only the message.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from minik8s.etcd_raft.auth.access import authorize, check_permission
from minik8s.etcd_raft.mvcc.errors import COMPACTED, StoreError
from minik8s.etcd_raft.mvcc.watch import Watcher
from minik8s.etcd_raft.proto import election_pb2, lock_pb2
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.kv_pb2 import Event, KeyValue
from minik8s.etcd_raft.server.services import KV, Leases, Services

_SESSION_SECONDS = 60


class UnknownError(StoreError):
    """An error with the gRPC code UNKNOWN."""


def _contender_key(prefix: bytes, lease: int) -> bytes:
    """Return the key of a lease's holder: the prefix, and the lease id as an unsigned hexadecimal number."""
    return b"%s%x" % (prefix, lease & (2**64 - 1))


def _not_leader() -> UnknownError:
    return UnknownError("election: not leader")


class ConcurrencyService(Services):
    """The key and lease operations shared by the Lock and Election services."""

    def __init__(self, member: Any) -> None:
        super().__init__(member)
        self._kv = KV(member)
        self._leases = Leases(member)
        self._cleanups: set[asyncio.Task[Any]] = set()

    async def session(self, lease: int) -> int:
        """Return the id of the lease for a lock or election key: ``lease`` after renewing it or, if it is 0, a newly
        granted one.
        """
        if lease:
            renewal = pb.LeaseKeepAliveRequest(ID=lease)
            await authorize(self.member, "LeaseKeepAlive", renewal)
            await self._leases.keep_alive(renewal)
            return lease
        grant = pb.LeaseGrantRequest(TTL=_SESSION_SECONDS)
        check_permission(self.member, "LeaseGrant", grant)
        granted = await self._leases.grant(grant)
        return pb.LeaseGrantResponse.FromString(granted).ID

    async def get(self, request: pb.RangeRequest) -> pb.RangeResponse:
        response = await self._kv.range(request)
        check_permission(self.member, "Range", request)  # afterwards, since the read waits for changes of permissions
        return pb.RangeResponse.FromString(response)

    async def delete(self, key: bytes) -> pb.DeleteRangeResponse:
        request = pb.DeleteRangeRequest(key=key)
        check_permission(self.member, "DeleteRange", request)
        return pb.DeleteRangeResponse.FromString(await self._kv.delete_range(request))

    async def when_created(
        self, key: bytes, revision: int, then: pb.RequestOp, otherwise: pb.RequestOp | None = None
    ) -> pb.TxnResponse:
        """Run ``then`` if the key was created at ``revision`` (0: it does not exist), else ``otherwise``."""
        compare = pb.Compare(target=pb.Compare.CREATE, key=key, create_revision=revision)
        request = pb.TxnRequest(compare=[compare], success=[then], failure=[otherwise] if otherwise is not None else [])
        await authorize(self.member, "Txn", request)
        return pb.TxnResponse.FromString(await self._kv.txn(request))

    async def wait_for_older(self, prefix: bytes, revision: int) -> None:
        """Wait until all keys under ``prefix`` that were created before ``revision`` are deleted."""
        while True:
            request = pb.RangeRequest(
                key=prefix, range_end=after(prefix), limit=1, max_create_revision=revision - 1,
                sort_order=pb.RangeRequest.DESCEND, sort_target=pb.RangeRequest.CREATE,
            )  # fmt: skip
            response = await self.get(request)
            if not response.kvs:
                return
            async with aclosing(self.events(response.kvs[0].key, b"", response.header.revision)) as events:
                async for event in events:
                    if event.type == Event.DELETE:
                        break

    async def events(self, key: bytes, end: bytes, revision: int) -> AsyncGenerator[Event]:
        """Yield the events for a key range, starting at ``revision``."""
        hub = self.state.hub
        queue = _Queue()
        watcher = Watcher(queue, 0, key, end, revision)
        hub.add(watcher)
        if not hub.is_synced(watcher):
            self.node.wake()
        try:
            while True:
                event = await queue.get()
                if event is None:
                    raise UnknownError(COMPACTED.text)
                yield event
        finally:
            hub.remove(watcher)

    def forget(self, key: bytes) -> None:
        """Delete, in the background, the key of a client that stopped waiting for a lock or an election, so that it
        does not block later clients.
        """
        task = asyncio.ensure_future(self.delete(key))
        self._cleanups.add(task)
        task.add_done_callback(self._cleanup_done)

    def _cleanup_done(self, task: asyncio.Task[Any]) -> None:
        self._cleanups.discard(task)
        if not task.cancelled():
            task.exception()  # on failure the key is deleted when its lease ends


class _Queue:
    """A watch sink backed by a queue. It is unbounded: a lock's keys change no faster than they are consumed."""

    full = False

    def __init__(self) -> None:
        self._queue: asyncio.Queue[Event | None] = asyncio.Queue()
        self.get = self._queue.get

    def events(self, watcher: Watcher, revision: int, events: list[bytes]) -> None:
        for event in events:
            self._queue.put_nowait(Event.FromString(event))

    def compacted(self, watcher: Watcher, revision: int) -> None:
        self._queue.put_nowait(None)


class Lock(ConcurrencyService):
    """etcd's ``Lock`` service."""

    async def lock(self, request: lock_pb2.LockRequest) -> bytes:
        try:
            return await self._lock(request)
        except StoreError as error:
            raise UnknownError(error.text) from error

    async def _lock(self, request: lock_pb2.LockRequest) -> bytes:
        lease = await self.session(request.lease)
        prefix = request.name + b"/"
        own_key = _contender_key(prefix, lease)
        put = pb.RequestOp(request_put=pb.PutRequest(key=own_key, lease=lease))
        get = pb.RequestOp(request_range=pb.RangeRequest(key=own_key))
        reply = await self.when_created(own_key, 0, put, get)
        revision = reply.header.revision
        if not reply.succeeded:
            revision = reply.responses[0].response_range.kvs[0].create_revision
        try:
            await self.wait_for_older(prefix, revision)
        except BaseException:
            self.forget(own_key)
            raise
        held = await self.get(pb.RangeRequest(key=own_key))
        if not held.kvs:
            raise UnknownError("mutex: session is expired")
        return lock_pb2.LockResponse(header=held.header, key=own_key).SerializeToString()

    async def unlock(self, request: lock_pb2.UnlockRequest) -> bytes:
        try:
            deleted = await self.delete(request.key)
        except StoreError as error:
            raise UnknownError(error.text) from error
        return lock_pb2.UnlockResponse(header=deleted.header).SerializeToString()


class Election(ConcurrencyService):
    """etcd's ``Election`` service."""

    async def campaign(self, request: election_pb2.CampaignRequest) -> bytes:
        try:
            return await self._campaign(request)
        except StoreError as error:
            raise UnknownError(error.text) from error

    async def _campaign(self, request: election_pb2.CampaignRequest) -> bytes:
        lease = await self.session(request.lease)
        prefix = request.name + b"/"
        own_key = _contender_key(prefix, lease)
        put = pb.RequestOp(request_put=pb.PutRequest(key=own_key, value=request.value, lease=lease))
        get = pb.RequestOp(request_range=pb.RangeRequest(key=own_key))
        reply = await self.when_created(own_key, 0, put, get)
        revision = reply.header.revision
        header = reply.header
        if not reply.succeeded:
            existing = reply.responses[0].response_range.kvs[0]
            revision = existing.create_revision
            if existing.value != request.value:
                await self._set_value(own_key, revision, lease, request.value)
        try:
            await self.wait_for_older(prefix, revision)
        except BaseException:
            self.forget(own_key)
            raise
        leader = election_pb2.LeaderKey(name=request.name, key=own_key, rev=revision, lease=lease)
        return election_pb2.CampaignResponse(header=header, leader=leader).SerializeToString()

    async def _set_value(self, key: bytes, revision: int, lease: int, value: bytes) -> pb.ResponseHeader:
        put = pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease))
        reply = await self.when_created(key, revision, put)
        if not reply.succeeded:
            raise _not_leader()
        return reply.header

    async def proclaim(self, request: election_pb2.ProclaimRequest) -> bytes:
        leader = _leader(request)
        try:
            await self.session(leader.lease)
            header = await self._set_value(leader.key, leader.rev, leader.lease, request.value)
        except StoreError as error:
            raise UnknownError(error.text) from error
        return election_pb2.ProclaimResponse(header=header).SerializeToString()

    async def resign(self, request: election_pb2.ResignRequest) -> bytes:
        leader = _leader(request)
        delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=leader.key))
        try:
            await self.session(leader.lease)
            reply = await self.when_created(leader.key, leader.rev, delete)
        except StoreError as error:
            raise UnknownError(error.text) from error
        return election_pb2.ResignResponse(header=reply.header).SerializeToString()

    async def leader(self, request: election_pb2.LeaderRequest) -> bytes:
        try:
            response = await self._oldest_key(request.name)
        except StoreError as error:
            raise UnknownError(error.text) from error
        if not response.kvs:
            raise UnknownError("election: no leader")
        return election_pb2.LeaderResponse(header=response.header, kv=response.kvs[0]).SerializeToString()

    async def _oldest_key(self, name: bytes) -> pb.RangeResponse:
        prefix = name + b"/"
        return await self.get(
            pb.RangeRequest(
                key=prefix, range_end=after(prefix), limit=1,
                sort_order=pb.RangeRequest.ASCEND, sort_target=pb.RangeRequest.CREATE,
            )
        )  # fmt: skip

    async def observe(self, duplex: Any) -> None:
        """Stream the election's current leader and value, and later changes. Intermediate values may be skipped."""
        request = election_pb2.LeaderRequest.FromString(await duplex.receive() or b"")
        try:
            while True:
                response = await self._oldest_key(request.name)
                header = response.header
                kv = response.kvs[0] if response.kvs else await self._next_candidate(request.name, header)
                await self._send_leader(duplex, header, kv)
                async with aclosing(self.events(kv.key, b"", header.revision + 1)) as events:
                    async for event in events:
                        if event.type == Event.DELETE:
                            break
                        header.revision = event.kv.mod_revision
                        await self._send_leader(duplex, header, event.kv)
        except StoreError as error:
            raise UnknownError(error.text) from error

    async def _next_candidate(self, name: bytes, header: pb.ResponseHeader) -> KeyValue:
        """Wait for the first key to be put under the election's prefix, and return it."""
        prefix = name + b"/"
        async with aclosing(self.events(prefix, after(prefix), header.revision + 1)) as events:
            async for event in events:
                if event.type == Event.PUT:
                    header.revision = event.kv.mod_revision
                    return event.kv
        raise AssertionError("the events of a range have no end")

    async def _send_leader(self, duplex: Any, header: pb.ResponseHeader, kv: KeyValue) -> None:
        await duplex.send(election_pb2.LeaderResponse(header=header, kv=kv).SerializeToString())


def _leader(request: Any) -> election_pb2.LeaderKey:
    if not request.HasField("leader"):
        raise UnknownError('"leader" field must be provided')
    leader: election_pb2.LeaderKey = request.leader
    return leader


def after(prefix: bytes) -> bytes:
    """Return the range end that covers all keys with this prefix."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,)) if stem else b"\0"
