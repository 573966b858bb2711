"""Records core/v1 Events; a repeated event increments a count. Upstream: ``client-go/tools/record``.

Recording never blocks or fails the caller: events go through a bounded queue and are dropped, with a log line, when
the server cannot keep up. :mod:`.eventcorrelator` keeps them from flooding the server.
"""

import asyncio
import contextlib
import logging
from collections import OrderedDict

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject, now_rfc3339, omit_empty
from minik8s.kubeclient.eventcorrelator import COMBINED, EventAggregator, EventSpamFilter
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.errors import error_text
from minik8s.util.tokenbucket import TokenBucket
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_QUEUE_LIMIT = 1000
#: Normal events a second, after a burst of a full queue. Upstream's client QPS limits them to the same rate.
_QPS = 50.0
_CACHE_LIMIT = 4096
_MAX_MESSAGE_LENGTH = 1024  # characters of a message
_CACHE_TTL = 3600.0  # the server's default --event-ttl
_EXPIRE_SECONDS = 120.0


def reference(obj: ReadOnlyObject) -> v1.ObjectReference:
    """Return an ObjectReference to ``obj``, which must have kind and apiVersion."""
    meta = obj["metadata"]
    fields: v1.ObjectReference = {
        "kind": obj["kind"],
        "namespace": meta.get("namespace"),
        "name": meta["name"],
        "uid": meta.get("uid"),
        "apiVersion": obj["apiVersion"],
        "resourceVersion": meta.get("resourceVersion"),
    }
    return omit_empty(fields)


class EventRecorder:
    """Queues events and sends them to the API server. ``component`` (such as ``kubelet``) and ``host`` form their
    source.
    """

    def __init__(self, client: Client, component: str, host: str = "") -> None:
        self._events = client.resource("v1", "events")
        self._source = {"component": component, **({"host": host} if host else {})}
        self._host = host
        self._queue: asyncio.Queue[tuple[Object, tuple[str, ...]]] = asyncio.Queue(_QUEUE_LIMIT)
        self._normal_budget = TokenBucket(_QUEUE_LIMIT, _QPS)
        self._dropped = 0
        self._last_nanoseconds = 0
        self._spam = EventSpamFilter()
        self._similar = EventAggregator()
        # key -> the stored Event's namespace, name and count, and when it was last sent
        self._seen: OrderedDict[tuple[str, ...], tuple[str, str, int, float]] = OrderedDict()

    def event(
        self,
        obj: ReadOnlyObject,
        type_: str,
        reason: str,
        message: str,
        *,
        field_path: str = "",
        annotations: dict[str, str] | None = None,
        component: str = "",
    ) -> None:
        """Record an event about ``obj``.

        ``type_`` is Normal or Warning, and ``field_path`` names a part such as ``spec.containers{web}``.
        ``annotations`` go into the Event's metadata, as with client-go's ``AnnotatedEventf``. ``component`` replaces
        the recorder's own.
        """
        involved = reference(obj)
        if field_path:
            involved["fieldPath"] = field_path
        message = message[:_MAX_MESSAGE_LENGTH]  # messages are cached, and a probe's output can be long
        now = current_world().monotonic()

        group: tuple[str, ...] = (
            involved["kind"],
            involved.get("uid", ""),
            involved["name"],
            field_path,
            type_,
            reason,
        )
        combined = self._similar.combines(group, message, now)
        if combined:
            message = COMBINED + message
        if not self._spam.allows(f"{involved['kind']} {involved.get('uid') or involved['name']}", now):
            return
        if type_ == "Normal" and not self._normal_budget.take(now):
            self._drop(reason, message)
            return

        event = self._new_event(involved, type_, reason, message)
        if annotations:
            event["metadata"]["annotations"] = annotations
        if component:
            event["source"] = self._source | {"component": component}
            event["reportingComponent"] = component
        try:
            self._queue.put_nowait((event, group if combined else (*group, message)))
        except asyncio.QueueFull:
            self._drop(reason, message)

    def _new_event(self, involved: v1.ObjectReference, type_: str, reason: str, message: str) -> Object:
        timestamp = now_rfc3339()
        # The name must be new even if the clock has not advanced, or the server rejects the event as a duplicate.
        self._last_nanoseconds = max(int(current_world().time() * 1e9), self._last_nanoseconds + 1)
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"{involved['name']}.{self._last_nanoseconds:x}",
                # Events about cluster-scoped objects live in "default".
                "namespace": involved.get("namespace") or "default",
            },
            "involvedObject": involved,
            "reason": reason,
            "message": message[:_MAX_MESSAGE_LENGTH],
            "type": type_,
            "source": self._source,
            "firstTimestamp": timestamp,
            "lastTimestamp": timestamp,
            "count": 1,
            "reportingComponent": self._source["component"],
            "reportingInstance": self._host,
        }

    def _drop(self, reason: str, message: str) -> None:
        if not self._dropped % _QUEUE_LIMIT:
            log.warning(
                "too many events; dropping some (%d so far), such as %s: %s", self._dropped + 1, reason, message
            )
        self._dropped += 1

    async def run(self) -> None:
        """Send queued events to the API server until cancelled."""
        while True:
            event, key = await self._next()
            try:
                await self._send(event, key)
            except ApiError as error:
                if not error.namespace_terminating:
                    log.info("event %s not recorded: %s", event["reason"], error)
            except TransportError as error:
                log.info("event %s not recorded: %s", event["reason"], error_text(error))

    async def _next(self) -> tuple[Object, tuple[str, ...]]:
        """Wait for an event. Meanwhile let the records of earlier ones expire."""
        while self._seen and self._queue.empty():
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_EXPIRE_SECONDS):
                    return await self._queue.get()
            now = current_world().monotonic()
            self._spam.expire(now)
            self._similar.expire(now)
            self._expire(now)
        return await self._queue.get()

    async def _send(self, event: Object, key: tuple[str, ...]) -> None:
        """Create the Event, or update the count and message of the one already sent for ``key``."""
        earlier = self._seen.get(key)
        if earlier is not None:
            namespace, name, count, _ = earlier
            patch = {"count": count + 1, "lastTimestamp": event["lastTimestamp"], "message": event["message"]}
            if annotations := event["metadata"].get("annotations"):
                patch["metadata"] = {"annotations": annotations}
            try:
                await self._events.patch(name, patch, namespace)
                self._remember(key, namespace, name, count + 1)
                return
            except ApiError as error:
                if not error.not_found:  # it expired: create it again
                    raise
        await self._events.create(event)
        self._remember(key, event["metadata"]["namespace"], event["metadata"]["name"], 1)

    def _remember(self, key: tuple[str, ...], namespace: str, name: str, count: int) -> None:
        now = current_world().monotonic()
        self._seen[key] = namespace, name, count, now
        self._seen.move_to_end(key)
        self._expire(now)

    def _expire(self, now: float) -> None:
        """Forget the oldest Events: those that the server has deleted by now, and those beyond the cache's limit."""
        while self._seen:
            _, _, _, last_sent = next(iter(self._seen.values()))
            if len(self._seen) <= _CACHE_LIMIT and last_sent >= now - _CACHE_TTL:
                return
            self._seen.popitem(last=False)
