"""The filter that injects faults into requests for resources."""

import asyncio
import contextlib
from collections.abc import MutableMapping
from itertools import islice
from typing import Any
from urllib.parse import urlencode

import orjson
from starlette.types import ASGIApp

from minik8s.apimachinery import errors
from minik8s.apiserver.cacher import Change
from minik8s.apiserver.context import Context
from minik8s.apiserver.encoding.negotiation import negotiate
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.faults.injector import WRITES, Choice, Fault, Injector, Script, Target
from minik8s.apiserver.faults.watches import FaultyWatch, wait_for_any
from minik8s.apiserver.handlers import sockets
from minik8s.apiserver.handlers.queryoptions import GetOptions
from minik8s.apiserver.handlers.read import body_response
from minik8s.apiserver.handlers.responsewriters import write_response
from minik8s.apiserver.protobuf.encode import encode_body, encode_event
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.response import PROTOBUF
from minik8s.apiserver.storage.store import RevisionConflict

#: How many of a kind's latest changes a stale read looks through for one that it can miss.
_STALE_CHANGES = 100
_TIMED_OUT = "request did not complete within requested timeout - context deadline exceeded"
_CONTENT_TYPE = (b"content-type", PROTOBUF + b";stream=watch")


class FaultFilter:
    """Injects the faults that the injector chooses. It is the last filter, so it sees only authorized requests."""

    def __init__(self, app: ASGIApp, context: Context, injector: Injector) -> None:
        self._app = app
        self._context = context
        self._injector = injector

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        info = request.info
        endpoint = self._context.endpoints.get(info.resource) if info.resource else None
        if endpoint is None or info.is_long_running or info.subresource == "token":
            await self._app(scope, receive, send)
        else:
            await self._serve(request, endpoint)

    async def _serve(self, request: Request, endpoint: Endpoint) -> None:
        info = request.info
        target = Target.from_request(request)
        self._injector.count(target)
        if script := self._injector.hanging(target):
            await _hang(request, script)
        if info.verb == "watch":
            await self._watch(request, endpoint, target)
            return
        choice = self._injector.choose(target, await _possible_faults(request, endpoint))
        if choice and choice.fault == "throttle":
            self._injector.record(target, choice, "429 Too Many Requests")
            raise errors.too_many_requests("Too many requests, please try again later.")
        if choice and choice.fault == "conflict":
            await _rewrite(endpoint, endpoint.key(info.namespace, info.name))
            self._injector.record(target, choice, "another writer got there first")
        if choice and choice.fault == "stale":
            await self._stale_read(request, endpoint, target, choice)
        elif info.verb in WRITES and not request.query.get("dryRun"):
            await self._write(request, endpoint, target)
        else:
            await self._app(request.scope, request.receive, request.send)

    async def _watch(self, request: Request, endpoint: Endpoint, target: Target) -> None:
        send = request.send
        if sockets.is_websocket(request):
            await self._app(request.scope, request.receive, send)
            return
        if negotiate(request.header(b"accept"), collection=False, stream=True, resource=endpoint.resource).protobuf:
            request.send = sending_protobuf(send)
        try:
            await FaultyWatch(self._injector, request, target, endpoint).serve(self._app)
        finally:
            request.send = send

    async def _write(self, request: Request, endpoint: Endpoint, target: Target) -> None:
        """Serve a write. If it succeeds and a fault applies, send a timeout or nothing instead of its response."""
        send = request.send
        messages = list[MutableMapping[str, Any]]()

        async def buffer(message: MutableMapping[str, Any]) -> None:
            messages.append(message)

        request.send = buffer
        try:
            await self._app(request.scope, request.receive, buffer)
        finally:
            request.send = send
        if messages and messages[0]["status"] < 300:
            self._injector.count_write(target, endpoint.resource.api_version)
            if choice := self._injector.choose(target, ("timeout", "hang")):
                request.responded = False
                hang_script = choice.script if choice.fault == "hang" else None
                outcome = "never answered" if hang_script else "504 Timeout"
                self._injector.record(target, choice, f"applied, but {outcome}")
                if hang_script:
                    await _hang(request, hang_script)
                raise errors.timeout(_TIMED_OUT)
        for message in messages:
            await send(message)

    async def _stale_read(self, request: Request, endpoint: Endpoint, target: Target, choice: Choice) -> None:
        """Respond like a watch cache that has not yet seen the latest change to the requested objects."""
        missed = _last_change(request, endpoint)
        assert missed is not None, "_possible_faults has found it"
        self._injector.record(target, choice, f"read as of resourceVersion {missed.revision - 1}")
        if request.info.verb == "list":
            query = {key: value for key, value in request.query.items() if key != "limit"}
            query |= {"resourceVersion": str(missed.revision - 1), "resourceVersionMatch": "Exact"}
            request.replace_query(urlencode(query).encode())
            await self._app(request.scope, request.receive, request.send)
            return
        if missed.previous is None:
            raise endpoint.not_found(request.info.name)
        form = negotiate(request.header(b"accept"), collection=False, resource=endpoint.resource)
        body = endpoint.form(form, GetOptions.from_request(request).include_object).object(missed.previous.body)
        await write_response(request, body_response(request, body), self._context.metrics)


async def _possible_faults(request: Request, endpoint: Endpoint) -> tuple[Fault, ...]:
    """Return the faults that a real cluster could give this request before it is served."""
    info = request.info
    if info.verb in ("get", "list"):
        # Only resourceVersion=0 allows an arbitrarily old answer.
        allows_stale = (
            request.query.get("resourceVersion") == "0" and not info.subresource and "continue" not in request.query
        )
        return ("throttle", "stale") if allows_stale and _last_change(request, endpoint) else ("throttle",)
    # Rewriting an Event would detach it from the lease that expires it.
    changes_existing = info.name and info.verb != "create" and not request.query.get("dryRun")
    if changes_existing and info.plural != "events":
        in_protobuf = info.verb == "update" and "protobuf" in request.header(b"content-type")
        if in_protobuf or b"resourceVersion" in await request.body():
            return ("throttle", "conflict")
    return ("throttle",)


def _last_change(request: Request, endpoint: Endpoint) -> Change | None:
    """Return the latest recent change to the object or namespace that a request reads, or None."""
    info = request.info
    prefix = f"{info.namespace}/" if info.namespace and endpoint.resource.namespaced else ""
    recent = islice(reversed(endpoint.cache.history.changes), _STALE_CHANGES)
    if info.name:
        key = endpoint.key(info.namespace, info.name)
        return next((change for change in recent if change.key == key), None)
    return next((change for change in recent if change.key.startswith(prefix)), None)


async def _rewrite(endpoint: Endpoint, key: str) -> None:
    """Store an object again unchanged, so that a write based on its old resourceVersion conflicts.

    A 409 without a change would be unfair: a controller may rely on the watch event of the write that beat it.
    """
    if stored := await endpoint.store.get(endpoint.storage_key(key)):
        with contextlib.suppress(RevisionConflict):  # a real writer got there first
            await endpoint.store.replace(stored.key, stored.value, stored.revision)


async def _hang(request: Request, script: Script) -> None:
    """Leave a request unanswered until the client disconnects or the rule is removed. Then raise 504."""
    request.release_seats()
    disconnected = asyncio.Event()
    if (connection := request.scope.get("connection")) is not None:
        connection.on_lost(disconnected.set)
    await wait_for_any([disconnected, script.released])
    raise errors.timeout(_TIMED_OUT)


def sending_protobuf(send: Send) -> Send:
    """Wrap the ASGI ``send`` of a watch. Each message's body must consist of whole lines."""

    async def convert(message: MutableMapping[str, Any]) -> None:
        if message["type"] == "http.response.start":
            headers = [header for header in message["headers"] if header[0] != b"content-type"]
            await send({**message, "headers": [*headers, _CONTENT_TYPE]})
        else:
            events = map(orjson.loads, message["body"].splitlines())
            frames = [encode_event(event["type"], encode_body(event["object"])) for event in events]
            await send({**message, "body": b"".join(frames)})

    return convert
