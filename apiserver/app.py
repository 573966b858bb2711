"""The ASGI application: the filters in order, then the resource machine or the front routes.

Everything that goes wrong becomes a ``Status`` here, and only here: a ``StatusError`` is an answer, anything else is a bug,
logged with its traceback and answered with 500.
"""

import asyncio
import logging
import time
from functools import partial
from typing import Any

from minik8s.apimachinery.errors import StatusError, bad_request, internal, quote, timeout
from minik8s.apiserver.authorization import impersonation
from minik8s.apiserver.authorization.authorizer import is_public
from minik8s.apiserver.authorization.webhook import settled
from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.dispatcher import ResourceDispatcher
from minik8s.apiserver.negotiation import only_protobuf, prefers_yaml
from minik8s.apiserver.pieces import PIECE_BYTES
from minik8s.apiserver.request import Receive, Request, RequestInfo, Scope, Send
from minik8s.apiserver.response import JSON, Response, Stream, error_response, nothing_at
from minik8s.apiserver.user import ANONYMOUS, MASTERS_GROUP
from minik8s.componentbase.flags import duration

log = logging.getLogger(__name__)
_HEALTH = ("/healthz", "/livez", "/readyz")
#: How long a request waits for a server that has just been started.
_START_SECONDS = 10.0
#: How long a large answer that is being sent keeps its seats at most.
_SENDING_SECONDS = 1.0
_LONG_RUNNING = ("attach", "exec", "log", "portforward", "proxy")


class App:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._machine = ResourceDispatcher(context)
        self._front: Any = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            raise RuntimeError(f"no {scope['type']} here: the server speaks HTTP")
        began = time.perf_counter()
        request = Request(scope, receive, send)
        inflight = self._context.metrics.inflight
        kind = "readOnly" if request.method in ("GET", "HEAD") else "mutating"
        counted = not _lasts(request)
        inflight[kind] += counted
        try:
            asks = self._context.authorizer.asks
            answer = await (settled(partial(self._answer, request)) if asks else self._answer(request))
            inflight[kind] -= counted
            counted = False
            if answer is not None:
                await self._send(request, answer, began)
        finally:
            inflight[kind] -= counted
            request.leave()

    async def _send(self, request: Request, answer: Response | Stream, began: float) -> None:
        seconds = None
        if isinstance(answer, Stream):
            request.leave()
        else:
            accept = request.header(b"accept")
            if answer.content_type == JSON and prefers_yaml(accept):
                answer.to_yaml()
            elif answer.content_type == JSON and answer.status != 406 and only_protobuf(accept):
                await asyncio.to_thread(answer.to_protobuf)
            seconds = time.perf_counter() - began
            if len(answer.body) > PIECE_BYTES:
                # To send it is a good part of the work. But who reads slowly takes nobody's place for long.
                asyncio.get_running_loop().call_later(_SENDING_SECONDS, request.leave)
        self._context.metrics.observe(_labels(request.info), answer.status, seconds)
        await answer.send(request)

    async def _answer(self, request: Request) -> Response | Stream | None:
        context = self._context
        try:
            request.user = await context.authenticator.authenticate(request)
            if request.info.malformed and request.user.name != ANONYMOUS:
                return nothing_at(request)
            if request.info.verb == "list" and request.info.is_resource and request.flag("watch"):
                request.info.verb = "watch"
            asking = request.user
            allowed = context.informed.is_set() and self._allows(request)
            if not _lasts(request):
                await context.flows.enter(request)
            if not allowed:
                request.user = asking
                await self._judge_again(request)
            return await self._lead(request)
        except StatusError as error:
            return error_response(error, request)
        except Exception:
            log.exception("%s %s", request.method, request.info.path)
            return error_response(internal("the server hit a bug; its log says more"), request)

    async def _lead(self, request: Request) -> Response | Stream | None:
        """Pass the request on to whoever answers it; None when the answer has been sent already."""
        context, info = self._context, request.info
        if info.is_resource or context.leads_away(info.path):
            return await self._serve(request)
        if info.path.startswith(_HEALTH):
            return await context.health.answer(request)

        async def send(message: Any) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [*message["headers"], *request.flow]
            await request.send(message)

        await self._front_app()(request.scope, request.receive, send)
        return None

    def _allows(self, request: Request) -> bool:
        try:
            self._judge(request)
        except StatusError as refusal:
            if refusal.code != 403:
                raise
            return False
        return True

    def _judge(self, request: Request) -> None:
        """Authorize the request, and before it the impersonation that it may ask for. Raises 401 or 403."""
        if impersonation.wanted(request):
            request.user = impersonation.impersonated(request, self._context.authorizer)
        self._context.authorizer.check(request)

    async def _judge_again(self, request: Request) -> None:
        """Authorize once more with fresh caches: the role or the pod that allows it may be newer than they were."""
        if self._context.informed.is_set():
            await self._context.cacher.consistent()
        else:
            await self._wait_until_informed(request)
        try:
            self._judge(request)
        except StatusError as refusal:
            log.info("%s", refusal.message)  # a component that lacks a right is to be found in the log
            raise

    async def _wait_until_informed(self, request: Request) -> None:
        """Wait until the server knows its roles. Upstream's refuses meanwhile; ours takes its time, or says 503."""
        if is_public(request) or (MASTERS_GROUP in request.user.groups and request.info.path.startswith(_HEALTH)):
            return
        try:
            async with asyncio.timeout(_START_SECONDS):
                await self._context.informed.wait()
        except TimeoutError:
            why = f"the server is still starting: {self._context.cacher.behind or 'it makes its own objects'}"
            raise StatusError(503, "ServiceUnavailable", why, {"retryAfterSeconds": 1}) from None

    async def _serve(self, request: Request) -> Response | Stream | None:
        """Answer within the request's time limit. Watches and streams have none."""
        info = request.info
        if info.verb == "watch" or _lasts(request):
            return await self._machine.serve(request)
        deadline = asyncio.timeout(self._seconds(request))
        try:
            async with deadline:
                return await self._machine.serve(request)
        except TimeoutError:
            if not deadline.expired():
                raise
            raise timeout("request did not complete within requested timeout - context deadline exceeded") from None

    def _seconds(self, request: Request) -> float:
        """The time limit: what the client asks for, at most the server's own."""
        limit, asked = self._context.options.request_timeout, request.query.get("timeout")
        if not asked:
            return limit
        try:
            seconds = duration(asked)
        except ValueError:
            why = f"time: invalid duration {quote(asked)}"
            raise bad_request(f"invalid timeout specified in the request URL - {why}") from None
        return seconds if 0 < seconds < limit else limit

    def _front_app(self) -> Any:
        if self._front is None:
            from minik8s.apiserver.routes.front import build  # FastAPI costs more to import than the rest of the server

            self._front = build(self._context)
        return self._front


def _lasts(request: Request) -> bool:
    """Whether it may last as long as a client or a pod likes. Flow control then neither counts it nor lets it wait."""
    return request.info.subresource in _LONG_RUNNING


def _labels(info: RequestInfo) -> tuple[str, ...]:
    if info.resource is None:
        return ("", "", "", "", info.verb.upper(), "")
    scope = "resource" if info.name else "namespace" if info.namespace else "cluster"
    verb = "APPLY" if info.verb == "apply" else info.verb.upper()
    return (info.group, info.plural, scope, info.subresource, verb, info.version)
