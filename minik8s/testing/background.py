"""An event loop in a thread of its own: our client is asynchronous, and tests mostly are not."""

import asyncio
import concurrent.futures
import threading
from collections.abc import Coroutine
from typing import Any, TypeVar

from minik8s.cli.util.session import CliError
from minik8s.kubeclient.rest import ApiError

T = TypeVar("T")

#: What a test may run into by itself. Anything else is a defect of ours, and shows where it comes from.
EXPECTED = (AssertionError, ApiError, CliError, LookupError)


class BackgroundLoop:
    """``run`` waits for the answer; ``spawn`` does not, but ``close`` waits until all is done."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="mk8s-testing", daemon=True)
        self._thread.start()
        self._spawned: set[concurrent.futures.Future[Any]] = set()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """From any thread but its own; interrupted, it cancels the work."""
        __tracebackhide__ = True
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result()
        except EXPECTED as error:
            raise error.with_traceback(None) from None  # whoever reads a failed test wants their line, not ours
        finally:
            future.cancel()

    def spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        self._spawned.add(future)
        future.add_done_callback(self._spawned.discard)

    def close(self, patience: float = 10.0) -> None:
        """What is not done after ``patience`` seconds is given up."""
        concurrent.futures.wait(set(self._spawned), patience)
        self.run(self._cancel_all())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _cancel_all(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
