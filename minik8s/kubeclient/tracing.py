"""Continues a trace from a watch event, and uploads a component's spans to the API server.

Imported when the first event with a ``traceparent`` arrives. Upstream has no counterpart: its traces end at the write.
"""

import asyncio
import contextlib
import logging
import re
from contextlib import AbstractContextManager
from typing import Any, Protocol
from weakref import WeakValueDictionary

from minik8s.apimachinery.meta import Object
from minik8s.componentbase.tracing import tracehooks
from minik8s.componentbase.tracing.spans import Document, Span
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

SPANS_PATH = "/debug/tracing/spans"
_TRACEPARENT = re.compile(r"00-([0-9a-f]{32})-([0-9a-f]{16})-01")
#: How long spans are collected for one upload, in seconds.
_DELAY = 0.1
#: The most spans in one upload, and the most that wait; later ones are dropped and counted.
_BATCH = 250
_MAX_WAITING = 2000


class _Client(Protocol):
    async def request(self, method: str, path: str, *, body: Any = ...) -> object: ...


class _Uploader:
    """Sends one client's spans to the API server in batches. It exists only while a span refers to it."""

    def __init__(self, client: _Client) -> None:
        self.closed = False
        self._client = client
        self._node = tracehooks.node_name.get()
        self._waiting: list[Document] = []
        self._dropped: dict[str, int] = {}
        self._task: asyncio.Task[None] | None = None

    def record(self, document: Document) -> None:
        """Queue a finished span, and start the upload task unless it is running."""
        if self.closed:
            return
        if len(self._waiting) < _MAX_WAITING:
            self._waiting.append(document)
        else:
            self._count_dropped(document["traceId"])
        if self._task is None:
            with contextlib.suppress(RuntimeError):  # a blocking client has no event loop to upload from
                self._task = asyncio.get_running_loop().create_task(self._upload(), name="span upload")

    def _count_dropped(self, trace_id: str) -> None:
        if trace_id in self._dropped or len(self._dropped) < _BATCH:
            self._dropped[trace_id] = self._dropped.get(trace_id, 0) + 1

    async def _upload(self) -> None:
        tracehooks.current.set(None)
        try:
            await asyncio.sleep(_DELAY)
            while self._waiting:
                body = {"node": self._node, "spans": self._waiting[:_BATCH], "dropped": self._dropped}
                self._waiting = self._waiting[_BATCH:]
                self._dropped = {}
                await self._client.request("POST", SPANS_PATH, body=body)
        except Exception as error:
            # Tracing was switched off, this identity may not upload, or the server is gone. The next event tries anew.
            log.info("spans not uploaded: %s", error_text(error))
            self.closed = True
            self._waiting = []
        finally:
            self._task = None


_uploaders: WeakValueDictionary[_Client, _Uploader] = WeakValueDictionary()


def watch_event_span(client: _Client, event: Object) -> AbstractContextManager[object]:
    """Return the span in which to handle a watch event that has a ``traceparent``.

    It is a child of the write that caused the event, and is recorded only if the handlers cause further work.
    """
    traceparent = _TRACEPARENT.fullmatch(str(event["traceparent"]))
    if traceparent is None:
        return contextlib.nullcontext()
    uploader = _uploaders.get(client)
    if uploader is None or uploader.closed:
        uploader = _Uploader(client)
        _uploaders[client] = uploader
    obj = event["object"]
    meta = obj.get("metadata") or {}
    trace_id, parent_id = traceparent.groups()
    summary = f"{obj.get('kind')} {meta.get('name')} {event['type']}"
    span = Span(
        uploader,
        "Watch event",
        summary,
        "minik8s.kubeclient.informer",
        trace_id=trace_id,
        parent_id=parent_id,
        state=event.get("tracestate", ""),
        kind="consumer",
        optional=True,
    )
    span.attributes = {
        "k8s.namespace.name": meta.get("namespace", ""),
        "resourceVersion": meta.get("resourceVersion", ""),
    }
    return span
