"""Writing to watchers: batching, fairness and back-pressure."""

import asyncio
import time
from collections.abc import Callable
from contextvars import Context
from types import SimpleNamespace

import pytest

from minik8s.apiserver.cacher import watcher as module
from minik8s.apiserver.cacher.watcher import Outbox, Watcher
from minik8s.simulation.loop import VirtualTimeLoop
from tests.waiting import stretched

Written = list[tuple[int, bytes]]


class Form:
    key = "raw"

    @property
    def following(self) -> Form:
        return self

    def event(self, event_type: str, body: bytes) -> bytes:
        return body

    def bookmark(self, revision: int, initial_events_end: bool) -> bytes:
        return b"%d" % revision


def watchers(count: int, written: Written, seconds: float = 0.0, has_writers=lambda: False) -> list[Watcher]:
    """Return watchers that share one outbox, each taking ``seconds`` per write."""
    outbox = Outbox()
    outbox.has_writers = has_writers

    def pusher(number: int) -> Callable[[bytes], bool]:
        def push(data: bytes) -> bool:
            end = time.perf_counter() + seconds
            while time.perf_counter() < end:
                pass
            written.append((number, data))
            return True

        return push

    made = [Watcher("", None, Form(), lambda _: None, outbox) for _ in range(count)]
    for number, one in enumerate(made):
        one.push_to(pusher(number))
    return made


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(stretched(10)):
        while not condition():
            await asyncio.sleep(0)


async def test_events_of_one_loop_iteration_are_batched_into_one_write() -> None:
    written: Written = []
    one, two = watchers(2, written)
    for data in (b"a", b"b", b"c"):
        one.put(data)
    two.put(b"a")
    assert written == [], "nothing is written before the turn ends"
    await until(lambda: len(written) == 2)
    assert written == [(0, b"abc"), (1, b"a")]


async def test_a_long_flush_yields_to_the_loop_and_includes_new_events() -> None:
    written: Written = []
    made = watchers(12, written, seconds=0.001)
    for one in made:
        one.put(b"a")
    await until(lambda: bool(written))
    assert len(written) < 12, "one turn is not the whole round"
    for one in made:
        one.put(b"b")
    await until(lambda: sum(len(data) for _, data in written) == 24)
    assert len(written) < 24, "those who had not been written to yet get both at once"
    assert {number: b"".join(d for n, d in written if n == number) for number in range(12)} == dict.fromkeys(
        range(12), b"ab"
    )


@pytest.mark.parametrize(
    ("count", "writer_after", "gap"),
    [(5, 0, 0), (100, 0, 0.008), (1000, 0, 0.01), (100, 99, 0.008), (100, 100, 0), (1000, 1000, 0)],
)
def test_a_gap_follows_only_a_round_to_many_watchers_during_which_somebody_writes(
    count, writer_after, gap, monkeypatch
) -> None:
    loop = VirtualTimeLoop(lambda owner, message, error: pytest.fail(message))
    written = []
    monkeypatch.setattr(module, "current_world", lambda: SimpleNamespace(monotonic=loop.time))
    made = watchers(count, written, has_writers=lambda: len(written) >= writer_after)

    async def delay_of(data):
        began = loop.now
        wanted = len(written) + count
        for one in made:
            one.put(data)
        while len(written) < wanted:
            await asyncio.sleep(0.0001)
        return loop.now - began

    delays = [loop.run(delay_of(data), Context()) for data in (b"a", b"b")]
    assert delays == pytest.approx([0, gap], abs=0.0003)


def test_a_gap_follows_a_round_during_which_another_servers_change_arrives(monkeypatch) -> None:
    loop = VirtualTimeLoop(lambda owner, message, error: pytest.fail(message))
    written = []
    monkeypatch.setattr(module, "current_world", lambda: SimpleNamespace(monotonic=loop.time))
    made = watchers(100, written)

    async def delay_of_the_second_round():
        for data in (b"a", b"b"):
            for one in made:
                one.put(data)
            while not written:
                await asyncio.sleep(0)
        began = loop.now
        while written[-1] != (98, b"b"):
            await asyncio.sleep(0.0001)
        return loop.now - began

    assert loop.run(delay_of_the_second_round(), Context()) == pytest.approx(0.008, abs=0.0003)


async def test_a_watcher_that_does_not_read_is_closed_when_its_buffer_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_WAITING_BYTES", 10)
    stuck = Watcher("", None, Form(), lambda _: None, Outbox())
    stuck.push_to(lambda _: False)
    for _ in range(4):
        stuck.put(b"abc")
    assert stuck.closed
    assert stuck.waiting
