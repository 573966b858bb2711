"""The metrics behind ``/metrics``, under upstream's names. Upstream: ``k8s.io/apiserver/pkg/endpoints/metrics``.

Every request is counted, so counting is an addition in a dict, several times cheaper than prometheus-client's locked
metric objects. Custom collectors hand the counts to prometheus-client, which is imported on the first scrape.
"""

import copy
import os
import resource as rlimits
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from types import SimpleNamespace
from typing import Any, Protocol, cast

from prometheus_client import Metric, generate_latest
from prometheus_client.utils import floatToGoString

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.release import BUILD_INFO
from minik8s.componentbase import handlererrors
from minik8s.util.histogram import Histogram
from minik8s.util.host import system
from minik8s.util.preemption import checkpointed

_DURATION_LABELS = ("group", "resource", "scope", "subresource", "verb", "version")
_REQUEST_LABELS = ("code", *_DURATION_LABELS)
_LABEL_ESCAPES = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})

type Labels = tuple[str, ...]
type Family = Metric


class Collector(Protocol):
    """A prometheus-client custom collector."""

    def collect(self) -> Iterable[Family]:
        """Yield the current metric families."""


class Rendered(Protocol):
    """A source of metrics that formats them itself."""

    def render(self, out: list[str]) -> None:
        """Append lines in Prometheus' text format."""


class RequestTerminated(StatusError):
    """The server has ended a request to protect itself: flow control has rejected it, or it has timed out."""


class Metrics:
    """The request, storage and process metrics of one API server, and the collectors of its other parts."""

    def __init__(self) -> None:
        self.requests: dict[Labels, int] = {}
        self.durations: dict[Labels, Histogram] = {}
        self.terminations: Counter[Labels] = Counter()
        #: What to add to ``durations`` to get the SLI latencies. Most requests have no waits, and so cost nothing here.
        self._sli_corrections: dict[Labels, Histogram] = {}
        self.inflight = {"mutating": 0, "readOnly": 0}
        self.objects: Callable[[], Iterable[tuple[str, int]]] = lambda: ()
        self.watchers: Callable[[], Iterable[tuple[str, int]]] = lambda: ()
        self.collectors: dict[str, Collector] = {}
        self.more: dict[str, Rendered] = {}
        self._started = time.time()

    def observe(self, labels: Labels, code: int, seconds: float | None) -> None:
        """Count one request with its HTTP status and duration.

        ``labels`` are the group, resource, scope, subresource, verb and version. ``seconds`` is None for watches and
        streams, whose duration is not recorded.
        """
        key = (str(code), *labels)
        self.requests[key] = self.requests.get(key, 0) + 1
        if seconds is not None:
            durations = self.durations.get(labels)
            if durations is None:
                durations = Histogram()
                self.durations[labels] = durations
            durations.observe(seconds)

    def exclude_wait(self, labels: Labels, seconds: float, waited: float) -> None:
        """Take ``waited`` out of the SLI latency of a request that was observed with ``seconds``."""
        if labels not in self._sli_corrections:
            self._sli_corrections[labels] = Histogram()
        self._sli_corrections[labels].move(seconds, max(seconds - waited, 0.0))

    def _sli_durations(self) -> dict[Labels, Histogram]:
        """Return the request latencies without the time in admission webhooks and in flow control's queues."""
        corrected = {}
        for labels, correction in self._sli_corrections.items():
            durations = self.durations[labels]
            corrected[labels] = Histogram()
            corrected[labels].counts = [a + b for a, b in zip(durations.counts, correction.counts, strict=True)]
            corrected[labels].total = durations.total + correction.total
        return self.durations | corrected

    def forget(self, group: str, plural: str) -> None:
        """Drop the series of a resource that is no longer served, so that deleted CRDs do not leak memory."""
        series = ((self.requests, 1), (self.terminations, 1), (self.durations, 0), (self._sli_corrections, 0))
        for counts, group_index in series:
            for key in [key for key in counts if key[group_index : group_index + 2] == (group, plural)]:
                del counts[key]

    def render(self) -> str:
        """Return all metrics in Prometheus' text format."""
        lines = _lines(self._counters_and_gauges())
        for latencies in self._latencies():
            lines += _latency_lines(*latencies)
        for collector in list(self.collectors.values()):
            lines += exposition(collector)
        for source in list(self.more.values()):
            source.render(lines)
        return "\n".join(lines) + "\n" + BUILD_INFO

    def collect(self) -> Iterator[Family]:
        """Yield the request, storage and process metrics."""
        yield from self._counters_and_gauges()
        for name, help, values in self._latencies():
            yield histogram(name, help, _DURATION_LABELS, values)

    def _latencies(self) -> Iterator[tuple[str, str, Mapping[Labels, Histogram]]]:
        yield "apiserver_request_duration_seconds", "Request latency.", self.durations
        yield (
            "apiserver_request_sli_duration_seconds",
            "Request latency, without admission webhooks and flow control's queues.",
            self._sli_durations(),
        )

    def _counters_and_gauges(self) -> Iterator[Family]:
        yield counter("apiserver_request_total", "Requests served.", _REQUEST_LABELS, self.requests)
        yield counter(
            "apiserver_request_terminations_total",
            "Requests that flow control rejected, or that timed out.",
            _REQUEST_LABELS,
            self.terminations,
        )
        if errors := handlererrors.samples():
            yield counter(handlererrors.METRIC, handlererrors.HELP, handlererrors.LABELS, errors)
        watched = [(resource, count) for resource, count in self.watchers() if count]
        for name, help, label, values in (
            ("current_inflight_requests", "Requests being served.", "request_kind", self.inflight.items()),
            ("storage_objects", "Stored objects by resource.", "resource", self.objects()),
            ("registered_watchers", "Watches by resource.", "resource", watched),
        ):
            yield gauge(f"apiserver_{name}", help, (label,), {(key,): value for key, value in values})
        usage = rlimits.getrusage(rlimits.RUSAGE_SELF)
        _, resident = system.memory(os.getpid())
        cpu = round(usage.ru_utime + usage.ru_stime, 2)
        yield counter("process_cpu_seconds_total", "User and system CPU time.", (), {(): cpu})
        yield gauge("process_resident_memory_bytes", "Resident memory size.", (), {(): resident})
        yield gauge("process_start_time_seconds", "Start time since the epoch.", (), {(): round(self._started, 3)})


def exposition(collector: Collector) -> list[str]:
    """Return a collector's metrics as lines of Prometheus' text format."""
    return _lines(collector.collect())


def _lines(families: Iterable[Family]) -> list[str]:
    snapshot: list[Any] = [copy.copy(family) for family in families]
    for family in snapshot:
        family.samples = checkpointed(family.samples)
    lines = generate_latest(cast(Any, SimpleNamespace(collect=lambda: snapshot))).decode().split("\n")[:-1]
    # prometheus-client ends the name of every counter in _total, but some of upstream's end in _count.
    return [line.replace("_count_total ", "_count ", 1) if line.startswith("#") else line for line in lines]


def _latency_lines(name: str, help: str, values: Mapping[Labels, Histogram]) -> list[str]:
    """Format request latencies as prometheus-client does, but the labels once for a histogram, not for each bucket.

    With many CRDs these are nearly the whole page. Each string holds the lines of one histogram.
    """
    number = cache(floatToGoString)
    lines = [f"# HELP {name} {help}", f"# TYPE {name} histogram"]
    for key, value in checkpointed(sorted(values.items())):
        labels = zip(_DURATION_LABELS, key, strict=True)
        group, *after_le = [f'{label}="{text.translate(_LABEL_ESCAPES)}"' for label, text in labels]
        rest = ",".join(after_le)
        samples = [f'{name}_bucket{{{group},le="{bound}",{rest}}} {number(count)}' for bound, count in value.buckets()]
        samples.append(f"{name}_count{{{group},{rest}}} {number(sum(value.counts))}")
        samples.append(f"{name}_sum{{{group},{rest}}} {number(value.total)}")
        lines.append("\n".join(samples))
    return lines


def counter(name: str, help: str, names: Labels, values: Mapping[Labels, float]) -> Family:
    """Build a counter family with one sample per label set."""
    return _family(name.removesuffix("_total"), "counter", name, help, names, values)


def gauge(name: str, help: str, names: Labels, values: Mapping[Labels, float]) -> Family:
    """Build a gauge family with one sample per label set."""
    return _family(name, "gauge", name, help, names, values)


def histogram(name: str, help: str, names: Labels, values: Mapping[Labels, Histogram]) -> Family:
    """Build a histogram family with one histogram per label set."""
    from prometheus_client.core import HistogramMetricFamily  # noqa: PLC0415

    family = HistogramMetricFamily(name, help, labels=names)
    for key, value in sorted(values.items()):
        family.add_metric(key, value.buckets(), value.total)
    return family


def _family(name: str, kind: str, sample: str, help: str, names: Labels, values: Mapping[Labels, float]) -> Family:
    family = Metric(name, help, kind)
    for key, value in sorted(values.items()):
        family.add_sample(sample, dict(zip(names, key, strict=True)), value)
    return family
