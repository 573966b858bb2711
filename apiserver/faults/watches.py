"""Injects faults into a watch: late events, an early end, and ``410 Gone``. Events are never reordered or dropped
silently.
"""

import asyncio
from collections.abc import MutableMapping
from typing import Any

import orjson
from starlette.types import ASGIApp

from minik8s.apimachinery import errors
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.faults import streaming
from minik8s.apiserver.faults.injector import EVENT_FAULTS, Choice, Injector, Target
from minik8s.apiserver.request import SEND_EVENTS, Request
from minik8s.util.world import current_world


class _EndOfWatch(Exception):
    """Unwinds the watch handler. ``last`` is what the client still receives."""

    def __init__(self, last: bytes = b"") -> None:
        self.last = last


class FaultyWatch:
    """One JSON watch whose events pass the injector on their way to the client.

    The objects with which a watch may begin are a list, not changes. They get one random fault at most, at the end of a
    streaming list; otherwise a long list would never complete. ``endpoint`` serves the watched resource. Without it, no
    list is stale, and a delay counts from the moment at which its event is due to be sent.
    """

    def __init__(self, injector: Injector, request: Request, target: Target, endpoint: Endpoint | None = None) -> None:
        self._injector = injector
        self._request = request
        self._target = target
        self._endpoint = endpoint
        self._started_at = current_world().monotonic()
        #: ADDED events up to this revision belong to the initial list.
        self._listed_revision = 0
        #: The events of a stale list, and the fault that says how long the missing change is then delayed.
        self._stale_list = b""
        self._stale_choice: Choice | None = None
        self._send = request.send
        self._disconnected = asyncio.Event()

    async def serve(self, app: ASGIApp) -> None:
        """Run the watch handler until the watch ends by itself or by a fault."""
        request = self._request
        request.scope[SEND_EVENTS] = True
        request.send = self._intercept
        if (connection := request.scope.get("connection")) is not None:
            connection.on_lost(self._disconnected.set)
        if self._endpoint is not None:
            self._choose_stale_list(self._endpoint)
        try:
            await app(request.scope, request.receive, self._intercept)
        except _EndOfWatch as end:
            await self._send({"type": "http.response.body", "body": end.last})
        finally:
            request.send = self._send

    def _choose_stale_list(self, endpoint: Endpoint) -> None:
        """If the watch's initial list is to be stale, prepare that list, and leave only the changes after it to the
        handler.
        """
        revision = streaming.stale_revision(self._request, endpoint)
        if revision is None:
            return
        target = self._target._replace(verb="list")
        if choice := self._injector.choose(target, ("stale",)):
            self._stale_list = streaming.list_at(self._request, endpoint, revision)
            self._stale_choice = choice
            streaming.resume_at(self._request, revision)
            self._injector.record(target, choice, f"streamed as of resourceVersion {revision}")

    async def _intercept(self, message: MutableMapping[str, Any]) -> None:
        if not message.get("more_body"):
            await self._send(message)
            if message.get("status") == 200:
                await self._begin()
            return
        for line in message["body"].splitlines(keepends=True):
            await self._inject_for_event(orjson.loads(line))
            await self._send({**message, "body": line})

    async def _begin(self) -> None:
        """Send the stale list, if there is one, or else note where the initial list ends."""
        if self._stale_choice is not None:
            await self._send({"type": "http.response.body", "body": self._stale_list, "more_body": True})
            self._stale_list = b""
            await self._wait(self._stale_choice, self._stale_choice.seconds)
        elif self._endpoint is not None and streaming.begins_with_list(self._request):
            self._listed_revision = self._endpoint.cacher.revision

    async def _inject_for_event(self, event: dict[str, Any]) -> None:
        """Inject the fault that an event gets, if any."""
        if event["type"] == "ERROR":
            return
        metadata = event["object"].get("metadata") or {}
        version = metadata.get("resourceVersion", "")
        if event["type"] == "BOOKMARK":
            target = self._target._replace(verb="list")
            ends_list = streaming.END_OF_LIST in (metadata.get("annotations") or {})
            choice = self._injector.at_random(target, EVENT_FAULTS) if ends_list else None
            self._listed_revision = 0
        else:
            identity = {key: metadata.get(key, "") for key in ("namespace", "name")}
            target = self._target._replace(verb=event["type"], **identity)
            is_initial = event["type"] == "ADDED" and 0 < int(version or 0) <= self._listed_revision
            choose = self._injector.scripted if is_initial else self._injector.choose
            choice = choose(target, EVENT_FAULTS)
        if choice:
            await self._inject(target, choice, version)

    async def _inject(self, target: Target, choice: Choice, version: str) -> None:
        """Apply a fault before an event is sent. Raises _EndOfWatch if the event must not be sent."""
        if choice.fault == "close":
            self._injector.record(target, choice, "the watch ended before this event")
            raise _EndOfWatch
        if choice.fault == "expire":
            self._injector.record(target, choice, "the watch got 410 Gone instead of this event")
            status = errors.expired(f"too old resource version: {version}").status()
            raise _EndOfWatch(orjson.dumps({"type": "ERROR", "object": status}) + b"\n")
        if choice.fault == "hold":
            self._injector.record(target, choice, "held back")
            await self._wait(choice, None)
            return
        # A delay counts from the change, so the time spent behind earlier events is part of it.
        age = self._age(int(version or 0), choice.seconds)
        if choice.script or target.verb == "list":
            age = min(age, current_world().monotonic() - self._started_at)
        if choice.script or age < choice.seconds:
            self._injector.record(target, choice, f"{choice.seconds:.2f} s late")
            await self._wait(choice, choice.seconds - age)

    def _age(self, revision: int, limit: float) -> float:
        """Return the seconds since the change of this revision, or ``limit`` if that is less."""
        if self._endpoint is None:
            return 0.0
        now = current_world().monotonic()
        for change in reversed(self._endpoint.cache.history.changes):
            if change.revision < revision or now - change.at >= limit:
                break
            if change.revision == revision:
                return now - change.at
        return limit

    async def _wait(self, choice: Choice, seconds: float | None) -> None:
        """Wait for some seconds, or without a limit, until the client disconnects or the fault's rule is removed."""
        interruptions = [self._disconnected, *([choice.script.released] if choice.script else [])]
        await wait_for_any(interruptions, seconds)


async def wait_for_any(events: list[asyncio.Event], timeout: float | None = None) -> None:
    """Wait until one of the events is set, or the timeout has passed."""
    tasks = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(tasks, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
