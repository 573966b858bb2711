"""A priority level's queuing, dispatch order and rejections."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.apiserver.flowcontrol.queues import Flow, FullError, Limits, PriorityLevel, Ticket, deal

ANNE, BOB = ("schema", "anne"), ("schema", "bob")


def level(seats: int | None = 2, queues: int = 16, hand: int = 2, length: int = 50) -> PriorityLevel:
    return PriorityLevel("level", Limits(seats, queues, hand, length))


def test_a_request_takes_a_free_seat_and_the_next_one_queues() -> None:
    here = level(seats=1)
    first, second = here.enter(ANNE, 1, 0.0), here.enter(BOB, 1, 0.0)
    assert first.began == 0.0
    assert second.began is None
    assert here.leave(first, 1.0) == [second]
    assert here.leave(second, 2.0) == []
    assert (here.taken, here.waiting) == (0, 0)


def test_a_flood_delays_only_its_own_flow() -> None:
    """With a hundred of Anne's requests queued, Bob's single request is served as soon as one of hers finishes."""
    here = level(seats=1, length=200)
    running = here.enter(ANNE, 1, 0.0)
    for _ in range(100):
        here.enter(ANNE, 1, 0.0)
    bobs = here.enter(BOB, 1, 0.0)
    served = []
    for tick in range(1, 4):
        (running,) = here.leave(running, float(tick))
        served.append(running)
    assert bobs in served


def test_a_level_without_queues_refuses_at_once() -> None:
    here = level(seats=1, queues=0, hand=0, length=0)
    here.enter(ANNE, 1, 0.0)
    with pytest.raises(FullError, match="concurrency-limit"):
        here.enter(BOB, 1, 0.0)


def test_a_full_queue_rejects_its_flow_but_not_others() -> None:
    here = level(seats=1, length=3)
    here.enter(ANNE, 1, 0.0)
    for _ in range(2 * 3):  # Anne's two queues
        here.enter(ANNE, 1, 0.0)
    with pytest.raises(FullError, match="queue-full"):
        here.enter(ANNE, 1, 0.0)
    assert here.enter(BOB, 1, 0.0).began is None
    assert here.counted("queue-full") == 1


def test_a_cancelled_request_frees_its_queue_slot() -> None:
    here = level(seats=1)
    first, second, third = (here.enter(ANNE, 1, 0.0) for _ in range(3))
    assert here.leave(second, 1.0) == []
    assert here.leave(first, 1.0) == [third]


def test_a_wide_request_is_capped_at_the_levels_seats() -> None:
    here = level(seats=5)
    wide = here.enter(ANNE, 1_000, 0.0)
    assert wide.seats == 5
    bobs = here.enter(BOB, 1, 0.0)
    assert here.leave(wide, 1.0) == [bobs]


def test_an_exempt_level_has_no_limit() -> None:
    here = level(seats=None, queues=0)
    assert all(here.enter(ANNE, 1, 0.0).began is not None for _ in range(1_000))


@given(st.tuples(st.text(max_size=5), st.text(max_size=5)), st.integers(1, 64), st.data())
def test_shuffle_sharding_deals_distinct_queues(flow: Flow, queues: int, data: st.DataObject) -> None:
    hand = data.draw(st.integers(1, queues))
    dealt = deal(flow, queues, hand)
    assert len(set(dealt)) == hand
    assert set(dealt) <= set(range(queues))


@given(st.lists(st.tuples(st.sampled_from(["enter", "leave"]), st.integers(0, 30), st.integers(1, 5)), max_size=120))
def test_seats_are_never_exceeded_and_no_request_is_lost(steps: list[tuple[str, int, int]]) -> None:
    here = level(seats=5, queues=4, hand=2, length=3)
    inside: list[Ticket] = []
    for now, (step, which, seats) in enumerate(steps):
        if step == "enter":
            try:
                inside.append(here.enter(("schema", str(which)), seats, float(now)))
            except FullError:
                continue
        elif inside:
            here.leave(inside.pop(which % len(inside)), float(now))
        begun = [place for place in inside if place.began is not None]
        assert here.taken == sum(place.seats for place in begun) <= 5
        assert here.waiting == len(inside) - len(begun)
        assert begun or not inside, "somebody waits while nobody is served"
