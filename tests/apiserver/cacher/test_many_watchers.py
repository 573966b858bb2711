"""The cost of a watch depends on what it selects, and an idle cache releases what it kept for clients."""

import asyncio

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.cacher import watcher as watching
from minik8s.apiserver.cacher.index import LABELS, NODE_NAME
from minik8s.apiserver.cacher.scan import Query, ensure_indexes, scan
from minik8s.util.world import World, enter
from tests.apiserver.cacher.filled import Pods, drained, on_node, with_app
from tests.holding import grown, held


def counting(matches, asked):
    return lambda attributes: asked.append(attributes) or matches(attributes)


async def test_a_change_is_offered_only_to_the_watchers_of_its_labels():
    cache, asked = Pods(), []
    watchers = [
        cache.watch(scope, counting(with_app(f"a{n}"), asked), cache.form, 1, (LABELS, f"app=a{n}"))
        for n in range(100)
        for scope in ("", "other/")
    ]
    cache.write("ns/p", app="a0")
    assert len(asked) == 1
    cache.write("ns/p", app="a1")
    assert [await drained(w) for w in watchers[:3]] == [[("ADDED", "p"), ("DELETED", "p")], [], [("ADDED", "p")]]
    cache.close_watchers()
    assert cache.watchers == 0


async def test_a_kubelet_that_resumes_is_offered_only_the_changes_of_its_node():
    cache, asked = Pods(2000), []
    for node, since, expected in (("n7", 1, 20), ("n8", 1001, 10), ("n7", 1, 20)):
        asked.clear()
        watcher = cache.watch("", counting(on_node(node), asked), cache.form, since, (NODE_NAME, node))
        assert len(await drained(watcher)) == len(asked) == expected
    cache.delete("ns1/p00007")
    watcher = cache.watch("ns1/p00007", None, cache.form, 1)
    assert await drained(watcher) == [("ADDED", "p00007"), ("DELETED", "p00007")]


@pytest.mark.parametrize("since", [None, 1], ids=["objects", "changes"])
async def test_a_backlog_beyond_the_buffer_limit_is_written_in_order_as_the_client_reads(since, monkeypatch):
    monkeypatch.setattr(watching, "MAX_WAITING_EVENTS", 10)
    monkeypatch.setattr(watching, "_BACKLOG_SECONDS", float("inf"))
    cache, written, reading = Pods(1000), [], iter([True, False] * 100)
    watcher = cache.watch("", None, cache.form, since)
    cache.delete("ns0/p00000")
    watcher.push_to(lambda data: next(reading) and not written.append(data))
    while watcher.waiting:
        await asyncio.sleep(0)
        watcher.flush()
    lines = b"".join(written).splitlines()
    assert (len(lines), len(set(lines)), watcher.closed) == (1001, 1001, False)
    assert b'"DELETED"' in lines[-1]
    assert max(data.count(b"\n") for data in written) == 100


async def test_an_idle_cache_releases_its_history_snapshots_and_indexes():
    class Clock(World):
        now = 0.0

        def monotonic(self):
            return self.now

    enter(clock := Clock())
    empty, cache = held(Pods()), Pods(1000)
    query = Query("", with_app("a1"), ((LABELS, "app=a1"),))
    await ensure_indexes(cache, query)
    assert (await scan(cache, cache.revision, query, "", 1)).more
    for entry in cache.entries():
        cache.delete(entry.key)
    cache.watch("ns0/", None, cache.form, 1).close()
    clock.now = 100.0
    cache.expire()
    assert len(cache.history.changes) == 512
    clock.now = 301.0
    cache.expire()
    assert not grown(empty, held(cache), 5)
    assert not cache.contents.indexes
    assert cache.watch("", None, cache.form, cache.revision), "a client that has seen every change still resumes"
    with pytest.raises(StatusError, match="too old"):
        cache.watch("", None, cache.form, cache.revision - 1)
