"""The watch cache of one resource: key order, the event window, and watchers."""

import itertools
from typing import Any

import orjson
import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.cacher import resource_cache
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.cacher.watcher import MAX_WAITING_BYTES
from minik8s.apiserver.forms import PlainForm
from minik8s.apiserver.registry import STRATEGIES
from tests.holding import grown, held

CONFIG_MAPS = lookup("", "v1", "configmaps")
assert CONFIG_MAPS is not None


def new_cache() -> ResourceCache:
    assert CONFIG_MAPS is not None
    cache = ResourceCache(CONFIG_MAPS, STRATEGIES[CONFIG_MAPS].selectable_fields)
    cache.load([], 10)
    return cache


def put(cache: ResourceCache, key: str, revision: int, **labels: str) -> None:
    namespace, name = key.split("/")
    obj = {"kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace, "labels": labels}}
    cache.put(key, cache.codec.encode(obj), revision)


def plain(cache: ResourceCache) -> PlainForm:
    return PlainForm(cache.resource, cache.codec, None)


async def events(watcher: Any) -> list[tuple[str, str, str]]:
    lines = (await watcher.take(0.01)).splitlines()
    while watcher.waiting:  # a backlog comes in parts
        lines += (await watcher.take(0)).splitlines()
    found = [orjson.loads(line) for line in lines]
    return [(e["type"], e["object"]["metadata"]["name"], e["object"]["metadata"]["resourceVersion"]) for e in found]


def test_entries_are_listed_in_key_order_and_by_namespace() -> None:
    cache = new_cache()
    for i, key in enumerate(("b/x", "a/z", "a-b/q", "a/c", "a/b-1")):
        put(cache, key, 11 + i)
    assert [e.key for e in cache.entries()] == ["a-b/q", "a/b-1", "a/c", "a/z", "b/x"]
    assert [e.key for e in cache.entries("a/")] == ["a/b-1", "a/c", "a/z"]
    assert [e.key for e in cache.entries("a/c")] == ["a/c"]
    assert cache.entries("c/") == []
    cache.remove("a/c", 20)
    assert [e.key for e in cache.entries("a/")] == ["a/b-1", "a/z"]


async def test_a_watch_replays_events_after_its_version_and_then_follows() -> None:
    cache = new_cache()
    put(cache, "a/x", 11)
    put(cache, "a/x", 12)
    cache.remove("a/x", 13)
    watcher = cache.watch("", None, plain(cache), 11)
    assert await events(watcher) == [("MODIFIED", "x", "12"), ("DELETED", "x", "13")]
    put(cache, "b/y", 14)
    assert await events(watcher) == [("ADDED", "y", "14")]
    watcher.close()
    assert cache.watchers == 0


async def test_a_namespaced_watch_excludes_other_namespaces() -> None:
    cache = new_cache()
    watcher, single = cache.watch("a/", None, plain(cache), 10), cache.watch("a/y", None, plain(cache), 10)
    for i, key in enumerate(("b/y", "a/x", "a/y")):
        put(cache, key, 11 + i)
    assert [name for _, name, _ in await events(watcher)] == ["x", "y"]
    assert [name for _, name, _ in await events(single)] == ["y"]


def test_a_version_older_than_the_window_is_expired(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource_cache, "WINDOW_MIN", 3)
    monkeypatch.setattr(resource_cache, "WINDOW_MAX", 4)
    cache = new_cache()
    with pytest.raises(StatusError, match=r"too old resource version: 9 \(10\)"):
        cache.watch("", None, plain(cache), 9)
    for revision in range(11, 21):
        put(cache, "a/x", revision)
    with pytest.raises(StatusError) as expired:
        cache.watch("", None, plain(cache), 15)
    assert (expired.value.code, expired.value.reason) == (410, "Expired")
    assert cache.watch("", None, plain(cache), 16) is not None


def test_the_event_window_shrinks_when_objects_are_large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource_cache, "WINDOW_BYTES", 5_000)
    cache = new_cache()
    for revision in range(11, 111):
        put(cache, "a/x", revision, large="x" * 1_000)
    assert cache.watch("", None, plain(cache), 108) is not None
    with pytest.raises(StatusError, match="too old resource version"):
        cache.watch("", None, plain(cache), 104)
    for revision in range(111, 211):
        put(cache, "a/x", revision)
    assert cache.watch("", None, plain(cache), 180) is not None, "what has left it is not counted any more"


async def test_indexed_watchers_are_notified_for_the_old_and_the_new_field_value() -> None:
    pods = lookup("", "v1", "pods")
    assert pods is not None
    cache = ResourceCache(pods, STRATEGIES[pods].selectable_fields)
    cache.load([], 10)
    seen: list[str] = []

    def of_node(name: str) -> Any:
        def matches(attributes: Any) -> bool:
            seen.append(name)
            return bool(attributes.fields["spec.nodeName"] == name)

        return cache.watch("", matches, plain(cache), 10, ("spec.nodeName", name))

    def put_pod(revision: int, node: str) -> None:
        obj = {"kind": "Pod", "metadata": {"name": "p", "namespace": "a"}, "spec": {"nodeName": node}}
        cache.put("a/p", cache.codec.encode(obj), revision)

    one, two = of_node("n1"), of_node("n2")
    put_pod(11, "n1")
    assert seen == ["n1"], "the other node's watcher was not even asked"
    put_pod(12, "n2")
    assert await events(one) == [("ADDED", "p", "11"), ("DELETED", "p", "12")]
    assert await events(two) == [("ADDED", "p", "12")]
    one.close()
    two.close()
    assert cache.watchers == 0


async def test_a_cache_reload_ends_open_watches() -> None:
    cache = new_cache()
    watcher = cache.watch("", None, plain(cache), 10)
    cache.load([], 50)
    assert watcher.closed
    assert await watcher.take(1) == b""


async def test_a_slow_watcher_is_disconnected() -> None:
    cache = new_cache()
    watcher = cache.watch("", None, plain(cache), 10)
    watcher.put(b"x" * MAX_WAITING_BYTES)
    assert not watcher.closed
    watcher.put(b"x")
    assert watcher.closed
    assert cache.watchers == 0


async def test_equivalent_watchers_share_one_encoded_event() -> None:
    cache = new_cache()
    one, two = cache.watch("", None, plain(cache), 10), cache.watch("a/", None, plain(cache), 10)
    put(cache, "a/x", 11)
    assert await one.take(1) is await two.take(1)


def test_a_stored_value_with_another_key_order_is_served_normally() -> None:
    cache = new_cache()
    foreign = orjson.dumps(
        {"metadata": {"name": "x", "namespace": "a"}, "data": {"k": "v"}, "apiVersion": "v1", "kind": "ConfigMap"}
    )
    cache.put("a/x", foreign, 11)
    entry = cache.get("a/x")
    assert entry is not None
    assert cache.codec.decode_body(entry.body)["metadata"] == {"resourceVersion": "11", "name": "x", "namespace": "a"}


async def test_deleted_objects_and_closed_watchers_leak_no_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource_cache, "WINDOW_MIN", 5)
    monkeypatch.setattr(resource_cache, "WINDOW_SECONDS", 0.0)
    cache, revisions = new_cache(), itertools.count(11)

    def round_of_objects(letter: str) -> None:
        keys = [f"{letter}/{number}" for number in range(50)]
        for key in keys:
            put(cache, key, next(revisions))
        watchers = [cache.watch(key, None, plain(cache), None) for key in keys]
        for key in keys:
            cache.remove(key, next(revisions))
        for watcher in watchers:
            watcher.close()

    round_of_objects("a")
    before = held(cache)
    round_of_objects("b")
    assert not grown(before, held(cache), 50)


async def test_a_watch_by_name_gets_that_name_in_every_namespace() -> None:
    cache = new_cache()
    term = ("metadata.name", "x")
    watcher = cache.watch("", lambda found: found.fields["metadata.name"] == "x", plain(cache), 10, term)
    for revision, key in enumerate(("a/x", "x/y", "b/x", "a/x"), 11):
        put(cache, key, revision)
    cache.remove("b/x", 15)
    expected = [("ADDED", "x", "11"), ("ADDED", "x", "13"), ("MODIFIED", "x", "14"), ("DELETED", "x", "15")]
    assert await events(watcher) == expected
