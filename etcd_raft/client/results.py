"""The client's result types, and builders for transaction conditions and operations.

Results are small slotted wrappers around the response. ``KeyValue`` is the protobuf message itself (``key, value,
create_revision, mod_revision, version, lease``), so nothing is copied.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from minik8s.etcd_raft.proto import kv_pb2, rpc_pb2

if TYPE_CHECKING:
    from minik8s.etcd_raft.proto.kv_pb2 import KeyValue as KeyValue
else:
    KeyValue = kv_pb2.KeyValue

PUT = "PUT"
DELETE = "DELETE"


class RangeResult:
    """The result of a range read.

    ``kvs`` has the matching keys up to the request's limit, and ``more`` says whether the limit cut any off.
    ``count`` is the number of all matches, including those beyond the limit. ``revision`` is the store's revision
    when it answered.
    """

    __slots__ = ("count", "kvs", "more", "revision")

    def __init__(self, response: Any, revision: int = 0) -> None:
        self.kvs: Sequence[KeyValue] = response.kvs
        self.more: bool = response.more
        self.count: int = response.count
        self.revision: int = response.header.revision or revision


class PutResult:
    __slots__ = ("prev_kv", "revision")

    def __init__(self, response: Any, revision: int = 0) -> None:
        self.revision: int = response.header.revision or revision
        self.prev_kv: KeyValue | None = response.prev_kv if response.HasField("prev_kv") else None


class DeleteResult:
    __slots__ = ("deleted", "prev_kvs", "revision")

    def __init__(self, response: Any, revision: int = 0) -> None:
        self.revision: int = response.header.revision or revision
        self.deleted: int = response.deleted
        self.prev_kvs: Sequence[KeyValue] = response.prev_kvs


class TxnResult:
    """The result of a transaction. ``responses`` are in the order of the operations in the branch that ran."""

    __slots__ = ("_response", "revision", "succeeded")

    def __init__(self, response: Any, revision: int = 0) -> None:
        self.succeeded: bool = response.succeeded
        self.revision: int = response.header.revision or revision
        self._response = response

    @property
    def responses(self) -> list[Any]:
        return [_response(op, self.revision) for op in self._response.responses]


def _response(op: Any, revision: int) -> RangeResult | PutResult | DeleteResult | TxnResult:
    match op.WhichOneof("response"):
        case "response_range":
            return RangeResult(op.response_range, revision)
        case "response_put":
            return PutResult(op.response_put, revision)
        case "response_delete_range":
            return DeleteResult(op.response_delete_range, revision)
        case "response_txn":
            return TxnResult(op.response_txn, revision)
        case other:
            raise ValueError(f"unexpected operation type in a transaction response: {other!r}")


class LeaseGrant:
    __slots__ = ("id", "ttl")

    def __init__(self, id: int, ttl: int) -> None:
        self.id = id
        self.ttl = ttl


class LeaseTimeToLive:
    """A lease's remaining time. ``ttl`` is -1 if the lease does not exist; ``keys`` is filled only on request."""

    __slots__ = ("granted_ttl", "id", "keys", "ttl")

    def __init__(self, response: Any) -> None:
        self.id: int = response.ID
        self.ttl: int = response.TTL
        self.granted_ttl: int = response.grantedTTL
        self.keys: list[bytes] = list(response.keys)


class Member:
    __slots__ = ("client_urls", "id", "is_learner", "name", "peer_urls")

    def __init__(self, message: Any) -> None:
        self.id: int = message.ID
        self.name: str = message.name
        self.peer_urls: list[str] = list(message.peerURLs)
        self.client_urls: list[str] = list(message.clientURLs)
        self.is_learner: bool = message.isLearner


class Status:
    """A member's status: version, leader (0 for none), Raft indexes and database size."""

    __slots__ = ("cluster_id", "db_size", "db_size_in_use", "errors", "is_learner", "leader", "member_id",
                 "raft_applied_index", "raft_index", "raft_term", "revision", "version")  # fmt: skip

    def __init__(self, response: Any) -> None:
        self.version: str = response.version
        self.cluster_id: int = response.header.cluster_id
        self.member_id: int = response.header.member_id
        self.revision: int = response.header.revision
        self.leader: int = response.leader
        self.raft_index: int = response.raftIndex
        self.raft_applied_index: int = response.raftAppliedIndex
        self.raft_term: int = response.raftTerm
        self.db_size: int = response.dbSize
        self.db_size_in_use: int = response.dbSizeInUse
        self.is_learner: bool = response.isLearner
        self.errors: list[str] = list(response.errors)


class Event:
    """A watch event of type ``PUT`` or ``DELETE``. For a deletion, ``kv`` has only ``key`` and ``mod_revision``."""

    __slots__ = ("kv", "prev_kv", "type")

    def __init__(self, message: Any) -> None:
        self.type: str = DELETE if message.type else PUT
        self.kv: KeyValue = message.kv
        self.prev_kv: KeyValue | None = message.prev_kv if message.HasField("prev_kv") else None


class WatchBatch:
    """A batch of ordered events or, with ``is_progress``, a notification that all events up to ``revision`` were
    delivered.
    """

    __slots__ = ("events", "is_progress", "revision")

    def __init__(self, events: list[Event], revision: int, is_progress: bool = False) -> None:
        self.events = events
        self.revision = revision
        self.is_progress = is_progress


_Compare = rpc_pb2.Compare
_RESULTS = {"=": _Compare.EQUAL, ">": _Compare.GREATER, "<": _Compare.LESS, "!=": _Compare.NOT_EQUAL}


class Compare:
    """Builds transaction conditions, such as ``Compare.mod_revision(key, "=", 7)``. A missing key has revision 0."""

    @staticmethod
    def version(key: bytes, op: str, number: int, range_end: bytes = b"") -> Any:
        return _Compare(target=_Compare.VERSION, result=_RESULTS[op], key=key, version=number, range_end=range_end)

    @staticmethod
    def create_revision(key: bytes, op: str, number: int, range_end: bytes = b"") -> Any:
        return _Compare(
            target=_Compare.CREATE, result=_RESULTS[op], key=key, create_revision=number, range_end=range_end
        )

    @staticmethod
    def mod_revision(key: bytes, op: str, number: int, range_end: bytes = b"") -> Any:
        """Compare the revision of the key's last change with ``number``. A missing key has revision 0."""
        return _Compare(target=_Compare.MOD, result=_RESULTS[op], key=key, mod_revision=number, range_end=range_end)

    @staticmethod
    def value(key: bytes, op: str, value: bytes, range_end: bytes = b"") -> Any:
        return _Compare(target=_Compare.VALUE, result=_RESULTS[op], key=key, value=value, range_end=range_end)

    @staticmethod
    def lease(key: bytes, op: str, lease: int, range_end: bytes = b"") -> Any:
        return _Compare(target=_Compare.LEASE, result=_RESULTS[op], key=key, lease=lease, range_end=range_end)


def op_get(key: bytes, range_end: bytes | None = None, **options: Any) -> Any:
    """Build a range operation for a transaction. Options are fields of ``RangeRequest``, such as ``limit``."""
    return rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=key, range_end=range_end or b"", **options))


def op_put(key: bytes, value: bytes, lease: int = 0, prev_kv: bool = False) -> Any:
    """Build a put operation for a transaction."""
    return rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=key, value=value, lease=lease, prev_kv=prev_kv))


def op_delete(key: bytes, range_end: bytes | None = None, prev_kv: bool = False) -> Any:
    """Build a delete operation for a transaction."""
    request = rpc_pb2.DeleteRangeRequest(key=key, range_end=range_end or b"", prev_kv=prev_kv)
    return rpc_pb2.RequestOp(request_delete_range=request)


def op_txn(compare: Sequence[Any] = (), success: Sequence[Any] = (), failure: Sequence[Any] = ()) -> Any:
    return rpc_pb2.RequestOp(request_txn=rpc_pb2.TxnRequest(compare=compare, success=success, failure=failure))


def prefix_end(prefix: bytes) -> bytes:
    r"""Return the range end that covers all keys with this prefix, or ``b"\0"`` if the range is unbounded."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"
