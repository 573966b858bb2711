from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.etcd_raft.server.services import KV, pb


@pytest.mark.parametrize(("serializable", "waits"), [(False, 1), (True, 0)])
@pytest.mark.parametrize("method", ["range", "txn"])
async def test_a_read_waits_for_the_read_index_unless_it_is_serializable(method, serializable, waits):
    member = MagicMock(node=AsyncMock())
    member.config.max_txn_ops = 128
    member.state.membership.members = {}
    service = KV(member)
    service.response = MagicMock()
    request = pb.RangeRequest(key=b"key", serializable=serializable)
    if method == "txn":
        request = pb.TxnRequest(success=[pb.RequestOp(request_range=request)])
    await getattr(service, method)(request)
    assert member.node.linearizable.await_count == waits
