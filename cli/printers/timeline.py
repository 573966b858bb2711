"""Lays out a trace as a timeline for a terminal: start, duration, process, step and source file; then each pod's
milestones.
"""

import textwrap
from collections.abc import Iterator
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.printers.milestones import PodHistory, pod_histories
from minik8s.cli.printers.tracerows import Row, rows
from minik8s.util.formats.printable import printable

#: The width of the start and duration columns, and of the process column.
_TIMES_WIDTH = 15
_PROCESS_WIDTH = 16
#: From this width on, each row names its process. In a narrower terminal, headings do.
_WIDE = 100
#: How many pods have their milestones in the short form.
_PODS_SHOWN = 3
_BOLD = "1"
_DIM = "2"
_RED = "31"
_SHORT_NAMES = {"kube-controller-manager": "controllers", "kube-scheduler": "scheduler", "kube-proxy": "proxy"}
_COLOURS = {"apiserver": "34", "etcd": "35", "controllers": "32", "scheduler": "33", "kubelet": "36", "proxy": "95"}


def format_duration(micros: int) -> str:
    """Format a duration in at most six characters, such as ``0.42ms``, ``131ms`` or ``2.05s``."""
    for limit, divisor, digits, unit in (
        (9_995, 1e3, 2, "ms"),
        (99_950, 1e3, 1, "ms"),
        (999_500, 1e3, 0, "ms"),
        (99_995_000, 1e6, 2, "s"),
    ):
        if micros < limit:
            return f"{micros / divisor:.{digits}f}{unit}"
    return f"{micros / 1e6:.0f}s"


def render(trace: Object, *, width: int, everything: bool = False, colour: bool = False) -> list[str]:
    """Return the lines of a trace as the API server serves it, none wider than ``width``, which is at least 60.

    ``everything`` shows each span with its attributes instead of the short form.
    """
    spans = trace["spans"]
    layout = _Layout(min(span["startMicros"] for span in spans), max(width, 60), colour)
    shown_rows = rows(spans, everything=everything)
    lines = [layout.header(), *(line for row in shown_rows for line in layout.row(row, everything))]
    histories = pod_histories(spans)
    shown = histories if everything else histories[:_PODS_SHOWN]
    lines += [line for history in shown for line in layout.history(history)]
    if hidden := histories[len(shown) :]:
        failed = sum(history.failed for history in hidden)
        lines += ["", f"{len(hidden)} more pods, {failed} of them with failures"]
    total = format_duration(max(span["startMicros"] + span["durationMicros"] for span in spans) - layout.origin)
    footer = [f"trace {trace['traceId']}: {len(spans)} spans in {total}"]
    if len(shown_rows) < len(spans):
        row_count = "1 is" if len(shown_rows) == 1 else f"{len(shown_rows)} are"
        footer.append(f"{row_count} shown; for all, with details: mk8s trace show {trace['traceId'][:8]} --all")
    if trace["droppedSpans"]:
        footer.append(f"{trace['droppedSpans']} more spans were dropped, because a buffer was full")
    return [*lines, "", *(line for text in footer for line in textwrap.wrap(text, layout.width))]


class _Layout:
    """Formats rows in order. The source file is at the right edge, on a line of its own if the text leaves no room."""

    def __init__(self, origin: int, width: int, colour: bool) -> None:
        self.origin = origin
        self.width = width
        self._colour = colour
        self._wide = width >= _WIDE
        self._margin = _TIMES_WIDTH + (_PROCESS_WIDTH if self._wide else 1)
        self._heading = ""

    def _paint(self, code: str, text: str) -> str:
        return f"\x1b[{code}m{text}\x1b[0m" if self._colour and code else text

    def _process(self, span: Object, width: int) -> str:
        service: str = _SHORT_NAMES.get(span["service"]) or span["service"]
        text = printable(f"{service} {span['node']}".strip())
        if len(text) > width:  # the end of a node's name is what tells it from the others
            text = f"{text[: width // 2]}…{text[width // 2 + 1 - width :]}"
        return self._paint(_COLOURS.get(service, _BOLD), text) + " " * (width - len(text))

    def header(self) -> str:
        """Return the column headings."""
        left = f"{'START':>6} {'TOOK':>6}  {'PROCESS'.ljust(_PROCESS_WIDTH) if self._wide else ''}STEP"
        return left.ljust(self.width - len("SOURCE")) + "SOURCE"

    def row(self, row: Row, with_attributes: bool) -> Iterator[str]:
        """Yield the lines of a row, after a heading if the terminal is narrow and its step is in another process."""
        span = row.span
        indent = " " * (self._margin + min(row.depth, 8) * (2 if self._wide else 1))
        if not self._wide and (heading := self._process(row.step, self.width - _TIMES_WIDTH).rstrip()) != self._heading:
            self._heading = heading
            yield " " * _TIMES_WIDTH + heading
        lines = self._wrapped(row.text, indent)
        source = printable(span["source"])[_TIMES_WIDTH - self.width :]
        if source and len(lines[-1]) + 1 + len(source) > self.width:
            lines.append("")
        if source:
            lines[-1] = lines[-1].ljust(self.width - len(source)) + self._paint(_DIM, source)
        left = f"{format_duration(span['startMicros'] - self.origin):>6} {format_duration(span['durationMicros']):>6}  "
        left += self._process(span, _PROCESS_WIDTH - 1) + " " if self._wide else " "
        yield left + lines[0][self._margin :]
        yield from lines[1:]
        if row.problem:
            yield from (self._paint(_RED, line) for line in self._wrapped(f"! {row.problem}", indent + "  "))
        for text in _details(span["attributes"]) if with_attributes else ():
            yield from (self._paint(_DIM, line) for line in self._wrapped(text, indent + "  "))

    def history(self, history: PodHistory) -> Iterator[str]:
        """Yield a pod's milestones under a heading, each with the wait since the one before."""
        namespace = "" if history.namespace in ("", "default") else f" in {history.namespace}"
        node = f" on {history.node}" if history.node else ""
        first, *others = self._wrapped(f"pod/{history.name}{namespace}{node}", " " * _TIMES_WIDTH)
        yield from ("", f"{'AT':>6} {'WAITED':>6}  {first[_TIMES_WIDTH:]}", *others)
        for number, milestone in enumerate(history.milestones):
            text = f"! {milestone.text}" if milestone.failed else milestone.text
            first, *others = self._wrapped(text, " " * _TIMES_WIDTH)
            waited = format_duration(milestone.waited) if number else ""
            for line in (f"{format_duration(milestone.at):>6} {waited:>6}  {first[_TIMES_WIDTH:]}", *others):
                yield self._paint(_RED if milestone.failed else "", line)

    def _wrapped(self, text: str, indent: str) -> list[str]:
        return textwrap.wrap(
            printable(text), self.width, initial_indent=indent, subsequent_indent=indent + "  ", break_on_hyphens=False
        ) or [indent]


def _details(attributes: dict[str, Any]) -> Iterator[str]:
    """Yield the attributes as texts: the plain ones together, and a list's items one by one if they are sentences."""
    plain = [f"{key}={value}" for key, value in attributes.items() if not isinstance(value, list) and value != ""]
    if plain:
        yield ", ".join(plain)
    for key, value in attributes.items():
        if isinstance(value, list) and value:
            yield from value if any(" " in item for item in value) else [f"{key}: {', '.join(value)}"]
