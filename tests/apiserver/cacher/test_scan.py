"""Lists from the watch cache are consistent, cost what they return, and run in slices."""

import asyncio
import random

import pytest

from minik8s.apiserver.cacher import resource_cache
from minik8s.apiserver.cacher import scan as scanning
from minik8s.apiserver.cacher.index import LABELS, NODE_NAME
from minik8s.apiserver.cacher.scan import Query, ensure_indexes, scan
from tests.apiserver.cacher.filled import Pods, on_node, with_app
from tests.apiserver.slices import CHECKPOINTS_A_SLICE, count_time

QUERIES = {
    "all": Query("", None),
    "namespace": Query("ns1/", None),
    "node": Query("", on_node("n2"), ((NODE_NAME, "n2"),)),
    "unscheduled": Query("", on_node(""), ((NODE_NAME, ""),)),
    "label": Query("ns0/", with_app("a1"), ((LABELS, "app=a1"),)),
}


def disturb(cache, rng):
    key = f"ns{rng.randrange(3)}/p{rng.randrange(150):05}"
    if rng.random() < 0.3:
        cache.delete(key)
    else:  # a label named nodeName looks like the field to the index
        cache.write(key, rng.choice(("", "n1", "n2")), app=f"a{rng.randrange(3)}", nodeName=rng.choice(("n1", "n2")))


@pytest.mark.parametrize("query", QUERIES.values(), ids=QUERIES)
async def test_pages_show_one_revision_while_objects_change(query, monkeypatch):
    for name, value in (("_DECODED_SLICE", 5), ("_PLAIN_SLICE", 3), ("_INDEX_THRESHOLD", 0)):
        monkeypatch.setattr(scanning, name, value)
    count_time(monkeypatch)
    cache, rng = Pods(), random.Random(2)

    async def keep_disturbing():
        while True:
            disturb(cache, rng)
            await asyncio.sleep(0)

    for _ in range(600):
        disturb(cache, rng)
    disturbing = asyncio.create_task(keep_disturbing())
    for limit in (0, 1, 7):
        await ensure_indexes(cache, query)
        revision, found, start = cache.revision, [], ""
        expected = [e for e in cache.entries(query.scope) if not query.matches or query.matches(cache.attributes(e))]
        while True:
            page = await scan(cache, revision, query, start, limit)
            found += page.entries
            if not page.more:
                break
            assert page.remaining == (None if query.matches else len(expected) - len(found))
            start = found[-1].key + "\0"
            for _ in range(5):
                disturb(cache, rng)
        assert found == expected != []
    disturbing.cancel()


async def test_a_list_by_node_decodes_only_the_pods_of_that_node():
    cache = Pods(3000)
    page = await scan(cache, cache.revision, QUERIES["node"], "", 0)
    assert len(page.entries) == cache.decoded == 30


async def test_a_list_by_label_decodes_only_the_matching_pods_once_it_is_indexed():
    cache = Pods(3000)
    await ensure_indexes(cache, QUERIES["label"])
    cache.decoded = 0
    page = await scan(cache, cache.revision, Query("", with_app("a7"), ((LABELS, "app=a7"),)), "", 0)
    assert len(page.entries) == cache.decoded == 60


async def test_a_list_without_an_index_yields_to_other_tasks(monkeypatch):
    count_time(monkeypatch)
    cache, slices = Pods(3000), []
    listing = asyncio.create_task(scan(cache, cache.revision, Query("", lambda attributes: False), "", 10))
    while not listing.done():
        before = cache.decoded
        await asyncio.sleep(0)
        slices.append(cache.decoded - before)
    assert sum(slices) == 3000
    assert max(slices) <= CHECKPOINTS_A_SLICE + 1


async def test_a_revision_that_has_left_the_history_is_not_served(monkeypatch):
    monkeypatch.setattr(resource_cache, "WINDOW_BYTES", 0)
    monkeypatch.setattr(resource_cache, "_WINDOW_BYTES_AN_OBJECT", 0)
    cache = Pods(10)
    assert await scan(cache, cache.revision - 1, QUERIES["all"], "", 0) is None
    assert len((await scan(cache, cache.revision, QUERIES["all"], "", 0)).entries) == 10
