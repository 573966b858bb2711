"""Gives each blocking job a thread of its own, so that no job waits for another.

In a pool, long jobs sooner or later take every thread. On two CPUs asyncio's has six, so six slow pulls would keep the
kubelet from reading the status of a container that has ended. A larger pool only needs more pulls.

Jobs of a kind that must not all run at once, such as password checks, share an ``asyncio.Semaphore`` of their own.
They then wait only for each other. A thread ends with its job, so an idle process has none.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, override


class ThreadPerJob(ThreadPoolExecutor):
    """An executor without a queue. It has its base class only because asyncio accepts no other default executor."""

    def __init__(self) -> None:
        super().__init__()
        self._running: set[threading.Thread] = set()

    @override
    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        def work() -> None:
            _run(partial(fn, *args, **kwargs), result)
            self._running.discard(threading.current_thread())

        result: Future[T] = _running_future()
        thread = threading.Thread(target=work, name="job", daemon=False)
        self._running.add(thread)
        try:
            thread.start()
        except RuntimeError:  # the process is at its limit of threads
            self._running.discard(thread)
            raise
        return result

    @override
    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """With ``wait``, return once the jobs that are running have ended."""
        for thread in self._running.copy() if wait else ():
            thread.join()


def start_daemon[T](job: Callable[[], T]) -> Future[T]:
    """Start a job that changes nothing, such as a DNS lookup. The process may exit without waiting for it."""
    result: Future[T] = _running_future()
    threading.Thread(target=_run, args=(job, result), name="job", daemon=True).start()
    return result


def _running_future() -> Future[Any]:
    """Return a future that cannot be cancelled, since a caller who gives up cannot stop the thread."""
    result: Future[Any] = Future()
    result.set_running_or_notify_cancel()
    return result


def _run[T](job: Callable[[], T], result: Future[T]) -> None:
    try:
        result.set_result(job())
    except BaseException as error:
        result.set_exception(error)
