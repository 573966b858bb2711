"""The loop that all controllers share: keys from a work queue, a level-triggered ``reconcile``, and retries."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubeclient import failureevents
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.kubeclient.workqueue import WorkQueue
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

type Reconcile = Callable[[str], Awaitable[None]]


class Controller:
    """Runs ``reconcile(key)`` for each queued key in a pool of workers, and retries with back-off on any exception.

    Conflict, AlreadyExists and NotFound are routine (the cache was stale) and logged at debug level. Any exception
    other than an API or transport error is a bug: it is logged with its traceback and retried too, so one bad object
    never blocks the rest. ``subject(key)`` returns the object on which to report it (:mod:`.failureevents`), if any.
    """

    def __init__(
        self,
        name: str,
        reconcile: Reconcile,
        *,
        workers: int = 5,
        queue: WorkQueue[str] | None = None,
        subject: Callable[[str], ReadOnlyObject | None] | None = None,
    ) -> None:
        self.name = name
        self.queue: WorkQueue[str] = queue if queue is not None else WorkQueue(name)
        self._reconcile = reconcile
        self._workers = workers
        self._subject = subject

    async def run(self) -> None:
        """Run the workers until cancelled."""
        stopped = asyncio.Event()
        async with asyncio.TaskGroup() as group:
            for number in range(self._workers):
                group.create_task(self._work(stopped), name=f"{self.name} worker {number}")
            try:
                await stopped.wait()
            finally:
                stopped.set()

    async def _work(self, stopped: asyncio.Event) -> None:
        # A cancellation alone does not end this loop. If a call in a reconcile's ``finally`` or ``gather`` fails just
        # then, its error takes the place of the CancelledError, and is caught below.
        while not stopped.is_set():
            key = await self.queue.get()
            try:
                # For tracing only. The span is None unless traced work queued this key.
                with self.queue.causes.resume(key, "Reconcile", self._reconcile) as span:
                    if span is not None:
                        span.summary = f"{self.name} {key}"
                    await self._reconcile(key)
            except ApiError as error:
                is_routine = error.conflict or error.already_exists or error.not_found
                failureevents.resolved(self, key)
                level = logging.DEBUG if is_routine else logging.WARNING
                log.log(level, "%s %s: %s", self.name, key, error)
                self.queue.add_rate_limited(key)
            except (TransportError, TimeoutError) as error:
                log.info("%s %s: %s", self.name, key, error_text(error))
                self.queue.add_rate_limited(key)
            except Exception as error:
                log.exception("%s %s: reconcile failed", self.name, key)
                self._record_failure(key, error)
                self.queue.add_rate_limited(key)
            else:
                self.queue.forget(key)
                failureevents.resolved(self, key)
            finally:
                self.queue.done(key)
            if len(self.queue):
                await asyncio.sleep(0)  # a reconcile that writes nothing never waits, and there may be thousands

    def _record_failure(self, key: str, error: Exception) -> None:
        is_bug = not type(error).__module__.startswith("minik8s.")  # our own classes ask for a retry
        obj = self._subject(key) if is_bug and self._subject else None
        if obj is None:
            failureevents.resolved(self, key)
        else:
            failureevents.failed(self, key, obj, f"the {self.name} controller", error)
