"""The cache of a converted version delivers every change once, however late its readers come or early they leave."""

import asyncio

import orjson
import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.extensions.conversion import converted
from minik8s.apiserver.forms import PlainForm
from tests.waiting import eventually_async

RESOURCE = lookup("", "v1", "configmaps")


class Caches:
    """A source cache, and a converted one whose webhook answers while ``answering`` is set."""

    def __init__(self):
        self.cacher = Cacher(None, [(RESOURCE, lambda obj: {})])
        self.source = self.cacher.cache(RESOURCE)
        self.asked, self.answering = asyncio.Event(), asyncio.Event()
        self.answering.set()
        self.converted = converted.ConvertedCacher(
            self.cacher, self.source, RESOURCE, lambda obj: {}, self.convert, lambda obj: obj
        )
        self.target = self.converted.target

    async def convert(self, objects, version):
        self.asked.set()
        await self.answering.wait()
        return objects

    def write(self, name):
        self.cacher.revision += 1
        self.source.put(f"ns/{name}", self.source.codec.encode({"metadata": {"name": name}}), self.cacher.revision)

    async def read(self):
        await self.converted.wait_for(0)
        return [entry.key for entry in self.target.entries()]


@pytest.fixture
async def caches():
    made = Caches()
    made.write("a")
    yield made
    made.converted.close()


async def test_first_reader_that_times_out_leaves_no_empty_cache(caches):
    caches.answering.clear()
    reading = asyncio.create_task(caches.read())
    await caches.asked.wait()
    assert caches.converted.revision == 0
    reading.cancel()
    caches.answering.set()
    assert await caches.read() == ["ns/a"]


async def test_change_between_a_list_and_its_watch_is_delivered(caches):
    await caches.read()
    caches.write("b")
    watcher = caches.target.watch("", None, PlainForm(RESOURCE, caches.target.codec, None), since=1)
    assert orjson.loads(await watcher.take(60))["object"]["metadata"]["name"] == "b"


async def test_change_after_a_relist_is_not_applied_twice(caches):
    await caches.read()
    caches.source.load([], caches.cacher.revision)
    caches.write("b")
    assert await caches.read() == ["ns/b"]
    assert not caches.target.history.changes


async def test_unread_changes_do_not_pile_up(caches, monkeypatch):
    monkeypatch.setattr(converted, "_MAX_UNREAD", 3)
    await caches.read()
    for name in "bcdefghij":
        caches.write(name)
    assert len(caches.converted._changes) <= 3
    assert len(await caches.read()) == 10


async def test_read_does_not_wait_for_changes_made_after_it_began(caches):
    async def convert_while_someone_writes(objects, version):
        caches.write(f"n{caches.cacher.revision}")
        assert caches.cacher.revision < 10, "the read never ends"
        return objects

    caches.converted._convert = convert_while_someone_writes
    assert await caches.read() == ["ns/a"]
    assert await caches.read() == ["ns/a", "ns/n1"]
    assert caches.converted.revision == 2


@pytest.mark.parametrize("fails", [False, True])
async def test_draining_delivers_pending_changes_if_it_can_and_ends_the_watches(fails):
    async def refuse(objects, version):
        raise StatusError(500, "", "out of order")

    caches = Caches()
    caches.write("a")
    await caches.read()
    watcher = caches.target.watch("", None, PlainForm(RESOURCE, caches.target.codec, None), since=1)
    if fails:
        caches.converted._convert = refuse
    caches.write("b")
    caches.converted.close(drain=True)
    await eventually_async(lambda: asyncio.sleep(0, watcher.closed), "the watch ends", 60)
    assert (b'"name":"b"' in (await watcher.take(60) or b"")) is not fails


async def test_failed_conversion_ends_the_watches(caches):
    async def refuse(objects, version):
        raise StatusError(500, "", "out of order")

    await caches.read()
    watcher = caches.target.watch("", None, PlainForm(RESOURCE, caches.target.codec, None), since=1)
    caches.converted._convert = refuse
    caches.write("b")
    assert await watcher.ended(60)


async def test_conversion_is_needed_until_the_last_object_is_migrated(caches):
    caches.source.codec = converted.RawCodec(RESOURCE)
    for api_version in ("v0", "v1"):
        caches.cacher.revision += 1
        value = caches.source.codec.encode({"apiVersion": api_version, "metadata": {"name": "a"}})
        caches.source.put("ns/a", value, caches.cacher.revision)
        await caches.read()
        assert caches.converted.needs_conversion() is (api_version == "v0")


async def test_change_that_the_webhook_refuses_is_not_asked_again_once_it_is_overwritten(caches):
    async def refuse_b(objects, version):
        if any(obj["metadata"]["name"] == "b" for obj in objects):
            raise StatusError(500, "", "cannot convert b")
        return objects

    caches.converted._convert = refuse_b
    await caches.read()
    caches.write("b")
    with pytest.raises(StatusError):
        await caches.read()
    caches.cacher.revision += 1
    caches.source.remove("ns/b", caches.cacher.revision)
    assert await caches.read() == ["ns/a"]
