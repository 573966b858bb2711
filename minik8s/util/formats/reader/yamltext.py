"""Runs PyYAML's parser over the parts of a stream. Only input that is not JSON imports this module."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

import yaml

from minik8s.util.formats.reader.builder import Builder, unshared
from minik8s.util.formats.reader.events import Events
from minik8s.util.formats.reader.scalars import Dialect
from minik8s.util.formats.reader.source import (
    MAX_DEPTH,
    MAX_ENTRIES,
    Limits,
    ReadError,
    check_entries,
    may_have_too_many_entries,
)

#: The fields of ``streams.Document``.
type _Document = tuple[Any, int, str, Sequence[tuple[int, str, bool]]]


def line_of(text: str, first_line: int, path: Sequence[str | int]) -> int:
    """Return the line of a field in a document, or of its nearest existing parent."""
    try:
        return Events(text, "", first_line).find(path) if text else first_line
    except yaml.YAMLError, ReadError:  # JSON that is not YAML
        return first_line


def parse(
    parts: Iterable[tuple[str, int]],
    source: str,
    dialect: Dialect,
    limits: Limits,
    *,
    every: bool = False,
    allows_duplicates: bool = False,
    lossy: bool = False,
) -> list[_Document]:
    """Parse YAML texts, given as ``(text, first line number)`` pairs, and return their documents. Each text must
    hold at most one, unless ``every`` is set.
    """
    parts = list(parts)
    if limits.nodes > MAX_ENTRIES and may_have_too_many_entries([part for part, _ in parts]):
        _check_entries(parts, source)
    builder = Builder(dialect, limits, lossy=lossy)
    parsed: list[_Document] = []
    for part, line in parts:
        text = part.removeprefix("\ufeff")
        if not lossy:
            _check_no_next_line(text, source, line)
        events = Events(text, source, line)
        try:
            events.next()
            while type(start := events.next()) is yaml.DocumentStartEvent:
                value, duplicates = builder.build(events)
                if builder.lost_value and not allows_duplicates:
                    raise builder.lost_value
                if value is not None and every:
                    mark = start.start_mark
                    assert mark is not None, "the parser marks every event"
                    own_text = text[mark.index - mark.column : builder.end]
                    parsed.append((value, events.line(start), own_text, duplicates))
                elif value is not None:
                    parsed.append((value, line, text, duplicates))
                if not every:
                    if not lossy:
                        _check_rest_is_empty(events)
                    break
        except yaml.YAMLError as error:
            raise events.syntax_error(error) from None
    if builder.aliased:
        return [(unshared(item[0]), *item[1:]) for item in parsed]
    return parsed


def _check_entries(parts: Iterable[tuple[str, int]], source: str) -> None:
    """Raise ReadError for too many entries, before they take any memory. Other faults are left to the builder."""
    halves = 0  # a key and a value are each half an entry
    for part, line in parts:
        next_event = Events(part.removeprefix("\ufeff"), source, line).next
        weights = [0]  # of a node in each open collection
        with suppress(yaml.YAMLError):
            while len(weights) <= MAX_DEPTH + 1 and (kind := type(next_event())) is not yaml.StreamEndEvent:
                if kind is yaml.SequenceEndEvent or kind is yaml.MappingEndEvent:
                    weights.pop()
                    continue
                halves += weights[-1]
                check_entries(halves // 2, source)
                if kind is yaml.SequenceStartEvent:
                    weights.append(2)
                elif kind is yaml.MappingStartEvent:
                    weights.append(1)


def _check_no_next_line(text: str, source: str, line: int) -> None:
    """Raise ReadError for the character NEL, which YAML would turn into a line feed or a space."""
    if (index := text.find("\x85")) >= 0:
        cause = 'YAML reads U+0085 as a line end; remove it, or write "\\N" in double quotes'
        raise ReadError(source, line + text.count("\n", 0, index), cause)


def _check_rest_is_empty(events: Events) -> None:
    """Raise ReadError unless only comments and empty documents follow the document that was just read."""
    try:
        while type(event := events.next()) is not yaml.StreamEndEvent:
            if isinstance(event, yaml.NodeEvent) and getattr(event, "value", None) != "":
                raise events.error(
                    event, "a second YAML document, which would be ignored; merge the two, or remove one"
                )
    except yaml.YAMLError as error:
        cause = "the document has ended, and what follows would be ignored; check the indentation, or add a --- line"
        raise ReadError(events.source, events.syntax_error(error).line, cause) from None
