"""The layout of ``describe``: indented, aligned ``Key:  value`` lines. Upstream: ``PrefixWriter`` in
``kubectl/pkg/describe``.

Tabs separate the cells, and a final pass aligns them across adjacent lines, like Go's ``text/tabwriter``.
"""

from datetime import UTC, datetime
from typing import Any

from minik8s.apimachinery.duration import human
from minik8s.apimachinery.meta import Object
from minik8s.cli.resource.last_applied import LAST_APPLIED
from minik8s.cli.util.terminal import escaped


def parse_time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None


def long_time(text: str | None) -> str:
    """Format a timestamp in RFC 1123 with a numeric zone: ``Mon, 02 Jan 2006 15:04:05 +0000``."""
    when = parse_time(text)
    return when.astimezone().strftime("%a, %d %b %Y %H:%M:%S %z") if when else ""


def age(text: str | None, now: datetime | None = None) -> str:
    when = parse_time(text)
    if when is None:
        return "<unknown>"
    return human(((now or datetime.now(UTC)) - when).total_seconds())


class PrefixWriter:
    """Collects the lines of a description. ``line(level, "Name:", value)`` indents by two spaces per level."""

    def __init__(self) -> None:
        self._lines: list[str] = []

    def line(self, level: int, *cells: Any) -> None:
        self._lines.append("  " * level + "\t".join("" if cell is None else escaped(str(cell)) for cell in cells))

    def section(self, level: int, title: str, items: object) -> None:
        """Write the title of a list whose items follow, with ``<none>`` beside it if there are no items."""
        if items:
            self.line(level, title)
        else:
            self.line(level, title, "<none>")

    def multiline(self, level: int, title: str, texts: list[str]) -> None:
        """Write the texts below each other, the first beside the title; or ``<none>`` if there are none."""
        self.line(level, title, texts[0] if texts else "<none>")
        for text in texts[1:]:
            self.line(level, "", text)

    def mapping(self, level: int, name: str, values: dict[str, str] | None) -> None:
        """Write a map such as labels with one ``k=v`` per line, or ``<none>`` if it is empty."""
        self.multiline(level, name, [f"{key}={value}" for key, value in sorted((values or {}).items())])

    def annotations(self, values: dict[str, str] | None) -> None:
        texts = [_annotation(key, value) for key, value in sorted((values or {}).items()) if key != LAST_APPLIED]
        self.multiline(0, "Annotations:", texts)

    def labels_and_annotations(self, metadata: Object) -> None:
        self.mapping(0, "Labels:", metadata.get("labels"))
        self.annotations(metadata.get("annotations"))

    def heading(self, obj: Object) -> None:
        meta = obj["metadata"]
        self.line(0, "Name:", meta["name"])
        if meta.get("namespace"):
            self.line(0, "Namespace:", meta["namespace"])

    def conditions(self, conditions: list[Object] | None, *, reasons: bool) -> None:
        """Write a table of conditions with their type and status, and their reason if ``reasons`` is set.

        To match kubectl's output, the type has a trailing space, and so has the status when it is the last column.
        """
        if not conditions:
            return
        self.line(0, "Conditions:")
        if reasons:
            self.line(1, "Type", "Status", "Reason")
            self.line(1, "----", "------", "------")
            for condition in conditions:
                self.line(1, f"{condition['type']} ", condition["status"], condition.get("reason") or "")
        else:
            self.line(1, "Type", "Status")
            for condition in conditions:
                self.line(1, f"{condition['type']} ", f"{condition['status']} ")

    def events(self, events: list[Object]) -> None:
        if not events:
            self.line(0, "Events:", "<none>")
            return
        self.line(0, "Events:")
        self.line(1, "Type", "Reason", "Age", "From", "Message")
        self.line(1, "----", "------", "----", "----", "-------")
        for event in events:
            self.line(
                1,
                event.get("type"),
                event.get("reason"),
                event_age(event),
                event_source(event),
                event.get("message", "").strip(),
            )

    def unaligned(self) -> str:
        """Return the text with its tabs unexpanded, which is how kubectl prints a pod template on its own."""
        return "\n".join(self._lines) + "\n"

    def text(self) -> str:
        return "\n".join(align(self._lines)) + "\n"


#: The longest annotation that kubectl prints on one line, in characters.
_LONGEST = 140


def _annotation(key: str, value: str) -> str:
    value = value.removesuffix("\n")
    if len(key) + len(value) + 2 <= _LONGEST and "\n" not in value:
        return f"{key}: {value}"
    lines = [line if len(line) <= _LONGEST - 2 else f"{line[: _LONGEST - 2]}..." for line in value.split("\n")]
    return f"{key}:\n\t  " + "\n\t  ".join(lines)


def event_age(event: Object) -> str:
    """Format an event's age: ``5s``, or ``10s (x3 over 2m)`` for a repeated event."""
    last = event.get("lastTimestamp") or event.get("eventTime") or event["metadata"].get("creationTimestamp")
    series = event.get("series") or {}
    count = series.get("count") or event.get("count") or 1
    last = series.get("lastObservedTime") or last
    if count > 1:
        return f"{age(last)} (x{count} over {age(event.get('firstTimestamp') or event.get('eventTime'))})"
    return age(last)


def event_source(event: Object) -> str:
    source = event.get("source") or {}
    return source.get("component") or event.get("reportingComponent") or ""


def align(lines: list[str], *, padding: int = 2) -> list[str]:
    """Replace tabs with padding. Adjacent lines that share a tab-terminated cell form a column as wide as its widest
    cell.
    """
    rows = [line.split("\t") for line in "\n".join(lines).split("\n")]
    widths = [[0] * len(row) for row in rows]
    for column in range(max((len(row) for row in rows), default=0)):
        block: list[int] = []
        for index in range(len(rows) + 1):
            if index < len(rows) and len(rows[index]) > column + 1:
                block.append(index)
                continue
            width = max((len(rows[i][column]) for i in block), default=0)
            for i in block:
                widths[i][column] = width + padding
            block = []
    return [
        "".join(map(str.ljust, row, row_widths, strict=False)) for row, row_widths in zip(rows, widths, strict=True)
    ]
