"""Keeps a client with one store: each new connection is asked for its cluster ID before it carries a call.

The first member to answer sets the ID, and members with another are refused. A restore makes a new ID, so the client
moves to one that *all* its endpoints report. Once it has read from the old store, it also requires that the new one has
reached that revision, as after a lossless repair or ``snapshot restore --bump-revision``. An empty store has not.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.net.grpc.client import Channel, UnaryCall
from minik8s.net.grpc.status import Code, RpcError
from minik8s.util.host import statefile

log = logging.getLogger(__name__)

_PROBE_SECONDS = 2.0


class StoreIdentity:
    """The cluster ID that a client accepts, kept in ``file`` if given. ``dial`` opens an unchecked channel."""

    def __init__(self, endpoints: Sequence[str], dial: Callable[[str], Channel], file: Path | None) -> None:
        self._endpoints = list(endpoints)
        self._dial = dial
        self._file = file
        self._logged: set[str] = set()
        self.cluster_id = _load(file) if file else 0
        #: A recent revision that the client has seen, or 0.
        self.revision = 0

    async def verify(self, endpoint: str, call: UnaryCall) -> None:
        """Raise ``RpcError`` unless the member behind ``call`` belongs to this client's store."""
        try:
            cluster_id, members = await _identify(call)
        except RpcError as error:
            if error.code is Code.INVALID_ARGUMENT:
                return  # a store with authentication tells a stranger nothing, and serves only tokens that it issued
            raise
        if cluster_id == self.cluster_id:
            return
        if not self.cluster_id:
            self._check_first_choice(endpoint, members)
        elif await self._is_restored(cluster_id, call):
            log.warning("every endpoint now serves store %x instead of %x: using it", cluster_id, self.cluster_id)
        else:
            raise self._mismatch(endpoint, cluster_id)
        if self._file is not None:
            statefile.write(self._file, b"%x\n" % cluster_id)
        self.cluster_id = cluster_id

    def _check_first_choice(self, endpoint: str, members: Sequence[Any]) -> None:
        """Refuse to record a store that may have formed without the first endpoint, which may hold the data."""
        first = self._endpoints[0]
        has_unstarted_member = any(not member.name and not member.isLearner for member in members)
        if self._file is None or endpoint == first or not has_unstarted_member:
            return
        if not any(first in member.clientURLs for member in members):
            raise RpcError(Code.UNAVAILABLE, f"{first} has never joined this member's store; waiting until it answers")

    async def _is_restored(self, cluster_id: int, call: UnaryCall) -> bool:
        if self.revision and await _revision(call) < self.revision:
            return False
        return set(await asyncio.gather(*map(self._cluster_id_at, self._endpoints))) == {cluster_id}

    async def _cluster_id_at(self, endpoint: str) -> int | None:
        channel = self._dial(endpoint)
        try:
            async with asyncio.timeout(_PROBE_SECONDS):
                cluster_id, _ = await _identify(channel.unary)
        except RpcError, TimeoutError:
            return None
        finally:
            await channel.close()
        return cluster_id

    def _mismatch(self, endpoint: str, cluster_id: int) -> RpcError:
        text = (
            f"cluster ID mismatch: {endpoint} is a member of store {cluster_id:x}, not {self.cluster_id:x}, and is "
            "refused. If the store was restored on purpose, start all its members, and restart this client"
        )
        if text not in self._logged:
            self._logged.add(text)
            log.error("%s", text)
        return RpcError(Code.UNAVAILABLE, text)


async def _identify(call: UnaryCall) -> tuple[int, Sequence[Any]]:
    """Return a member's cluster ID and its own list of members. Needs no quorum."""
    try:
        response = pb.MemberListResponse.FromString(await call("/etcdserverpb.Cluster/MemberList", b""))
    except RpcError:  # etcd's learners serve only Status, which in turn may need the root role
        status = pb.StatusResponse.FromString(await call("/etcdserverpb.Maintenance/Status", b""))
        return status.header.cluster_id, ()
    return response.header.cluster_id, response.members


async def _revision(call: UnaryCall) -> int:
    request = pb.RangeRequest(key=b"\0", serializable=True)
    response = await call("/etcdserverpb.KV/Range", request.SerializeToString())
    return pb.RangeResponse.FromString(response).header.revision


def _load(file: Path) -> int:
    try:
        return int(file.read_text(), 16)
    except FileNotFoundError:
        return 0
    except ValueError:
        raise ValueError(f"{file} holds no cluster ID: remove it while all members of the store run") from None
