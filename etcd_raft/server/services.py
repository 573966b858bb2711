"""The KV and Lease services, independent of gRPC, which ``endpoints`` adds.

Each method takes a decoded request and returns an encoded response, or raises ``StoreError``. The Watch service is
in ``watch``, Cluster and Maintenance in ``parity/administration.py``.
"""

from contextvars import ContextVar
from typing import Any

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.mvcc import errors, txn, wire
from minik8s.etcd_raft.mvcc.lease import MAX_TTL
from minik8s.etcd_raft.mvcc.txn import Applied
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.server.apply import contains_put
from minik8s.etcd_raft.server.member import Member
from minik8s.util import wait

#: The authenticated user of the current request.
current_user: ContextVar[str] = ContextVar("current_user", default="")

#: The auth revision of a request that was not authorized. If this member has yet to apply an ``AuthEnable``, the
#: request is refused as outdated when it is applied: enabling needs a root user, and so a later revision.
_BEFORE_ANY_USER = 1


class Services:
    """The base class of the etcd services: access to the member, response headers and proposals."""

    def __init__(self, member: Member) -> None:
        self.member = member
        self.node = member.node
        self.state = member.state

    def header(self, revision: int | None = None) -> bytes:
        if revision is None:
            revision = self.state.store.revision
        return wire.header(self.state.membership.cluster_id, self.node.id, revision, self.node.raft.term)

    def header_message(self) -> Any:
        return pb.ResponseHeader(
            cluster_id=self.state.membership.cluster_id,
            member_id=self.node.id,
            revision=self.state.store.revision,
            raft_term=self.node.term,
        )

    async def propose(self, request: Request) -> Any:
        """Replicate a request through Raft as the current user, and return its result once it is applied."""
        auth = self.state.auth
        if auth.enabled:
            request.username = current_user.get()
            request.auth_revision = auth.revision
        else:
            request.auth_revision = _BEFORE_ANY_USER
        return await self.node.propose(request)

    def response(self, applied: Applied) -> bytes:
        return self.header(applied.revision) + applied.body

    def refuse_learner(self) -> None:
        own_member = self.state.membership.members.get(self.node.id)
        if own_member is not None and own_member.isLearner:
            raise errors.NOT_FOR_LEARNERS

    async def check_space(self) -> None:
        """Raise NO_SPACE if the quota is exceeded, and activate the alarm that makes all members reject writes."""
        backend = self.state.backend
        if backend.size() < backend.quota or backend.size_in_use() + backend.dirty < backend.quota:
            return
        if not self.state.has_alarm(pb.NOSPACE):
            alarm = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=self.node.id, alarm=pb.NOSPACE)
            await self.propose(Request(alarm=alarm))
        raise errors.NO_SPACE


class KV(Services):
    async def range(self, request: Any) -> bytes:
        txn.check_range(request)
        if not request.serializable:
            self.refuse_learner()
            await self.node.linearizable()
        return self.response(self.state.keys.range(request))

    async def put(self, request: Any) -> bytes:
        txn.check_put(request)
        await self.check_space()
        return self.response((await self.propose(Request(put=request))).applied)

    async def delete_range(self, request: Any) -> bytes:
        txn.check_delete_range(request)
        return self.response((await self.propose(Request(delete_range=request))).applied)

    async def txn(self, request: Any) -> bytes:
        txn.check_txn(request, self.member.config.max_txn_ops)
        if txn.is_read_only(request):
            if not txn.is_serializable(request):
                self.refuse_learner()
                await self.node.linearizable()
            return self.response(self.state.keys.txn(request))
        if contains_put(request):  # as in etcd, a full store still deletes
            await self.check_space()
        return self.response((await self.propose(Request(txn=request))).applied)

    async def compact(self, request: Any) -> bytes:
        result = await self.propose(Request(compaction=request))
        if request.physical:
            await wait.until_async(lambda: not self.state.store.compacting, None, 0.005)
            with self.node.storage_errors_are_fatal():
                self.node.checkpoint(frees_space=True)
        return self.response(result.applied)


class Leases(Services):
    async def grant(self, request: Any) -> bytes:
        await self.check_space()
        if request.TTL > MAX_TTL:
            raise errors.LEASE_TTL_TOO_LARGE
        id = request.ID
        while id == 0 or (request.ID == 0 and id in self.state.lessor.leases):
            id = environment.current().random.getrandbits(63)
        result = await self.propose(Request(lease_grant=pb.LeaseGrantRequest(ID=id, TTL=request.TTL)))
        lease = result.value
        # 0x10 and 0x18 are the protobuf tags of the response's fields 2 (ID) and 3 (TTL).
        return self.header() + wire.number(0x10, lease.id) + wire.number(0x18, lease.ttl)

    async def revoke(self, request: Any) -> bytes:
        return self.response((await self.propose(Request(lease_revoke=request))).applied)

    async def keep_alive(self, request: Any) -> bytes:
        """Renew a lease once. The response has a TTL of 0 if the lease does not exist."""
        try:
            ttl = await self.member.ask_leader("renew", request.ID)  # only the leader tracks expiry
        except errors.LEASE_NOT_FOUND:
            ttl = 0
        return self.header() + wire.number(0x10, request.ID) + wire.number(0x18, ttl)

    async def time_to_live(self, request: Any) -> bytes:
        response = pb.LeaseTimeToLiveResponse(header=self.header_message(), ID=request.ID)
        try:
            response.TTL, response.grantedTTL = await self.member.ask_leader("ttl", request.ID)
        except errors.LEASE_NOT_FOUND:
            response.TTL = -1
            return response.SerializeToString()
        if request.keys:
            await self.node.linearizable()
            lease = self.state.lessor.leases.get(request.ID)
            response.keys.extend(sorted(lease.keys) if lease is not None else [])
        return response.SerializeToString()

    async def leases(self, request: Any) -> bytes:
        await self.node.linearizable()
        leases = [pb.LeaseStatus(ID=id) for id in sorted(self.state.lessor.leases)]
        return pb.LeaseLeasesResponse(header=self.header_message(), leases=leases).SerializeToString()
