"""A consistent read waits for every earlier write, whatever the version of the store."""

import asyncio

import pytest

from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.cacher import cacher as cacher_module
from minik8s.apiserver.storage.store import Store
from minik8s.etcd_raft.client import watch
from minik8s.util import wait
from minik8s.util.backoff import Backoff
from tests.etcd_raft.processes import ClusterProcesses, real_etcd

RESOURCE = lookup("", "v1", "configmaps")


@pytest.fixture(params=["ours", "etcd"])
async def cacher(request, tmp_path, monkeypatch):
    monkeypatch.setattr(cacher_module, "WAIT_SECONDS", 60.0)
    monkeypatch.setattr(cacher_module, "NUDGE_SECONDS", 0.002)
    monkeypatch.setattr(watch, "_BACKOFF", Backoff(initial=0.15, cap=0.15))
    store = ClusterProcesses(tmp_path, 1, ["--log-level=warn"], real_etcd() if request.param == "etcd" else None)
    store.start()
    try:
        await store.ready()
        async with store.client() as client:
            cacher = Cacher(Store(client), [(RESOURCE, lambda obj: {})])
            running = asyncio.create_task(cacher.run())
            await cacher.ready.wait()
            yield cacher
            await wait.cancel(running)
    finally:
        store.close()


async def test_a_consistent_read_has_what_was_written_while_the_watch_was_broken(cacher):
    """etcd before 3.4.25 and 3.5.8 answers a progress request ahead of the events of a resumed watch."""
    client = cacher.store.client
    for number in range(5):
        client.connection.abort()
        await cacher.store.revision()  # reconnects, while the watch still backs off
        await cacher.store.create(f"configmaps/ns/{number}", b'{"metadata":{"name":"%d","namespace":"ns"}}' % number)
        await cacher.consistent()
        assert len(list(cacher.cache(RESOURCE).entries())) == number + 1


async def test_consistent_reads_get_past_a_write_outside_the_prefix_with_at_most_one_write(cacher):
    client = cacher.store.client
    outside = (await client.put(b"compact_rev_key", b"1")).revision
    assert min(await asyncio.gather(*(cacher.consistent() for _ in range(20)))) >= outside
    needs_write = not watch.supports_progress_requests((await client.status()).version)
    assert await cacher.consistent() == outside + needs_write
