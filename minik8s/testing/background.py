"""Runs an event loop in a background thread, so that synchronous tests can use the asynchronous client."""

import asyncio
import concurrent.futures
import threading
from collections.abc import Coroutine
from typing import Any

from minik8s.cli.util.errors import CliError
from minik8s.kubeclient.rest import ApiError
from minik8s.testing.timeouts import scaled

#: Errors that a test can cause itself. Any other is a bug in minik8s and keeps its full traceback.
EXPECTED = (AssertionError, ApiError, CliError, LookupError)


class BackgroundLoop:
    """An event loop in its own thread.

    ``run`` runs a coroutine on it and waits for the result. ``spawn`` starts one without waiting, and ``close``
    waits for those still running.
    """

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="mk8s-testing", daemon=True)
        self._thread.start()
        self._spawned: set[concurrent.futures.Future[Any]] = set()

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine on the loop and return its result, cancelling it on interruption. Do not call from the loop's
        thread.
        """
        __tracebackhide__ = True
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result()
        except EXPECTED as error:
            raise error.with_traceback(None) from None  # point the traceback at the test's line
        finally:
            future.cancel()

    def spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        self._spawned.add(future)
        future.add_done_callback(self._spawned.discard)

    def close(self, timeout: float = 10.0) -> None:
        """Wait up to ``timeout`` seconds for spawned work, then cancel the rest and stop the loop."""
        concurrent.futures.wait(set(self._spawned), scaled(timeout))
        self.run(self._cancel_all())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _cancel_all(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
