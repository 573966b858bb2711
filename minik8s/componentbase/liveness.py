"""Ends a process whose work has stopped, so that its supervisor, kubelet or container engine starts it again.

Work stops in two ways. The component is on its way out (:func:`stopping`), and a wait there does not end. Or its event
loop is blocked. Waiting for the API server or for a Lease is neither.

The loop keeps postponing an alarm signal, so a healthy process needs no thread and gets no signal. Python runs the
handler even inside an endless loop or a blocking call. The handler counts alarms and CPU time, and reads no clock: a
pause of any length, by SIGSTOP or a laptop's sleep, is one alarm at most.
"""

import asyncio
import contextlib
import logging
import os
import signal
import sys
import time
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import NoReturn

from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

#: Seconds from the loop's last turn to the first alarm, and between alarms.
PERIOD = 20.0
#: Seconds for which the event loop may be blocked.
BLOCKED_LIMIT = 120.0
#: Seconds that a process may take to end.
STOPPING_LIMIT = 60.0
#: With less CPU time than this in a period, the loop's thread is waiting for something other than a CPU.
_IDLE_CPU_SECONDS = 0.005
_DEBUGGERS = ("pdb", "pydevd")


class _Watchdog:
    """The alarm of one process, and what it has counted since the event loop last showed progress."""

    def __init__(self) -> None:
        #: For each :func:`stopping` block that is running: its error, if any.
        self.stops: list[BaseException | None] = []
        self.last_logged: BaseException | None = None
        self._stalled = 0.0
        self._cpu_time = time.thread_time()

    def beat(self, loop: asyncio.AbstractEventLoop) -> None:
        """Postpone the alarm, unless the process is stopping. Repeats for as long as the loop runs."""
        if signal.getsignal(signal.SIGALRM) != self.on_alarm:
            return
        loop.call_later(PERIOD / 2, self.beat, loop)
        if not self.stops:
            self._stalled = 0.0
            self._cpu_time = time.thread_time()
            signal.setitimer(signal.ITIMER_REAL, PERIOD, PERIOD)

    def on_alarm(self, number: int, frame: FrameType | None) -> None:
        used = time.thread_time() - self._cpu_time
        self._cpu_time += used
        if any(name in sys.modules for name in _DEBUGGERS):
            return
        # On an overloaded machine a short computation takes long, so one counts by its CPU time.
        is_computing = not self.stops and used >= _IDLE_CPU_SECONDS
        self._stalled += used if is_computing else PERIOD
        if self.stops and self._stalled >= STOPPING_LIMIT:
            _exit(f"the process has not ended within {STOPPING_LIMIT:g} s", frame)
        if self._stalled >= BLOCKED_LIMIT:
            _exit(f"the event loop has been blocked for {BLOCKED_LIMIT:g} s", frame)


_watchdog: _Watchdog | None = None


@contextlib.contextmanager
def watched() -> Iterator[None]:
    """Watch this process during the block, once :func:`follow` has its loop. Call in the main thread.

    A program that handles SIGALRM itself gets no alarm.
    """
    global _watchdog
    watchdog = _Watchdog()
    if signal.getsignal(signal.SIGALRM) == signal.SIG_DFL:
        signal.signal(signal.SIGALRM, watchdog.on_alarm)
    _watchdog = watchdog
    try:
        yield
    finally:
        _watchdog = None
        if signal.getsignal(signal.SIGALRM) == watchdog.on_alarm:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, signal.SIG_DFL)


def follow(loop: asyncio.AbstractEventLoop) -> None:
    """Expect the loop to keep turning, from now until the end of the :func:`watched` block."""
    if _watchdog is not None:
        _watchdog.beat(loop)


def begin_exit() -> None:
    """Allow the rest of the :func:`watched` block ``STOPPING_LIMIT`` seconds."""
    if _watchdog is not None:
        _watchdog.stops.append(None)


@contextlib.contextmanager
def stopping() -> Iterator[None]:
    """Mark the clean-up in a ``finally`` after a component's work. It has ``STOPPING_LIMIT`` seconds.

    The exception in flight, if any, is logged first, and the health checks fail during the block. This does nothing
    outside :func:`watched`, or for a cancellation: whoever cancels bounds the wait.
    """
    watchdog = _watchdog
    error = sys.exception()
    if watchdog is None or not isinstance(error, Exception | None):
        yield
        return
    if error is not None and error is not watchdog.last_logged:
        watchdog.last_logged = error
        log.error("stopping after %s", _summary(error))
    watchdog.stops.append(error)
    try:
        yield
    finally:
        watchdog.stops.remove(error)


def failure() -> str | None:
    """Return a message for ``/livez`` if an error has stopped this process's work, else None."""
    error = next(filter(None, _watchdog.stops), None) if _watchdog is not None else None
    return None if error is None else f"stopped after {type(error).__name__}; the log has the details"


def _summary(error: BaseException) -> str:
    """Describe an error on one line, with the place that raised it."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    frames = traceback.extract_tb(error.__traceback__)
    place = f" at {frames[-1].filename}:{frames[-1].lineno}" if frames else ""
    return f"{type(error).__name__}{place}: {error_text(error)}"


def _exit(reason: str, frame: FrameType | None) -> NoReturn:
    """Log where the main thread is, and exit without any clean-up."""
    try:
        traceback.print_stack(frame)
        log.critical("%s; exiting", reason)
    finally:
        os._exit(1)
