"""Prints ``doctor``'s probe of a running cluster (:mod:`minik8s.cluster.operations.probe`)."""

import signal
import textwrap

from minik8s.cluster.operations import probe
from minik8s.cluster.providers.interface import Provider

_LABELS = {probe.Outcome.PASSED: "ok", probe.Outcome.FAILED: "error", probe.Outcome.SKIPPED: "skipped"}
_LABEL_WIDTH = 9


def prove(provider: Provider) -> bool:
    """Try a running cluster with short-lived pods, print each step as it ends, and return whether none failed."""
    print(f"\ntrying cluster {provider.home.name} with short-lived pods", flush=True)
    handlers = {number: signal.signal(number, signal.default_int_handler) for number in (signal.SIGTERM, signal.SIGHUP)}
    try:
        report = probe.run(provider, on_result=_print)
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    if report.failure:
        print(f"{'skipped':{_LABEL_WIDTH}}any further steps")
    if report.leftover:
        print(f"{'note':{_LABEL_WIDTH}}{report.leftover}")
    return report.failure is None


def _print(result: probe.Result) -> None:
    text = textwrap.indent(str(result), " " * _LABEL_WIDTH).lstrip()
    print(f"{_LABELS[result.outcome]:{_LABEL_WIDTH}}{text}", flush=True)
