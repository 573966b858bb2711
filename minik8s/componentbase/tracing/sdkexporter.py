"""Hands span documents to the OpenTelemetry SDK, which is optional. Get an exporter from ``otlp.exporter``."""

import itertools
import os
from collections.abc import Iterable
from importlib import import_module
from typing import Any

from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult
from opentelemetry.sdk.util.instrumentation import InstrumentationScope
from opentelemetry.trace import Link, SpanContext, SpanKind, Status, StatusCode, TraceFlags

from minik8s.componentbase.tracing.spans import Document

_TRACES_PATH = "/v1/traces"
#: Spans per request, which keeps it below gRPC's default limit of 4 MiB.
_BATCH = 512
_SCHEDULE_DELAY_MILLIS = 1000
_MAX_CACHED_RESOURCES = 4096


class SdkExporter:
    """Implements ``otlp.Exporter``."""

    def __init__(self, endpoint: str, protocol: str) -> None:
        self._exporter = _sdk_exporter(endpoint, protocol)
        self._resources: dict[tuple[str, str], Any] = {}
        self._processor: Any = None

    def export(self, documents: list[Document]) -> bool:
        spans = [self._readable_span(document) for document in documents]
        batches = itertools.batched(spans, _BATCH, strict=False)
        return all(self._exporter.export(batch) is SpanExportResult.SUCCESS for batch in batches)

    def submit(self, documents: Iterable[Document]) -> None:
        if self._processor is None:
            delay = None if "OTEL_BSP_SCHEDULE_DELAY" in os.environ else _SCHEDULE_DELAY_MILLIS
            self._processor = BatchSpanProcessor(self._exporter, schedule_delay_millis=delay)
        for document in documents:
            self._processor.on_end(self._readable_span(document))

    def close(self) -> None:
        (self._processor or self._exporter).shutdown()

    def _readable_span(self, document: Document) -> Any:
        def context(trace_id: str, span_id: str) -> SpanContext:
            return SpanContext(int(trace_id, 16), int(span_id, 16), False, TraceFlags(TraceFlags.SAMPLED))

        trace_id = document["traceId"]
        parent = document["parentSpanId"]
        start = document["startMicros"]
        own_attributes = {"code.file.path": document["source"], "minik8s.summary": document["summary"]}
        return ReadableSpan(
            document["name"],
            context(trace_id, document["spanId"]),
            parent=context(trace_id, parent) if parent else None,
            resource=self._resource(document["service"], document["node"]),
            attributes={**document["attributes"], **own_attributes},
            links=[Link(context(link["traceId"], link["spanId"])) for link in document["links"]],
            kind=SpanKind[document["kind"].upper()],
            status=Status(StatusCode.ERROR, document["error"]) if document["error"] else Status(),
            start_time=start * 1000,
            end_time=(start + document["durationMicros"]) * 1000,
            instrumentation_scope=InstrumentationScope("minik8s"),
        )

    def _resource(self, service: str, node: str) -> Any:
        if (service, node) not in self._resources:
            if len(self._resources) >= _MAX_CACHED_RESOURCES:
                self._resources.clear()
            attributes = {"service.name": service, "service.instance.id": node or service}
            if node:
                attributes["k8s.node.name"] = node
            self._resources[service, node] = Resource.create(attributes)
        return self._resources[service, node]


def _sdk_exporter(endpoint: str, protocol: str) -> Any:
    """Return the SDK's exporter. Each protocol is a package of its own, and only the one in use need be installed."""
    package = "grpc" if protocol == "grpc" else "http"
    if package == "http" and endpoint:
        endpoint = endpoint.rstrip("/").removesuffix(_TRACES_PATH) + _TRACES_PATH
    module = import_module(f"opentelemetry.exporter.otlp.proto.{package}.trace_exporter")
    return module.OTLPSpanExporter(endpoint or None)
