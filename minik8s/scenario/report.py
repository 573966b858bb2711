"""Renders a run's result as one HTML file that needs no network and no scripts."""

import itertools
import math
from collections.abc import Sequence
from html import escape

from minik8s.scenario.plot import Points, plot
from minik8s.scenario.results import Latency, Result, Sample, StepResult, percentile

_BUCKETS = 100
_STYLE = """
:root { color-scheme: light dark; font: 15px/1.45 system-ui, sans-serif }
body { max-width: 960px; margin: 2em auto; padding: 0 1em }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums }
th, td { padding: .3em .6em; border-bottom: 1px solid #8884; text-align: right }
td { white-space: nowrap } td:nth-child(2), th:nth-child(2) { text-align: left; white-space: normal }
.error { color: #d55e00 } figure { margin: 1.6em 0 } figcaption span { margin-left: 1em }
svg { width: 100% } text { font-size: 12px; fill: currentColor; opacity: .75 }
.band { fill: #8881 } .grid { stroke: #8884 } footer { opacity: .75; font-size: 13px }
"""
#: How every report begins.
BEGINNING = (
    '<!doctype html>\n<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">'
    "<title>Scenario "
)
_COLUMNS = ("", "Step", "Took", "Pods started", "Pod start p50", "Pod start p99", "API call p99", "List p99")
_METHOD = (
    "Pod start is the time from a pod's creation until a watch first shows it Ready. API calls are reads and writes of "
    "one ConfigMap, and lists are of one namespace's pods; both are timed by the client, retries included. Upstream's "
    "objectives for p99 are 5 s for a pod start at a moderate rate, 1 s for a call and 30 s for a list."
)


def render(result: Result) -> str:
    """Return the report of a run that has begun at least one step."""
    samples = result.samples
    last = result.steps[-1]
    end = max(samples[-1].time, 0.1)
    outcome = f'<span class="error">stopped in step {len(result.steps)}</span>' if last.error else "completed"
    nodes = samples[0].nodes_ready + samples[0].nodes_unready
    most_ready = max(sample.ready for sample in samples)
    summary = (
        f"{outcome} after {seconds(end)}, on {nodes:,} hollow nodes. "
        f"It created {samples[-1].created:,} pods, of which at most {most_ready:,} were Ready at once."
    )
    head = "".join(f"<th>{column}</th>" for column in _COLUMNS)
    rows = "".join(_row(number, step, result) for number, step in enumerate(result.steps, 1))
    return (
        f"{BEGINNING}{escape(result.name)}</title><style>{_STYLE}</style><h1>Scenario {escape(result.name)}</h1>\n"
        f"<p>The run {summary}</p>\n<table><tr>{head}</tr>{rows}</table>\n"
        f"{_plots(result, end)}\n<footer>{_METHOD}</footer></html>\n"
    )


def seconds(value: float) -> str:
    """Format a duration for a table: ``12 ms``, ``3.4 s`` or ``5 min 06 s``. NaN gives a dash."""
    if math.isnan(value):
        return "-"
    if value < 1:
        return f"{value * 1000:.0f} ms"
    return f"{value:.1f} s" if value < 120 else f"{value // 60:.0f} min {int(value % 60):02} s"


def _row(number: int, step: StepResult, result: Result) -> str:
    starts = step.during(result.pod_starts)
    error = f'<div class="error">{escape(step.error)}</div>' if step.error else ""
    latencies = ((starts, 50), (starts, 99), (step.during(result.calls), 99), (step.during(result.lists), 99))
    cells = [str(number), escape(step.title) + error, seconds(step.ended - step.began), f"{len(starts):,}"]
    cells += [seconds(percentile(values, percent)) for values, percent in latencies]
    return f"<tr>{''.join(f'<td>{cell}</td>' for cell in cells)}</tr>"


def _plots(result: Result, end: float) -> str:
    samples = result.samples
    bands = [(step.began, step.ended) for step in result.steps]

    def counted(title: str, fields: dict[str, str]) -> str:
        series = {name: [(s.time, getattr(s, field)) for s in samples] for name, field in fields.items()}
        return plot(title, series, bands, end, counts=True)

    def timed(title: str, latencies: Sequence[Latency], scale: int) -> str:
        return plot(title, {f"p{p}": _percentiles(latencies, p, end, scale) for p in (50, 99)}, bands, end)

    rates = {name: _rates(samples, name, end) for name in ("created", "deleted")}
    nodes = {"Ready": "nodes_ready", "not Ready": "nodes_unready", "cordoned": "nodes_cordoned"}
    figures = (
        counted("Pods", {"Ready": "ready", "not Ready": "unready", "terminating": "terminating"}),
        counted("Hollow nodes", nodes),
        plot("Pods per second", rates, bands, end, counts=True),
        timed("Pod start, in seconds", result.pod_starts, 1),
        timed("API calls, in milliseconds", result.calls, 1000),
    )
    return "\n".join(figures)


def _percentiles(latencies: Sequence[Latency], percent: float, end: float, scale: int) -> Points:
    """Return a percentile of the latencies, times ``scale``, for each slice of the run that has any."""
    width = end / _BUCKETS
    in_run = (latency for latency in latencies if latency.time <= end)
    points = []
    for index, bucket in itertools.groupby(in_run, lambda latency: int(latency.time / width)):
        value = percentile([latency.seconds for latency in bucket], percent)
        points.append(((index + 0.5) * width, scale * value))
    return points


def _rates(samples: Sequence[Sample], field: str, end: float) -> Points:
    """Return how fast a count grew, between samples that are at least a second apart."""
    points = []
    before = samples[0]
    for sample in samples:
        if (elapsed := sample.time - before.time) >= max(0.99, end / _BUCKETS):
            rate = (getattr(sample, field) - getattr(before, field)) / elapsed
            points += [(before.time, rate), (sample.time, rate)]
            before = sample
    return points
