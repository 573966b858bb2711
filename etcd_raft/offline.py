"""``python -m minik8s.etcd_raft offline``: reads and rebuilds the data of members that are not running.

It serves the program that manages the members, and speaks JSON with keys and values in base64. A SOURCE is a data
directory, ours or one that ``etcdctl snapshot restore`` made, or a snapshot file. It is never changed: the work is done
on a copy in ``$TMPDIR``.

- ``read SOURCE`` prints the keys, the peer URLs, the last log entry, and what is damaged.
- ``voters SOURCE`` prints the number of voting members.
- ``export SOURCE FILE`` writes a snapshot in etcd's format.
- ``build SOURCE DIRECTORY`` makes the data directories of a new cluster; see :func:`_build`. SOURCE may be empty.
- ``join "" DIRECTORY`` makes the data directory of a member that was just added to a cluster; see :func:`_join`.

The exit code is 1 if the disk failed, and ``DAMAGED`` if SOURCE is unusable. A damaged database can also kill the
process with a signal.
"""

import hashlib
import json
import shutil
import sys
import tempfile
from base64 import b64decode, b64encode
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import lmdb
from google.protobuf.message import DecodeError

from minik8s.etcd_raft.etcdutl import restore, snapshots
from minik8s.etcd_raft.etcdutl.bbolt import is_bbolt
from minik8s.etcd_raft.integrity import database_damage
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.index import NO_END, RECORD, Record
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue
from minik8s.etcd_raft.proto.rpc_pb2 import Member
from minik8s.etcd_raft.raft.messages import EntryType
from minik8s.etcd_raft.server.apply import Applier, State
from minik8s.etcd_raft.wal import WAL, WALError
from minik8s.util.errors import error_text

DAMAGED = 3
_QUOTA = 8 << 30


@dataclass
class _Source:
    """The state of a SOURCE. With ``log_damage``, it is only the database: the writes after its commit are missing."""

    state: State
    log_damage: str = ""


def main(argv: list[str]) -> int:
    verb, source, *target = argv
    try:
        with tempfile.TemporaryDirectory(prefix=".store.") as scratch:
            opened = _open(source, Path(scratch))
            if verb == "read":
                json.dump(_describe(opened), sys.stdout)
            elif verb == "voters":
                print(len(opened.state.membership.conf_state().voters))
            elif verb == "export":
                _export(opened.state, Path(target[0]))
            elif verb == "join":
                _join(opened.state, Path(target[0]), json.load(sys.stdin))
            else:
                _build(opened.state, Path(target[0]), json.load(sys.stdin))
    except Exception as error:  # damaged data can fail anywhere, in any way
        print(error_text(error), file=sys.stderr)
        return 1 if _is_disk_error(error) or isinstance(error, MemoryError) else DAMAGED
    return 0


def _is_disk_error(error: BaseException) -> bool:
    is_write_error = isinstance(error, OSError | lmdb.DiskError) or "Input/output error" in str(error)
    return is_write_error or (error.__cause__ is not None and _is_disk_error(error.__cause__))


def _open(source: str, scratch: Path) -> _Source:
    """Open a copy of ``source`` in the ``scratch`` directory, with its log applied. Raises ValueError if damaged."""
    copy = scratch / "db"
    if not source:
        empty = State(Backend(copy, _QUOTA))
        empty.applied = 1  # as after a bootstrap, so that what is built on it is not taken for a crashed first start
        return _Source(empty)
    if Path(source).is_file():
        return _Source(restore.open_snapshot(Path(source), copy, skip_check=False))
    member = Path(source, "member")
    database = member / "snap" / "db"
    if not database.exists():
        raise ValueError(f"{database}: the database is missing")
    if is_bbolt(database):
        return _Source(restore.open_snapshot(database, copy, skip_check=True))
    if damage := database_damage(database):
        raise ValueError(damage)
    shutil.copyfile(database, copy)
    state = State(Backend(copy, _QUOTA))
    log_damage = _replay(member / "wal", scratch / "wal", state)
    if log_damage and not state.applied:
        raise ValueError(f"{database}: the database is empty")
    return _Source(state, log_damage)


def _replay(log: Path, copy: Path, state: State) -> str:
    """Apply the whole log, as this member would if it were elected. Return what is damaged; empty if nothing is."""
    if not WAL.exists(log):
        return f"{log}: the log is missing"
    shutil.copytree(log, copy)  # opening a log writes to it
    try:
        wal, recovered = WAL.open(copy)
    except WALError as error:
        if isinstance(error.__cause__, OSError):
            raise
        return str(error).replace(str(copy), str(log)).partition(";")[0]
    wal.close()
    if not recovered.metadata:
        return f"{log}: the log is empty"
    last = recovered.entries[-1].index if recovered.entries else recovered.snapshot.index
    if not recovered.snapshot.index <= state.applied <= last:
        return f"{log}: the log has the entries {recovered.snapshot.index} to {last}, the database {state.applied}"
    applier = Applier(state)
    for entry in recovered.entries[state.applied - recovered.snapshot.index :]:
        if entry.type == EntryType.NORMAL:
            applier.apply_request(entry)
        else:
            applier.apply_conf_change(entry)
    return ""


def _describe(source: _Source) -> dict[str, Any]:
    state = source.state
    return {
        "log_damage": source.log_damage,
        "position": [state.applied_term, state.applied],
        "peers": sorted(url for member in state.membership.sorted() for url in member.peerURLs),
        "keys": {b64encode(key).decode(): b64encode(value).decode() for key, value in _values(state)},
    }


def _values(state: State) -> Iterator[tuple[bytes, bytes]]:
    """Yield each key with its value, which is empty if its record cannot be decoded."""
    for key, packed in state.store.index.scan(b"\0", NO_END):
        if Record._make(RECORD.unpack(packed)).tombstone:
            continue
        try:
            value = KeyValue.FromString(state.store.newest(key) or b"").value
        except DecodeError:
            value = b""
        yield key, value


def _export(state: State, target: Path) -> None:
    """Write the state as a snapshot file in etcd's format, with its SHA-256 appended."""
    state.commit()
    state.backend.close()
    snapshots.export(state.backend.path, target)
    with target.open("r+b") as file:
        file.write(hashlib.file_digest(file, "sha256").digest())


def _build(state: State, directory: Path, request: dict[str, Any]) -> None:
    """Make ``directory/NAME`` for each member of a new cluster that starts with ``state``.

    ``request`` has the ``members`` (name -> peer URL), the cluster's ``token``, and ``changes`` (key -> value, or null
    to delete it). With ``revision``, the store goes on from that revision or a later one, without its history.
    """
    _apply_changes(state, request["changes"])
    if request["revision"]:
        store = state.store
        store.revision = max(store.revision + 1, request["revision"])
        store.compact(store.revision)
        while store.compact_step():
            pass
    cluster = {name: [url] for name, url in request["members"].items()}
    start = restore.reset_membership(state, cluster, request["token"])
    for name, peer_urls in cluster.items():
        database = directory / name / "member" / "snap" / "db"
        database.parent.mkdir(mode=0o700, parents=True)
        state.backend.copy_to(database)
        restore.create_log(directory / name, state, start, peer_urls, request["token"])


def _join(state: State, directory: Path, request: dict[str, Any]) -> None:
    """Make a data directory that knows only its peers. The leader will send it a snapshot.

    ``request`` has the IDs of the ``member`` and the ``cluster``, and ``peers`` (member ID -> peer URLs).
    """
    state.membership.cluster_id = request["cluster"]
    for member_id, peer_urls in request["peers"].items():
        state.membership.add(Member(ID=int(member_id), peerURLs=peer_urls))
    state.applied = 0
    state.commit()
    database = directory / "member" / "snap" / "db"
    database.parent.mkdir(mode=0o700, parents=True)
    state.backend.copy_to(database)
    metadata = {"member": request["member"], "cluster": request["cluster"]}
    WAL.create(directory / "member" / "wal", json.dumps(metadata).encode()).close()


def _apply_changes(state: State, changes: dict[str, str | None]) -> None:
    with state.store.writing() as write:
        for key, value in changes.items():
            if value is None:
                write.delete(b64decode(key))
            else:
                write.put(b64decode(key), b64decode(value), lease=0)
