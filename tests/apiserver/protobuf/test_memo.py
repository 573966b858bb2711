"""The memo of shared parts changes no byte, and its memory is bounded and released."""

import asyncio
import random
import sys

import orjson
import pytest

from benchmarks import podmix
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.protobuf import encode
from minik8s.apiserver.protobuf import memo as memo_module
from tests.apiserver.cacher.filled import PODS
from tests.apiserver.protobuf.samples import SERVED, stored
from tests.steady import steady

#: Values that Python finds equal, or that are alike in JSON, and whose encodings differ.
LOOKALIKE_QUANTITIES = (1, 1.0, "1")


def forget_writers():
    for cached in (encode._writer, encode._message_writer):
        cached.cache_clear()


def encode_without_memo(objects):
    """Encode with writers that remember nothing."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(encode, "_SHARED_FIELDS", {})
        for kind, write in encode._SPECIAL_WRITERS.items():
            if write is encode._time:
                patch.setitem(encode._SPECIAL_WRITERS, kind, write.__wrapped__)
        forget_writers()
        try:
            return [encode.encode_body(obj) for obj in objects]
        finally:
            forget_writers()


def near_copy(value, rng, name=""):
    """Return a copy in which a few fields are missing, have changed places, or hold a lookalike."""
    if isinstance(value, list):
        return [near_copy(item, rng) for item in value]
    if not isinstance(value, dict):
        return rng.choice(LOOKALIKE_QUANTITIES) if name == "cpu" else value
    fields = [(key, near_copy(item, rng, key)) for key, item in value.items() if rng.random() > 0.02]
    if rng.random() < 0.1:
        rng.shuffle(fields)
    return dict(fields)


@pytest.mark.parametrize(("seed", "max_bytes"), [(0, memo_module.MAX_BYTES), (1, memo_module.MAX_BYTES), (2, 2000)])
def test_bytes_are_the_same_with_and_without_the_memo(seed, max_bytes, monkeypatch):
    rng = random.Random(seed)
    pods = [decode(schema_for(PODS), {**pod.manifest, "status": pod.status})[0] for pod in podmix.pods(40, seed)]
    originals = [{**pod, "apiVersion": "v1", "kind": "Pod"} for pod in pods]
    originals += [stored(resource, seed, nulls=0.1) for resource in SERVED if resource.kind in ("Pod", "CronJob")]
    objects = [
        version
        for obj in originals
        for version in (obj, {**near_copy(obj, rng), "apiVersion": obj["apiVersion"], "kind": obj["kind"]}, obj)
    ]
    expected = encode_without_memo(objects)
    monkeypatch.setattr(memo_module, "MAX_BYTES", max_bytes)
    monkeypatch.setattr(encode, "_memo", memo_module.Memo())
    assert [encode.encode_body(obj) for obj in objects] == expected
    assert 0 < encode._memo.size <= max_bytes
    forget_writers()


def counting_memo():
    """Return a memo, an encoder that uses it, and the values that were really encoded."""
    memo = memo_module.Memo()
    encoded = []

    def encode_json(value):
        encoded.append(value)
        return orjson.dumps(value)

    return memo, memo.wrap(encode_json), encoded


def test_shared_part_is_encoded_once():
    _, write, encoded = counting_memo()
    assert [write({"a": name}) for name in "xyx"] == [b'{"a":"x"}', b'{"a":"y"}', b'{"a":"x"}']
    assert encoded == [{"a": "x"}, {"a": "y"}]


def test_memo_stays_within_its_limit():
    memo = memo_module.Memo()
    write = memo.wrap(str.encode)
    (table,) = memo._tables
    for text in ["x" * memo_module.MAX_BYTES, *(f"{number:500}" for number in range(300))]:
        write(text)
        assert sum(map(sys.getsizeof, [*table, *table.values()])) <= memo.size <= memo_module.MAX_BYTES


@steady
async def test_idle_server_holds_nothing(monkeypatch):
    monkeypatch.setattr(memo_module, "LIFETIME_SECONDS", 0.01)
    memo, write, encoded = counting_memo()
    for _ in range(2):
        write("a")
        await asyncio.sleep(0.02)
        assert memo.size == 0
    assert encoded == ["a", "a"]
