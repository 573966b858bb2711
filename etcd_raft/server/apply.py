"""Apply committed entries to the state: once each, in order, with the same result on every member.

The applied index is stored in the same transaction as the entry's changes, so a restart never repeats or skips an
entry. A ``StoreError`` is a normal, deterministic result. Any other exception could make members diverge, and stops
this one.
"""

import logging
import struct
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from minik8s.etcd_raft import environment
from minik8s.etcd_raft.auth.users import AuthStore
from minik8s.etcd_raft.mvcc import errors
from minik8s.etcd_raft.mvcc.backend import Backend
from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.mvcc.lease import Lessor
from minik8s.etcd_raft.mvcc.store import Store
from minik8s.etcd_raft.mvcc.txn import Applied, KVExecutor
from minik8s.etcd_raft.mvcc.watch import WatchHub
from minik8s.etcd_raft.proto import internal_pb2, rpc_pb2
from minik8s.etcd_raft.raft.codec import decode_conf_change
from minik8s.etcd_raft.raft.messages import ConfChange, ConfChangeType, Entry
from minik8s.etcd_raft.server.membership import Membership

log = logging.getLogger(__name__)
_AUTH_CHANGES = (
    "auth_enable", "auth_disable",
    "user_add", "user_delete", "user_change_password", "user_grant_role", "user_revoke_role",
    "role_add", "role_delete", "role_grant_permission", "role_revoke_permission",
)  # fmt: skip
_APPLIED = struct.Struct(">QQ")


def unpack_applied(stored: bytes | None) -> tuple[int, int]:
    """Decode the stored index and term of the last applied entry."""
    return _APPLIED.unpack(stored) if stored else (0, 0)


@dataclass(slots=True)
class Result:
    """The outcome of applying an entry: a response or an error."""

    applied: Applied | None = None
    error: StoreError | None = None
    value: Any = None


@dataclass(slots=True)
class State:
    """The replicated state machine: keys, leases, membership, auth and alarms, in one backend file."""

    backend: Backend
    store: Store = field(init=False)
    lessor: Lessor = field(init=False)  # the leases
    hub: WatchHub = field(init=False)
    membership: Membership = field(init=False)
    auth: AuthStore = field(init=False)
    keys: KVExecutor = field(init=False)  # runs ranges, puts, deletes and transactions on the store
    min_lease_ttl: int = 1
    applied: int = 0
    applied_term: int = 0
    alarms: set[tuple[int, int]] = field(default_factory=set)  # member, kind

    def __post_init__(self) -> None:
        self.store = Store(self.backend)
        self.lessor = Lessor(self.backend, self.min_lease_ttl)
        self.hub = WatchHub(self.store)
        self.membership = Membership(self.backend)
        self.auth = AuthStore(self.backend)
        self.keys = KVExecutor(self.store, self.lessor)
        self._load()

    def _load(self) -> None:
        self.lessor.load(self.store)
        self.applied, self.applied_term = unpack_applied(self.backend.get_meta(b"applied"))
        stored = rpc_pb2.AlarmResponse.FromString(self.backend.get_meta(b"alarms") or b"")
        self.alarms = {(alarm.memberID, alarm.alarm) for alarm in stored.alarms}

    def reload(self) -> None:
        """Reload all state after the backend file was replaced."""
        previous_revision = self.store.revision
        self.store.load()
        self.membership.load()
        self.auth.load()
        self._load()
        self.hub.reset(previous_revision)

    def commit(self) -> None:
        """Commit all applied changes to disk, together with the applied index."""
        self.store.save()
        self.backend.put_meta(b"applied", _APPLIED.pack(self.applied, self.applied_term))
        self.backend.commit()

    def save_alarms(self) -> None:
        stored = rpc_pb2.AlarmResponse()
        for member, kind in sorted(self.alarms):
            stored.alarms.add(memberID=member, alarm=kind)
        self.backend.put_meta(b"alarms", stored.SerializeToString())

    def has_alarm(self, kind: int) -> bool:
        return any(alarm_kind == kind for _, alarm_kind in self.alarms)


class Applier:
    """Applies committed entries to a ``State``."""

    def __init__(self, state: State) -> None:
        self.state = state
        self._operations: dict[str, Callable[[Any], Result]] = {
            "put": self._put,
            "delete_range": self._delete_range,
            "txn": self._txn,
            "compaction": self._compact,
            "lease_grant": self._lease_grant,
            "lease_revoke": self._lease_revoke,
            "alarm": self._alarm,
            "member_attributes": self._member_attributes,
            **{name: self._auth_change(name) for name in _AUTH_CHANGES},
        }

    def apply_request(self, entry: Entry) -> tuple[int, Result | None]:
        """Apply a normal entry. Return its proposal id (0 for an empty entry) and its result."""
        state = self.state
        state.applied = entry.index
        state.applied_term = entry.term
        if not entry.data:
            return 0, None
        request = internal_pb2.Request.FromString(entry.data)
        operation = request.WhichOneof("operation")
        if operation is None:
            raise ValueError(f"entry {entry.index} holds an operation that this version does not know")
        try:
            self._check_access(request, operation)
            result = self._operations[operation](getattr(request, operation))
        except StoreError as error:
            return request.id, Result(error=error)
        if result.applied is not None and result.applied.changes:
            state.hub.notify(result.applied.revision, result.applied.changes)
        return request.id, result

    def apply_conf_change(self, entry: Entry) -> tuple[int, ConfChange, bool]:
        """Apply a membership entry. Return its proposal id, the change, and whether it was valid and took effect."""
        state = self.state
        state.applied = entry.index
        state.applied_term = entry.term
        change = decode_conf_change(entry.data)
        context = internal_pb2.ConfChangeContext.FromString(change.context)
        membership = state.membership
        member = context.member
        is_member = change.node in membership.members
        if change.node in membership.removed:
            return context.id, change, False
        match change.type:
            case ConfChangeType.ADD_VOTER if context.is_promote:
                if not is_member or not membership.members[change.node].isLearner:
                    return context.id, change, False
                membership.promote(change.node)
            case ConfChangeType.ADD_VOTER | ConfChangeType.ADD_LEARNER:
                if is_member or membership.by_peer_url(member.peerURLs):
                    return context.id, change, False
                membership.add(member)
            case ConfChangeType.REMOVE:
                if not is_member:
                    return context.id, change, False
                membership.remove(change.node)
            case ConfChangeType.UPDATE:
                if not is_member:
                    return context.id, change, False
                membership.update_peer_urls(change.node, member.peerURLs)
        return context.id, change, True

    def _check_access(self, request: Any, operation: str) -> None:
        """Check the user's permission again: users and roles may have changed since the request was proposed."""
        auth = self.state.auth
        if not auth.enabled or not request.auth_revision:
            return  # authentication is off, or this is an internal request
        if request.auth_revision < auth.revision:
            raise errors.AUTH_OLD_REVISION
        if operation == "put":
            auth.require_put(request.username, request.put)
        elif operation == "delete_range":
            auth.require_delete(request.username, request.delete_range)
        elif operation == "txn":
            auth.require_request(request.username, request.txn)

    def _auth_change(self, name: str) -> Callable[[Any], Result]:
        def change(request: Any) -> Result:
            getattr(self.state.auth, name.removeprefix("auth_"))(request)
            return Result()

        return change

    # ---- operations

    def _refuse_without_space(self) -> None:
        if self.state.has_alarm(rpc_pb2.NOSPACE):
            raise errors.NO_SPACE

    def _put(self, request: Any) -> Result:
        self._refuse_without_space()
        return Result(self.state.keys.put(request))

    def _delete_range(self, request: Any) -> Result:
        return Result(self.state.keys.delete_range(request))

    def _txn(self, request: Any) -> Result:
        if self.state.alarms and contains_put(request):
            self._refuse_without_space()
        return Result(self.state.keys.txn(request))

    def _compact(self, request: Any) -> Result:
        self.state.store.compact(request.revision)
        return Result(Applied(b"", self.state.store.revision))

    def _lease_grant(self, request: Any) -> Result:
        self._refuse_without_space()
        lease = self.state.lessor.grant(request.ID, request.TTL, environment.current().monotonic())
        return Result(value=lease)

    def _lease_revoke(self, request: Any) -> Result:
        return Result(self.state.keys.revoke(request.ID))

    def _alarm(self, request: Any) -> Result:
        state = self.state
        alarm = (request.memberID, request.alarm)
        if request.action == rpc_pb2.AlarmRequest.ACTIVATE:
            if alarm not in state.alarms:
                log.warning("alarm %s raised by member %x", rpc_pb2.AlarmType.Name(request.alarm), request.memberID)
            state.alarms.add(alarm)
            changed = {alarm}
        elif request.action == rpc_pb2.AlarmRequest.DEACTIVATE:
            changed = {alarm} & state.alarms
            state.alarms -= changed
        else:
            return Result(value={a for a in state.alarms if request.alarm in (0, a[1])})
        state.save_alarms()
        return Result(value=changed)

    def _member_attributes(self, request: Any) -> Result:
        self.state.membership.update_attributes(request.id, request.name, request.client_urls)
        return Result()


def contains_put(request: Any) -> bool:
    for op in (*request.success, *request.failure):
        kind = op.WhichOneof("request")
        if kind == "request_put" or (kind == "request_txn" and contains_put(op.request_txn)):
            return True
    return False
