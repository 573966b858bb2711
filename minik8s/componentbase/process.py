"""Runs a component: one event loop, stopped by SIGTERM or SIGINT, with an exit code for the supervisor.

A component's ``main`` parses flags and returns ``run(component(options))``.
"""

import asyncio
import contextlib
import logging
import signal
from collections.abc import Coroutine
from typing import Any

from minik8s.componentbase import clock, clocksteps, debugging, exitcause, heap, liveness, logs
from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.world import MACHINE

log = logging.getLogger(__name__)


def run(work: Coroutine[Any, Any, int | None]) -> int:
    """Run the coroutine ``work`` on an event loop (:mod:`.eventloop`), and return the process's exit code.

    The first SIGTERM or SIGINT cancels it, so that its ``finally`` blocks run, and the code is then 0. An OSError,
    such as a port in use, is logged in one line and gives 1. Otherwise the code is the result of ``work``, or 0 for
    None. A process whose loop is blocked, or that does not finish stopping, exits with 1 (:mod:`.liveness`).
    """
    from minik8s.componentbase.eventloop import EventLoop  # noqa: PLC0415 - commands that import us need no uvloop

    debugging.set_up()  # lets an editor's debugger attach, if that was asked for
    heap.skip_collection_at_exit()
    if not system.LINUX:
        system.raise_open_file_limit()

    cleanup = contextlib.ExitStack()

    def stop(task: asyncio.Future[int | None]) -> None:
        liveness.begin_exit()
        task.cancel()

    async def supervised() -> int:
        task = asyncio.ensure_future(work)
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(logs.log_unless_disconnected)
        cleanup.callback(heap.start())  # tunes the garbage collector for a long-running process
        clocksteps.watch(loop)
        liveness.follow(loop)
        if clock.follow():  # the cluster's clock may be moved, and a signal then tells us
            loop.add_signal_handler(clock.MOVED, MACHINE.notify_clock_jump)
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, stop, task)
        task.add_done_callback(lambda _: liveness.begin_exit())  # the runner then waits for all tasks and threads
        with contextlib.suppress(asyncio.CancelledError):
            return await task or 0
        return 0

    previous_handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        with liveness.watched(), cleanup, asyncio.Runner(loop_factory=EventLoop) as runner:
            return runner.run(supervised())
    except OSError as error:
        log.error("%s", exitcause.describe(error))
        return 1
    finally:
        # A closed uvloop leaves its signal handlers installed, which would make the process ignore these signals.
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)


async def first_failure(*work: Coroutine[Any, Any, Any]) -> None:
    """Run endless loops concurrently; when one ends, cancel the others and raise.

    An exception propagates unchanged. A normal return raises RuntimeError, because a control loop must not stop.
    """
    tasks = [asyncio.ensure_future(coroutine) for coroutine in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        task = next(task for task in tasks if task in done)
        task.result()
        raise RuntimeError(f"{task.get_name()} ended unexpectedly")
    finally:
        with liveness.stopping():
            await wait.cancel(*tasks)
