"""Released store functions that the store itself no longer uses."""

from typing import Any

from minik8s.etcd_raft.mvcc import wire
from minik8s.etcd_raft.proto import rpc_pb2 as pb


def is_swap(request: Any) -> bool:
    """Report whether a transaction is one plain put, conditional on one key's ``mod_revision``."""
    if len(request.compare) != 1 or len(request.success) != 1:
        return False
    compare = request.compare[0]
    put = request.success[0].request_put
    if compare.target != pb.Compare.MOD or compare.result != pb.Compare.EQUAL or compare.range_end or not compare.key:
        return False
    return bool(put.key) and not (put.prev_kv or put.ignore_value or put.ignore_lease)


def swap_body(revision: int) -> bytes:
    """Encode the body of a successful transaction with one put, which returns no previous value."""
    return wire.txn_body(True, [wire.nested(0x12, wire.revision_header(revision))])
