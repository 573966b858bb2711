"""Validate and execute KV requests. Results are encoded responses without their header.

The ``check_*`` functions need only the request and run before it is proposed. Checks that need the state run at
apply time, before the first change, so a rejected request changes nothing.
"""

import operator
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from minik8s.etcd_raft.mvcc import errors, wire
from minik8s.etcd_raft.mvcc.lease import Lessor
from minik8s.etcd_raft.mvcc.store import Change, Store, WriteTxn
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.proto.kv_pb2 import KeyValue

MAX_OPS = 128
# The protobuf tags of ``ResponseOp``'s fields.
_RANGE_TAG = 0x0A
_PUT_TAG = 0x12
_DELETE_TAG = 0x1A
_TXN_TAG = 0x22


@dataclass(slots=True)
class Applied:
    """The result of executing a request: the encoded response body, its revision, and the changes made."""

    body: bytes
    revision: int
    changes: list[Change] = field(default_factory=list)


class KVExecutor:
    """Executes KV requests. Results depend only on the state and the request, so all members agree."""

    def __init__(self, store: Store, lessor: Lessor) -> None:
        self.store = store
        self.lessor = lessor
        # Counters of requests and of operations inside transactions.
        self.ranges = 0
        self.puts = 0
        self.deletes = 0
        self.txns = 0

    # ---- single requests

    def range(self, request: Any, revision: int | None = None) -> Applied:
        """Execute a range request. ``revision`` overrides the revision reported in the response."""
        store = self.store
        self.ranges += 1
        filtered = _has_filters(request)
        by_key = request.sort_target == pb.RangeRequest.KEY
        in_index_order = request.sort_order == pb.RangeRequest.NONE or (
            by_key and request.sort_order == pb.RangeRequest.ASCEND
        )
        limit = request.limit if not filtered and in_index_order else 0
        result = store.range(
            request.key, request.range_end, request.revision, limit + 1 if limit > 0 else 0, request.count_only
        )
        kvs: list[bytes] = result.kvs
        if filtered or not (in_index_order and by_key) or request.keys_only:
            kvs = _filter_and_sort(kvs, request, filtered)
        more = 0 < request.limit < len(kvs)
        if more:
            kvs = kvs[: request.limit]
        return Applied(wire.range_body(kvs, more, result.count), store.revision if revision is None else revision)

    def put(self, request: Any) -> Applied:
        self.lessor.check(request.lease)
        self._check_put(request)
        with self.store.writing() as write:
            body = self._put(request, write)
        return Applied(body, write.revision, write.changes)

    def delete_range(self, request: Any) -> Applied:
        with self.store.writing() as write:
            body = self._delete_range(request, write)
        return Applied(body, write.revision, write.changes)

    def revoke(self, lease_id: int) -> Applied:
        """Revoke a lease and delete its keys in one revision."""
        lease = self.lessor.forget(lease_id)
        with self.store.writing() as write:
            for key in sorted(lease.keys):
                write.delete(key)
        return Applied(b"", write.revision, write.changes)

    def txn(self, request: Any) -> Applied:
        self.txns += 1
        path: list[bool] = []
        puts: list[Any] = []
        ranges: list[Any] = []
        self._choose(request, path, puts, ranges)
        for put in puts:  # as in etcd 3.5, all puts are checked first
            self._check_put(put)
        for read in ranges:
            self.store.check_revision(read.revision)
        with self.store.writing() as write:
            body = self._run(request, iter(path), write)
        return Applied(body, write.revision, write.changes)

    # ---- inside a write

    def _put(self, request: Any, write: WriteTxn) -> bytes:
        store = self.store
        self.puts += 1
        value = request.value
        lease = request.lease
        previous: bytes | None = None
        if request.prev_kv or request.ignore_value or request.ignore_lease:
            previous = store.newest(request.key)
        if request.ignore_value or request.ignore_lease:
            assert previous is not None, "checked before"
            old = KeyValue.FromString(previous)
            value = old.value if request.ignore_value else value
            lease = old.lease if request.ignore_lease else lease
        old_record = write.put(request.key, value, lease)
        old_lease = old_record.lease if old_record is not None else 0
        if old_lease or lease:
            self.lessor.move(request.key, old_lease, lease)
        return wire.put_body(previous if request.prev_kv else None)

    def _delete_range(self, request: Any, write: WriteTxn) -> bytes:
        store = self.store
        self.deletes += 1
        live_keys = [key for key, raw in store.index.scan(request.key, request.range_end) if not raw[-1]]
        previous: list[bytes] = []
        for key in live_keys:
            record = store.index.get(key)
            assert record is not None
            if request.prev_kv and (kv := store.newest(key)) is not None:
                previous.append(kv)
            if record.lease:
                self.lessor.move(key, record.lease, 0)
            write.delete(key)
        return wire.delete_body(len(live_keys), previous)

    def _run(self, request: Any, path: Any, write: WriteTxn) -> bytes:
        """Execute the branch that ``path`` selects (see :meth:`_choose`), and return the encoded response body."""
        succeeded = next(path)
        responses: list[bytes] = []
        for op in request.success if succeeded else request.failure:
            kind = op.WhichOneof("request")
            if kind == "request_range":
                body = self.range(op.request_range).body
                responses.append(wire.nested(_RANGE_TAG, wire.revision_header(write.revision) + body))
            elif kind == "request_put":
                body = self._put(op.request_put, write)
                responses.append(wire.nested(_PUT_TAG, wire.revision_header(write.revision) + body))
            elif kind == "request_delete_range":
                body = self._delete_range(op.request_delete_range, write)
                responses.append(wire.nested(_DELETE_TAG, wire.revision_header(write.revision) + body))
            elif kind == "request_txn":
                body = self._run(op.request_txn, path, write)
                # As in etcd, a nested transaction's header is present but empty.
                responses.append(wire.nested(_TXN_TAG, wire.revision_header(0) + body))
            else:
                responses.append(b"")
        return wire.txn_body(succeeded, responses)

    # ---- conditions and checks against the state

    def _choose(self, request: Any, path: list[bool], puts: list[Any], ranges: list[Any]) -> None:
        """Decide which branch of a transaction runs, and likewise for each transaction nested in that branch.

        Appends one value per transaction to ``path``, depth first: True for the success branch, False for the
        failure branch. The requests that will run are appended to ``puts`` and ``ranges``. All comparisons see the
        state before the transaction.
        """
        succeeded = all(map(self._holds, request.compare))
        path.append(succeeded)
        for op in request.success if succeeded else request.failure:
            kind = op.WhichOneof("request")
            if kind == "request_put":
                puts.append(op.request_put)
            elif kind == "request_range":
                ranges.append(op.request_range)
            elif kind == "request_txn":
                self._choose(op.request_txn, path, puts, ranges)

    def _holds(self, compare: Any) -> bool:
        if compare.range_end:
            kvs = self.store.range(compare.key, compare.range_end).kvs
        else:
            newest = self.store.newest(compare.key)
            kvs = [] if newest is None else [newest]
        if not kvs:
            # For a missing key, value comparisons always fail and revisions are 0.
            return compare.target != pb.Compare.VALUE and _compare(compare, KeyValue())
        return all(_compare(compare, KeyValue.FromString(kv)) for kv in kvs)

    def _check_put(self, request: Any) -> None:
        if (request.ignore_value or request.ignore_lease) and self.store.newest(request.key) is None:
            raise errors.KEY_NOT_FOUND
        self.lessor.check(request.lease)


def is_read_only(request: Any) -> bool:
    """Report whether a transaction has no writes in any branch."""
    for op in (*request.success, *request.failure):
        kind = op.WhichOneof("request")
        if kind in ("request_put", "request_delete_range"):
            return False
        if kind == "request_txn" and not is_read_only(op.request_txn):
            return False
    return True


def is_serializable(request: Any) -> bool:
    """Report whether a read-only transaction may read stale data, which requires all its ranges to be serializable."""
    ops = (*request.success, *request.failure)
    ranges = [op.request_range for op in ops if op.WhichOneof("request") == "request_range"]
    return len(ranges) == len(ops) and all(r.serializable for r in ranges)


# ---- checks of the request alone


def check_range(request: Any) -> None:
    if not request.key:
        raise errors.EMPTY_KEY
    if request.sort_order not in _SORT_ORDERS or request.sort_target not in _SORT_KEYS:
        raise errors.INVALID_SORT


def check_put(request: Any) -> None:
    if not request.key:
        raise errors.EMPTY_KEY
    if request.ignore_value and request.value:
        raise errors.VALUE_PROVIDED
    if request.ignore_lease and request.lease:
        raise errors.LEASE_PROVIDED


def check_delete_range(request: Any) -> None:
    if not request.key:
        raise errors.EMPTY_KEY


def check_txn(request: Any, room: int = MAX_OPS) -> None:
    """Raise ``StoreError`` if a transaction has an invalid operation, more than ``room`` operations, or changes a key
    twice.

    Duplicate keys are checked last; the order decides which error is reported.
    """
    if _check_ops(request, room) > 1:
        _check_intervals(request.success)
        _check_intervals(request.failure)


def _check_ops(request: Any, room: int) -> int:
    """Check each operation alone. Return the number of puts and deletes in all branches."""
    compares = request.compare
    success = request.success
    failure = request.failure
    size = max(len(compares), len(success), len(failure))
    if size > room:
        raise errors.TOO_MANY_OPS
    for compare in compares:
        if not compare.key:
            raise errors.EMPTY_KEY
    writes = 0
    for op in (*success, *failure):
        kind = op.WhichOneof("request")
        if kind == "request_range":
            check_range(op.request_range)
        elif kind == "request_put":
            check_put(op.request_put)
            writes += 1
        elif kind == "request_delete_range":
            check_delete_range(op.request_delete_range)
            writes += 1
        elif kind == "request_txn":
            writes += _check_ops(op.request_txn, room - size)
        else:
            raise errors.KEY_NOT_FOUND  # an empty operation
    return writes


type _Interval = tuple[bytes, bytes]


def _check_intervals(ops: Sequence[Any]) -> tuple[set[bytes], list[_Interval]]:
    """Return the keys that a branch puts and the ranges that it deletes. Raises DUPLICATE_KEY if they overlap."""
    deleted = [
        (op.request_delete_range.key, op.request_delete_range.range_end)
        for op in ops
        if op.WhichOneof("request") == "request_delete_range"
    ]
    puts: set[bytes] = set()
    for op in ops:
        if op.WhichOneof("request") != "request_txn":
            continue
        then_puts, then_deleted = _check_intervals(op.request_txn.success)
        else_puts, else_deleted = _check_intervals(op.request_txn.failure)
        nested_puts = then_puts | else_puts  # only one of the branches will run: the same key in both is no conflict
        if nested_puts & puts or any(_within(key, deleted) for key in nested_puts):
            raise errors.DUPLICATE_KEY
        puts |= nested_puts
        deleted += then_deleted + else_deleted
    for op in ops:
        if op.WhichOneof("request") == "request_put":
            key = op.request_put.key
            if key in puts or _within(key, deleted):
                raise errors.DUPLICATE_KEY
            puts.add(key)
    return puts, deleted


def _within(key: bytes, intervals: Iterable[_Interval]) -> bool:
    # An end of "\0" is compared literally: etcd misses the overlap of a put with an open-ended delete, so both may
    # appear in one transaction and run in order.
    return any(key == start if not end else start <= key < end for start, end in intervals)


# ---- ranges and comparisons


def _has_filters(request: Any) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


_SORT_ORDERS = (pb.RangeRequest.NONE, pb.RangeRequest.ASCEND, pb.RangeRequest.DESCEND)
_SORT_KEYS = {
    pb.RangeRequest.KEY: lambda kv: kv.key,
    pb.RangeRequest.VERSION: lambda kv: kv.version,
    pb.RangeRequest.CREATE: lambda kv: kv.create_revision,
    pb.RangeRequest.MOD: lambda kv: kv.mod_revision,
    pb.RangeRequest.VALUE: lambda kv: kv.value,
}


def _filter_and_sort(kvs: list[bytes], request: Any, filtered: bool) -> list[bytes]:
    """Apply a range request's filters, sort order and ``keys_only``, which require decoding the messages."""
    parsed = [KeyValue.FromString(kv) for kv in kvs]
    if filtered:
        parsed = [kv for kv in parsed if _passes(kv, request)]
    if request.sort_order != pb.RangeRequest.NONE or request.sort_target != pb.RangeRequest.KEY:
        # A sort target without an order sorts ascending.
        parsed.sort(key=_SORT_KEYS[request.sort_target], reverse=request.sort_order == pb.RangeRequest.DESCEND)
    if request.keys_only:
        for kv in parsed:
            kv.ClearField("value")
    return [kv.SerializeToString() for kv in parsed]


def _passes(kv: KeyValue, request: Any) -> bool:
    if request.min_mod_revision and kv.mod_revision < request.min_mod_revision:
        return False
    if request.max_mod_revision and kv.mod_revision > request.max_mod_revision:
        return False
    if request.min_create_revision and kv.create_revision < request.min_create_revision:
        return False
    return not (request.max_create_revision and kv.create_revision > request.max_create_revision)


#: The field that each target compares. It has the same name in ``Compare`` and in ``KeyValue``.
_TARGETS: dict[int, str] = {
    pb.Compare.VERSION: "version",
    pb.Compare.CREATE: "create_revision",
    pb.Compare.MOD: "mod_revision",
    pb.Compare.VALUE: "value",
    pb.Compare.LEASE: "lease",
}
_OPERATORS: dict[int, Callable[[Any, Any], bool]] = {
    pb.Compare.EQUAL: operator.eq,
    pb.Compare.NOT_EQUAL: operator.ne,
    pb.Compare.GREATER: operator.gt,
    pb.Compare.LESS: operator.lt,
}


def _compare(compare: Any, kv: KeyValue) -> bool:
    name = _TARGETS.get(compare.target)
    holds = _OPERATORS.get(compare.result)
    return name is None or holds is None or holds(getattr(kv, name), getattr(compare, name))
