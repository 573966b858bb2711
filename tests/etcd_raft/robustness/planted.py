"""Run a member with an injected bug, to prove that the checks catch it: ``python -m tests.etcd_raft.robustness.planted
BUG flags...``.

Each bug is a monkeypatch applied before the member starts; the product has no switch for them.
"""

import sys
from collections.abc import Callable, Sequence
from typing import Any

#: Of the keys that the tests write.
PREFIX = b"planted/"


def stale_read() -> None:
    """Inject a bug: serve reads locally without confirming leadership."""
    from minik8s.etcd_raft.server.node import Node

    async def linearizable(self: Node) -> None:
        return None

    Node.linearizable = linearizable  # type: ignore[method-assign]


def lost_write() -> None:
    """Inject a bug: acknowledge a client's writes, but keep them in memory."""
    from minik8s.etcd_raft.mvcc.backend import Backend
    from minik8s.etcd_raft.wal import WAL

    write = WAL.write

    def write_until_a_client_does(self: WAL, hard_state: Any, entries: Sequence[Any], snapshot: Any = None) -> bool:
        if not any(PREFIX in entry.data for entry in entries):
            return write(self, hard_state, entries, snapshot)
        # Neither file may be ahead of the other, or the member would refuse to start again.
        WAL.write = lambda *_: False  # type: ignore[method-assign]
        Backend.commit = lambda _: None  # type: ignore[method-assign]
        return False

    WAL.write = write_until_a_client_does  # type: ignore[method-assign]


def lonely_commit() -> None:
    """Inject a bug: commit entries without a quorum."""
    from minik8s.etcd_raft.raft import leader

    def maybe_commit(raft: Any) -> bool:
        index = raft.progress[raft.id].match
        if index <= raft.log.committed:
            return False
        raft.log.commit_to(index)
        return True

    leader.maybe_commit = maybe_commit


def half_transaction() -> None:
    """Inject a bug: drop the last operation of every fifth transaction."""
    from minik8s.etcd_raft.mvcc.txn import KVExecutor

    txn, due = KVExecutor.txn, _every(5)

    def half(self: KVExecutor, request: Any) -> Any:
        if len(request.success) > 1 and due():
            del request.success[-1]
        return txn(self, request)

    KVExecutor.txn = half  # type: ignore[method-assign]


def _every(count: int) -> Callable[[], bool]:
    seen = 0

    def due() -> bool:
        nonlocal seen
        seen += 1
        return seen % count == 0

    return due


def dropped_event() -> None:
    """Inject a bug: withhold every twentieth revision from synced watchers."""
    from minik8s.etcd_raft.mvcc.watch import WatchHub

    notify, due = WatchHub.notify, _every(20)

    def forgetful(self: WatchHub, revision: int, changes: list[Any]) -> None:
        if not due():
            notify(self, revision, changes)

    WatchHub.notify = forgetful  # type: ignore[method-assign]


def repeated_event() -> None:
    """Inject a bug: start each watch one revision early, which repeats an event."""
    from minik8s.etcd_raft.mvcc.watch import WatchHub

    add = WatchHub.add

    def eager(self: WatchHub, watcher: Any) -> None:
        if watcher.next > 1:
            watcher.next -= 1
        add(self, watcher)

    WatchHub.add = eager  # type: ignore[method-assign]


def hasty_notice() -> None:
    """Inject a bug: send progress notifications while a watcher is still unsynced."""
    from minik8s.etcd_raft.mvcc.watch import WatchHub
    from minik8s.etcd_raft.server.watch import WatchStream

    catch_up = WatchHub.catch_up

    def answer(self: WatchStream) -> None:
        if self._progress_requested:
            self._progress_requested = False
            self._respond(watch_id=-1)
            WatchHub.catch_up = catch_up  # type: ignore[method-assign]
            self._service.node.wake()

    WatchStream._answer_progress = answer  # type: ignore[method-assign]
    # Watchers stay behind until the first notice, so that it is sure to find them there.
    WatchHub.catch_up = lambda _: False  # type: ignore[method-assign]


BUGS: dict[str, Callable[[], Any]] = {
    bug.__name__.replace("_", "-"): bug
    for bug in (stale_read, lost_write, lonely_commit, half_transaction, dropped_event, repeated_event, hasty_notice)
}


def main() -> int:
    from minik8s.etcd_raft.__main__ import main as member

    BUGS[sys.argv[1]]()
    return member(sys.argv[2:])


if __name__ == "__main__":
    sys.exit(main())
