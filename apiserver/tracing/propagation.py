"""Carries the trace context of a write to the watch events that it causes, without touching the object.

A traced transaction also puts its context under ``CONTEXT_KEY``. Every API server's watch on the store sees that put
just before the object's change, at the same revision, and adds ``traceparent`` and ``tracestate`` to the envelope of
that revision's watch events. The context thus belongs to one change: no object carries it, and no later change
inherits it. KEP-5915 proposes annotations instead, which stay on the object until its next spec change.
"""

from collections.abc import Awaitable, Sequence
from typing import Any

import orjson

from minik8s.api import storekeys
from minik8s.apiserver.storage import Store
from minik8s.componentbase.tracing import tracehooks
from minik8s.componentbase.tracing.spans import Recorder, Span
from minik8s.etcd_raft.client import op_put
from minik8s.etcd_raft.client.timed import TimedTransactions

CONTEXT_KEY = f"{storekeys.TRACING}context"
#: How many revisions' contexts are kept, for watches that resume.
_MAX_REVISIONS = 1024
_RAFT_LOOP = "minik8s.etcd_raft.server.node"


class Propagation:
    """Traces the store's transactions, and marks their watch events. ``store_spans`` records the store's own spans."""

    def __init__(self, store: Store, store_spans: Recorder) -> None:
        self._store = store
        self._store_spans = store_spans
        self._timed = TimedTransactions(store.client)
        self._event_suffixes: dict[int, bytes] = {}

    def txn(self, compare: Sequence[Any], success: Sequence[Any], failure: Sequence[Any]) -> Awaitable[Any]:
        """Run a transaction like ``EtcdClient.txn``, as part of the active span if there is one."""
        parent = tracehooks.current.get()
        if isinstance(parent, Span) and not parent.ended:
            return self._traced_txn(parent, compare, success, failure)
        return self._store.client.txn(compare, success, failure)

    async def _traced_txn(
        self, parent: Span, compare: Sequence[Any], success: Sequence[Any], failure: Sequence[Any]
    ) -> Any:
        context = op_put(self._store.full(CONTEXT_KEY), orjson.dumps(parent.headers()))
        with parent.child("etcdserverpb.KV/Txn", "", Store, "client") as span:
            result, times = await self._timed.txn(compare, [context, *success], failure)
            span.summary = f"revision {result.revision}" if result.succeeded else "conflict"
            span.attributes = {"rpc.system": "grpc", "revision": result.revision, "succeeded": result.succeeded}
            if compare:
                key = compare[0].key.decode(errors="replace")
                span.attributes["key"] = key
                parent.attributes["key"] = key  # the only place with a generated name
        if "apply" in times:
            self._record_commit(span, times)
        return result

    def _record_commit(self, txn: Span, times: dict[str, Any]) -> None:
        """Record the spans of a Raft commit from the times that the store member measured."""
        commit = Span(
            self._store_spans, "Raft commit", f"index {times['index']}", _RAFT_LOOP,
            trace_id=txn.trace_id, parent_id=txn.span_id, kind="server",
        )  # fmt: skip
        commit.attributes = {f"raft.{key}": times[key] for key in ("index", "term", "member", "leader", "voters")}
        steps: list[tuple[Any, ...]] = [("Apply", "", "minik8s.etcd_raft.server.apply", *times["apply"])]
        if "wal" in times:
            batch = f"{times['batch']} entries" if times["batch"] > 1 else ""
            steps.append(("WAL write and fsync", batch, "minik8s.etcd_raft.wal", *times["wal"]))
            if times["voters"] > 1:
                quorum = f"{times['voters'] // 2 + 1} of {times['voters']} members"
                waited = times["wal"][1], times["apply"][0]
                steps.append(("Wait for quorum", quorum, "minik8s.etcd_raft.raft.leader", *waited))
        marks = times.get("marks", ())  # the name, summary and source of further steps
        # A microsecond apart, so that they sort in their order and before the apply.
        for at, mark in enumerate(marks, times["apply"][0] - len(marks)):
            steps.append((*mark, at, at))
        for name, summary, source, start, end in steps:
            step = commit.child(name, summary, source)
            step.start = start
            step.end(end)
        commit.start = times["proposed"]
        commit.end(times["apply"][1])

    def remember(self, revision: int, context: bytes) -> None:
        """Note that the changes at ``revision`` belong to a trace. ``context`` is the value of ``CONTEXT_KEY``."""
        self._event_suffixes[revision] = b",%b\n" % context[1:]
        if len(self._event_suffixes) > _MAX_REVISIONS:
            del self._event_suffixes[next(iter(self._event_suffixes))]

    def stamp(self, event: bytes, revision: int) -> bytes:
        """Return a watch event's line of JSON with the trace context of its revision, if that has one."""
        suffix = self._event_suffixes.get(revision)
        return event if suffix is None else event.rstrip()[:-1] + suffix
