"""Follows the cluster's tracing switch, and collects spans while it is on.

Tracing is on while the store has a key below ``TRACING_SWITCHES``: ``settings``, which stays until it is switched off,
or a session, which has a lease. Sessions let ``mk8s trace`` switch tracing on without anything to restore afterwards.

Spans go into this server's buffer and to the OTLP exporter. They are also put under ``SPANS_KEY``, from where the
other API servers' watches take them into their buffers.
"""

import asyncio
import contextlib
import logging
import os
import zlib
from collections.abc import Callable, Coroutine
from typing import Any

import orjson

from minik8s.api.storekeys import TRACING, TRACING_SWITCHES
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import unobserved
from minik8s.apiserver.context import Context
from minik8s.apiserver.storage.store import KeyValue
from minik8s.apiserver.tracing.admission import traced_steps
from minik8s.apiserver.tracing.buffer import TraceBuffer
from minik8s.apiserver.tracing.documents import Settings
from minik8s.apiserver.tracing.filters import Sampler
from minik8s.apiserver.tracing.propagation import CONTEXT_KEY, Propagation
from minik8s.componentbase.tracing import otlp, tracehooks
from minik8s.componentbase.tracing.spans import Document
from minik8s.etcd_raft.client import EtcdError
from minik8s.util import wait

log = logging.getLogger(__name__)

SETTINGS_KEY = TRACING_SWITCHES + "settings"
SPANS_KEY = f"{TRACING}spans"
#: How long traces can still be read after tracing was switched off, in seconds.
RETENTION_SECONDS = 900.0
#: The pause between two puts of spans, and the most bytes of JSON in one; spans beyond that stay on this server.
_SHARE_SECONDS = 0.2
_SHARE_BYTES = 1 << 20
_MAX_DROPPED_TRACES = 1000
#: How often the switch is read again while it is on: a relist of the watch cache does not report deletions.
_RECHECK_SECONDS = 30.0
_OFF = Settings.model_construct(enabled=False)


class _Service:
    """Records spans under one ``service.name``."""

    closed = False

    def __init__(self, tracer: Tracer, name: str) -> None:
        self._tracer = tracer
        self._name = name

    def record(self, document: Document) -> None:
        self._tracer.accept([document], self._name)


class Tracer:
    """One API server's tracing. ``on_switch`` is called after ``is_on`` has changed."""

    def __init__(self, context: Context, on_switch: Callable[[], None]) -> None:
        self.buffer = TraceBuffer()
        self.sampler = Sampler()
        self.recorder = _Service(self, "apiserver")
        self._context = context
        self._on_switch = on_switch
        self._switches: dict[str, bytes] = {}
        self._settings = _OFF
        self._propagation: Propagation | None = None
        self._origin = os.urandom(8)
        self._unshared: list[bytes] = []
        self._unshared_bytes = 0
        self._dropped: dict[str, int] = {}
        self._has_unshared = asyncio.Event()
        self._exporter: otlp.Exporter | None = None
        self._destination: tuple[str, str] | None = None
        self._export_error = ""
        self._timer: asyncio.TimerHandle | None = None
        self._sharing: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def is_on(self) -> bool:
        """Whether tracing is on, by the cluster's setting or for a ``mk8s trace`` session."""
        return self._propagation is not None

    def status(self) -> Object:
        """Return the settings, the number of sessions and the state of this server's OTLP export.

        While tracing is off, ``exporting`` says whether the environment names an endpoint for the time when it is on.
        """
        return {
            **self._settings.model_dump(),
            "sessions": len(self._switches.keys() - {SETTINGS_KEY}),
            "exporting": self._exporter is not None if self.is_on else otlp.is_configured(),
            "exportError": self._export_error,
        }

    # --- the store's keys

    def observe(self, change: KeyValue) -> None:
        """Handle a put or, with an empty value, a deletion of one of tracing's keys in the store."""
        if change.key.startswith(TRACING_SWITCHES):
            switches = {**self._switches, change.key: change.value}
            self._switch({key: value for key, value in switches.items() if value})
        elif self._propagation is None or not change.value:
            return
        elif change.key == CONTEXT_KEY:
            self._propagation.remember(change.revision, change.value)
        elif change.key == SPANS_KEY and not change.value.startswith(self._origin):
            try:
                shared = orjson.loads(zlib.decompress(change.value[len(self._origin) :]))
                for span in shared["spans"]:
                    self.buffer.add(span)
                self.buffer.count_dropped(shared["dropped"])
            except (zlib.error, ValueError, LookupError, TypeError) as error:
                log.warning("cannot read another API server's spans: %r", error)

    def _switch(self, switches: dict[str, bytes]) -> None:
        self._switches = switches
        try:
            self._settings = Settings.model_validate_json(switches[SETTINGS_KEY]) if SETTINGS_KEY in switches else _OFF
        except ValueError as error:
            log.warning("ignoring invalid tracing settings in the store: %s", error)
            self._settings = _OFF
        self.sampler.writes = self._settings.enabled
        self.sampler.per_million = self._settings.samplingRatePerMillion
        if bool(switches) != self.is_on:
            self._install(Propagation(self._context.store, _Service(self, "etcd")) if switches else None)
        self._connect_exporter()

    def _install(self, propagation: Propagation | None) -> None:
        """Set all hooks of the API server, or remove them if ``propagation`` is None."""
        context = self._context
        self._propagation = propagation
        context.store.transactions = propagation or context.store.client
        context.cacher.outbox.stamp = propagation.stamp if propagation else None
        context.admission.observe_phase = traced_steps if propagation else unobserved
        self._on_switch()
        log.info("tracing is %s", "on" if propagation else "off")
        for pending in (self._timer, self._sharing):
            if pending is not None:
                pending.cancel()
        if propagation:
            self._sharing = self._start(self._share())
        else:
            self._unshared = []
            self._unshared_bytes = 0
            self._dropped = {}
            self._timer = asyncio.get_running_loop().call_later(RETENTION_SECONDS, self._clear_buffer)
            self._start(self._delete_keys())

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work, name="tracing")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _clear_buffer(self) -> None:
        self.buffer = TraceBuffer()

    async def _delete_keys(self) -> None:
        store = self._context.store
        with contextlib.suppress(EtcdError):  # they are small, and the next switch-off tries again
            for key in (CONTEXT_KEY, SPANS_KEY):
                await store.client.delete(store.full(key))

    # --- spans

    def accept(self, spans: list[Document], service: str, node: str = "") -> None:
        """Store, share and export the finished spans of a component."""
        for span in spans:
            span["service"] = service
            span["node"] = node
            self.buffer.add(span)
            if self._unshared_bytes < _SHARE_BYTES:
                encoded = orjson.dumps(span)
                self._unshared.append(encoded)
                self._unshared_bytes += len(encoded)
            else:
                self._note_dropped({span["traceId"]: 1})
        self._has_unshared.set()
        if self._exporter is not None:
            self._exporter.submit(spans)

    def count_dropped(self, dropped: dict[str, int]) -> None:
        """Note, by trace ID, how many spans a component had no room for."""
        self.buffer.count_dropped(dropped)
        self._note_dropped(dropped)

    def _note_dropped(self, dropped: dict[str, int]) -> None:
        for trace_id, count in dropped.items():
            if trace_id in self._dropped or len(self._dropped) < _MAX_DROPPED_TRACES:
                self._dropped[trace_id] = self._dropped.get(trace_id, 0) + count

    async def _share(self) -> None:
        """Write new spans to the store, for the other API servers. When idle, reload the tracing setting."""
        tracehooks.current.set(None)
        while True:
            await wait.for_event(self._has_unshared, _RECHECK_SECONDS)
            await asyncio.sleep(_SHARE_SECONDS)
            try:
                await (self._put_spans() if self._has_unshared.is_set() else self._recheck())
            except (EtcdError, StatusError) as error:
                log.info("tracing: the store does not answer: %s", error)

    async def _put_spans(self) -> None:
        shared = b'{"dropped":%b,"spans":[%b]}' % (orjson.dumps(self._dropped), b",".join(self._unshared))
        self._unshared = []
        self._unshared_bytes = 0
        self._dropped = {}
        self._has_unshared.clear()
        store = self._context.store
        await store.client.put(store.full(SPANS_KEY), self._origin + zlib.compress(shared, 1))

    async def _recheck(self) -> None:
        before = self._switches
        page = await self._context.store.range(TRACING_SWITCHES)
        if before is self._switches:  # otherwise the watch has delivered a newer state meanwhile
            self._switch({item.key: item.value for item in page.items if item.key in before})

    # --- export

    async def shutdown(self) -> None:
        """Send the spans that the exporter has queued, and close it."""
        exporter = self._exporter
        self._exporter = None
        if exporter is not None:
            await asyncio.to_thread(exporter.close)

    def _connect_exporter(self) -> None:
        settings = self._settings
        should_export = self.is_on and (settings.endpoint or otlp.is_configured())
        destination = (settings.endpoint, settings.protocol) if should_export else None
        if destination == self._destination:
            return
        if self._exporter is not None:
            self._start(asyncio.to_thread(self._exporter.close))
        self._destination = destination
        self._exporter = None
        self._export_error = ""
        if destination is not None:
            try:
                self._exporter = otlp.exporter(*destination)
            except (ValueError, OSError) as error:
                self._export_error = str(error)
                log.error("spans are not exported: %s", error)
