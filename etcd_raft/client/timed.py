"""Runs a transaction and reports how long its Raft commit took. See ``etcd_raft.server.timeline``."""

import json
from collections.abc import Sequence
from typing import Any

from minik8s.etcd_raft.client.client import EtcdClient
from minik8s.etcd_raft.client.errors import EtcdError
from minik8s.etcd_raft.client.results import TxnResult
from minik8s.etcd_raft.proto import rpc_pb2 as pb


class TimedTransactions:
    """Sends transactions through ``client``, with timing if the server offers it. etcd itself does not."""

    def __init__(self, client: EtcdClient) -> None:
        self._client = client
        self._is_supported = True

    async def txn(
        self, compare: Sequence[Any], success: Sequence[Any], failure: Sequence[Any]
    ) -> tuple[TxnResult, dict[str, Any]]:
        """Run a transaction that writes, like ``EtcdClient.txn``. Return its result and its times, if any."""
        if self._is_supported:
            request = pb.TxnRequest(compare=compare, success=success, failure=failure)
            try:
                reply = await self._client.send("/minik8s.Timed/Txn", request, None, repeatable=False)
            except EtcdError as error:
                if error.code != "UNIMPLEMENTED":
                    raise
                self._is_supported = False
            else:
                times, _, response = reply.partition(b"\n")
                return TxnResult(pb.TxnResponse.FromString(response)), json.loads(times)
        return await self._client.txn(compare, success, failure), {}
