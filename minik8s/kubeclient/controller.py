"""The loop that all controllers share: keys from a work queue, a level-triggered ``reconcile``, and retries."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from minik8s.componentbase.retrylog import describe
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.wire import TransportError
from minik8s.kubeclient.workqueue import WorkQueue

log = logging.getLogger(__name__)

Reconcile = Callable[[str], Awaitable[None]]


class Controller:
    """Runs ``reconcile(key)`` for each queued key in a pool of workers, and retries with back-off on any exception.

    Conflict, AlreadyExists and NotFound are routine (the cache was stale) and logged at debug level. Any exception
    other than an API or transport error is a bug: it is logged with its traceback and retried too, so one bad object
    never blocks the rest.
    """

    def __init__(
        self, name: str, reconcile: Reconcile, *, workers: int = 5, queue: WorkQueue[str] | None = None
    ) -> None:
        self.name = name
        self.queue: WorkQueue[str] = queue if queue is not None else WorkQueue(name)
        self._reconcile = reconcile
        self._workers = workers

    async def run(self) -> None:
        """Run the workers until cancelled."""
        async with asyncio.TaskGroup() as group:
            for number in range(self._workers):
                group.create_task(self._work(), name=f"{self.name} worker {number}")

    async def _work(self) -> None:
        while True:
            key = await self.queue.get()
            try:
                # For tracing only. The span is None unless traced work queued this key.
                with self.queue.causes.resume(key, "Reconcile", self._reconcile) as span:
                    if span is not None:
                        span.summary = f"{self.name} {key}"
                    await self._reconcile(key)
            except ApiError as error:
                is_routine = error.conflict or error.already_exists or error.not_found
                level = logging.DEBUG if is_routine else logging.WARNING
                log.log(level, "%s %s: %s", self.name, key, error)
                self.queue.add_rate_limited(key)
            except (TransportError, TimeoutError) as error:
                log.info("%s %s: %s", self.name, key, describe(error))
                self.queue.add_rate_limited(key)
            except Exception:
                log.exception("%s %s: reconcile failed", self.name, key)
                self.queue.add_rate_limited(key)
            else:
                self.queue.forget(key)
            finally:
                self.queue.done(key)
            if len(self.queue):
                await asyncio.sleep(0)  # a reconcile that writes nothing never waits, and there may be thousands
