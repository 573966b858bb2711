"""The recent traces of a cluster, held in memory within fixed limits."""

from dataclasses import dataclass, field

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.componentbase.tracing.spans import Document

#: The oldest traces are evicted beyond this many, or this many bytes of JSON.
MAX_TRACES = 200
MAX_BYTES = 16 << 20
#: A trace keeps its first spans up to this many bytes of JSON, which is about 10,000 spans.
MAX_TRACE_BYTES = 5 << 20


@dataclass(slots=True)
class _Trace:
    spans: list[tuple[int, bytes]] = field(default_factory=list)  # start and JSON
    name: str = ""
    summary: str = ""
    start: int = 1 << 63
    end: int = 0
    size: int = 0
    errors: int = 0
    dropped: int = 0


class TraceBuffer:
    """Spans by trace. The trace that has been without a new span for longest is evicted first."""

    def __init__(self) -> None:
        self._traces: dict[str, _Trace] = {}
        self._size = 0

    def add(self, span: Document) -> None:
        """Store a span, or count it as dropped if its trace is full."""
        trace_id: str = span["traceId"]
        trace = self._traces.pop(trace_id) if trace_id in self._traces else _Trace()
        self._traces[trace_id] = trace
        if trace.size >= MAX_TRACE_BYTES and span["parentSpanId"]:  # the root span ends late, and names the trace
            trace.dropped += 1
            return
        start = span["startMicros"]
        # Copy, because orjson's result keeps the larger buffer that it was written into.
        encoded = bytes(memoryview(orjson.dumps(span)))
        if start < trace.start:
            trace.start = start
            trace.name = span["name"]
            trace.summary = span["summary"]
        trace.spans.append((start, encoded))
        trace.end = max(trace.end, start + span["durationMicros"])
        trace.errors += bool(span["error"])
        trace.size += len(encoded)
        self._size += len(encoded)
        while len(self._traces) > MAX_TRACES or self._size > MAX_BYTES:
            oldest = self._traces.pop(next(iter(self._traces)))
            self._size -= oldest.size

    def count_dropped(self, dropped: dict[str, int]) -> None:
        """Add to each trace's count of spans that were dropped before they reached this buffer."""
        for trace_id, count in dropped.items():
            if trace_id in self._traces:
                self._traces[trace_id].dropped += count

    def listed(self) -> list[Object]:
        """Return a summary of each trace, newest first."""
        return [
            {
                "traceId": trace_id,
                "name": trace.name,
                "summary": trace.summary,
                "startMicros": trace.start,
                "durationMicros": trace.end - trace.start,
                "spanCount": len(trace.spans),
                "errorCount": trace.errors,
            }
            for trace_id, trace in sorted(self._traces.items(), key=lambda item: -item[1].start)
        ]

    def encoded(self, trace_id: str) -> bytes | None:
        """Return a trace as JSON with its spans in order of start, or None if it is unknown."""
        trace = self._traces.get(trace_id)
        if trace is None:
            return None
        spans = b",".join(span for _, span in sorted(trace.spans))
        return b'{"traceId":"%b","droppedSpans":%d,"spans":[%b]}\n' % (trace_id.encode(), trace.dropped, spans)
