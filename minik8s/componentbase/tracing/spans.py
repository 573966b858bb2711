"""Spans in OpenTelemetry's data model, with W3C trace context. Imported when a process first does traced work.

The SDK is not used for recording, because importing it would stall each component in the middle of the first trace.
A finished span becomes a JSON document, which :mod:`.otlp` hands to the SDK's exporters.
"""

import contextlib
import copy
import os
import sys
import time
from collections.abc import Callable, Iterator
from types import TracebackType
from typing import Any, Protocol

import minik8s
from minik8s.componentbase.tracing import tracehooks
from minik8s.util.errors import error_text

#: A finished span as JSON: see ``Span.document``.
type Document = dict[str, Any]

#: How long after a request its consequences still join its trace, in seconds. This ends endless retry loops.
TRACE_SECONDS = 600
#: Limits of one span: the length of a text, and the number of attributes or of a list's items.
MAX_TEXT = 512
MAX_ITEMS = 64
#: The HTTP status of both Conflict and AlreadyExists.
_CONFLICT = 409
_WITHHELD = "failed; the message is not recorded, because it may quote a Secret or a token"


class Recorder(Protocol):
    """The destination of finished spans. Once it is ``closed``, their traces are not continued."""

    closed: bool

    def record(self, document: Document) -> None:
        """Accept a finished span without blocking."""


def now_micros() -> int:
    """Return the system time in microseconds since the epoch."""
    return time.time_ns() // 1000


def new_trace_id() -> str:
    """Return a random trace ID as 32 hex digits."""
    return os.urandom(16).hex()


def source_path(source: object) -> str:
    """Return the repository path of a function or of a module given by name, such as ``scheduler/loop.py``."""
    module = source if isinstance(source, str) else getattr(source, "__module__", None) or ""
    parts = module.split(".")
    match parts:
        case ["minik8s", package, *_] if package in minik8s.TOP_LEVEL:
            del parts[0]
    is_package = hasattr(sys.modules.get(module), "__path__")
    return "/".join(parts) + ("/__init__.py" if is_package else ".py")


class Span:
    """One timed step of a trace. As a context manager it is the task's current span, and ends on exit.

    ``summary`` is one line for people. ``state`` is the W3C ``tracestate``. An ``optional`` span is recorded only once
    something depends on it, which keeps the many watch events that a component ignores out of the trace.
    """

    def __init__(
        self,
        recorder: Recorder,
        name: str,
        summary: str,
        source: object,
        *,
        trace_id: str,
        parent_id: str = "",
        state: str = "",
        kind: str = "internal",
        optional: bool = False,
    ) -> None:
        self.name = name
        self.summary = summary
        self.kind = kind
        self.trace_id = trace_id
        self.span_id = os.urandom(8).hex()
        self.parent_id = parent_id
        self.attributes: dict[str, Any] = {}
        self.error = ""
        self.start = now_micros()
        self._recorder = recorder
        self._source = source
        self._state = state
        self._optional = optional
        self._links: list[dict[str, str]] = []
        self._end: int | None = None
        self._expires = time.monotonic() + TRACE_SECONDS
        self.confidential = False  # the work handles credentials, which its errors and its children's may quote
        self._outer: Any = None
        self._on_error: Callable[[], None] | None = None

    @property
    def ended(self) -> bool:
        """Whether the span has ended."""
        return self._end is not None

    @property
    def expired(self) -> bool:
        """Whether later work may no longer join this span's trace."""
        return self._recorder.closed or time.monotonic() > self._expires

    def headers(self) -> dict[str, str]:
        """Return the W3C trace context headers that make this span the parent of a request."""
        self._keep()
        headers = {"traceparent": f"00-{self.trace_id}-{self.span_id}-01"}
        return {**headers, "tracestate": self._state} if self._state else headers

    def child(self, name: str, summary: str, source: object, kind: str = "internal") -> Span:
        """Start a span with this one as its parent."""
        self._keep()
        child = Span(
            self._recorder, name, summary, source,
            trace_id=self.trace_id, parent_id=self.span_id, state=self._state, kind=kind,
        )  # fmt: skip
        child._expires = self._expires
        child.confidential = self.confidential
        return child

    def consumer(
        self, name: str, summary: str, source: object, others: list[Span], on_error: Callable[[], None]
    ) -> Span:
        """Start the span of queued work that this span asked for. ``others`` asked for it too, and become links.

        ``on_error`` is called inside the new span if the work raises an exception.
        """
        child = self.child(name, summary, source, "consumer")
        child._on_error = on_error  # noqa: SLF001
        for other in others:
            other._keep()  # noqa: SLF001
            child._links.append({"traceId": other.trace_id, "spanId": other.span_id})  # noqa: SLF001
        return child

    @contextlib.contextmanager
    def continued(self) -> Iterator[None]:
        """Make a copy of this span current that never ends, for tasks that outlive the original."""
        self._keep()
        token = tracehooks.current.set(copy.copy(self))
        try:
            yield
        finally:
            tracehooks.current.reset(token)

    def __enter__(self) -> Span:
        self._outer = tracehooks.current.get()
        tracehooks.current.set(self)
        return self

    def __exit__(self, kind: type | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        if isinstance(error, Exception):
            if self._on_error is not None and getattr(error, "code", None) == _CONFLICT:
                self.attributes["retried"] = str(error)  # queued work that loses a race is routinely done again
            else:
                self.error = error_text(error)
            if self._on_error is not None:
                self._on_error()
        # Not a token: an abandoned generator is closed in another context than the one that entered the span.
        tracehooks.current.set(self._outer)
        self._outer = None
        self._on_error = None
        self.end()

    def end(self, at: int | None = None) -> None:
        """End the span now, or ``at`` a time in microseconds, and record it."""
        if self._end is None:
            self._end = now_micros() if at is None else at
            if not self._optional:
                self._recorder.record(self.document())

    def _keep(self) -> None:
        """Make an optional span permanent, and record it now if it has ended already."""
        if self._optional:
            self._optional = False
            if self._end is not None:
                self._recorder.record(self.document())

    def document(self) -> Document:
        """Return the span as JSON, cut to the size limits. The API server adds ``service`` and ``node``."""
        return {
            "traceId": self.trace_id,
            "spanId": self.span_id,
            "parentSpanId": self.parent_id,
            "name": _limited(self.name),
            "summary": _limited(self.summary),
            "kind": self.kind,
            "startMicros": self.start,
            "durationMicros": max((self._end or now_micros()) - self.start, 0),
            "source": source_path(self._source),
            "attributes": {key: _limited(value) for key, value in list(self.attributes.items())[:MAX_ITEMS]},
            "links": self._links,
            "error": _WITHHELD if self.error and self.confidential else _limited(self.error),
        }


def _limited(value: Any) -> Any:
    """Cut a text or a list to the size limits, and replace characters that UTF-8 cannot encode."""
    if isinstance(value, str):
        text = value[:MAX_TEXT]
        return text if text.isascii() else text.encode(errors="replace").decode()
    if isinstance(value, list):
        return [_limited(item) for item in value[:MAX_ITEMS]]
    return value
