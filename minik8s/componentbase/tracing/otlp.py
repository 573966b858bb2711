"""Exports span documents by OTLP, through the OpenTelemetry SDK. Upstream: ``tracing.NewProvider``.

The SDK is the ``otlp`` extra, and is imported when an exporter is built. It reads the standard ``OTEL_*`` variables
for headers, certificates, compression, timeouts and resource attributes.
"""

import os
import sys
from collections.abc import Iterable
from typing import Any
from urllib.parse import urlsplit

from minik8s.componentbase.tracing.spans import Document

PROTOCOLS = ("http/protobuf", "grpc")
_TRACES_PATH = "/v1/traces"
_REQUIREMENTS = "opentelemetry-exporter-otlp-proto-http opentelemetry-exporter-otlp-proto-grpc"
#: Spans per request, which keeps it below gRPC's default limit of 4 MiB.
_BATCH = 512
_SCHEDULE_DELAY_MILLIS = 1000
_MAX_CACHED_RESOURCES = 4096


def _variable(suffix: str) -> str:
    return os.environ.get(f"OTEL_EXPORTER_OTLP_TRACES_{suffix}") or os.environ.get(f"OTEL_EXPORTER_OTLP_{suffix}", "")


def is_configured() -> bool:
    """Return whether the environment names an OTLP endpoint and does not disable the export of traces."""
    disabled = os.environ.get("OTEL_SDK_DISABLED", "").lower() == "true"
    return bool(_variable("ENDPOINT")) and not disabled and os.environ.get("OTEL_TRACES_EXPORTER") != "none"


def check(endpoint: str, protocol: str) -> None:
    """Raise ValueError unless the endpoint is an HTTP(S) URL and the protocol is supported. Either may be empty."""
    if protocol not in ("", *PROTOCOLS):
        raise ValueError(f"the OTLP protocol must be {' or '.join(PROTOCOLS)}, not {protocol!r}")
    try:
        url = urlsplit(endpoint)
        valid = url.scheme in ("http", "https") and url.hostname and url.port != 0 and endpoint.isprintable()
    except ValueError:
        valid = False
    if endpoint and not valid:
        raise ValueError(f"the OTLP endpoint must be a URL such as http://localhost:4318, not {endpoint!r}")


class Exporter:
    """Sends spans to one collector. An empty ``endpoint`` or ``protocol`` is taken from the environment.

    Raises ValueError if either is invalid or the SDK is not installed. All methods but ``submit`` block.
    """

    def __init__(self, endpoint: str = "", protocol: str = "") -> None:
        protocol = protocol or _variable("PROTOCOL")
        check(endpoint, protocol)
        try:
            self._exporter = _sdk_exporter(endpoint, protocol)
        except ImportError as error:
            install = f"{sys.executable} -m pip install {_REQUIREMENTS}"
            raise ValueError(f"OTLP export needs the extra minik8s[otlp] ({error}): run `{install}`") from None
        self._resources: dict[tuple[str, str], Any] = {}
        self._processor: Any = None

    def export(self, documents: list[Document]) -> bool:
        """Send the spans now, and return whether the collector accepted them all."""
        from opentelemetry.sdk.trace.export import SpanExportResult

        spans = [self._readable_span(document) for document in documents]
        batches = (spans[first : first + _BATCH] for first in range(0, len(spans), _BATCH))
        return all(self._exporter.export(batch) is SpanExportResult.SUCCESS for batch in batches)

    def submit(self, documents: Iterable[Document]) -> None:
        """Queue the spans for the SDK's background thread, which drops them if the collector cannot keep up."""
        if self._processor is None:
            from opentelemetry.sdk.trace.export import BatchSpanProcessor

            delay = None if "OTEL_BSP_SCHEDULE_DELAY" in os.environ else _SCHEDULE_DELAY_MILLIS
            self._processor = BatchSpanProcessor(self._exporter, schedule_delay_millis=delay)
        for document in documents:
            self._processor.on_end(self._readable_span(document))

    def close(self) -> None:
        """Send what is queued, and close the connection."""
        (self._processor or self._exporter).shutdown()

    def _readable_span(self, document: Document) -> Any:
        from opentelemetry.sdk.trace import ReadableSpan
        from opentelemetry.sdk.util.instrumentation import InstrumentationScope
        from opentelemetry.trace import Link, SpanContext, SpanKind, Status, StatusCode, TraceFlags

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
        from opentelemetry.sdk.resources import Resource

        if (service, node) not in self._resources:
            if len(self._resources) >= _MAX_CACHED_RESOURCES:
                self._resources.clear()
            attributes = {"service.name": service, "service.instance.id": node or service}
            if node:
                attributes["k8s.node.name"] = node
            self._resources[service, node] = Resource.create(attributes)
        return self._resources[service, node]


def _sdk_exporter(endpoint: str, protocol: str) -> Any:
    if protocol == "grpc":
        from opentelemetry.exporter.otlp.proto.grpc import trace_exporter as grpc

        return grpc.OTLPSpanExporter(endpoint or None)
    from opentelemetry.exporter.otlp.proto.http import trace_exporter as http

    base_url = endpoint.rstrip("/").removesuffix(_TRACES_PATH)
    return http.OTLPSpanExporter(base_url + _TRACES_PATH if endpoint else None)
