"""The asyncio task that drives the Raft state machine. Upstream: ``etcdserver.raftNode``.

In each round of its loop it proposes the queued requests, writes them to the WAL with one sync, sends Raft's
messages and applies the committed entries.

Everything runs on one event loop; requests, messages and ticks only feed the state machine and wake the task.
Requests that arrive during a sync share the next one (group commit).
"""

import asyncio
import contextlib
import itertools
import logging
import math
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import lmdb

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.proto.internal_pb2 import Request
from minik8s.etcd_raft.raft.core import Role
from minik8s.etcd_raft.raft.messages import (
    ConfChange,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    ProposalDropped,
    Snapshot,
    TooMuchUncommitted,
)
from minik8s.etcd_raft.raft.node import RawNode, Ready
from minik8s.etcd_raft.server.apply import Applier, Result, State
from minik8s.etcd_raft.server.readbatches import ReadBatches
from minik8s.etcd_raft.server.ticker import Ticker
from minik8s.etcd_raft.wal import WAL, WALError

log = logging.getLogger(__name__)

# The backend is committed at most this long, or this many bytes, after a change. Until then the WAL holds it.
# A commit blocks the loop, because LMDB ties a write transaction to its thread, so it must be small.
_COMMIT_SECONDS = 5.0
_COMMIT_BYTES = 1 << 20
# A commit writes ten times as much as a renewal's frame in the WAL, and a repair from the database needs no renewal.
_RENEWALS_COMMIT_SECONDS = 300.0
# A write takes several loop iterations. Without a pause, it would wait for a compaction step in each.
_COMPACTION_PAUSE_SECONDS = 0.002
_MAX_PENDING = 10_000
_BATCH_BYTES = 1 << 20
_FROM_LEADER = (MessageType.APPEND, MessageType.HEARTBEAT, MessageType.SNAPSHOT)


class Fatal(Exception):
    """An unrecoverable error that stops this member. The message says what to do."""


@dataclass(slots=True)
class Waiter:
    """A client request that waits for its Raft proposal to be applied.

    ``future`` receives the result. ``deadline`` is the event loop time at which the request times out, and ``term``
    is the Raft term in which it was proposed.
    """

    future: asyncio.Future[Result]
    deadline: float
    term: float = math.inf  # infinite until the request is proposed


class Node:
    """Runs the Raft loop of a member. Set ``transport`` before calling ``run``.

    It writes the output of ``RawNode`` to the WAL, sends its messages to the peers, and applies committed entries
    to the key-value state.
    """

    def __init__(self, raw: RawNode, wal: WAL, state: State, *, tick_seconds: float, election_seconds: float,
                 snapshot_count: int) -> None:  # fmt: skip
        self.raw = raw
        self.raft = raw.raft
        self.wal = wal
        self.state = state
        self.applier = Applier(state)
        self.transport: Any = None  # sends messages to the peers
        self.id = raw.raft.id
        self.tick_seconds = tick_seconds
        self.election_seconds = election_seconds
        # As etcd: long enough for two elections on top of what a request may take.
        self.request_seconds = 5.0 + 2 * election_seconds
        self.snapshot_count = snapshot_count
        self.max_request_bytes = 1536 * 1024
        self.keep_entries = 5_000
        self.failure: BaseException | None = None
        self.stopped = asyncio.Event()
        self.removed = False
        self.leader_changes = 0
        self.proposals_failed = 0
        self.on_membership: Callable[[], None] = lambda: None
        self.observer: Any = None  # times the Raft loop while a traced request is in flight: see ``timeline``
        self._syncing = False
        self._unsaved_hard_state: HardState | None = None  # a new commit index goes into the WAL's next frame
        self._compaction_paused = False
        self._sync_thread = ThreadPoolExecutor(1, thread_name_prefix="wal-sync")  # the thread starts on first use
        self._wake = asyncio.Event()
        self._ticker = Ticker(self.raft, tick_seconds, self.wake)
        self._ids = itertools.count(
            ((self.id & 0xFFFF) << 48) | ((int(environment.current().time() * 1000) & 0xFFFFFFFFFF) << 8)
        )
        self._waiters: dict[int, Waiter] = {}
        self._batch: list[tuple[int, bytes]] = []  # to be proposed in the next round: id and request
        self._held_proposals: list[Message] = []  # forwarded proposals, held during a leadership transfer
        # Linearizable reads wait here, and those that arrive together share one ReadIndex request.
        self._reads = ReadBatches(self._request_read_index, lambda: self.leader, self.request_seconds)
        self._leader_known = asyncio.Event()
        self.leaderless = asyncio.Event()
        self.leaderless.set()
        self._last_leader = 0
        self._applied_term = 0
        self._was_leader = False
        self._received_snapshots: dict[int, Any] = {}  # snapshots received, by index: their files
        self._released_index = state.applied
        self._commit_timer: asyncio.TimerHandle | None = None
        self._commit_delay = math.inf  # of that timer; 0 once it has fired

    # ---- queries

    @property
    def pending(self) -> int:
        """The number of proposals awaiting a result."""
        return len(self._waiters)

    @property
    def leader(self) -> int:
        return self.raft.leader

    @property
    def is_leader(self) -> bool:
        return self.raft.role == Role.LEADER

    @property
    def term(self) -> int:
        return self.raft.term

    # ---- the loop

    def replay(self) -> None:
        """Apply the entries that the WAL records as committed. Call before serving. Raises ``Fatal``.

        The database can be minutes behind the WAL, and a serializable read waits for nothing.
        """
        try:
            while entries := self.raft.log.to_apply(self.raft.config.max_apply_size):
                self._apply(entries)
                self.raft.log.applied_to(entries[-1].index)
                self.wake()
        except lmdb.Error as error:
            raise Fatal(str(error)) from error

    async def run(self) -> None:
        """Run the Raft loop until stopped. Raises ``Fatal`` if the member cannot safely continue."""
        if self.raft.is_singleton():
            self.raw.campaign()  # a single voter need not wait for a timeout
            self._wake.set()
        try:
            while not self.stopped.is_set():
                self._ticker.schedule(environment.current().monotonic(), self.state.lessor.next_expiry)
                self._schedule_commit()
                await self._wake.wait()
                self._wake.clear()
                if self.failure is not None:
                    raise self.failure
                if self._ticker.is_due:
                    self._tick()
                await self._rounds()
                if self._background_step():
                    self._wake.set()
                    await asyncio.sleep(0)
        except (WALError, lmdb.Error, Fatal) as error:
            self.failure = error
            log.critical("%s", error)
            raise Fatal(str(error)) from error
        finally:
            self._ticker.stop()
            self._cancel_commit()
            self._sync_thread.shutdown(wait=False)
            self._fail_all(errors.STOPPED())

    def stop(self) -> None:
        self.stopped.set()
        self._wake.set()

    def _tick(self) -> None:
        self._ticker.tick()
        now = environment.current().monotonic()
        self._expire_waiters(asyncio.get_running_loop().time())
        if self.is_leader and self.state.lessor.primary:  # only the leader expires leases
            for lease in self.state.lessor.expired(now):
                self._propose_nowait(Request(lease_revoke={"ID": lease}))

    async def _rounds(self) -> None:
        while self._batch or self.raw.has_ready():
            if self._batch:
                self._propose_batch()
                continue
            await self._round(self.raw.ready())
            if self._batch and self.raft.log.pending_snapshot is None:
                # These requests arrived during a threaded sync. Such rounds can follow each other without end.
                self._background_step()
                if self.state.backend.dirty >= _COMMIT_BYTES:
                    self.checkpoint()
        self._after_rounds()

    async def _round(self, ready: Ready) -> None:
        if ready.messages:
            self.transport.send(ready.messages)
        if ready.snapshot is not None:
            self._install_snapshot(ready.snapshot)
        if self.observer is not None:
            self.observer.round_started()
        self._unsaved_hard_state = ready.hard_state or self._unsaved_hard_state
        if ready.must_sync and self.wal.write(self._unsaved_hard_state, ready.entries):
            self._unsaved_hard_state = None
            await self._sync()
        if self.observer is not None:
            self.observer.persisted(ready.entries)
        if ready.promises:
            self.transport.send(ready.promises)
        self._apply(ready.committed)
        if ready.committed and ready.committed[-1].term != self._applied_term:
            self._retry_lost_proposals(ready.committed[-1].term)
        for read in ready.read_states:
            self._reads.confirmed(read.context, read.index)
        self.raw.advance()

    def _apply(self, entries: list[Entry]) -> None:
        for entry in entries:
            if entry.type == EntryType.CONF_CHANGE:
                self._apply_conf_change(entry)
            else:
                id, result = self.applier.apply_request(entry)
                if self.observer is not None:
                    self.observer.applied(id, entry)
                if id:
                    self._resolve(id, result)

    async def _sync(self) -> None:
        """Sync the WAL: inline on a fast disk, in a thread on a slow one so that the next batch can accumulate.

        While the thread runs, messages, ticks and proposals may change Raft's in-memory state, but nothing may write
        to the WAL or send votes or acknowledgements.
        """
        if self.wal.slow:
            self._syncing = True
            try:
                await asyncio.get_running_loop().run_in_executor(self._sync_thread, self.wal.sync)
            finally:
                self._syncing = False
        else:
            self.wal.sync()
        self.wal.settle()

    def _after_rounds(self) -> None:
        self._watch_leadership()
        self._reads.applied(self.raft.log.applied)
        while self._received_snapshots:  # delete received snapshots that Raft did not use
            self._received_snapshots.popitem()[1].unlink(missing_ok=True)
        state = self.state
        is_commit_due = not self._commit_delay or state.backend.dirty >= _COMMIT_BYTES
        if is_commit_due or state.applied - self._released_index >= self.snapshot_count:
            self.checkpoint()

    def _background_step(self) -> bool:
        """Do one step of background work (compaction, watcher catch-up). Return whether more can be done at once."""
        if self.state.store.compacting and not self._compaction_paused and self.state.store.compact_step():
            self._compaction_paused = True
            asyncio.get_running_loop().call_later(_COMPACTION_PAUSE_SECONDS, self._resume_compaction)
        return bool(self.state.hub.behind) and self.state.hub.catch_up()

    def _resume_compaction(self) -> None:
        self._compaction_paused = False
        self._wake.set()

    def _watch_leadership(self) -> None:
        leader = self.raft.leader
        if leader != self._last_leader:
            self._last_leader = leader
            if leader:
                self.leader_changes += 1
                log.info("member %x: leader is %x in term %d", self.id, leader, self.term)
                self._leader_known.set()
                self.leaderless.clear()
            else:
                log.info("member %x: no leader in term %d", self.id, self.term)
                self._leader_known.clear()
                self.leaderless.set()
            self._reads.retry()
        if self._held_proposals and not self.raft.transferee:
            held = self._held_proposals
            self._held_proposals = []
            for message in held:
                self.step(message)
        if self.is_leader and not self._was_leader:
            self.state.lessor.promote(environment.current().monotonic(), self.election_seconds)
        elif self._was_leader and not self.is_leader:
            self.state.lessor.demote()
        self._was_leader = self.is_leader

    # ---- the backend

    @contextlib.contextmanager
    def storage_errors_are_fatal(self) -> Iterator[None]:
        """Guard backend or WAL access from outside the Raft loop.

        A WAL or LMDB error stops the member, as it would inside the loop, and the caller gets ``errors.STOPPED``.
        """
        try:
            yield
        except (WALError, lmdb.Error) as error:
            self.failure = self.failure or error
            self._wake.set()
            raise errors.STOPPED from error

    def _schedule_commit(self) -> None:
        backend = self.state.backend
        delay = _COMMIT_SECONDS if backend.dirty > backend.renewed else _RENEWALS_COMMIT_SECONDS
        if backend.dirty and delay < self._commit_delay:
            self._cancel_commit()
            self._commit_delay = delay
            self._commit_timer = asyncio.get_running_loop().call_later(delay, self._on_commit_timer)

    def _on_commit_timer(self) -> None:
        self._commit_delay = 0.0
        self._wake.set()

    def _cancel_commit(self) -> None:
        if self._commit_timer is not None:
            self._commit_timer.cancel()
        self._commit_delay = math.inf

    def checkpoint(self, *, frees_space: bool = False) -> None:
        """Commit the backend, then release the WAL segments and log entries that it makes redundant.

        Releasing costs a sync, so it waits for enough entries, unless the purpose is to free space.
        """
        state = self.state
        state.commit()
        self._cancel_commit()
        term = self.raft.log.term(state.applied)
        # Skipped during a background sync, as the WAL writes one frame at a time; the next checkpoint catches up.
        is_due = frees_space or state.applied - self._released_index >= min(self.snapshot_count, 1000)
        if term is not None and not self._syncing and is_due:
            self.wal.release(Snapshot(state.applied, term, self.raft.conf_state()))
            self._released_index = state.applied
        keep = self.keep_entries if len(self.raft.members()) > 1 else 100
        self.raw.compact(max(0, self.raft.log.applied - keep))

    def receive_snapshot(self, message: Message, path: Any) -> None:
        """Pass a snapshot message to Raft. Its data must already be complete and synced at ``path``."""
        assert message.snapshot is not None
        self._received_snapshots[message.snapshot.index] = path
        self.step(message)

    def _install_snapshot(self, snapshot: Snapshot) -> None:
        """Replace the state with a snapshot received from the leader.

        The snapshot is recorded in the WAL first. After a crash before that, the old state remains; after a later
        one, the restart finishes the installation.
        """
        path = self._received_snapshots.pop(snapshot.index)
        self.wal.append(self.raft.hard_state(), (), snapshot)
        self.state.backend.replace_with(path)
        self.state.reload()
        if self.state.applied != snapshot.index:
            raise Fatal(f"the leader's snapshot says index {snapshot.index} and holds {self.state.applied}")
        self._released_index = snapshot.index
        for waiter in self._waiters.values():  # the snapshot may or may not contain their proposals
            waiter.term = math.inf
        self.on_membership()
        log.info("member %x: installed the leader's snapshot at index %d", self.id, snapshot.index)

    # ---- messages

    def step(self, message: Message) -> None:
        """Pass a peer's message or a transport report to Raft, and wake the loop."""
        try:
            self.raw.step(message)
        except ProposalDropped:
            if self.raft.transferee and len(self._held_proposals) < _MAX_PENDING:
                self._held_proposals.append(message)
            else:
                self.proposals_failed += 1  # the proposer retries with the next leader, or times out
        if message.type in _FROM_LEADER and message.sender == self.raft.leader:
            self._ticker.heard_leader()
        self._wake.set()

    def wake(self) -> None:
        self._wake.set()

    # ---- proposals

    async def propose(self, request: Any) -> Result:
        """Propose a request and wait until it is applied. Raises ``StoreError`` on a rejection or unknown outcome."""
        if len(self._waiters) >= _MAX_PENDING:
            raise errors.TOO_MANY_REQUESTS
        id = next(self._ids)
        request.id = id
        data = request.SerializeToString()
        if len(data) > self.max_request_bytes:
            raise errors.REQUEST_TOO_LARGE
        self._check_running()
        deadline = asyncio.get_running_loop().time() + self.request_seconds
        self._batch.append((id, data))
        if self.observer is not None:
            self.observer.proposed(id)
        try:
            return await self._await_result(id, deadline)
        except ProposalDropped:
            return await self._submit(id, lambda: self.raw.propose(data), deadline)

    async def propose_conf_change(self, change: ConfChange, context: Any) -> Result:
        context.id = next(self._ids)
        change.context = context.SerializeToString()
        deadline = asyncio.get_running_loop().time() + self.request_seconds
        return await self._submit(context.id, lambda: self.raw.propose_conf_change(change), deadline)

    async def _await_result(self, id: int, deadline: float, term: float = math.inf) -> Result:
        """Wait for a proposal's result. Raises ``ProposalDropped`` if it certainly will never be applied."""
        waiter = Waiter(asyncio.get_running_loop().create_future(), deadline, term)
        self._waiters[id] = waiter
        self._wake.set()
        try:
            result = await waiter.future
        except TimeoutError:
            raise self._timeout_error() from None
        finally:
            self._waiters.pop(id, None)
        if result.error is not None:
            raise result.error
        return result

    def _propose_batch(self) -> None:
        """Propose all requests queued since the last round together, so that they share one append per follower."""
        batch = [(id, data) for id, data in self._batch if id in self._waiters]  # skip abandoned requests
        self._batch.clear()
        while batch:
            count = 0
            size = 0
            while count < len(batch) and (not count or size + len(batch[count][1]) <= _BATCH_BYTES):
                size += len(batch[count][1])
                count += 1
            for id, _ in batch[:count]:
                self._waiters[id].term = self.term
            try:
                self._check_leader_connected()
                self.raw.propose(*(data for _, data in batch[:count]))
            except ProposalDropped as dropped:
                for id, _ in batch[:count]:
                    self._refuse_dropped(id, dropped)
            del batch[:count]

    def _refuse_dropped(self, id: int, dropped: ProposalDropped) -> None:
        future = self._waiters[id].future
        if future.done():
            return
        if isinstance(dropped, TooMuchUncommitted):
            future.set_result(Result(error=errors.TOO_MANY_REQUESTS()))
        else:
            future.set_exception(dropped)

    def _retry_lost_proposals(self, term: int) -> None:
        """Raise ``ProposalDropped`` in the waiters of proposals made before ``term``, so that they propose again.

        Call this once an entry of ``term`` has been applied: a proposal of an earlier term that is still pending can
        then never commit.
        """
        self._applied_term = term
        for waiter in self._waiters.values():
            if waiter.term < term and not waiter.future.done():
                waiter.future.set_exception(ProposalDropped("lost with its leader"))

    async def _submit(self, id: int, propose: Callable[[], None], deadline: float) -> Result:
        """Propose as soon as a leader accepts proposals, and again after each drop, until ``deadline``."""
        try:
            async with asyncio.timeout_at(deadline):
                while True:
                    while not self._try_propose(propose):
                        # Do not ask `self.leader`: the core may have lost it since the last round, and waiting for an
                        # event that is still set would not yield.
                        if self._leader_known.is_set():
                            await asyncio.sleep(self.tick_seconds)
                        else:
                            await self._leader_known.wait()
                    with contextlib.suppress(ProposalDropped):
                        return await self._await_result(id, deadline, self.term)
        except TimeoutError:
            raise self._timeout_error() from None

    def _try_propose(self, propose: Callable[[], None]) -> bool:
        """Try to propose once. Return False if the proposal was dropped and can safely be retried."""
        self._check_running()
        try:
            self._check_leader_connected()
            propose()
        except TooMuchUncommitted:
            raise errors.TOO_MANY_REQUESTS from None
        except ProposalDropped:
            return False
        return True

    def _check_leader_connected(self) -> None:
        """Raise ``ProposalDropped`` if the leader is known but not connected: a forwarded proposal would be lost."""
        if self.leader not in (0, self.id) and not self.transport.reaches(self.leader):
            raise ProposalDropped("no connection to the leader")

    def _check_running(self) -> None:
        if self.stopped.is_set() or self.failure is not None:
            raise errors.STOPPED

    def _timeout_error(self) -> StoreError:
        self.proposals_failed += 1
        return errors.TIMEOUT() if self.leader else errors.TIMEOUT_LEADER_FAILED()

    def _expire_waiters(self, now: float) -> None:
        """Time out proposals past their deadline. All have the same timeout, so they expire in insertion order."""
        for waiter in self._waiters.values():
            if waiter.deadline > now:
                return
            if not waiter.future.done():
                waiter.future.set_exception(TimeoutError())

    def _propose_nowait(self, request: Any) -> None:
        """Propose a request without waiting for its result."""
        request.id = next(self._ids)
        try:
            self.raw.propose(request.SerializeToString())
        except ProposalDropped:
            self.proposals_failed += 1

    def _resolve(self, id: int, result: Any) -> None:
        waiter = self._waiters.pop(id, None)
        if waiter is not None and not waiter.future.done():
            waiter.future.set_result(result)

    def _fail_all(self, error: StoreError) -> None:
        for waiter in self._waiters.values():
            if not waiter.future.done():
                waiter.future.set_result(Result(error=error))
        self._reads.fail(error)

    # ---- membership

    def _apply_conf_change(self, entry: Any) -> None:
        id, change, valid = self.applier.apply_conf_change(entry)
        if valid:
            self.raw.apply_conf_change(change)
            self.on_membership()
            if change.node == self.id and self.id in self.state.membership.removed:
                self.removed = True
                # Delay the stop, so that the other members learn of the commit and the client gets its response.
                asyncio.get_running_loop().call_later(self.election_seconds, self.stop)
        error = None if valid else errors.MEMBER_NOT_FOUND()
        self._resolve(id, Result(error=error, value=self.state.membership.sorted()))

    # ---- reads

    async def linearizable(self) -> None:
        """Wait until the local state includes every write acknowledged before this call."""
        raft = self.raft
        if (
            raft.role == Role.LEADER
            and raft.is_singleton()
            and raft.log.applied == raft.log.committed
            and raft.committed_in_term()
            and self.failure is None
        ):
            return  # no other member could have acknowledged a write
        await self._reads.wait()

    def _request_read_index(self, context: bytes) -> None:
        self.raw.read_index(context)
        self._wake.set()
