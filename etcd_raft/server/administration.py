"""etcd's Cluster and Maintenance services: membership, alarms, snapshots and defragmentation."""

import asyncio
import contextlib
import hashlib
import random
import re
import time
from collections.abc import AsyncIterator, Sequence
from typing import Any

from minik8s.etcd_raft import bulkio
from minik8s.etcd_raft.buckets import DISK
from minik8s.etcd_raft.etcdutl.snapshots import export
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.internal_pb2 import ConfChangeContext, Request
from minik8s.etcd_raft.raft.messages import ConfChange, ConfChangeType
from minik8s.etcd_raft.server.config import VERSION, is_member_url
from minik8s.etcd_raft.server.hashing import hash_all, hash_keys
from minik8s.etcd_raft.server.member import Member
from minik8s.etcd_raft.server.membership import member_id
from minik8s.etcd_raft.server.services import Services
from minik8s.util import wait
from minik8s.util.histogram import Histogram

_SNAPSHOT_CHUNK = 32 * 1024
_READY_LEARNER = 0.9  # fraction of the leader's log that a learner needs for promotion
_MAX_LEARNERS = 1


def _quorum(voters: int) -> int:
    return voters // 2 + 1


def _check_peer_urls(urls: Sequence[str]) -> None:
    if not urls or not all(map(is_member_url, urls)):
        raise errors.MEMBER_BAD_URLS


class Cluster(Services):
    """etcd's ``Cluster`` service, which lists and changes the members."""

    def _header(self) -> Any:
        # As in etcd, membership responses carry no revision.
        return pb.ResponseHeader(
            cluster_id=self.state.membership.cluster_id, member_id=self.node.id, raft_term=self.node.term
        )

    async def list(self, request: Any) -> bytes:
        if request.linearizable:
            await self.node.linearizable()
        members = self.state.membership.sorted()
        return pb.MemberListResponse(header=self._header(), members=members).SerializeToString()

    async def add(self, request: Any) -> bytes:
        urls = list(request.peerURLs)
        _check_peer_urls(urls)
        membership = self.state.membership
        id = member_id(urls, "", str(int(time.time())))
        if id in membership.members:
            raise errors.MEMBER_EXISTS
        if membership.by_peer_url(urls):
            raise errors.PEER_URL_EXISTS
        if request.isLearner and sum(m.isLearner for m in membership.members.values()) >= _MAX_LEARNERS:
            raise errors.TOO_MANY_LEARNERS
        kind = ConfChangeType.ADD_LEARNER if request.isLearner else ConfChangeType.ADD_VOTER
        self._check_quorum_after(kind, id)
        member = pb.Member(ID=id, peerURLs=sorted(urls), isLearner=request.isLearner)
        result = await self.node.propose_conf_change(ConfChange(kind, id), ConfChangeContext(member=member))
        return pb.MemberAddResponse(header=self._header(), member=member, members=result.value).SerializeToString()

    async def remove(self, request: Any) -> bytes:
        self._check_known(request.ID)
        self._check_quorum_after(ConfChangeType.REMOVE, request.ID)
        change = ConfChange(ConfChangeType.REMOVE, request.ID)
        result = await self.node.propose_conf_change(change, ConfChangeContext())
        return pb.MemberRemoveResponse(header=self._header(), members=result.value).SerializeToString()

    async def update(self, request: Any) -> bytes:
        _check_peer_urls(request.peerURLs)
        self._check_known(request.ID)
        conflicting = [id for id in self.state.membership.by_peer_url(request.peerURLs) if id != request.ID]
        if conflicting:
            raise errors.PEER_URL_EXISTS
        member = pb.Member(ID=request.ID, peerURLs=request.peerURLs)
        change = ConfChange(ConfChangeType.UPDATE, request.ID)
        result = await self.node.propose_conf_change(change, ConfChangeContext(member=member))
        return pb.MemberUpdateResponse(header=self._header(), members=result.value).SerializeToString()

    async def promote(self, request: Any) -> bytes:
        self._check_known(request.ID)
        if not self.state.membership.members[request.ID].isLearner:
            raise errors.MEMBER_NOT_LEARNER
        if await self.member.ask_leader("promotable", request.ID) < _READY_LEARNER:
            raise errors.LEARNER_NOT_READY
        change = ConfChange(ConfChangeType.ADD_VOTER, request.ID)
        result = await self.node.propose_conf_change(change, ConfChangeContext(is_promote=True))
        return pb.MemberPromoteResponse(header=self._header(), members=result.value).SerializeToString()

    async def admit(self, urls: Sequence[str], as_voter: bool) -> None:
        """Add or promote a learner that ``--initial-cluster`` names, for ``--grow-cluster``. May be repeated."""
        if sorted(urls) not in map(sorted, self.member.config.initial_cluster.values()):
            raise errors.MEMBER_BAD_URLS
        await self.node.linearizable()
        membership = self.state.membership
        ids = membership.by_peer_url(urls)
        if not as_voter and not ids:
            await self.add(pb.MemberAddRequest(peerURLs=urls, isLearner=True))
        elif as_voter and ids and membership.members[ids[0]].isLearner:
            await self.promote(pb.MemberPromoteRequest(ID=ids[0]))

    def _check_known(self, id: int) -> None:
        if id not in self.state.membership.members:
            raise errors.MEMBER_NOT_FOUND

    def _check_quorum_after(self, kind: ConfChangeType, id: int) -> None:
        """Reject a membership change that would leave too few live members for a quorum.

        This is etcd's ``--strict-reconfig-check``. The last voter stays even without that flag.
        """
        voters = {member.ID for member in self.state.membership.members.values() if not member.isLearner}
        if kind == ConfChangeType.REMOVE and voters == {id}:
            raise errors.MEMBER_NOT_ENOUGH_STARTED
        if not self.member.config.strict_reconfig_check:
            return
        alive = set(filter(self._is_reachable, voters))
        if kind == ConfChangeType.ADD_VOTER and len(voters) > 1:
            # The new member is not running yet, but already raises the quorum.
            if len(alive) < _quorum(len(voters) + 1):
                raise errors.MEMBER_NOT_ENOUGH_STARTED
            if alive != voters:
                raise errors.UNHEALTHY
        elif kind == ConfChangeType.REMOVE and id in voters:
            remaining = voters - {id}
            if len(alive & remaining) < _quorum(len(remaining)):
                raise errors.MEMBER_NOT_ENOUGH_STARTED

    def _is_reachable(self, id: int) -> bool:
        peer = self.member.transport.peers.get(id)
        return id == self.node.id or (peer is not None and peer.connected)


class Maintenance(Services):
    """etcd's ``Maintenance`` service: alarms, hashes, snapshots, defragmentation and leadership transfer."""

    def __init__(self, member: Member) -> None:
        super().__init__(member)
        self.defrag_times = Histogram(DISK)
        self.snapshot_times = Histogram(DISK)

    async def alarm(self, request: Any) -> bytes:
        if request.action == pb.AlarmRequest.GET:
            affected = {(member, kind) for member, kind in self.state.alarms if request.alarm in (pb.NONE, kind)}
        else:
            if request.action == pb.AlarmRequest.DEACTIVATE:
                with self.node.storage_errors_are_fatal():
                    self.node.checkpoint()  # so that the database size is current
            affected = (await self.propose(Request(alarm=request))).value
        alarms = [
            pb.AlarmMember(memberID=member, alarm=kind)  # type: ignore[arg-type]
            for member, kind in sorted(affected)
        ]
        return pb.AlarmResponse(header=self.header_message(), alarms=alarms).SerializeToString()

    async def status(self, request: Any) -> bytes:
        raft = self.node.raft
        backend = self.state.backend
        node = self.node
        this_member = self.state.membership.members.get(node.id)
        failures = [f"memberID:{member} alarm:{pb.AlarmType.Name(kind)} " for member, kind in sorted(self.state.alarms)]
        if not node.leader:
            failures.insert(0, errors.NO_LEADER.text)
        return pb.StatusResponse(
            header=self.header_message(),
            version=VERSION,
            dbSize=backend.size(),
            dbSizeInUse=min(backend.size(), backend.size_in_use()),
            leader=node.leader,
            raftIndex=raft.log.committed,
            raftTerm=raft.term,
            raftAppliedIndex=raft.log.applied,
            errors=failures,
            isLearner=bool(this_member is not None and this_member.isLearner),
        ).SerializeToString()

    async def defragment(self, request: Any) -> bytes:
        started = time.monotonic()
        with self.node.storage_errors_are_fatal():
            self.node.checkpoint(frees_space=True)
            self.state.backend.defragment()
        self.defrag_times.observe(time.monotonic() - started)
        return b""  # as in etcd 3.5, without even a header

    async def downgrade(self, request: Any) -> bytes:
        """Reject every downgrade with etcd's error for an invalid target, since this store has no older version."""
        if request.action == pb.DowngradeRequest.CANCEL:
            raise errors.NO_DOWNGRADE
        if not re.fullmatch(r"\d+\.\d+(\.\d+)?(-[\w.]+)?", request.version):
            raise errors.BAD_VERSION
        raise errors.BAD_DOWNGRADE_TARGET

    async def hash(self, request: Any) -> bytes:
        return pb.HashResponse(header=self.header_message(), hash=hash_all(self.state.backend)).SerializeToString()

    async def hash_kv(self, request: Any) -> bytes:
        store = self.state.store
        if not request.revision:
            await self.node.linearizable()
        revision = store.check_revision(request.revision)
        value = await hash_keys(store, revision)
        return pb.HashKVResponse(
            header=self.header_message(), hash=value, compact_revision=store.compacted, hash_revision=revision
        ).SerializeToString()

    async def snapshot(self) -> AsyncIterator[bytes]:
        """Stream a snapshot in etcd's file format in chunks, followed by its SHA-256."""
        started = time.monotonic()
        copy = self.member.folder / "snap" / f"saved-{random.getrandbits(32):08x}.tmp"
        path = copy.with_suffix(".bbolt.tmp")
        try:
            await self.member.transport.copy_state(copy)  # type: ignore[misc]
            await asyncio.to_thread(export, copy, path)
            bulkio.delete(copy)
            remaining = path.stat().st_size
            digest = hashlib.sha256()
            with path.open("rb") as file:
                while blob := file.read(_SNAPSHOT_CHUNK):
                    digest.update(blob)
                    remaining -= len(blob)
                    yield pb.SnapshotResponse(remaining_bytes=remaining, blob=blob, version=VERSION).SerializeToString()
                    await asyncio.sleep(0)  # a fast reader never makes the stream wait
            self.snapshot_times.observe(time.monotonic() - started)
            yield pb.SnapshotResponse(remaining_bytes=0, blob=digest.digest(), version=VERSION).SerializeToString()
        finally:
            copy.unlink(missing_ok=True)  # after a cancellation, the exporting thread still has it mapped
            bulkio.delete(path)

    async def transfer_leadership_on_shutdown(self, timeout: float) -> None:
        """Transfer leadership to the most up-to-date voter before shutdown, as etcd does, so that no election is
        needed.
        """
        members = self.state.membership.members
        progress = self.node.raft.progress
        voters = [id for id in progress if id != self.node.id and id in members and not members[id].isLearner]
        if self.node.is_leader and voters:
            target = max(voters, key=lambda id: progress[id].match)
            with contextlib.suppress(TimeoutError, errors.StoreError):
                async with asyncio.timeout(timeout):
                    await self.move_leader(pb.MoveLeaderRequest(targetID=target))

    async def move_leader(self, request: Any) -> bytes:
        """Transfer leadership to another voter, and wait until it has taken over."""
        node = self.node
        if not node.is_leader:
            raise errors.NOT_LEADER
        target = self.state.membership.members.get(request.targetID)
        if target is None or target.isLearner:
            raise errors.BAD_TRANSFEREE
        if request.targetID != node.id:
            node.raw.transfer_leadership(request.targetID)
            node.wake()
            interval = node.tick_seconds / 4
            if not await wait.until_async(lambda: node.leader == request.targetID, node.request_seconds, interval):
                raise errors.TIMEOUT
        return pb.MoveLeaderResponse(header=self.header_message()).SerializeToString()
