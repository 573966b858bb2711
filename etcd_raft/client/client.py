"""The etcd client: calls with deadlines, retries and endpoint failover.

A call has ``timeout`` seconds over all attempts (default: the client's ``timeout``). Reads are retried at the next
endpoint whenever one is unavailable or has no leader.

Writes are retried only if they were certainly not applied: the request never left this process, or the member
rejected it before proposing it. Otherwise they raise ``Unavailable`` or ``DeadlineExceeded`` with ``maybe_applied``
set, and the caller decides.

The client stays with an endpoint until it fails or stalls (``stalls``), and refuses other stores (``identity``).
"""

import asyncio
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.client.connection import Connection, Stream, open_channel
from minik8s.etcd_raft.client.errors import DeadlineExceeded, EtcdError, Unavailable
from minik8s.etcd_raft.client.identity import StoreIdentity
from minik8s.etcd_raft.client.results import (
    DeleteResult,
    LeaseGrant,
    LeaseTimeToLive,
    Member,
    PutResult,
    RangeResult,
    Status,
    TxnResult,
)
from minik8s.etcd_raft.client.stalls import StallDetector
from minik8s.etcd_raft.client.watch import Watcher, WatchStream
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.util.backoff import Backoff

# Short enough to go unnoticed, long enough not to hammer a store that is down.
_BACKOFF = Backoff(initial=0.02, cap=0.5)
_NOT_FOR_LEARNERS = "etcdserver: rpc not supported for learner"
_READS = frozenset({"Range", "Status", "MemberList", "LeaseTimeToLive", "LeaseLeases", "LeaseKeepAlive", "HashKV"})


class EtcdClient:
    """A client for one etcd cluster, with failover among ``endpoints``. All calls share one connection per endpoint.

    ``cluster_id_file`` records which store that is, for the next client that is given the file.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        ca: str | None = None,
        cert: str | None = None,
        key: str | None = None,
        *,
        timeout: float = 10.0,
        cluster_id_file: Path | None = None,
    ) -> None:
        if not endpoints:
            raise ValueError("an etcd client needs at least one endpoint")
        self.timeout = timeout
        self._identity = StoreIdentity(endpoints, partial(open_channel, ca=ca, cert=cert, key=key), cluster_id_file)
        self._connections = [
            Connection(endpoint, ca, cert, key, partial(self._identity.verify, endpoint)) for endpoint in endpoints
        ]
        self._current = 0
        self._stalls = StallDetector(self._connections, lambda: self.connection)
        self._watches: WatchStream | None = None

    async def __aenter__(self) -> EtcdClient:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    async def close(self) -> None:
        """End all watches, and close the connections."""
        await self._stalls.close()
        if self._watches is not None:
            await self._watches.close()
            self._watches = None
        for connection in self._connections:
            await connection.close()

    # ---- keys

    async def get(
        self,
        key: bytes,
        *,
        range_end: bytes | None = None,
        limit: int = 0,
        revision: int = 0,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        timeout: float | None = None,
        **options: Any,
    ) -> RangeResult:
        """Read the keys in ``[key, range_end)``, or the single ``key``. The read is linearizable unless
        ``serializable``.

        Other options are fields of ``RangeRequest``: ``sort_order``, ``sort_target``, ``min_mod_revision`` and so
        on.
        """
        request = pb.RangeRequest(
            key=key, range_end=range_end or b"", limit=limit, revision=revision, serializable=serializable,
            keys_only=keys_only, count_only=count_only, **options,
        )  # fmt: skip
        return RangeResult(await self._call("KV", "Range", request, pb.RangeResponse, timeout))

    async def put(
        self, key: bytes, value: bytes, *, lease: int = 0, prev_kv: bool = False, timeout: float | None = None
    ) -> PutResult:
        """Set a key's value. With ``lease``, the key is deleted when that lease ends."""
        request = pb.PutRequest(key=key, value=value, lease=lease, prev_kv=prev_kv)
        return PutResult(await self._call("KV", "Put", request, pb.PutResponse, timeout))

    async def delete(
        self, key: bytes, *, range_end: bytes | None = None, prev_kv: bool = False, timeout: float | None = None
    ) -> DeleteResult:
        """Delete a key, or all keys from it up to but excluding ``range_end``."""
        request = pb.DeleteRangeRequest(key=key, range_end=range_end or b"", prev_kv=prev_kv)
        return DeleteResult(await self._call("KV", "DeleteRange", request, pb.DeleteRangeResponse, timeout))

    async def txn(
        self,
        compare: Sequence[Any] = (),
        success: Sequence[Any] = (),
        failure: Sequence[Any] = (),
        *,
        timeout: float | None = None,
    ) -> TxnResult:
        """Atomically run ``success`` if all conditions in ``compare`` hold, else ``failure``."""
        request = pb.TxnRequest(compare=compare, success=success, failure=failure)
        reads_only = all(op.WhichOneof("request") == "request_range" for op in (*success, *failure))
        return TxnResult(await self._call("KV", "Txn", request, pb.TxnResponse, timeout, repeatable=reads_only))

    async def compact(self, revision: int, physical: bool = False, *, timeout: float | None = None) -> int:
        """Compact the history up to ``revision``. Return the store's current revision."""
        request = pb.CompactionRequest(revision=revision, physical=physical)
        response = await self._call("KV", "Compact", request, pb.CompactionResponse, timeout)
        return int(response.header.revision)

    # ---- leases

    async def lease_grant(self, ttl: int, id: int = 0, *, timeout: float | None = None) -> LeaseGrant:
        """Grant a lease of ``ttl`` seconds. If ``id`` is 0, the store chooses it."""
        request = pb.LeaseGrantRequest(TTL=ttl, ID=id)
        response = await self._call("Lease", "LeaseGrant", request, pb.LeaseGrantResponse, timeout)
        return LeaseGrant(response.ID, response.TTL)

    async def lease_revoke(self, id: int, *, timeout: float | None = None) -> None:
        """Revoke a lease and delete its keys."""
        await self._call("Lease", "LeaseRevoke", pb.LeaseRevokeRequest(ID=id), pb.LeaseRevokeResponse, timeout)

    async def lease_keep_alive(self, id: int, *, timeout: float | None = None) -> int:
        """Renew a lease once. Return its TTL, or 0 if it does not exist."""
        request = pb.LeaseKeepAliveRequest(ID=id)
        response = await self._call("Lease", "LeaseKeepAlive", request, pb.LeaseKeepAliveResponse, timeout, stream=True)
        return int(response.TTL)

    async def lease_time_to_live(self, id: int, keys: bool = False, *, timeout: float | None = None) -> LeaseTimeToLive:
        request = pb.LeaseTimeToLiveRequest(ID=id, keys=keys)
        return LeaseTimeToLive(
            await self._call("Lease", "LeaseTimeToLive", request, pb.LeaseTimeToLiveResponse, timeout)
        )

    async def lease_list(self, *, timeout: float | None = None) -> list[int]:
        response = await self._call("Lease", "LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse, timeout)
        return [lease.ID for lease in response.leases]

    # ---- watching

    def watch(
        self,
        key: bytes,
        range_end: bytes | None = None,
        start_revision: int = 0,
        prev_kv: bool = False,
        progress_notify: bool = False,
        filters: Sequence[str] = (),
    ) -> Watcher:
        """Return a ``Watcher`` for ``[key, range_end)``, starting at ``start_revision`` (0: now).

        ``filters`` may contain ``NOPUT`` and ``NODELETE``.
        """
        request = pb.WatchCreateRequest(
            key=key,
            range_end=range_end or b"",
            start_revision=start_revision,
            prev_kv=prev_kv,
            progress_notify=progress_notify,
            filters=list(filters),
        )
        if self._watches is None:
            self._watches = WatchStream(self)
        return Watcher(self._watches, request)

    # ---- the cluster

    @property
    def cluster_id(self) -> int:
        """The ID of this client's store, or 0 while it is unknown."""
        return self._identity.cluster_id

    async def status(self, endpoint: str | None = None, *, timeout: float | None = None) -> Status:
        """Return the status of the member at ``endpoint``, by default the one in use."""
        path = "/etcdserverpb.Maintenance/Status"
        request = pb.StatusRequest().SerializeToString()
        if endpoint is None:
            return Status(await self._call("Maintenance", "Status", pb.StatusRequest(), pb.StatusResponse, timeout))
        for connection in self._connections:
            if connection.endpoint == endpoint:
                reply = await connection.unary(path, request, timeout or self.timeout)
                return Status(pb.StatusResponse.FromString(reply))
        raise ValueError(f"{endpoint!r} is not one of this client's endpoints")

    async def member_list(self, *, timeout: float | None = None) -> list[Member]:
        request = pb.MemberListRequest(linearizable=True)
        response = await self._call("Cluster", "MemberList", request, pb.MemberListResponse, timeout)
        return [Member(member) for member in response.members]

    # ---- retries and failover

    @property
    def connection(self) -> Connection:
        """The connection to the endpoint that calls currently go to. It changes on failover."""
        return self._connections[self._current]

    def leave(self, connection: Connection) -> None:
        """Fail over from ``connection`` to the next endpoint, unless another call already did."""
        if self._connections[self._current] is connection:
            self._current = (self._current + 1) % len(self._connections)

    async def _call(
        self,
        service: str,
        method: str,
        request: Any,
        response_type: Any,
        timeout: float | None,
        *,
        repeatable: bool | None = None,
        stream: bool = False,
    ) -> Any:
        if repeatable is None:
            repeatable = method in _READS
        path = f"/etcdserverpb.{service}/{method}"
        encoded = await self.send(path, request, timeout, repeatable=repeatable, stream=stream)
        response = response_type.FromString(encoded)
        self._identity.revision = response.header.revision or self._identity.revision
        return response

    async def send(
        self, path: str, request: Any, timeout: float | None, *, repeatable: bool, stream: bool = False
    ) -> bytes:
        """Send a request, with retries and failover, and return the encoded response."""
        data = request.SerializeToString()
        budget = self.timeout if timeout is None else timeout
        deadline = environment.current().monotonic() + budget
        remaining = budget
        retries = 0
        while True:
            connection = self.connection
            self._stalls.call_began()
            try:
                if stream:
                    return await _stream_once(connection, path, data, remaining)
                return await connection.unary(path, data, remaining)
            except EtcdError as error:
                can_skip_learner = error.details == _NOT_FOR_LEARNERS and len(self._connections) > 1
                if not isinstance(error, Unavailable) and not can_skip_learner:
                    raise
                self.leave(connection)
                if error.maybe_applied and not repeatable:
                    raise
                pause = _BACKOFF.delay(retries)
                remaining = deadline - environment.current().monotonic() - pause
                if remaining <= 0:
                    error.maybe_applied = error.maybe_applied and not repeatable
                    raise
            finally:
                self._stalls.call_ended()
            await asyncio.sleep(pause)
            retries += 1


async def _stream_once(connection: Connection, path: str, data: bytes, timeout: float) -> bytes:
    """Open a stream, send one message and return the first response."""
    stream: Stream | None = None
    try:
        async with asyncio.timeout(timeout):
            stream = await connection.stream(path)
            await stream.send(data)
            reply = await stream.receive()
    except TimeoutError:
        raise DeadlineExceeded("DEADLINE_EXCEEDED", "Deadline Exceeded", maybe_applied=stream is not None) from None
    finally:
        if stream is not None:
            stream.cancel()
    if reply is None:
        raise Unavailable("UNAVAILABLE", "the store ended the stream without a response", maybe_applied=True)
    return reply
