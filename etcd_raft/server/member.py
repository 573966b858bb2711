"""Start, run and stop one cluster member.

``Member`` locks the data directory, then restarts from it, bootstraps a new cluster or joins an existing one. The
directory holds:

    DATA-DIR/member/wal/      the write-ahead log
    DATA-DIR/member/snap/db   the state; *.snap.db is a received snapshot that is not yet installed
"""

import asyncio
import fcntl
import json
import logging
import os
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import lmdb

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.integrity import database_damage
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.proto.internal_pb2 import Membership as StoredMembership
from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.raft.codec import decode_conf_change
from minik8s.etcd_raft.raft.core import Config
from minik8s.etcd_raft.raft.messages import ConfState, Entry, EntryType, HardState, Message, MessageType, Snapshot
from minik8s.etcd_raft.raft.node import RawNode
from minik8s.etcd_raft.server import growth
from minik8s.etcd_raft.server.apply import State, unpack_applied
from minik8s.etcd_raft.server.config import ConfigError, ServerConfig
from minik8s.etcd_raft.server.hashing import hash_keys
from minik8s.etcd_raft.server.membership import member_id
from minik8s.etcd_raft.server.node import Fatal, Node
from minik8s.etcd_raft.server.peers import PeerError, Transport
from minik8s.etcd_raft.wal import WAL, Recovered, WALError
from minik8s.util import wait

log = logging.getLogger(__name__)

# All initial members derive the same membership from their flags. It takes the place of the first log entry.
_BOOTSTRAP_INDEX = 1
_BOOTSTRAP_TERM = 1
_JOIN_ATTEMPTS = 20
_JOIN_RETRY_SECONDS = 0.5
_LEADER_RPC_SECONDS = 2.0
_REMEDY = "restore this member from a snapshot, or add it again with an empty data directory"


class Member:
    """One cluster member: its Raft node, peer transport and state."""

    def __init__(self, config: ServerConfig) -> None:
        self.config = config
        self.folder = config.data_dir / "member"
        self.state: State
        self.node: Node
        self.transport: Transport
        self.id = 0
        self.started = time.monotonic()
        #: Adds a learner by its peer URLs, or promotes it. Set only with ``--grow-cluster``.
        self.admit: Callable[[list[str], bool], Awaitable[None]] | None = None
        self._known_peers: dict[int, list[str]] = {}
        self._lock_fd = -1
        self._background: set[asyncio.Task[Any]] = set()

    # ---- starting

    async def start(self) -> None:
        """Open or create the data directory and connect to the cluster. Raises ``ConfigError`` or ``Fatal``."""
        config = self.config
        self._lock()
        snap = self.folder / "snap"
        for leftover in (*snap.glob("*.tmp"), *snap.glob("*.defrag")):
            leftover.unlink()
        try:
            if WAL.exists(self.folder / "wal"):
                self._check_database()
                wal, recovered = WAL.open(self.folder / "wal")
                raw = self._restart(wal, recovered)
                if not self.state.membership.members:
                    await self._fetch_identity()  # we joined, but stopped before the leader's snapshot arrived
            else:
                wal, raw = await self._first_start()
        except WALError as error:
            raise Fatal(str(error)) from error
        self.node = Node(
            raw,
            wal,
            self.state,
            tick_seconds=config.heartbeat_ms / 1000,
            election_seconds=config.election_ms / 1000,
            snapshot_count=config.snapshot_count,
        )
        self.node.max_request_bytes = config.max_request_bytes
        self.node.keep_entries = config.keep_entries
        self._connect()
        self.node.replay()
        await self.transport.listen(config.listen_peer_urls)
        self._update_peers()

    def _lock(self) -> None:
        """Lock the data directory, which two processes would corrupt. Raises ``ConfigError`` if it is in use."""
        self.folder.mkdir(parents=True, exist_ok=True)
        os.chmod(self.config.data_dir, 0o700)
        self._lock_fd = os.open(self.folder / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(self._lock_fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ConfigError(f"{self.config.data_dir} is in use by another process") from None

    def _check_database(self) -> None:
        """Raise ``Fatal`` if the database file is damaged. :meth:`_restart` deals with one that is missing or empty."""
        database = self.folder / "snap" / "db"
        if database.exists() and database.stat().st_size and (damage := database_damage(database)):
            raise Fatal(f"{damage}; {_REMEDY}")

    def _discard_unused_database(self) -> None:
        """Delete the database of a first start that crashed before creating the WAL, or raise ``Fatal`` if used."""
        database = self.folder / "snap" / "db"
        if not database.exists():
            return
        self._check_database()
        if database.stat().st_size and _snapshot_metadata(database).index > _BOOTSTRAP_INDEX:
            raise Fatal(f"{self.folder / 'wal'}: the log is missing, and the database holds writes; {_REMEDY}")
        database.unlink()

    def _open_state(self) -> None:
        # 1.5 election timeouts, rounded up to seconds, as in etcd: a shorter lease could run out during an election.
        min_ttl = -(-3 * self.config.election_ms // 2000)
        self.state = State(Backend(self.folder / "snap" / "db", self.config.quota_bytes), min_lease_ttl=min_ttl)

    def _raft_config(self) -> Config:
        return Config(
            id=self.id,
            random=environment.current().random.randrange,
            election_tick=max(2, self.config.election_ms // self.config.heartbeat_ms),
            heartbeat_tick=1,
        )

    async def _first_start(self) -> tuple[WAL, RawNode]:
        """Create the state and the WAL, either for a new cluster or to join an existing one."""
        config = self.config
        self._discard_unused_database()
        has_joined = config.grow_cluster and await growth.join_seed(config)
        if config.new_cluster and not has_joined:
            self.id = member_id(config.initial_cluster[config.name], config.token)
            self._open_state()
            self.state.membership.bootstrap(config.initial_cluster, config.token)
            self.state.applied = _BOOTSTRAP_INDEX
            self.state.applied_term = _BOOTSTRAP_TERM
            self.state.commit()
            start = Snapshot(_BOOTSTRAP_INDEX, _BOOTSTRAP_TERM, self.state.membership.conf_state())
        else:
            self.id, cluster = await self._fetch_identity()
            self._open_state()
            self.state.membership.cluster_id = cluster
            start = Snapshot()
        metadata = {"member": self.id, "cluster": self.state.membership.cluster_id}
        wal = WAL.create(self.folder / "wal", json.dumps(metadata).encode(), start)
        state = HardState(start.term, 0, start.index)
        raw = RawNode(self._raft_config(), hard_state=state, snapshot=start, applied=self.state.applied)
        return wal, raw

    async def _fetch_identity(self) -> tuple[int, int]:
        """Ask the other members in ``--initial-cluster`` for the member list, and return (our member id, the cluster
        id).

        Raises ``ConfigError`` if none answers, or if no member with our peer URL has been added to the cluster.
        """
        config = self.config
        own_urls = set(config.initial_advertise_peer_urls)
        other_urls = [url for urls in config.initial_cluster.values() for url in urls if url not in own_urls]
        transport = Transport(id=0, cluster=lambda: 0, tls=config.peer_tls, folder=self.folder / "snap")
        reasons: list[str] = []
        for _ in range(_JOIN_ATTEMPTS):
            for url in other_urls:
                try:
                    response = await transport.call_url(url, "members", None)
                except (OSError, PeerError, TimeoutError, asyncio.IncompleteReadError) as error:
                    reasons.append(f"{url}: {error}")
                    continue
                for member in response["members"]:
                    if set(member["peer_urls"]) & own_urls:
                        # These peers are used until the leader's snapshot arrives.
                        self._known_peers = {m["id"]: m["peer_urls"] for m in response["members"]}
                        return int(member["id"]), int(response["cluster"])
                reasons.append(f"{url}: no member has the address {', '.join(sorted(own_urls))}")
            await asyncio.sleep(_JOIN_RETRY_SECONDS)
        raise ConfigError(
            f"cannot join the cluster: {'; '.join(reasons[-len(other_urls) :]) or 'no other member is named'}"
        )

    def _restart(self, wal: WAL, recovered: Recovered) -> RawNode:
        """Open the state, check it against the recovered WAL, and rebuild the Raft node. Raises ``Fatal``."""
        if not recovered.metadata:
            raise Fatal(f"{self.folder / 'wal'}: the log is empty; {_REMEDY}")
        metadata = json.loads(recovered.metadata)
        self.id = metadata["member"]
        if recovered.repaired:
            log.warning("%s", recovered.repaired)
        self._open_state()
        state = self.state
        snapshot = recovered.snapshot
        if state.applied < snapshot.index:
            self._finish_install(snapshot)
        for leftover in (self.folder / "snap").glob("*.snap.db"):
            leftover.unlink()
        if not state.membership.cluster_id:
            state.membership.cluster_id = metadata["cluster"]
        last = recovered.entries[-1].index if recovered.entries else snapshot.index
        if state.applied > last:
            raise Fatal(
                f"{self.folder}: the state holds entry {state.applied}, the log ends at {last}: "
                f"part of the log is missing; {_REMEDY}"
            )
        if self.config.force_new_cluster:
            _discard_uncommitted_conf_changes(wal, recovered, state.applied)
        conf = state.membership.conf_state() if state.membership.members else ConfState()
        raw = RawNode(
            self._raft_config(),
            hard_state=recovered.hard_state,
            snapshot=snapshot,
            entries=recovered.entries,
            conf=conf,
            applied=state.applied,
        )
        if self.config.force_new_cluster:
            self._force_new_cluster(raw, recovered.entries)
        log.info(
            "member %x restarts: term %d, log up to %d, applied %d",
            self.id, recovered.hard_state.term, last, state.applied,
        )  # fmt: skip
        return raw

    def _finish_install(self, snapshot: Snapshot) -> None:
        """Finish installing a snapshot after a crash between recording it in the WAL and replacing the database."""
        path = self.folder / "snap" / f"{snapshot.index:016x}.snap.db"
        if not path.exists() and not self.state.applied:
            raise Fatal(f"{self.state.backend.path}: the database is missing or empty; {_REMEDY}")
        if not path.exists():
            raise Fatal(
                f"{self.folder}: the log starts after entry {snapshot.index}, "
                f"the state holds only {self.state.applied}, and {path.name} is missing; {_REMEDY}"
            )
        self.state.backend.replace_with(path)
        self.state.reload()

    def _force_new_cluster(self, raw: RawNode, entries: list[Entry]) -> None:
        """Implement ``--force-new-cluster``: remove all other members, after they are permanently lost."""
        log.warning("forcing a new single-member cluster: entries that only other members have are lost")
        membership = self.state.membership
        # The log may add members that the database does not know yet. A removed member cannot be added.
        logged = {decode_conf_change(entry.data).node for entry in entries if entry.type == EntryType.CONF_CHANGE}
        for id in logged.union(membership.members) - {self.id}:
            membership.remove(id)
        raw.raft.voters = {self.id}
        raw.raft.learners = set()
        raw.raft.become_follower(raw.raft.term, 0)
        if self.id in membership.members:
            membership.promote(self.id)
        self.state.commit()  # the log has no record of this, so a crash would bring the members back

    # ---- wiring

    def _connect(self) -> None:
        """Create the peer transport, and connect its callbacks to the node."""
        node = self.node
        state = self.state
        transport = Transport(
            id=self.id,
            cluster=lambda: state.membership.cluster_id,
            tls=self.config.peer_tls,
            folder=self.folder / "snap",
        )
        self.transport = transport
        node.transport = transport
        node.on_membership = self._update_peers
        transport.deliver = node.step
        transport.deliver_snapshot = node.receive_snapshot
        transport.is_removed = lambda id: id in state.membership.removed
        transport.removed = self._on_removed
        transport.copy_state = self._copy_state
        transport.handle_rpc = self._handle_rpc
        transport.on_refused = lambda id: node.step(Message(MessageType.UNREACHABLE, sender=id))

    def _update_peers(self) -> None:
        members = self.state.membership.members
        peers = {id: list(m.peerURLs) for id, m in members.items()} if members else self._known_peers
        self.transport.set_peers(peers)

    def _on_removed(self) -> None:
        self.node.removed = True
        self.node.stop()

    async def _copy_state(self, path: Path) -> Message:
        """Copy the state to ``path``. Return a snapshot message with the copy's index, term and membership."""
        state = self.state
        node = self.node
        with node.storage_errors_are_fatal():
            state.commit()
        await asyncio.to_thread(state.backend.copy_to, path)
        copy = await asyncio.to_thread(_snapshot_metadata, path)
        return Message(MessageType.SNAPSHOT, snapshot=copy, sender=node.id)

    async def _handle_rpc(self, method: str, body: Any) -> Any:
        """Handle an RPC from another member."""
        membership = self.state.membership
        node = self.node
        if method == "members":
            members = [{"id": m.ID, "peer_urls": list(m.peerURLs)} for m in membership.sorted()]
            return {"cluster": membership.cluster_id, "members": members}
        if method == "ping":
            return None
        if method == "hash":
            revision = self.state.store.check_revision(body)
            return {"hash": await hash_keys(self.state.store, revision), "compacted": self.state.store.compacted}
        if method == "renew":
            return await self.renew_lease(body)
        if method == "ttl":
            return self.lease_times(body)
        if method == "promotable":
            return self.learner_progress(body)
        if method in ("add-learner", "promote") and self.admit is not None:
            return await self.admit(body, method == "promote")
        raise PeerError(f"unknown peer method {method!r} ({node.id:x})")

    # ---- leader-only queries

    async def renew_lease(self, id: int) -> int:
        if not self.node.is_leader:
            raise errors.NOT_LEADER
        await self.node.linearizable()  # a deposed leader must not renew leases
        if not self.node.is_leader:
            raise errors.NOT_LEADER
        return self.state.lessor.renew(id, environment.current().monotonic())

    def lease_times(self, id: int) -> list[int]:
        """Return a lease's remaining and granted TTL in seconds. Leader only."""
        if not self.node.is_leader:
            raise errors.NOT_LEADER
        lease = self.state.lessor.leases.get(id)
        if lease is None or lease.expiry <= environment.current().monotonic():
            raise errors.LEASE_NOT_FOUND
        return [lease.remaining(environment.current().monotonic()), lease.ttl]

    def learner_progress(self, id: int) -> float:
        """Return the fraction of the log that a learner has replicated, from 0 to 1. Leader only."""
        if not self.node.is_leader:
            raise errors.NOT_LEADER
        progress = self.node.raft.progress.get(id)
        return progress.match / max(1, self.node.raft.log.last_index) if progress is not None else 0.0

    async def ask_leader(self, method: str, body: Any) -> Any:
        """Run the peer RPC ``method`` with the argument ``body`` on the leader, which may be this member, and return
        its result. Retries until the request timeout while there is no leader.
        """
        deadline = environment.current().monotonic() + self.node.request_seconds
        while environment.current().monotonic() < deadline:
            try:
                if self.node.is_leader:
                    return await self._handle_rpc(method, body)
                if self.node.leader:
                    return await self.transport.call(self.node.leader, method, body, _LEADER_RPC_SECONDS)
            except errors.NOT_LEADER:
                pass
            except PeerError as error:
                if error.code == errors.LEASE_NOT_FOUND.code:
                    raise errors.LEASE_NOT_FOUND from None
                log.debug("request to the leader failed: %s", error)
            await asyncio.sleep(self.node.tick_seconds)
        raise errors.NO_LEADER if not self.node.leader else errors.TIMEOUT

    # ---- running

    async def run(self) -> None:
        """Run the member until it is stopped. Raises ``Fatal``."""
        self._spawn(self._publish())
        self._spawn(self.transport.probe())
        if self.config.grow_cluster and self.id not in self.node.raft.voters:
            self._spawn(growth.call_seed(self.config, "promote"))
        if len(self.node.raft.voters) > 1:
            self._spawn(self._first_election())
        try:
            await self.node.run()
        finally:
            for task in self._background:
                task.cancel()
            await self.transport.close()

    def close(self) -> None:
        """Commit the state and close all files. Call after ``run`` has returned and serving has stopped."""
        if self.node.failure is None:
            self.state.commit()
        self.state.backend.close()
        self.node.wal.close()
        os.close(self._lock_fd)

    def _spawn(self, work: Any) -> None:
        task = asyncio.create_task(work)
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    async def _publish(self) -> None:
        """Publish this member's name and client URLs to the cluster, retrying until they are applied."""
        config = self.config
        async for _ in wait.AsyncAttempts(None, self.node.tick_seconds):
            published = self.state.membership.members.get(self.id)
            urls = sorted(config.advertise_client_urls)
            if published is not None and published.name == config.name and list(published.clientURLs) == urls:
                return
            try:
                if self.node.leader:
                    attributes = {"id": self.id, "name": config.name, "client_urls": urls}
                    await self.node.propose(Request(member_attributes=attributes))
            except errors.StoreError as error:
                log.debug("could not publish member attributes yet: %s", error)

    async def _first_election(self) -> None:
        """At start-up, begin an election as soon as a quorum of voters is connected, without waiting for the election
        timeout.

        If the cluster already has a leader, the pre-vote fails and nothing is disrupted.
        """
        node = self.node
        peers_needed = len(node.raft.voters) // 2
        rank = sorted(node.raft.voters).index(self.id) if self.id in node.raft.voters else 0
        for _ in range(50):
            connected = sum(1 for id, peer in self.transport.peers.items() if peer.connected and id in node.raft.voters)
            if node.leader or node.stopped.is_set():
                return
            if connected >= peers_needed:
                break
            await asyncio.sleep(0.02)
        await asyncio.sleep(0.02 + 0.15 * rank)  # staggered by member id, to avoid a split vote
        if not node.leader and not node.stopped.is_set():
            node.raw.campaign()
            node.wake()


def _discard_uncommitted_conf_changes(wal: WAL, recovered: Recovered, applied: int) -> None:
    """Replace the membership changes after the commit index with empty entries, in the WAL and in ``recovered``.

    A forced single member would commit them, even its own removal. etcd discards every uncommitted entry. We keep the
    writes, since the commit index on disk lags behind those that were acknowledged.
    """
    committed = max(recovered.hard_state.commit, applied)
    tail = [entry for entry in recovered.entries if entry.index > committed]
    if any(entry.type == EntryType.CONF_CHANGE for entry in tail):
        tail = [Entry(term=e.term, index=e.index, data=b"") if e.type == EntryType.CONF_CHANGE else e for e in tail]
        wal.append(recovered.hard_state, tail)
        recovered.entries[-len(tail) :] = tail


def _snapshot_metadata(path: Path) -> Snapshot:
    """Read the index, term and membership from a state file that is not open."""
    with lmdb.open(str(path), subdir=False, readonly=True, lock=False, max_dbs=4) as env:
        try:
            meta = env.open_db(b"meta", create=False)
        except lmdb.NotFoundError:  # nothing was ever committed
            return Snapshot()
        with env.begin() as txn:
            index, term = unpack_applied(txn.get(b"applied", db=meta))
            stored = StoredMembership.FromString(txn.get(b"membership", db=meta) or b"")
    voters = sorted(m.ID for m in stored.members if not m.isLearner)
    learners = sorted(m.ID for m in stored.members if m.isLearner)
    return Snapshot(index, term, ConfState(voters, learners))
