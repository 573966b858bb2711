"""The Watch service's answers to unusual requests, beside those of real etcd."""

import asyncio

import pytest

from minik8s.etcd_raft.client.connection import open_channel
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from tests.waiting import stretched

#: For what etcd has changed during 3.5. The packaged etcd is older.
only_ours = pytest.mark.parametrize("store", ["ours"], indirect=True)


class Stream:
    def __init__(self, call):
        self.call = call

    async def send(self, **request):
        await self.call.send(pb.WatchRequest(**request).SerializeToString())

    async def receive(self):
        async with asyncio.timeout(stretched(30)):
            data = await self.call.receive()
        assert data is not None, "the stream has ended"
        return pb.WatchResponse.FromString(data)

    async def create(self, **fields):
        await self.send(create_request=pb.WatchCreateRequest(**fields))
        return await self.receive()


@pytest.fixture
async def stream(store, client):
    channel = open_channel(store.urls[0], None, None, None)
    yield Stream(await channel.stream("/etcdserverpb.Watch/Watch", ()))
    await channel.close()


def rejection(response):
    assert (response.watch_id, response.created, response.canceled) == (-1, True, True)
    return response.cancel_reason


async def test_a_watch_outlasts_the_clients_half_close(client, stream):
    await stream.create(key=b"a")
    stream.call.half_close()
    for value in (b"1", b"2"):
        await client.put(b"a", value)
        assert [event.kv.value for event in (await stream.receive()).events] == [value]


async def test_a_duplicate_watch_id_is_rejected(stream):
    assert (await stream.create(key=b"a", watch_id=7)).watch_id == 7
    duplicate = await stream.create(key=b"b", watch_id=7)
    assert rejection(duplicate) == "mvcc: duplicate watch ID provided on the WatchStream"


async def test_a_rejected_watch_uses_up_no_id(stream):
    assert rejection(await stream.create(key=b"b", range_end=b"a")) == "mvcc: watcher range is empty"
    assert (await stream.create(key=b"a")).watch_id == 0


@only_ours
async def test_a_negative_start_revision_counts_as_compacted(stream):
    response = await stream.create(key=b"a", start_revision=-1)
    assert rejection(response) == "etcdserver: mvcc: required revision has been compacted"


@only_ours
async def test_a_progress_request_without_a_watch_gets_no_answer(client, stream):
    await stream.send(progress_request=pb.WatchProgressRequest())
    assert (await stream.create(key=b"a")).created
    await client.put(b"a", b"1")
    assert (await stream.receive()).events


async def test_fragments_are_as_large_as_a_request_may_be(client, stream):
    for number in range(5):
        await client.put(b"k%d" % number, bytes(600_000))
    await stream.create(key=b"k", range_end=b"l", prev_kv=True, fragment=True)
    await client.delete(b"k", range_end=b"l")
    fragments = [await stream.receive() for _ in range(2)]
    assert [(len(each.events), each.fragment) for each in fragments] == [(3, True), (2, False)]
