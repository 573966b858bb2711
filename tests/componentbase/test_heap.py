"""Garbage collection in a process that is idle, and in one whose heap is large."""

import gc
import weakref
from types import SimpleNamespace

import pytest

from minik8s.componentbase import heap


@pytest.fixture
def process(monkeypatch):
    """Replace the interpreter that `heap` sees by one whose size and clocks the test sets."""
    state = SimpleNamespace(blocks=100_000, now=0.0, calls=[])
    recorded = {name: (lambda *_, name=name: state.calls.append(name)) for name in ("collect", "freeze", "unfreeze")}
    monkeypatch.setattr(heap, "gc", SimpleNamespace(**recorded))
    monkeypatch.setattr(heap, "sys", SimpleNamespace(getallocatedblocks=lambda: state.blocks))
    monkeypatch.setattr(heap, "time", SimpleNamespace(monotonic=lambda: state.now, thread_time=lambda: state.now))
    return state


def collection(collector, process, seconds):
    collector.observe("start", {})
    process.now += seconds
    collector.observe("stop", {})


def test_cycles_in_the_oldest_generation_are_freed_without_further_allocations():
    class Connection:
        pass

    connection = Connection()
    connection.itself, alive = connection, weakref.ref(connection)
    gc.collect(1)
    del connection
    heap.Collector().collect()
    assert alive() is None


@pytest.mark.parametrize("later", [{"blocks": 40_000}, {"now": 4000.0}], ids=["shrunk", "an hour later"])
def test_survivors_of_a_slow_collection_are_frozen_until_the_next_full_one(process, later):
    collector = heap.Collector()
    collection(collector, process, 0.05)
    assert not process.calls
    collection(collector, process, 0.2)
    collector.collect()
    assert process.calls == ["freeze", "collect"]
    vars(process).update(later)
    collector.collect()
    assert process.calls[2:] == ["unfreeze", "collect"]


@pytest.mark.parametrize("later", [{"blocks": 90_000}, {"blocks": 110_000}, {"now": 600.0}])
def test_heap_at_rest_gets_no_full_collection_until_it_changes_or_ten_minutes_pass(process, later):
    collector = heap.Collector()
    assert collector.is_due()
    collector.collect()
    assert not collector.is_due()
    vars(process).update(later)
    assert collector.is_due()
