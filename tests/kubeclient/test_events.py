"""The event recorder, against a server that stores what it receives."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

import orjson
from starlette.requests import Request
from starlette.responses import Response

from minik8s.kubeclient.eventcorrelator import EventAggregator, EventSpamFilter
from minik8s.kubeclient.events import EventRecorder
from minik8s.util.world import World
from tests.holding import grown, held
from tests.kubeclient.apiserver import answer, serving, status
from tests.waiting import eventually_async

POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "shop", "uid": "1"}}


@contextlib.asynccontextmanager
async def recording() -> AsyncIterator[tuple[EventRecorder, dict[str, Any]]]:
    kept: dict[str, Any] = {}

    async def handler(request: Request) -> Response:
        body = orjson.loads(await request.body())
        if request.method == "POST":
            kept[body["metadata"]["name"]] = body
            return answer(body, 201)
        name = request.url.path.rpartition("/")[2]
        if name not in kept:
            return status(404, "NotFound")
        kept[name].update(body)
        return answer(kept[name])

    async with serving(handler) as client:
        recorder = EventRecorder(client, "tester")
        task = asyncio.create_task(recorder.run())
        try:
            yield recorder, kept
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)


async def test_repeated_event_increments_the_count() -> None:
    async with recording() as (recorder, kept):
        for _ in range(3):
            recorder.event(POD, "Normal", "Pulled", "image is here")
        await eventually_async(lambda: [e["count"] for e in kept.values()] == [3])


async def test_events_of_one_instant_get_different_names(monkeypatch) -> None:
    monkeypatch.setattr(World, "time", staticmethod(lambda: 1_800_000_000.0))
    async with recording() as (recorder, kept):
        for pod in "ab":
            recorder.event(POD, "Normal", "SuccessfulDelete", f"Deleted pod: {pod}")
        await eventually_async(lambda: any(event["message"].endswith("b") for event in kept.values()))
    assert [event["message"] for event in kept.values()] == ["Deleted pod: a", "Deleted pod: b"]


async def test_event_may_name_another_component_than_the_recorder() -> None:
    async with recording() as (recorder, kept):
        recorder.event(POD, "Normal", "Scheduled", "bound", component="second")
        [event] = (await eventually_async(lambda: kept, "the event is stored")).values()
    assert (event["source"], event["reportingComponent"]) == ({"component": "second"}, "second")


async def test_long_event_message_is_truncated_before_caching() -> None:
    """A pod controls its probe's output."""
    async with recording() as (recorder, kept):
        recorder.event(POD, "Warning", "Unhealthy", "x" * 100_000)
        await eventually_async(lambda: recorder._seen)
        remembered = [*recorder._seen, *(messages for messages, _ in recorder._similar._groups.values())]
        assert max(len(text) for texts in remembered for text in texts) == 1024
        assert [len(e["message"]) for e in kept.values()] == [1024]


async def test_expired_event_is_created_again() -> None:
    async with recording() as (recorder, kept):
        recorder.event(POD, "Normal", "Pulled", "image is here")
        await eventually_async(lambda: len(kept) == 1)
        kept.clear()
        recorder.event(POD, "Normal", "Pulled", "image is here")
        await eventually_async(lambda: [e["count"] for e in kept.values()] == [1])


async def test_many_similar_events_are_combined_and_bounded() -> None:
    async with recording() as (recorder, kept):
        for number in range(1000):
            recorder.event(POD, "Normal", "SuccessfulCreate", f"Created pod: web-{number}")
        other = {**POD, "metadata": {**POD["metadata"], "uid": "2", "name": "other"}}  # type: ignore[dict-item]
        recorder.event(other, "Normal", "Last", "the queue is worked off")
        await eventually_async(lambda: any(e["reason"] == "Last" for e in kept.values()))
        told = [e for e in kept.values() if e["reason"] == "SuccessfulCreate"]
        assert len(told) == 11
        (combined,) = [e for e in told if e["message"].startswith("(combined from similar events): ")]
        assert combined["count"] == 15


async def test_event_cache_retains_keys_but_no_objects() -> None:
    async with recording() as (recorder, kept):

        async def tell(first: int) -> Counter[str]:
            for number in range(first, first + 30):
                pod = {**POD, "metadata": {**POD["metadata"], "uid": str(number)}}  # type: ignore[dict-item]
                recorder.event(pod, "Normal", "Pulled", "image is here")
            await eventually_async(lambda: len(kept) == first + 30)
            return held(recorder, apart=(kept,))

        before = await tell(0)
        assert "dict" not in grown(before, await tell(30), 30)


def test_spam_filter_tokens_refill_over_time() -> None:
    spam = EventSpamFilter()
    assert [spam.allows("a", 0.0) for _ in range(26)] == [True] * 25 + [False]
    assert spam.allows("b", 0.0), "another object has its own"
    assert not spam.allows("a", 299.0)
    assert spam.allows("a", 301.0)
    assert not spam.allows("a", 302.0)


def test_events_are_combined_only_within_the_aggregation_window() -> None:
    similar = EventAggregator()
    assert [similar.combines(("g",), f"m{n}", 0.0) for n in range(12)] == [False] * 10 + [True] * 2
    assert not similar.combines(("g",), "m3", 0.0), "a message that was told by itself goes on being so"
    assert not similar.combines(("g",), "m99", 1000.0)


async def test_normal_events_are_limited_after_a_burst_and_warnings_are_not(monkeypatch) -> None:
    now = 0.0
    monkeypatch.setattr(World, "monotonic", staticmethod(lambda: now))
    async with serving(None) as client:
        recorder = EventRecorder(client, "tester")

        def queued(type_: str, count: int) -> int:
            for number in range(count):
                recorder.event({**POD, "metadata": {"name": f"{type_}-{now}-{number}"}}, type_, "Reason", "message")
            return len([recorder._queue.get_nowait() for _ in range(recorder._queue.qsize())])

        assert (queued("Normal", 1100), queued("Normal", 10), queued("Warning", 10)) == (1000, 0, 10)
        now = 2.0
        assert queued("Normal", 1100) == 100
