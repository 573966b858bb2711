"""The hooks through which components take part in a trace. Upstream: ``k8s.io/component-base/tracing``.

A component has no tracing switch. It traces a piece of work if that work was caused by a span: the API server marks
the watch events of traced writes, and :class:`Causes` carries the span across a queue. Otherwise each hook here finds
None and returns, and :mod:`.spans` is never imported.
"""

from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing import Protocol

    class OpenSpan(Protocol):
        """The interface of :class:`minik8s.componentbase.tracing.spans.Span` that hooks use."""

        summary: str
        attributes: dict[str, Any]

        @property
        def ended(self) -> bool: ...
        @property
        def expired(self) -> bool: ...
        def headers(self) -> dict[str, str]: ...
        def child(self, name: str, summary: str, source: object, kind: str = ...) -> Scope: ...
        def consumer(
            self, name: str, summary: str, source: object, others: list[Any], on_error: Callable[[], None]
        ) -> Scope: ...
        def end(self, at: int | None = ...) -> None: ...
        def continued(self) -> AbstractContextManager[object]: ...

    type Scope = AbstractContextManager[OpenSpan | None]

#: The innermost span of this task. It may have ended: tasks and timers inherit the context that created them.
current: ContextVar[OpenSpan | None] = ContextVar("span", default=None)
#: The node that this component runs on, for components whose credentials do not name it.
node_name: ContextVar[str] = ContextVar("node name", default="")

_UNTRACED = nullcontext()
#: The most causes that are remembered for one key.
_MAX_CAUSES = 8


def active() -> OpenSpan | None:
    """Return the span of the work in progress, or None if it is not traced."""
    span = current.get()
    return None if span is None or span.ended else span


def span(name: str, summary: str, source: object, kind: str = "internal") -> Scope:
    """Return a context manager that records a child of the active span, and yields it; or None if there is none.

    ``source`` is the function, or the name of the module, that does the work. ``kind`` is ``client`` for a call that
    changes something outside the process.
    """
    parent = current.get()
    return _UNTRACED if parent is None or parent.ended else parent.child(name, summary, source, kind)


def continued() -> AbstractContextManager[object]:
    """Return a context manager in which new tasks stay in the active span's trace even after that span has ended."""
    parent = current.get()
    return _UNTRACED if parent is None or parent.ended else parent.continued()


class Causes:
    """Remembers which spans queued a key, so that the work on that key joins their trace.

    A cause is used once. Work that nothing traced has asked for is therefore never attributed to an old trace.
    """

    __slots__ = ("_waiting",)

    def __init__(self) -> None:
        #: key -> (whether the cause is deferred, the causes in order)
        self._waiting: dict[Hashable, tuple[bool, list[OpenSpan]]] | None = None

    def add(self, key: Hashable = None) -> None:
        """Record the active span as a cause of the next work on ``key``. Without one, drop a deferred cause."""
        if current.get() is None and self._waiting is None:
            return
        cause = active()
        if cause is None:
            self.interrupt(key)
            return
        waiting = self._waiting or {}
        self._waiting = waiting
        deferred, earlier = waiting.get(key, (True, []))
        others = [] if deferred else [other for other in earlier if other is not cause]
        waiting[key] = False, [*others, cause][-_MAX_CAUSES:]

    def defer(self, key: Hashable = None) -> None:
        """Record the active span as the cause of a later retry or timer, unless an untraced change comes first."""
        if current.get() is not None and (cause := active()) is not None:
            waiting = self._waiting or {}
            self._waiting = waiting
            if key not in waiting or self._is_deferred(key):
                waiting[key] = True, [cause]

    def interrupt(self, key: Hashable = None) -> None:
        """Drop the deferred cause of ``key`` if the change that is being handled is not traced."""
        if self._waiting is not None and active() is None and self._is_deferred(key):
            self.forget(key)

    def _is_deferred(self, key: Hashable) -> bool:
        deferred, _ = (self._waiting or {}).get(key, (False, []))
        return deferred

    def forget(self, key: Hashable = None) -> None:
        """Drop all causes of ``key``."""
        if self._waiting is not None:
            self._waiting.pop(key, None)
            self._waiting = self._waiting or None

    def resume(self, key: Hashable, name: str, source: object, summary: str = "") -> Scope:
        """Return a context manager that records the work on ``key``, and yields its span; or None if it has no cause.

        The latest cause is the span's parent, and the others are its links. If the work raises an exception, its
        retry stays in the trace.
        """
        if self._waiting is None:
            return _UNTRACED
        _, causes = self._waiting.get(key, (False, []))
        self.forget(key)
        causes = [cause for cause in causes if not cause.expired]
        if not causes:
            return _UNTRACED
        *links, parent = causes
        return parent.consumer(name, summary, source, links, lambda: self.defer(key))
