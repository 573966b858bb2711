"""An event loop in virtual time: when every task waits, the clock jumps to the next timer.

It has no sockets, threads or signals, so the order of its callbacks depends only on the code that it runs.
:mod:`.process` adds the network.
"""

import asyncio
import heapq
import itertools
import sys
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar, copy_context
from typing import Any, override

#: The simulated process that the running code belongs to. Tasks and timers inherit it.
OWNER: ContextVar[Any] = ContextVar("simulated process", default=None)
#: A timer fires this late, so that code which compares clocks afterwards finds its deadline passed despite rounding.
_TIMER_SLACK = 1e-6
#: This many callbacks without a timer in between mean that a task spins.
_SPIN_LIMIT = 3_000_000
#: ``on_interval`` runs after this many timers.
_INTERVAL = 20_000


class Stalled(RuntimeError):
    """Virtual time cannot advance: a task never waits, or nothing is left that could wake the awaited one."""


class Handle:
    """A scheduled callback, with the methods of ``asyncio.TimerHandle``."""

    __slots__ = ("args", "callback", "context", "due")

    def __init__(self, callback: Callable[..., object], args: tuple[Any, ...], context: Context, due: float) -> None:
        self.callback: Callable[..., object] | None = callback
        self.args = args
        self.context = context
        self.due = due

    def cancel(self) -> None:
        """Prevent the callback from running."""
        self.callback = None
        self.args = ()

    def cancelled(self) -> bool:
        """Return whether ``cancel`` was called."""
        return self.callback is None

    def when(self) -> float:
        """Return the loop time at which the callback is due."""
        return self.due


class Task(asyncio.Task[Any]):
    """A task that hashes by its number, not its address, so that a set of tasks has the same order in every run."""

    number: int
    owner: Any

    @override
    def __hash__(self) -> int:
        return self.number


class VirtualTimeLoop(asyncio.AbstractEventLoop):
    """The event loop. ``on_error(owner, message, exception)`` gets the exceptions that no task handles."""

    def __init__(self, on_error: Callable[[Any, str, BaseException | None], None]) -> None:
        self.now = 0.0
        #: Called at repeatable points of a run, between two callbacks.
        self.on_interval: Callable[[], object] = lambda: None
        self._on_error = on_error
        self._ready: deque[Handle] = deque()
        self._timers: list[tuple[float, int, Handle]] = []
        self._sequence = itertools.count()
        self._task_numbers = itertools.count()
        self._suspended: dict[Any, list[Handle]] = {}
        self._failure: BaseException | None = None
        self._running = False
        self._stopping = False
        self._closed = False
        self._fired = 0

    # -- scheduling --

    @override
    def time(self) -> float:
        """Return the virtual seconds since the loop was created."""
        return self.now

    @override
    def call_soon(self, callback: Any, *args: Any, context: Context | None = None) -> Any:  # type: ignore[override]
        """Schedule a callback after those that are ready now."""
        handle = Handle(callback, args, copy_context() if context is None else context, 0.0)
        self._ready.append(handle)
        return handle

    call_soon_threadsafe = call_soon  # type: ignore[assignment]

    @override
    def call_later(  # type: ignore[override]
        self, delay: float, callback: Any, *args: Any, context: Context | None = None
    ) -> Any:
        """Schedule a callback ``delay`` virtual seconds from now."""
        return self.call_at(self.now + delay, callback, *args, context=context)

    @override
    def call_at(  # type: ignore[override]
        self, when: float, callback: Any, *args: Any, context: Context | None = None
    ) -> Any:
        """Schedule a callback at a loop time. Callbacks of the same time run in the order of their scheduling."""
        handle = Handle(callback, args, copy_context() if context is None else context, when)
        heapq.heappush(self._timers, (when, next(self._sequence), handle))
        return handle

    @override
    def create_future(self) -> asyncio.Future[Any]:
        """Return a future of this loop."""
        return asyncio.Future(loop=self)

    @override
    def create_task(self, coro: Any, *, context: Context | None = None, **options: Any) -> Task:
        """Start a task, and add it to the ``tasks`` of the process that owns it."""
        task = Task.__new__(Task)
        task.number = next(self._task_numbers)
        owner = OWNER.get() if context is None else context.get(OWNER)
        task.owner = owner
        Task.__init__(task, coro, loop=self, context=context, name=options.get("name"))
        if owner is not None:
            owner.tasks[task] = None
            task.add_done_callback(owner.tasks.pop, context=_NO_OWNER)
        return task

    # -- processes --

    def suspend(self, owner: Any) -> None:
        """Hold back all callbacks of a process, as SIGSTOP does."""
        self._suspended.setdefault(owner, [])

    def resume(self, owner: Any) -> None:
        """Run the callbacks that ``suspend`` held back, and all later ones."""
        self._ready.extend(self._suspended.pop(owner, ()))

    def discard_timers(self, owner: Any) -> None:
        """Cancel all timers of a process."""
        for _, _, handle in self._timers:
            if handle.context.get(OWNER) is owner:
                handle.cancel()

    # -- running --

    def run[T](self, work: Coroutine[Any, Any, T], context: Context) -> T:
        """Run the loop until a coroutine has finished, and return its result. Raises what was passed to ``fail``.

        Unlike asyncio's loops, this one may be run from a coroutine of another loop, which it blocks.
        """
        if self._running:
            work.close()
            raise RuntimeError("the simulation is already running: a coroutine inside it must not block on it")
        task = self.create_task(work, context=context)
        task.add_done_callback(self._stop, context=_NO_OWNER)
        # Take the place of a loop that may be running in this thread.
        outer = asyncio._get_running_loop()
        hooks = sys.get_asyncgen_hooks()
        outer_task = asyncio.current_task(outer) if outer is not None else None
        if outer_task is not None:
            asyncio._leave_task(outer, outer_task)  # type: ignore[arg-type]
        asyncio._set_running_loop(self)
        sys.set_asyncgen_hooks(firstiter=None, finalizer=self._close_generator)
        self._running = True
        self._stopping = self._failure is not None
        try:
            self._run_callbacks()
        finally:
            self._running = False
            task.remove_done_callback(self._stop)
            task.cancel()
            sys.set_asyncgen_hooks(*hooks)
            asyncio._set_running_loop(outer)
            if outer_task is not None:
                asyncio._enter_task(outer, outer_task)  # type: ignore[arg-type]
        failure = self._failure
        self._failure = None
        if failure is not None:
            raise failure
        result: T = task.result()
        return result

    def fail(self, failure: BaseException) -> None:
        """Stop after the current callback, and make ``run`` raise ``failure``, unless an earlier one is pending."""
        self._failure = self._failure or failure
        self._stopping = True

    def clear_failure(self) -> None:
        """Forget a failure that ``run`` has not raised yet."""
        self._failure = None

    def _stop(self, task: asyncio.Future[Any]) -> None:
        self._stopping = True

    def _run_callbacks(self) -> None:
        """Run ready callbacks, and the next timer whenever there is none, until the loop is told to stop."""
        ready = self._ready
        suspended = self._suspended
        spins = 0
        while not self._stopping:
            if ready:
                handle = ready.popleft()
                spins += 1
                if spins > _SPIN_LIMIT:
                    raise Stalled(f"{handle.context.get(OWNER)} runs without ever waiting, at {self.now:.3f} s")
            else:
                handle = self._next_timer()
                spins = 0
            callback = handle.callback
            if callback is None:
                continue
            if suspended and (held := suspended.get(handle.context.get(OWNER))) is not None:
                held.append(handle)
                continue
            try:
                handle.context.run(callback, *handle.args)
            except (Exception, asyncio.CancelledError) as error:
                self._on_error(handle.context.get(OWNER), "exception in a callback", error)

    def _next_timer(self) -> Handle:
        """Advance the clock to the earliest timer that is not cancelled, and return it."""
        timers = self._timers
        self._fired += 1
        if not self._fired % _INTERVAL:
            self.on_interval()
        while timers:
            due, _, handle = heapq.heappop(timers)
            if handle.callback is not None:
                if due + _TIMER_SLACK > self.now:
                    self.now = due + _TIMER_SLACK
                return handle
        raise Stalled("every task waits, and no timer is set")

    def _close_generator(self, generator: Any) -> None:
        if not self._closed:
            self.create_task(generator.aclose())

    @override
    def close(self) -> None:
        """Drop all scheduled callbacks."""
        self._closed = True
        self._ready.clear()
        self._timers.clear()

    @override
    def is_running(self) -> bool:
        """Return whether ``run`` is in progress."""
        return self._running

    @override
    def is_closed(self) -> bool:
        """Return whether ``close`` was called."""
        return self._closed

    @override
    def get_debug(self) -> bool:
        """Return False: asyncio's debug mode is not supported."""
        return False

    @override
    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Pass an exception that no task retrieved to ``on_error``."""
        source = context.get("future") or context.get("task")
        if not self._closed and isinstance(source, Task):
            self._on_error(source.owner, context["message"], context.get("exception"))


_NO_OWNER = Context()
