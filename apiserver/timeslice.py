"""Runs long synchronous work in time slices, so that no request holds up the others.

``await sliced(function, ...)`` calls the function at once, on a greenlet, and most calls simply return. Once a request
has used up its slice, the function is suspended at its next ``preemption.checkpoint`` and waits for a turn. The event
loop grants one turn at a time: round-robin among users, and among each user's requests.

Everything stays on one thread, so nothing needs a lock. A worker thread would take the GIL at each of the loop's
system calls, and could not be cancelled.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from time import monotonic
from typing import Any, Protocol
from weakref import WeakKeyDictionary

from greenlet import getcurrent, greenlet  # type: ignore[import-untyped]

from minik8s.util.preemption import preempt_at
from minik8s.util.world import MACHINE, current_world

#: A small request needs about ten iterations of the event loop, and every second one may run a slice.
SLICE_SECONDS = 0.002


class ClientGone(Exception):
    """The client disconnected while its request was waiting."""


class _Request(Protocol):
    """What is needed of ``apiserver.request.Request``, which the storage layer must not import."""

    user: Any
    scope: Any


class Account:
    """The seconds that a request has used of its current slice. ``request`` is None for the server's own work."""

    __slots__ = ("is_direct", "is_finishing", "is_interruptible", "request", "task", "used", "was_interrupted")

    def __init__(self) -> None:
        self.request: _Request | None = None
        self.task: asyncio.Task[Any] | None = None
        self.used = 0.0
        self.is_direct = False
        self.is_finishing = False
        self.is_interruptible = False
        self.was_interrupted = False

    def open(self, request: _Request) -> None:
        """Charge the work of the current task, and of the tasks that it starts, to a request."""
        self.request = request
        self.task = asyncio.current_task()
        _account.set(self)

    def close(self) -> None:
        """End the request. Tasks that outlive it go on as the server's own work."""
        self.request = None
        self.task = None

    def is_abandoned(self) -> bool:
        """Return whether the client has gone. False in any task but the request's own: others may depend on it."""
        if self.request is None or self.is_finishing or self.task is not asyncio.current_task():
            return False
        connection = self.request.scope.get("connection")
        return connection is not None and connection.transport.is_closing()

    def interrupt(self) -> None:
        """Cancel the request's task, if it is within ``interruptible``."""
        if self.is_interruptible and self.task is not None:
            self.was_interrupted = True
            self.task.cancel()


_BACKGROUND = Account()
_account = ContextVar("time slice account", default=_BACKGROUND)


def set_direct(is_direct: bool) -> None:
    """Say whether the current request is small enough to need no greenlet, which adds a tenth to a small write.

    ``sliced`` then simply calls its function, until one call has outlasted a slice.
    """
    _account.get().is_direct = is_direct


def run_to_completion() -> None:
    """Let the current request finish even if its client disconnects."""
    _account.get().is_finishing = True


async def interruptible[T](handler: Callable[[Any], Awaitable[T]], request: _Request) -> T:
    """Call a handler, and cancel it if the client goes, whatever it waits for. Raises ``ClientGone`` then."""
    account = _account.get()
    if account.is_abandoned():
        raise ClientGone
    request.scope["connection"].on_lost(account.interrupt)
    account.is_interruptible = True
    try:
        return await handler(request)
    except asyncio.CancelledError:
        if account.was_interrupted and account.task is not None and not account.task.uncancel():
            raise ClientGone from None
        raise
    finally:
        account.is_interruptible = False


def forbid_interruption() -> None:
    """End the effect of ``interruptible``, before a step whose outcome must be known."""
    _account.get().is_interruptible = False


@contextmanager
def as_server_work() -> Iterator[None]:
    """Charge work that other requests wait for to the server, so that it does not queue behind one user's requests."""
    forbid_interruption()
    token = _account.set(_BACKGROUND)
    try:
        yield
    finally:
        _account.reset(token)


async def sliced[**P, T](function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Call a function and return its result, letting other tasks run at its checkpoints if it takes long.

    Raises ``ClientGone`` if the client disconnects meanwhile. That, like a cancellation, unwinds the function.
    """
    account = _account.get()
    if account.is_direct and account.task is asyncio.current_task():
        deadline = monotonic() + SLICE_SECONDS
        result: T = function(*args, **kwargs)
        account.is_direct = monotonic() < deadline
        return result
    if current_world() is not MACHINE:  # work takes no simulated time, and a run must not depend on the real clock
        return function(*args, **kwargs)
    if account.used > SLICE_SECONDS:
        await next_turn()
    worker = _idle.worker or _Worker()
    _idle.worker = None
    worker.call = (function, args, kwargs)
    try:
        while not worker.run_slice(account):
            await next_turn()
    except BaseException:
        worker.throw()  # does nothing if the exception is the function's own
        raise
    result = worker.result
    worker.result = None
    _idle.worker = worker
    return result


async def next_turn() -> None:
    """Wait for the current request's next time slice. Raises ``ClientGone``. For loops that also await other things."""
    loop = asyncio.get_running_loop()
    if loop not in _run_queues:
        _run_queues[loop] = _RunQueue()
    account = _account.get()
    if current_world() is MACHINE:
        await _run_queues[loop].enqueue(account.request.user.name if account.request else "")
    else:  # simulated processes share a loop, and must not wait for each other
        await asyncio.sleep(0)
    account.used = 0.0
    if account.is_abandoned():
        raise ClientGone


class _RunQueue:
    """The tasks that wait for a turn, by user. The user who is next comes first."""

    def __init__(self) -> None:
        self._waiting: dict[str, deque[asyncio.Future[None]]] = {}
        self._is_granting = False

    def enqueue(self, user: str) -> asyncio.Future[None]:
        """Return a future that is done when the caller's turn has come."""
        loop = asyncio.get_running_loop()
        turn = loop.create_future()
        self._waiting.setdefault(user, deque()).append(turn)
        if not self._is_granting:
            self._is_granting = True
            loop.call_soon(self._grant)
        return turn

    def _grant(self) -> None:
        if not self._waiting:
            self._is_granting = False
            return
        user = next(iter(self._waiting))
        turns = self._waiting.pop(user)
        turn = turns.popleft()
        if turns:
            self._waiting[user] = turns
        if not turn.cancelled():
            turn.set_result(None)
        # The slice runs in the next iteration of the loop, and the one after that is left to other tasks.
        loop = asyncio.get_running_loop()
        loop.call_soon(loop.call_soon, self._grant)


class _Worker(greenlet):  # type: ignore[misc]
    """A greenlet that makes one call after another: starting one costs several times as much as switching to it."""

    call: Any = None
    result: Any = None

    def __init__(self) -> None:
        super().__init__(_work)

    def run_slice(self, account: Account) -> bool:
        """Start or resume the call in the current task's context, and return whether it has finished."""
        caller = getcurrent()
        self.parent = caller
        self.gr_context = caller.gr_context
        began = monotonic()
        preempt_at(began + SLICE_SECONDS - account.used, _suspend)
        try:
            self.switch()
        finally:
            preempt_at(0.0, None)
            account.used += monotonic() - began
        return self.call is None

    def make_call(self) -> None:
        function, args, kwargs = self.call
        self.result = function(*args, **kwargs)
        self.call = None
        self.gr_context = None


def _work() -> None:
    """Make the current worker's calls. No frame refers to an idle worker, which could then never be collected."""
    current: Callable[[], Any] = getcurrent
    while True:
        current().make_call()
        current().parent.switch()


def _suspend() -> None:
    worker = getcurrent()
    if isinstance(worker, _Worker) and worker.parent is not None:  # else another thread has reached a checkpoint
        worker.parent.switch()


class _Idle(threading.local):
    worker: _Worker | None = None


_idle = _Idle()
_run_queues: WeakKeyDictionary[asyncio.AbstractEventLoop, _RunQueue] = WeakKeyDictionary()
