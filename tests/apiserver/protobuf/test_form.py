"""Each revision of an object is encoded once, and its encoding is kept only while clients ask for it."""

import asyncio
from types import SimpleNamespace

import pytest

from minik8s.apiserver.cacher import encodings
from minik8s.apiserver.encoding.negotiation import Form
from minik8s.apiserver.handlers import protobufform
from minik8s.apiserver.protobuf import decode_body
from tests.apiserver.cacher.filled import PODS, Pods
from tests.apiserver.protobuf.client import decode_event
from tests.apiserver.slices import count_time
from tests.steady import steady


@pytest.fixture
def encoded(monkeypatch):
    """Return the names of the objects that are encoded, in order."""
    names = []
    encode_item = protobufform.encode_item

    def counting(message, obj):
        names.append(obj["metadata"].get("name"))
        return encode_item(message, obj)

    monkeypatch.setattr(protobufform, "encode_item", counting)
    return names


def form_of(pods):
    endpoint = SimpleNamespace(resource=PODS, cache=pods, codec=pods.codec, to_served=lambda obj: obj)
    return protobufform.ProtobufForm(endpoint, Form(protobuf=True))


def kept(pods):
    return sum(map(len, pods.encodings.values()))


async def test_revision_is_encoded_once_for_all_watches_gets_and_lists(encoded):
    pods = Pods()
    watchers = [pods.watch("", None, form_of(pods), None) for _ in range(3)]
    pods.write("ns/a")
    body = pods.get("ns/a").body
    obj = decode_body(form_of(pods).object(body))
    await form_of(pods).list([body], {})
    watchers.append(pods.watch("", None, form_of(pods), None))
    assert [decode_event(await watcher.take(0)) for watcher in watchers] == [("ADDED", obj)] * 4
    assert encoded == ["a"]


async def test_response_to_a_write_and_its_watch_event_share_one_encoding(encoded):
    pods = Pods(1)
    watcher = pods.watch("", None, form_of(pods), None)
    await watcher.take(0)
    pod = {"metadata": {"name": "a", "resourceVersion": "9"}, "spec": {"nodeName": "n"}}
    response = decode_body(form_of(pods).write_result(pod))
    pods.put("ns/a", pods.codec.encode(pod), 9)
    assert decode_event(await watcher.take(0)) == ("ADDED", response)
    assert encoded == ["p00000", "a"]


async def test_nothing_is_encoded_unless_a_client_asks(encoded):
    pods = Pods(1)
    form_of(pods).object(pods.entries()[0].body)
    pods.write("ns/other")
    assert encoded == ["p00000"]
    form_of(pods).write_result({"metadata": {"name": "a", "resourceVersion": "9"}})
    assert kept(pods) == 1


async def test_change_and_deletion_release_the_old_encoding():
    pods = Pods()
    pods.watch("", None, form_of(pods), None)
    for number in range(5):
        pods.write("ns/a", round=str(number))
    assert kept(pods) == 1
    pods.delete("ns/a")
    assert kept(pods) == 0


@steady
async def test_encodings_that_nobody_asks_for_are_released(encoded, monkeypatch):
    monkeypatch.setattr(encodings, "PERIOD_SECONDS", 0.05)
    pods = Pods(3)
    bodies = [entry.body for entry in pods.entries()]
    await form_of(pods).list(bodies, {})
    for _ in range(15):
        await asyncio.sleep(0.01)
        form_of(pods).object(bodies[0])
    assert (kept(pods), len(encoded)) == (1, 3)
    await asyncio.sleep(0.15)
    assert kept(pods) == 0


async def test_long_list_lets_other_tasks_run_while_it_is_encoded(encoded, monkeypatch):
    count_time(monkeypatch)
    pods = Pods(1000)
    listing = asyncio.create_task(form_of(pods).list([entry.body for entry in pods.entries()], {}))
    await asyncio.sleep(0)
    assert 0 < len(encoded) < 1000
    assert len(decode_body(bytes(await listing))["items"]) == 1000


async def test_stored_value_of_a_wrong_type_fails_the_watch_and_not_the_cache():
    pods = Pods()
    watcher = pods.watch("", None, form_of(pods), None)
    pods.write("ns/a", app=7.5)
    event_type, status = decode_event(await watcher.take(0))
    assert (event_type, status["code"]) == ("ERROR", 500)
    assert pods.get("ns/a") is not None
