"""Keeps a Warning event on each object for which a component's own code keeps raising. ``mk8s why`` reads them.

Upstream has no counterpart. Unlike other events, one of these states a condition: it is renewed while the failure
lasts, and becomes a Normal event when that ends. A process that has ended renews nothing, so a reader must ignore an
event that is older than :data:`VALID_SECONDS`.

Informers and controllers call :func:`failed` and :func:`resolved`. Those do nothing unless the component has called
:func:`install`, so a program that only reads a cluster writes no events.
"""

import asyncio
import hashlib
import logging
from collections.abc import Callable, Hashable
from contextvars import ContextVar
from dataclasses import dataclass

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject, now_rfc3339
from minik8s.kubeclient.events import reference
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

REASON = "InternalError"
RESOLVED_REASON = "InternalErrorResolved"
#: Tells these events from an operator's with the same reason.
ANNOTATION = "minik8s.io/internal-error"
#: Seconds for which an event is true without a renewal.
VALID_SECONDS = 90.0
_RENEW_SECONDS = 30.0
#: A failure that ends sooner than this is only logged.
_SETTLE_SECONDS = 2.0
#: A bug that concerns every pod must not flood the API server.
_MAX_EVENTS = 100
_MAX_MESSAGE_LENGTH = 500
_MAX_NAME_PREFIX = 200


@dataclass
class _Failure:
    involved: v1.ObjectReference
    message: str
    retry: Callable[[], None] | None


class FailureRecorder:
    """The current failures of one component, and the events that state them."""

    def __init__(self, client: Client, component: str, host: str = "") -> None:
        self._events = client.resource("v1", "events")
        self._component = component
        self._host = host
        self._failures: dict[tuple[Hashable, str], _Failure] = {}
        #: The events that may say Warning in the API, by the uid of their object.
        self._written: dict[str, Object] = {}
        self._changed = asyncio.Event()

    def failed(
        self, source: Hashable, key: str, obj: ReadOnlyObject, message: str, retry: Callable[[], None] | None
    ) -> None:
        """Record a failure of ``source`` for the object with this key."""
        if not (obj.get("kind") and obj.get("apiVersion") and obj["metadata"].get("uid")):
            return  # a transform has trimmed what an event needs
        if (source, key) not in self._failures and len(self._written) < _MAX_EVENTS:
            self._changed.set()
        self._failures[source, key] = _Failure(reference(obj), message[:_MAX_MESSAGE_LENGTH], retry)

    def resolved(self, source: Hashable, key: str) -> None:
        """Forget a failure, if there is one."""
        failure = self._failures.pop((source, key), None)
        if failure is not None and failure.involved["uid"] in self._written:
            self._changed.set()

    async def run(self) -> None:
        """Keep the events current until cancelled."""
        while True:
            timeout = _RENEW_SECONDS if self._failures or self._written else None
            if await wait.for_event(self._changed, timeout):
                await asyncio.sleep(_SETTLE_SECONDS)
            else:
                self._retry()
            self._changed.clear()
            await self._sync()

    def _retry(self) -> None:
        """Repeat the calls that nothing else repeats. One may have failed because of another object."""
        for failure in list(self._failures.values()):
            if failure.retry is not None:
                failure.retry()

    async def _sync(self) -> None:
        failing: dict[str, _Failure] = {}
        for failure in self._failures.values():
            failing.setdefault(failure.involved["uid"], failure)
        for uid in [uid for uid in self._written if uid not in failing]:
            await self._write(self._written.pop(uid) | {"type": "Normal", "reason": RESOLVED_REASON})
        for uid, failure in failing.items():
            if uid in self._written or len(self._written) < _MAX_EVENTS:
                event = self._written.get(uid) or self._new_event(failure.involved)
                renewal = {"message": failure.message, "count": event["count"] + 1, "lastTimestamp": now_rfc3339()}
                self._written[uid] = event | renewal
                await self._write(self._written[uid])

    def _new_event(self, involved: v1.ObjectReference) -> Object:
        # The name is stable, so that a component's replicas, and its next run, share one event.
        digest = hashlib.sha256(f"{involved['uid']} {self._component} {self._host}".encode()).hexdigest()[:16]
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"{involved['name'][:_MAX_NAME_PREFIX]}.{digest}",
                "namespace": involved.get("namespace") or "default",
                "annotations": {ANNOTATION: "true"},
            },
            "involvedObject": involved,
            "type": "Warning",
            "reason": REASON,
            "source": {"component": self._component, **({"host": self._host} if self._host else {})},
            "firstTimestamp": now_rfc3339(),
            "count": 0,
            "reportingComponent": self._component,
            "reportingInstance": self._host,
        }

    async def _write(self, event: Object) -> None:
        """Update or create an event. If that fails, the next renewal or the event's age makes up for it."""
        metadata = event["metadata"]
        patch = {field: event[field] for field in ("type", "reason", "message", "count", "lastTimestamp")}
        try:
            try:
                await self._events.patch(metadata["name"], patch, metadata["namespace"])
            except ApiError as error:
                if not error.not_found:
                    raise
                if event["type"] == "Warning":
                    await self._events.create(event)
        except (ApiError, TransportError) as error:
            log.info("event %s not recorded: %s", event["reason"], error_text(error))


_recorder: ContextVar[FailureRecorder | None] = ContextVar("failure recorder", default=None)


def install(client: Client, component: str, host: str = "") -> FailureRecorder:
    """Record the failures of the current task, and of the tasks that it starts. The caller runs the result."""
    recorder = FailureRecorder(client, component, host)
    _recorder.set(recorder)
    return recorder


def failed(
    source: Hashable,
    key: str,
    obj: ReadOnlyObject,
    operation: str,
    error: Exception,
    retry: Callable[[], None] | None = None,
) -> None:
    """Record that ``operation`` has raised for an object, until :func:`resolved` gets the same ``source`` and ``key``.

    ``retry`` is called periodically meanwhile.
    """
    if (recorder := _recorder.get()) is not None:
        recorder.failed(source, key, obj, f"{operation} raised {type(error).__name__}: {error}", retry)


def resolved(source: Hashable, key: str) -> None:
    """Record that ``source`` no longer fails for this key, or that the object is gone."""
    if (recorder := _recorder.get()) is not None:
        recorder.resolved(source, key)
