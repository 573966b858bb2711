"""The filters that sample requests and record their spans. Upstream: ``WithTracing``.

They are in the application's filter list only while tracing is on.
"""

import random
import time
from collections.abc import Awaitable, Callable

from opentelemetry.trace import TraceState, get_current_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from starlette.types import ASGIApp

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver import redaction
from minik8s.apiserver.authentication.user import ANONYMOUS
from minik8s.apiserver.handlers.subresources import SUBRESOURCES
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.componentbase.tracing import tracehooks
from minik8s.componentbase.tracing.spans import MAX_TEXT, TRACE_SECONDS, Recorder, Span, new_trace_id
from minik8s.util.errors import error_text
from minik8s.util.tokenbucket import TokenBucket

#: How many writes by people start a trace each second, and how many in a burst.
WRITES_PER_SECOND = 5
_BURST = 20
_MAX_STATE_MEMBERS = 32
#: The ``tracestate`` key whose value is the Unix time after which requests no longer join the trace.
_DEADLINE = "minik8s"
_SPAN = "minik8s.span"
_PROPAGATOR = TraceContextTextMapPropagator()

#: A sampled request's trace ID, parent span ID and ``tracestate``.
type _Parent = tuple[str, str, TraceState]


class Sampler:
    """Decides which requests are traced.

    A valid ``traceparent`` header decides by its sampled flag. Of the other requests, ``per_million`` are sampled at
    random; with ``writes``, so are those by which a person changes an object, up to a rate limit.
    """

    def __init__(self) -> None:
        self.writes = False
        self.per_million = 0
        self._budget = TokenBucket(_BURST, WRITES_PER_SECOND)

    def sample(self, request: Request) -> _Parent | None:
        """Return the trace ID, parent span ID and trace state for the request's span, or None if it is not traced."""
        if request.header(b"traceparent"):
            carrier = {name: request.header(name.encode()) for name in ("traceparent", "tracestate")}
            parent_context = get_current_span(_PROPAGATOR.extract(carrier)).get_span_context()
            if parent_context.is_valid:
                if not parent_context.trace_flags.sampled or _is_expired(parent_context.trace_state):
                    return None
                return f"{parent_context.trace_id:032x}", f"{parent_context.span_id:016x}", parent_context.trace_state
        is_sampled = self.writes and request.method != "GET" and self._samples_write(request)
        if self.per_million and not is_sampled:
            # Not the world's generator: a draw from that would change the decisions that follow in a seeded run.
            is_sampled = random.random() * 1e6 < self.per_million
        return (new_trace_id(), "", TraceState()) if is_sampled else None

    def _samples_write(self, request: Request) -> bool:
        resource = request.info.resource
        if resource is None or not resource.stored or resource.plural in ("events", "leases"):
            return False
        if request.user.name.startswith(("system:", "minik8s:")):
            return False
        return self._budget.take(time.monotonic())


def _is_expired(state: TraceState) -> bool:
    deadline = state.get(_DEADLINE, "")
    return deadline.isdigit() and int(deadline) < time.time()


def _with_deadline(state: TraceState) -> str:
    """Return the ``tracestate`` header to pass on, with a deadline if this request is the first of its trace."""
    if len(state.to_header()) > MAX_TEXT or len(state) >= _MAX_STATE_MEMBERS:  # W3C's limits
        state = TraceState([(key, value) for key, value in state.items() if key == _DEADLINE])
    if not state.get(_DEADLINE, "").isdigit():
        deadline = int(time.time()) + TRACE_SECONDS
        others = [(key, value) for key, value in state.items() if key != _DEADLINE]
        state = TraceState([(_DEADLINE, str(deadline)), *others])
    return state.to_header()


class TracingFilter:
    """Records a span for each sampled request. It follows authentication, so anonymous clients cannot start traces.

    ``intercept`` may serve a request for a non-resource path itself, before authorization.
    """

    def __init__(
        self,
        app: ASGIApp,
        sampler: Sampler,
        recorder: Recorder,
        intercept: Callable[[Request], Awaitable[None] | None],
    ) -> None:
        self._app = app
        self._sampler = sampler
        self._recorder = recorder
        self._intercept = intercept

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        # Not a coroutine: a request that is not sampled should pay for no extra frame.
        request: Request = scope[REQUEST]
        info = request.info
        if not info.plural and info.path.startswith("/debug/tracing"):
            return self._intercept(request) or self._app(scope, receive, send)
        parent = self._sampler.sample(request)
        if parent is None or info.verb == "watch" or info.is_long_running or request.user.name == ANONYMOUS:
            return self._app(scope, receive, send)
        return self._trace(request, *parent)

    async def _trace(self, request: Request, trace_id: str, parent_id: str, state: TraceState) -> None:
        span = Span(
            self._recorder, f"{request.method} {_route(request)}", "", _handler(request),
            trace_id=trace_id, parent_id=parent_id, state=_with_deadline(state), kind="server",
        )  # fmt: skip
        span.confidential = request.info.plural in redaction.CONFIDENTIAL
        span.start -= int((time.perf_counter() - request.start_time) * 1e6)
        request.scope[_SPAN] = span
        status = 0
        token = tracehooks.current.set(span)
        try:
            await self._app(request.scope, request.receive, request.send)
            status = request.status
        except Exception as error:
            status = error.code if isinstance(error, StatusError) else 500
            span.attributes["message"] = _message(error, confidential=span.confidential)
            if status >= 500:  # by OpenTelemetry's conventions, a 4xx is not the server's error
                span.error = error_text(error)
            raise
        finally:
            tracehooks.current.reset(token)
            request.scope.pop(_SPAN, None)
            _describe(span, request, status)
            span.end()


class FiltersPassed:
    """Records the time that a sampled request spent in the other filters. It is the last one in the list."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        if _SPAN in scope:
            span: Span = scope[_SPAN]
            filters = span.child("Authenticate, authorize", "", "minik8s.apiserver.app")
            filters.start = span.start + 1
            filters.attributes["user"] = scope[REQUEST].user.name
            filters.end()
        return self._app(scope, receive, send)


def _message(error: Exception, *, confidential: bool) -> str:
    if not confidential:
        return str(error)
    return redaction.summary(error) if isinstance(error, StatusError) else type(error).__name__


def _route(request: Request) -> str:
    """Return the path with placeholders for the namespace and name, as upstream names its spans."""
    info = request.info
    if not info.is_resource:
        return info.path
    parts = [f"/apis/{info.group}" if info.group else "/api", info.version]
    if info.namespace and info.plural != "namespaces":
        parts.append("namespaces/{:namespace}")
    return "/".join(filter(None, [*parts, info.plural, info.name and "{:name}", info.subresource]))


def _handler(request: Request) -> str:
    """Return the name of the module that serves the request."""
    info = request.info
    if not info.is_resource:
        return "minik8s.apiserver.app"
    if info.resource is None:
        return "minik8s.apiserver.handlers.dispatcher"
    if info.subresource:
        handlers = SUBRESOURCES.get(f"{info.plural}/{info.subresource}") or SUBRESOURCES.get(info.subresource) or {}
        return getattr(handlers.get(info.verb), "__module__", "minik8s.apiserver.handlers.dispatcher")
    if "apply-patch" in request.header(b"content-type"):
        return "minik8s.apiserver.handlers.apply"
    modules = {"get": "read", "list": "read", "create": "create", "update": "update", "patch": "patch"}
    module = modules.get(info.verb, "delete" if request.method == "DELETE" else "dispatcher")
    return f"minik8s.apiserver.handlers.{module if info.resource.stored else 'reviews'}"


def _describe(span: Span, request: Request, status: int) -> None:
    info = request.info
    created = span.attributes.get("key", "").rpartition("/")[2] if status == 201 else ""
    target = "/".join(filter(None, (info.plural, info.name or created, info.subresource))) or info.path
    span.summary = f"{target} {status}"
    span.attributes |= {
        "http.request.method": request.method,
        "http.response.status_code": status,
        "url.path": info.path,
        "user_agent.original": request.header(b"user-agent"),
        "user": request.user.name,
    }
    if request.audit is not None:
        span.attributes["audit-id"] = request.audit.id
