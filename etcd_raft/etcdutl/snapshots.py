"""Convert between our state and etcd 3.5's snapshot format, so that each can restore the other's snapshots.

Keys, revisions, leases, alarms, roles and permissions are converted. Passwords are not: etcd hashes them with bcrypt
and this store with scrypt.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.etcd_raft import bulkio
from minik8s.etcd_raft.etcdutl.bbolt import Item, Reader, Writer
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.index import Record
from minik8s.etcd_raft.mvcc.store import HEADER_SIZE, Change
from minik8s.etcd_raft.proto import rpc_pb2
from minik8s.etcd_raft.proto.auth_pb2 import Role, User
from minik8s.etcd_raft.proto.internal_pb2 import Membership, StoredLease, UserTable
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue
from minik8s.etcd_raft.server.apply import State, unpack_applied
from minik8s.etcd_raft.server.config import API_VERSION
from minik8s.util.host import system

_SECRET = b"token-secret"  # our own key; etcd ignores unknown keys in `meta`
_TOMBSTONE = b"t"


class ConversionError(Exception):
    """The snapshot has data that cannot be converted. The message says what to do."""


# ---- ours -> etcd's


def export(state: Path, to: Path) -> None:
    """Convert an LMDB state file to etcd's bbolt format. Safe to run in a thread, since it only reads that file."""
    import lmdb  # noqa: PLC0415

    with lmdb.open(str(state), subdir=False, readonly=True, lock=False, max_dbs=4) as env:
        log, lease, meta = (env.open_db(name, create=False) for name in (b"log", b"lease", b"meta"))
        with env.begin() as txn, bulkio.create(to) as file:
            metadata = dict(txn.cursor(db=meta).iternext())
            users = UserTable.FromString(metadata.get(b"auth", b""))
            writer = Writer(file)
            writer.bucket(b"alarm", _alarms(metadata))
            writer.bucket(b"auth", _auth(users))
            writer.bucket(b"authRoles", sorted((role.name, role.SerializeToString()) for role in users.roles))
            writer.bucket(b"authUsers", sorted((user.name, user.SerializeToString()) for user in users.users))
            writer.bucket(b"cluster", [(b"clusterVersion", f"{API_VERSION}.0".encode())])
            writer.bucket(b"key", _keys(txn.cursor(db=log)))
            writer.bucket(b"lease", txn.cursor(db=lease).iternext())
            members = Membership.FromString(metadata.get(b"membership", b""))
            writer.bucket(b"members", _members(members))
            writer.bucket(b"members_removed", sorted((f"{id:x}".encode(), b"removed") for id in members.removed))
            writer.bucket(b"meta", _meta_bucket(metadata, users, members))
            writer.finish()
            file.flush()
            system.sync(file.fileno())


def _keys(cursor: Any) -> Iterator[Item]:
    """Yield etcd's ``key`` bucket. Its keys are the main revision, ``_``, the sub revision and, if deleted, ``t``."""
    for revision_key, raw in cursor.iternext():
        name = revision_key[:8] + b"_" + revision_key[8:].rjust(8, b"\0")
        if raw[0]:
            yield name + _TOMBSTONE, KeyValue(key=KeyValue.FromString(raw[HEADER_SIZE:]).key).SerializeToString()
        else:
            yield name, raw[HEADER_SIZE:]


def _alarms(metadata: dict[bytes, bytes]) -> list[Item]:
    stored = rpc_pb2.AlarmResponse.FromString(metadata.get(b"alarms", b""))
    return sorted((alarm.SerializeToString(), b"") for alarm in stored.alarms)


def _auth(users: UserTable) -> list[Item]:
    return [(b"authEnabled", bytes((users.enabled,))), (b"authRevision", (users.revision or 1).to_bytes(8, "big"))]


def _members(members: Membership) -> list[Item]:
    items = []
    for member in members.members:
        attributes = {
            "id": member.ID,
            "peerURLs": list(member.peerURLs),
            "name": member.name,
            "clientURLs": list(member.clientURLs),
            "isLearner": member.isLearner,
        }
        items.append((f"{member.ID:x}".encode(), json.dumps(attributes).encode()))
    return sorted(items)


def _meta_bucket(metadata: dict[bytes, bytes], users: UserTable, members: Membership) -> list[Item]:
    """Build etcd's ``meta`` bucket: the Raft position, the configuration and the compacted revision."""
    index, term = unpack_applied(metadata.get(b"applied"))
    voters = sorted(member.ID for member in members.members if not member.isLearner)
    learners = sorted(member.ID for member in members.members if member.isLearner)
    conf: dict[str, Any] = {"voters": voters, "auto_leave": False}
    if learners:
        conf["learners"] = learners
    bucket = {
        b"confState": json.dumps(conf).encode(),
        b"consistent_index": index.to_bytes(8, "big"),
        b"term": term.to_bytes(8, "big"),
        _SECRET: users.secret,
    }
    for our_key, etcd_key in ((b"compacted", b"scheduledCompactRev"), (b"compact-done", b"finishedCompactRev")):
        if our_key in metadata:
            bucket[etcd_key] = metadata[our_key] + b"_" + bytes(8)
    return sorted(bucket.items())


# ---- etcd's -> ours


def load(snapshot: memoryview, to: Path) -> State:
    """Convert an etcd snapshot to a new LMDB state. Membership is omitted, because a restore replaces it."""
    reader = Reader(snapshot)
    state = State(Backend(to, 2 << 30))
    metadata = dict(reader.bucket(b"meta"))
    _load_users(state, reader, metadata)
    _load_leases(state, reader)
    _load_keys(state, reader, metadata)
    alarms = (rpc_pb2.AlarmMember.FromString(key) for key, _ in reader.bucket(b"alarm"))
    state.alarms = {(alarm.memberID, alarm.alarm) for alarm in alarms}
    state.save_alarms()
    state.applied = int.from_bytes(metadata.get(b"consistent_index", b""), "big")
    state.applied_term = int.from_bytes(metadata.get(b"term", b""), "big")
    state.commit()
    state.reload()
    return state


def _load_keys(state: State, reader: Reader, metadata: dict[bytes, bytes]) -> None:
    """Copy the key history from etcd's ``key`` bucket, and restore the current and the compacted revision."""
    store = state.store
    backend = state.backend
    revision = 1
    for name, value in reader.bucket(b"key"):
        revision = int.from_bytes(name[:8], "big")
        sub = int.from_bytes(name[9:17], "big")
        deleted = name[17:] == _TOMBSTONE
        kv = KeyValue.FromString(value)
        if deleted:
            kv.mod_revision = revision
        change = Change(kv.key, deleted, kv.SerializeToString(), store.revision_key_of(store.index.get(kv.key)))
        store.append_change(change, Record(revision, sub, kv.create_revision, kv.version, kv.lease, int(deleted)))
    store.revision = revision
    for etcd_key, our_key in ((b"scheduledCompactRev", b"compacted"), (b"finishedCompactRev", b"compact-done")):
        if etcd_key in metadata:
            backend.put_meta(our_key, metadata[etcd_key][:8])
            # The compacted revision may be newer than every remaining key.
            store.revision = max(store.revision, int.from_bytes(metadata[etcd_key][:8], "big"))


def _load_leases(state: State, reader: Reader) -> None:
    backend = state.backend
    for name, value in reader.bucket(b"lease"):
        lease = StoredLease.FromString(value)
        backend.txn.put(name, StoredLease(id=lease.id, ttl=lease.ttl).SerializeToString(), db=backend.lease)


def _load_users(state: State, reader: Reader, metadata: dict[bytes, bytes]) -> None:
    """Copy users and roles. Raises ``ConversionError`` if authentication is enabled with bcrypt passwords."""
    auth = dict(reader.bucket(b"auth"))
    users = [User.FromString(value) for _, value in reader.bucket(b"authUsers")]
    enabled = auth.get(b"authEnabled") == b"\1"
    if any(user.password.startswith(b"$2") for user in users):
        if enabled:
            raise ConversionError(
                "authentication is enabled in this snapshot, and etcd's bcrypt password hashes are not supported: "
                "save one with authentication disabled, restore it, and set the passwords again"
            )
        for user in users:
            user.password = b""  # login fails until a new password is set
    table = UserTable(
        users=users,
        roles=[Role.FromString(value) for _, value in reader.bucket(b"authRoles")],
        enabled=enabled,
        revision=int.from_bytes(auth.get(b"authRevision", b"\1"), "big"),
        secret=metadata.get(_SECRET, b""),
    )
    state.backend.put_meta(b"auth", table.SerializeToString())
