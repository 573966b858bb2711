"""Spans, their way across a work queue, and their export by OTLP."""

import asyncio
import contextlib
import subprocess
import sys

import pytest

from minik8s.componentbase.tracing import otlp, spans, tracehooks
from minik8s.componentbase.tracing.spans import Span
from minik8s.kubeclient import Controller, WorkQueue
from tests import otlp as receiver
from tests.waiting import eventually_async

TRACE, OTHER = "a" * 32, "b" * 32


class Recorded(list):
    closed = False

    def record(self, document):
        self.append(document)

    def span(self, name="cause", trace_id=TRACE, **more):
        return Span(self, name, "", __name__, trace_id=trace_id, **more)

    def named(self, name):
        return [document for document in self if document["name"] == name]


@pytest.fixture
def recorded():
    return Recorded()


def resumed_trace(causes, key="key"):
    with causes.resume(key, "work", __name__) as span:
        return span and span.trace_id


def test_queued_span_becomes_the_parent_of_only_one_reconcile(recorded):
    causes = tracehooks.Causes()
    with recorded.span():
        causes.add("key")
    assert [resumed_trace(causes, "other"), resumed_trace(causes), resumed_trace(causes)] == [None, TRACE, None]


def test_latest_cause_is_the_parent_and_earlier_ones_are_links(recorded):
    causes = tracehooks.Causes()
    with recorded.span() as first:
        causes.add("key")
    with recorded.span(trace_id=OTHER) as second:
        causes.add("key")
    resumed_trace(causes)
    (work,) = recorded.named("work")
    assert (work["traceId"], work["parentSpanId"]) == (OTHER, second.span_id)
    assert work["links"] == [{"traceId": TRACE, "spanId": first.span_id}]


@pytest.mark.parametrize(("traced", "expected"), [("add", TRACE), ("defer", None)])
def test_untraced_change_drops_only_a_deferred_cause(recorded, traced, expected):
    causes = tracehooks.Causes()
    with recorded.span():
        getattr(causes, traced)("key")
    causes.add("key")
    assert resumed_trace(causes) == expected


@pytest.mark.parametrize("end", ["deadline", "recorder"])
def test_expired_trace_is_not_continued(recorded, monkeypatch, end):
    if end == "deadline":
        monkeypatch.setattr(spans, "TRACE_SECONDS", -1)
    causes = tracehooks.Causes()
    with recorded.span():
        causes.add("key")
    recorded.closed = end == "recorder"
    assert resumed_trace(causes) is None


def test_optional_span_is_recorded_only_when_work_follows(recorded):
    causes = tracehooks.Causes()
    with recorded.span("ignored", optional=True):
        pass
    with recorded.span("acted on", optional=True):
        causes.add("key")
    assert recorded == []
    resumed_trace(causes)
    assert [document["name"] for document in recorded] == ["acted on", "work"]


async def test_task_leaves_the_trace_when_its_span_ends_unless_it_is_continued(recorded):
    async def trace_id():
        return (span := tracehooks.active()) and span.trace_id

    with recorded.span():
        inherited = asyncio.create_task(trace_id())
        with tracehooks.continued():
            continued = asyncio.create_task(trace_id())
    assert (await inherited, await continued) == (None, TRACE)


async def test_retry_stays_in_the_trace_and_a_later_change_does_not(recorded):
    traced = []

    async def reconcile(key):
        traced.append(tracehooks.active() is not None)
        if len(traced) == 1:
            raise TimeoutError("first attempt")

    controller = Controller("widget", reconcile, queue=WorkQueue(base_delay=0.001))
    running = asyncio.create_task(controller.run())
    with recorded.span():
        controller.queue.add("default/a")
    await eventually_async(lambda: len(traced) == 2)
    controller.queue.add("default/a")
    await eventually_async(lambda: len(traced) == 3)
    running.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await running
    assert traced == [True, True, False]
    failed, retry = recorded.named("Reconcile")
    assert (failed["error"], failed["summary"]) == ("first attempt", "widget default/a")
    assert retry["parentSpanId"] == failed["spanId"]


@pytest.mark.parametrize(
    ("source", "path"),
    [
        ("minik8s.scheduler.loop", "scheduler/loop.py"),
        (Controller.run, "minik8s/kubeclient/controller.py"),
        ("minik8s.kubeclient", "minik8s/kubeclient/__init__.py"),
    ],
)
def test_source_is_the_repository_path(source, path):
    assert spans.source_path(source) == path


def test_components_import_no_tracing_code():
    modules = "apiserver.app scheduler.component kubelet.component proxy.component etcd_raft.server.endpoints"
    script = "".join(f"import minik8s.{name}\n" for name in modules.split()) + "import sys; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    tracing = ("opentelemetry.sdk", "opentelemetry.exporter", "minik8s.apiserver.tracing")
    always_loaded = ("minik8s.apiserver.routes.tracing", "minik8s.componentbase.tracing")  # the package of the hooks
    ours = [name for name in loaded if name.startswith("minik8s.") and name not in always_loaded]
    assert [name for name in loaded if name.startswith(tracing)] == []
    assert [name for name in ours if name.endswith((".spans", ".otlp", ".tracing", ".timeline", ".timed"))] == []


@pytest.mark.parametrize("protocol", otlp.PROTOCOLS)
def test_export_follows_the_standard_variables(recorded, monkeypatch, protocol):
    with pytest.raises(ValueError), recorded.span() as parent:  # noqa: PT012, SIM117
        with parent.consumer("work", "it", "minik8s.scheduler.loop", [recorded.span(trace_id=OTHER)], list) as span:
            span.attributes = {"count": 3}
            raise ValueError("no room")
    documents = [{**document, "service": "kubelet", "node": "node-1"} for document in recorded]
    with receiver.collector(protocol) as collector:
        for name, value in (("ENDPOINT", collector.url), ("PROTOCOL", protocol), ("HEADERS", "x-key=secret")):
            monkeypatch.setenv(f"OTEL_EXPORTER_OTLP_{name}", value)
        assert otlp.is_configured()
        with contextlib.closing(otlp.exporter()) as exporter:
            assert exporter.export(documents)
    (resource, work), (_, root) = collector.of(TRACE)
    assert collector.headers["x-key"] == "secret"
    assert (resource["service.name"], resource["k8s.node.name"]) == ("kubelet", "node-1")
    assert (work.name, work.kind, work.parent_span_id) == ("work", work.SPAN_KIND_CONSUMER, root.span_id)
    assert (work.status.code, work.status.message) == (work.status.STATUS_CODE_ERROR, "no room")
    assert work.end_time_unix_nano - work.start_time_unix_nano == documents[0]["durationMicros"] * 1000
    assert [link.trace_id.hex() for link in work.links] == [OTHER]
    assert receiver.attributes(work) == {"count": 3, "code.file.path": "scheduler/loop.py", "minik8s.summary": "it"}


@pytest.mark.parametrize("endpoint", ["localhost:4317", "ftp://host", "http://", "http://host:port", "http://a\nb"])
def test_invalid_endpoint_is_rejected(endpoint):
    with pytest.raises(ValueError, match="must be a URL"):
        otlp.exporter(endpoint)


def test_missing_sdk_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "opentelemetry.exporter.otlp.proto.http.trace_exporter", None)
    with pytest.raises(ValueError, match=r"minik8s\[otlp\]"):
        otlp.exporter("http://127.0.0.1:4318")
