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
        if self.closed:
            return
        if len(self._waiting) < _MAX_WAITING:
            self._waiting.append(document)
        elif (trace := document["traceId"]) in self._dropped or len(self._dropped) < _BATCH:
            self._dropped[trace] = self._dropped.get(trace, 0) + 1
        if self._task is None:
            with contextlib.suppress(RuntimeError):  # a blocking client has no event loop to upload from
                self._task = asyncio.get_running_loop().create_task(self._upload(), name="span upload")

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
            log.info("spans not uploaded: %s", error or type(error).__name__)
            self.closed = True
            self._waiting = []
        finally:
            self._task = None


_uploaders: WeakValueDictionary[_Client, _Uploader] = WeakValueDictionary()


def watch_event_span(client: _Client, event: Object) -> AbstractContextManager[object]:
    """Return the span in which to handle a watch event that has a ``traceparent``.

    It is a child of the write that caused the event, and is recorded only if the handlers cause further work.
    """
    found = _TRACEPARENT.fullmatch(str(event["traceparent"]))
    if found is None:
        return contextlib.nullcontext()
    uploader = _uploaders.get(client)
    if uploader is None or uploader.closed:
        uploader = _Uploader(client)
        _uploaders[client] = uploader
    obj = event["object"]
    meta = obj.get("metadata") or {}
    span = Span(
        uploader, "Watch event", f"{obj.get('kind')} {meta.get('name')} {event['type']}", "minik8s.kubeclient.informer",
        trace_id=found[1], parent_id=found[2], state=event.get("tracestate", ""), kind="consumer", optional=True,
    )  # fmt: skip
    span.attributes = {
        "k8s.namespace.name": meta.get("namespace", ""),
        "resourceVersion": meta.get("resourceVersion", ""),
    }
    return span
