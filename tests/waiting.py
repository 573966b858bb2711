"""The suite's one way to wait for a condition: read again on every attempt, until a deadline that ends a hang."""

import asyncio
import inspect
import os
import time

from minik8s.util.backoff import Backoff
from minik8s.util.host import system
from minik8s.util.world import current_world

_MOST_SLOWDOWN = 5
#: A long wait pauses for a tenth of its time so far, up to this.
_LONGEST_PAUSE_IN_INTERVALS = 15
#: A poll that runs programs is followed by a pause of this multiple of their CPU time, up to the longest.
_PAUSE_PER_CPU_SECOND = 6
_LONGEST_PAUSE_AFTER_PROGRAMS = 2.0


class TimedOut(AssertionError):
    """The condition did not hold before the deadline."""


def stretched(seconds):
    """Return a deadline that is meant for an idle machine, multiplied by how much longer work takes at its load."""
    return seconds * min(max(1, os.getloadavg()[0] / system.cpu_count()), _MOST_SLOWDOWN)


def _polls(condition, what, timeout, interval):
    """Receive each false result and yield the pause before the next poll; fail once the deadline has passed."""
    began = current_world().monotonic()
    last = yield
    # Polls that start a process take CPU from what they wait for, so the pause grows.
    for pause in Backoff(interval, cap=5 * interval, factor=1.5).delays():
        waited = current_world().monotonic() - began
        if waited > timeout and waited > stretched(timeout):
            last = getattr(last, "stderr", None) or last
            raise TimedOut(f"not within {waited:.0f} s: {what or condition} (last: {str(last)[:500]})")
        last = yield max(pause, min(waited / 10, _LONGEST_PAUSE_IN_INTERVALS * interval))


def _cpu_time_of_programs():
    times = os.times()
    return times.children_user + times.children_system


def _sleep(pause, cpu_time_before_poll):
    cost = _cpu_time_of_programs() - cpu_time_before_poll
    time.sleep(max(pause, min(_PAUSE_PER_CPU_SECOND * cost, _LONGEST_PAUSE_AFTER_PROGRAMS)))


def eventually(condition, what="", timeout=60.0, *, interval=0.02, ignoring=()):
    """Poll ``condition`` and return its first true result. Exceptions of the types in ``ignoring`` count as false."""
    polls = _polls(condition, what, timeout, interval)
    next(polls)
    while True:
        cpu_time = _cpu_time_of_programs()
        try:
            if result := condition():
                return result
        except ignoring as error:
            result = error
        _sleep(polls.send(result), cpu_time)


async def eventually_async(condition, what="", timeout=60.0, *, interval=0.01, ignoring=()):
    """Like :func:`eventually`, in an event loop. ``condition`` may return an awaitable."""
    polls = _polls(condition, what, timeout, interval)
    next(polls)
    while True:
        try:
            result = condition()
            if result := await result if inspect.isawaitable(result) else result:
                return result
        except ignoring as error:
            result = error
        await asyncio.sleep(polls.send(result))


def holds(check, timeout=60.0, *, interval=0.2):
    """Call ``check``, which takes its readings anew and asserts on them, until it passes. Return its result."""
    polls = _polls(check, "", timeout, interval)
    next(polls)
    while True:
        cpu_time = _cpu_time_of_programs()
        try:
            return check()
        except AssertionError as error:
            _sleep(polls.send(error), cpu_time)  # at the deadline, the traceback shows this error as the context


async def connected(host, port):
    """Return the reader and writer of a connection to a server that may not be listening yet."""
    return await eventually_async(lambda: asyncio.open_connection(host, port), f"{host}:{port}", ignoring=OSError)
