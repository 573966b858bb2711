"""Compacts the store's history every five minutes, up to the revision of five minutes ago.

All API servers try, and a counter key lets one win each round. The protocol is upstream's, so both can share a
store. Watches and paged lists at a compacted revision get 410. Upstream:
``k8s.io/apiserver/pkg/storage/etcd3/compact.go``.
"""

import asyncio
import logging

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.storage.store import Store
from minik8s.etcd_raft.client import Compacted, Compare, EtcdError, op_get, op_put

log = logging.getLogger(__name__)
KEY = b"compact_rev_key"
INTERVAL_SECONDS = 300.0


class Compactor:
    """Compacts the store periodically. ``run`` continues until cancelled."""

    def __init__(self, store: Store, interval: float = INTERVAL_SECONDS) -> None:
        self._store = store
        self._interval = interval

    async def run(self) -> None:
        version = 0
        revision = 0
        while True:
            await asyncio.sleep(self._interval)
            try:
                version, revision = await self.step(version, revision)
            except (EtcdError, StatusError) as error:
                log.warning("compaction postponed: %s", error)

    async def step(self, version: int, revision: int) -> tuple[int, int]:
        """Run one compaction round: compact the store to ``revision``, unless another API server has done this round.

        The servers compete by writing ``compact_rev_key``, which succeeds only if that key still has the etcd
        ``version`` seen last time. Return the arguments for the next round: the key's version and the store's
        current revision.
        """
        client = self._store.client
        result = await client.txn(
            [Compare.version(KEY, "=", version)], [op_put(KEY, str(revision).encode())], [op_get(KEY)]
        )
        current = result.revision
        if not result.succeeded:
            kvs = result.responses[0].kvs
            return (kvs[0].version if kvs else 0), current  # another server won this round
        if revision:
            try:
                await client.compact(revision)
            except Compacted:
                log.debug("revision %d was already compacted", revision)
        return version + 1, current
