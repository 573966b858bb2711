"""Stops and rebuilds this machine's store members, for a repair or a restore."""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import storepeers
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.operations.store import datadirs, snapshots
from minik8s.cluster.operations.store.datadirs import Contents
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of, store_members
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util import wait

_START_TIMEOUT = 120.0
_POLL_INTERVAL = 0.1


def elsewhere(home: Home, spec: Spec) -> list[str]:
    """Return the client URLs of the members on other machines."""
    record = storepeers.load(home)
    joined_through = spec.role.joined_through  # stored by <= 0.3.0 without a record
    return [joined_through] if joined_through and record == storepeers.Record() else record.others


def remote_advice(home: Home) -> list[str]:
    if storepeers.load(home).others:
        return [f"to copy a member on another machine: mk8s store repair --name {home.name}"]
    if not Spec.load(home).role.store_address:
        return []
    return [f"to copy a member on another machine: mk8s store repair --from https://ADDRESS:2379 --name {home.name}"]


def require_all_local(home: Home, spec: Spec, contents: Contents | None) -> None:
    knows_others = contents is not None and len(contents.peers) > len(store_members(home))
    if (spec.role.store_address and knows_others) or (contents is None and storepeers.load(home).others):
        problem = "this store has members on other machines, and rebuilding it would cut them off"
        raise ClusterError("\n".join([problem, *remote_advice(home), storepeers.reset_advice(home)]))


def rebuild_from(
    home: Home,
    spec: Spec,
    contents: Contents | None,
    changes: Mapping[str, bytes | None],
    progress: Progress,
    *,
    rewinds: bool,
) -> None:
    source: Path | None = contents.source if contents else None
    localized = localize.changes(contents.values, spec, home) if contents else {}
    storepeers.save(home, storepeers.Record(storepeers.load(home).others))
    if aside := datadirs.rebuild(home, spec, source, {**localized, **changes}, rewinds=rewinds):
        progress.done(f"rebuilt the store; its previous data is kept in {aside}")


@contextlib.contextmanager
def stopped(home: Home) -> Iterator[bool]:
    """Keep the members stopped during the block, and yield whether the cluster is running. Its pods keep running."""
    members = list(store_members(home))
    with provider_of(home).components.stopped(members) as is_running:
        yield is_running
    if not is_running:
        return
    for _ in wait.attempts(_START_TIMEOUT, _POLL_INTERVAL):
        if all(asyncio.run(answers(home, member)) for member in members):
            return
    raise ClusterError(f"the store was rebuilt, but does not answer; see the logs in {home.logs}{disk.hint(home)}")


async def answers(home: Home, member: str) -> bool:
    try:
        async with snapshots.store(home, member) as client:
            await client.json("POST", "/v3/kv/range", body={"key": "AA=="})
    except ApiError, TransportError:
        return False
    return True
