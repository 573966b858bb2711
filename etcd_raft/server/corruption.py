"""``--experimental-initial-corrupt-check``: refuse to serve if this member's keys differ from its peers'.

The member compares its key hash with every peer's, at its own revision. Peers that are unreachable, behind or
compacted at another revision are skipped.
"""

import asyncio
import logging
from typing import Any

from minik8s.etcd_raft.server.hashing import hash_keys
from minik8s.etcd_raft.server.member import Member
from minik8s.etcd_raft.server.node import Fatal
from minik8s.etcd_raft.server.peers import PeerError
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)


async def check(member: Member) -> None:
    """Compare key hashes with all reachable peers. Raises ``Fatal`` on a mismatch."""
    store = member.state.store
    revision = store.revision
    compacted = store.compacted
    own_hash = await hash_keys(store, revision)
    for id, other in member.state.membership.members.items():
        if id == member.id:
            continue
        peer = await _fetch_peer_hash(member, list(other.peerURLs), revision)
        if peer is None:
            continue
        if peer["compacted"] != compacted:
            log.warning(
                "cannot compare with member %x: compacted at %d there, at %d here", id, peer["compacted"], compacted
            )
        elif peer["hash"] != own_hash:
            raise Fatal(
                f"member {member.id:x} found data inconsistency with peers: at revision {revision} the hash is "
                f"{own_hash} here and {peer['hash']} at member {id:x}; "
                "add this member again with an empty data directory"
            )
    log.info("corruption check passed against all reachable members at revision %d", revision)


async def _fetch_peer_hash(member: Member, urls: list[str], revision: int) -> Any:
    for url in urls:
        try:
            return await member.transport.call_url(url, "hash", revision)
        except (OSError, PeerError, TimeoutError, asyncio.IncompleteReadError) as error:
            log.warning("cannot compare keys with %s: %s", url, error_text(error))
    return None
