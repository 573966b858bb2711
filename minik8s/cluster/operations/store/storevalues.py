"""Reads and changes all values of a store, be it the cluster's own or an external etcd."""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import sharedsettings, storepeers
from minik8s.cluster.operations.store import datadirs, livestore, repair, snapshots
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import ExternalStore
from minik8s.kubeclient import ApiError, TransportError

type Reader = Callable[[], Mapping[str, bytes]]
type Writer = Callable[[Mapping[str, bytes | None]], Path | None]


def access(home: Home, spec: Spec) -> tuple[Reader, Writer]:
    """Choose how to read the store, and how to change it once the cluster has stopped and left its other machines."""
    if isinstance(spec.store, ExternalStore):
        return partial(_read_external, home, spec), partial(_write_external, home, spec)
    return partial(_read_local, home), partial(_write_local, home, spec)


def stored_values(home: Home, spec: Spec) -> Mapping[str, bytes]:
    """Read what the store of a running or stopped cluster holds. Raises StoreUnavailable for an external etcd."""
    read, _ = access(home, spec)
    return read()


def _read_local(home: Home) -> Mapping[str, bytes]:
    if repair.answering_member(home):
        return repair.take_snapshot(home)
    contents = repair.examine(home).newest()
    return contents.values if contents else {}


def _read_external(home: Home, spec: Spec) -> Mapping[str, bytes]:
    async def read() -> snapshots.Snapshot:
        async with sharedsettings.store_client(spec, home, await sharedsettings.answering_url(spec, home)) as client:
            return await snapshots.take(client)

    return asyncio.run(read())


def _write_local(home: Home, spec: Spec, changes: Mapping[str, bytes | None]) -> Path | None:
    """Rebuild the store with ``changes``, and return where its previous data is kept."""
    source = repair.newest_of_quorum(home).source
    storepeers.save(home, storepeers.Record())
    return datadirs.rebuild(home, spec, source, changes, rewinds=True)


def _write_external(home: Home, spec: Spec, changes: Mapping[str, bytes | None]) -> Path | None:
    async def write() -> None:
        url = await sharedsettings.answering_url(spec, home)
        try:
            async with sharedsettings.store_client(spec, home, url) as client:
                await livestore.apply(client, changes)
        except (ApiError, TransportError) as error:
            raise ClusterError(f"cannot write to the etcd at {url}: {error}") from None
        await sharedsettings.take_over(spec, home, ())

    asyncio.run(write())
    return None
