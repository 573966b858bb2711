"""``--grow-cluster``: a member without data joins the store of the seed, the first member of ``--initial-cluster``.

Without it, members that are added to a static configuration bootstrap a second, empty store. They join as learners,
so the seed keeps its quorum wherever the join is interrupted.
"""

import asyncio
import logging
from typing import Any

from minik8s.etcd_raft.server.config import ServerConfig
from minik8s.etcd_raft.server.membership import cluster_id, member_id
from minik8s.etcd_raft.server.peers import PeerError, Transport
from minik8s.util import retry
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

_RETRY_SECONDS = 0.1


async def join_seed(config: ServerConfig) -> bool:
    """Wait for the seed. If its store began with other members, become a learner of it and return True."""
    if config.name == next(iter(config.initial_cluster)):
        return False
    bootstrap_id = cluster_id([member_id(urls, config.token) for urls in config.initial_cluster.values()])
    if (await call_seed(config, "members"))["cluster"] == bootstrap_id:
        return False
    await call_seed(config, "add-learner")
    log.info("joining the existing store")
    return True


async def call_seed(config: ServerConfig, method: str) -> Any:
    """Call a peer method on the seed with this member's peer URLs, until it succeeds."""
    url = next(iter(config.initial_cluster.values()))[0]
    transport = Transport(id=0, cluster=lambda: 0, tls=config.peer_tls, folder=config.data_dir)
    retries = RetryLog(log, url)
    return await retry.on_error(
        lambda: transport.call_url(url, method, config.initial_advertise_peer_urls),
        (OSError, PeerError, asyncio.IncompleteReadError),
        lambda error: retries.failed("cannot join the first member", error, logging.DEBUG),
        _RETRY_SECONDS,
    )
