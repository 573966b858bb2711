"""Builds JSON values from YAML events, within limits. Upstream: go-yaml v2's ``decode.go``.

An alias is first a shared reference whose size is only counted, so a file of nested aliases is refused before it takes
any memory. :func:`unshared` makes the copies once the whole input is known to be within the limits.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from yaml import AliasEvent, MappingEndEvent, MappingStartEvent, ScalarEvent, SequenceEndEvent

from minik8s.util.formats import jsonvalue
from minik8s.util.formats.reader.events import Events
from minik8s.util.formats.reader.scalars import TAG, Dialect, check_tag, json_key, json_number, resolve_tagged
from minik8s.util.formats.reader.source import MAX_DEPTH, TOO_DEEP, Limits, ReadError
from minik8s.util.preemption import checkpoint

#: go-yaml lets 99% of a document's nodes come from aliases up to the first size, and 10% from the second on.
_SMALL_DOCUMENT = 400_000
_LARGE_DOCUMENT = 4_000_000
_SMALL_SHARE = 0.99
_LARGE_SHARE = 0.10
#: Up to this many nodes, any share is allowed.
_TINY_DOCUMENT = 1000
#: Finding the shortest spelling of a float key takes as long as reading this many nodes.
_FLOAT_KEY_NODES = 10
_MERGE_TAGS = ("!", f"{TAG}merge")


class _Anchor(NamedTuple):
    """An anchored value, and its size with all aliases expanded."""

    value: Any
    nodes: int
    characters: int
    height: int


class Builder:
    """Builds Python values from the YAML parser events of one input. The size limits apply to the sum of all its
    documents. With ``lossy``, it drops unknown tags and invalid bytes as go-yaml does; otherwise they are errors.
    """

    def __init__(self, dialect: Dialect, limits: Limits, *, lossy: bool) -> None:
        self._lossy = lossy
        #: An error for the first value that was written out, and then replaced by another one for the same key.
        self.lost_value: ReadError | None = None
        self._dialect = dialect
        self._limits = limits
        #: The nodes that are written out, and the characters of all scalars with aliases expanded.
        self._written = 0
        self._characters = 0
        #: The nodes and characters that aliases stand for.
        self.aliased = 0
        self._aliased_characters = 0
        #: Keys repeat from object to object: each is resolved and stored once.
        self._keys: dict[str, str] = {}

    def build(self, events: Events) -> tuple[Any, list[tuple[int, str, bool]]]:
        """Build one document from ``events``, whose document start event has already been consumed.

        Return its value and its duplicate mapping keys, each as ``(line, key, whether a merge key caused it)``.
        """
        self._events = events
        self._next = events.next
        #: None while the anchored collection is still open.
        self._anchors: dict[str, _Anchor | None] = {}
        self._duplicates: list[tuple[int, str, bool]] = []
        self._written_before = self._written
        self._aliased_before = self.aliased
        self._deepest = 0
        self._in_flow = 0
        value = self._value(self._next(), 0)
        #: The index in the text at which the document ends.
        self.end: int = self._next().end_mark.index
        return value, self._duplicates

    def _value(self, event: Any, depth: int) -> Any:
        checkpoint()
        value = self._node(event, depth, self._dialect.value)
        if type(value) is not float:
            return value
        try:
            return json_number(value)
        except ValueError as error:
            raise self._events.error(event, str(error)) from None

    def _node(self, event: Any, depth: int, resolve: Callable[[str], Any]) -> Any:
        """Build the node that starts with ``event``. ``resolve`` converts the text of a plain scalar."""
        self._written += 1
        if self._written > self._limits.nodes:
            raise self._events.error(event, f"document has too many nodes (the limit is {self._limits.nodes:,})")
        kind = type(event)
        if kind is not ScalarEvent:
            return self._alias(event, depth) if kind is AliasEvent else self._collection(event, depth)

        value = event.value
        self._characters += len(value)
        is_plain = not event.style
        if self._in_flow and is_plain and "?" in value:
            raise self._events.error(event, "did not find expected ',' or ']': quote a value with '?' inside [] or {}")
        if event.tag:
            try:
                if not self._lossy:
                    check_tag(event.tag, value)
                value = resolve_tagged(event.tag, value)
            except ValueError as error:
                raise self._events.error(event, str(error)) from None
        elif is_plain:
            if self._in_flow and self._dialect.in_flow:
                resolve = self._dialect.in_flow
            value = resolve(value)
        elif event.style == ">" and self._dialect.folded:
            value = self._dialect.folded(value)
        if event.anchor:
            self._anchors[event.anchor] = _Anchor(value, nodes=1, characters=len(event.value), height=0)
        return value

    def _collection(self, event: Any, depth: int) -> Any:
        """Build the mapping or sequence that starts with ``event``, and measure it if it has an anchor."""
        if depth >= MAX_DEPTH:
            raise self._events.error(event, TOO_DEEP)
        if event.anchor:
            self._anchors[event.anchor] = None
            nodes_before = self._written + self.aliased - 1
            characters_before = self._characters
            deepest_before = self._deepest
            self._deepest = 0
        self._deepest = max(self._deepest, depth + 1)

        outer_in_flow = self._in_flow
        self._in_flow = event.flow_style
        value = self._mapping(depth + 1) if type(event) is MappingStartEvent else self._sequence(depth + 1)
        self._in_flow = outer_in_flow

        if event.anchor:
            if self._anchors[event.anchor] is None:  # unless the name was given again inside
                nodes = self._written + self.aliased - nodes_before
                characters = self._characters - characters_before
                self._anchors[event.anchor] = _Anchor(value, nodes, characters, height=self._deepest - depth)
            self._deepest = max(self._deepest, deepest_before)
        return value

    def _sequence(self, depth: int) -> list[Any]:
        items = []
        while type(event := self._next()) is not SequenceEndEvent:
            items.append(self._value(event, depth))
        return items

    def _mapping(self, depth: int) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        merged: set[str] = set()
        while type(event := self._next()) is not MappingEndEvent:
            key = self._node(event, depth, self._dialect.key)
            if not isinstance(key, str):
                if type(key) is float:
                    self._written += _FLOAT_KEY_NODES
                try:
                    key = json_key(key)
                except ValueError as error:
                    raise self._events.error(event, str(error)) from None
            elif key == "<<" and _is_merge(event):
                self._merge(mapping, merged, depth)
                continue
            is_repeated = key in mapping and key not in merged
            if key in mapping:
                self._duplicates.append((self._events.line(event), key, key in merged))
                merged.discard(key)
            if type(key) is str:
                key = self._keys.setdefault(key, key)
            value = self._value(self._next(), depth)
            if is_repeated:
                remedy = "remove one, or add a --- line between two objects"
                self._note_loss(event, mapping[key], value, f"duplicate key {key!r} with another value; {remedy}")
            mapping[key] = value
        return mapping

    def _note_loss(self, event: Any, old: Any, new: Any, cause: str) -> None:
        if not self._lossy and self.lost_value is None and not jsonvalue.equal(old, new):
            self.lost_value = self._events.error(event, cause)

    def _merge(self, mapping: dict[str, Any], merged: set[str], depth: int) -> None:
        """Apply the value of a ``<<`` key to ``mapping``. ``merged`` collects the keys that came by a merge."""
        event = self._next()
        value = self._value(event, depth)
        sources = value if isinstance(value, list) and type(event) is not AliasEvent else [value]
        if not all(isinstance(source, dict) for source in sources):
            raise self._events.error(event, "map merge requires map or sequence of maps as the value")
        for source in reversed(sources):
            for key, item in source.items():
                if key in mapping:
                    self._duplicates.append((self._events.line(event), key, True))
                    if key not in merged:
                        if not self._dialect.merge_overrides:
                            continue
                        self._note_loss(
                            event, mapping[key], item, f"<< would override {key!r} above it; write << first"
                        )
                mapping[key] = item
                merged.add(key)

    def _alias(self, event: Any, depth: int) -> Any:
        if event.anchor not in self._anchors:
            raise self._events.error(event, f"unknown anchor '{event.anchor}' referenced")
        anchor = self._anchors[event.anchor]
        if anchor is None:
            raise self._events.error(event, f"anchor '{event.anchor}' value contains itself")
        if depth + anchor.height > MAX_DEPTH:
            raise self._events.error(event, TOO_DEEP)
        self._deepest = max(self._deepest, depth + anchor.height)
        self.aliased += anchor.nodes
        self._characters += anchor.characters
        self._aliased_characters += anchor.characters
        if exceeded := self._exceeded():
            raise self._events.error(event, f"document contains excessive aliasing (aliases stand for over {exceeded})")
        return anchor.value

    def _exceeded(self) -> str:
        """Return a description of the exceeded alias limit, or an empty string."""
        if self.aliased > self._limits.aliased_nodes:
            return f"{self._limits.aliased_nodes:,} nodes"
        if self._aliased_characters > self._limits.aliased_characters:
            return f"{self._limits.aliased_characters:,} characters"
        aliased = self.aliased - self._aliased_before
        nodes = aliased + self._written - self._written_before
        largeness = min(max(nodes - _SMALL_DOCUMENT, 0) / (_LARGE_DOCUMENT - _SMALL_DOCUMENT), 1)
        share = _SMALL_SHARE - (_SMALL_SHARE - _LARGE_SHARE) * largeness
        return f"{share:.0%} of it" if nodes > _TINY_DOCUMENT and aliased > share * nodes else ""


def _is_merge(event: Any) -> bool:
    """Return whether a key that reads ``<<`` is a merge key, and not quoted or tagged as a string."""
    if type(event) is not ScalarEvent:
        return False
    return event.tag in _MERGE_TAGS if event.tag else not event.style


def unshared(value: Any) -> Any:
    """Deep-copy a value so that no list or mapping is shared between two places."""
    checkpoint()
    if type(value) is dict:
        return {key: unshared(item) for key, item in value.items()}
    return [unshared(item) for item in value] if type(value) is list else value
