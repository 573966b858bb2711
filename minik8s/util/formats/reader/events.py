"""Parses YAML text into libyaml events, adjusted to match go-yaml, which kubectl uses. go-yaml's scanner is a port of
an older libyaml, and treats a few escapes and colons differently.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any

import yaml

from minik8s.util.formats.reader.source import TOO_DEEP, ReadError
from minik8s.util.preemption import checkpointed

#: The parser compares every tag directive with all the others.
MAX_TAG_DIRECTIVES = 100

# go-yaml takes \' in double quotes and refuses \/, and ends no plain scalar at the colon of "[a:, b]". libyaml does the
# opposite. Whether such a place is inside quotes is known only after scanning, so it is masked with a
# noncharacter first.
_BACKSLASH = "\ufdd0"
_COLON = "\ufdd1"
_DIFFERENCES = (re.compile(r"\\['/]"), re.compile(r":[,\[\]{}]"))  # two searches are faster than one for either
_ESCAPE = re.compile(r"\\(?:\\|(?=['/]))")
_FLOW_COLON = re.compile(r""":(?=[,\[\]{}])(?:(?<=[^\s"'\[\]{},]:)|(?<=[^\s"'\[\]{},] :))""")
_CONTROL = "[^\t\n\r -~\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]"


def _hint(text: str, index: int) -> str:
    """Return a hint if an error at ``index`` may come from pasting: a Markdown fence, a tab or a no-break space."""
    if text.startswith("\t", index):
        return " (indent with spaces, not tabs)"
    if text.startswith("```", index):
        return " (remove the Markdown fence)"
    previous_line_end = max(text.rfind("\n", 0, index), 0)
    previous_line_start = text.rfind("\n", 0, previous_line_end) + 1
    if "\xa0" in text[previous_line_start : index + 1]:
        return " (there is a no-break space, U+00A0, on this line or the one above)"
    return ""


def _mask(text: str) -> str:
    """Replace the backslashes and colons on which go-yaml and libyaml differ."""
    text = _ESCAPE.sub(lambda escape: _BACKSLASH if escape[0] == "\\" else escape[0], text)
    return _FLOW_COLON.sub(_COLON, text)


class Events:
    """A stream of YAML parser events. ``next()`` returns one or raises ``yaml.YAMLError``. ``first_line`` is where the
    text starts in its file.
    """

    def __init__(self, text: str, source: str, first_line: int = 1) -> None:
        self.text = text
        self.source = source
        self.first_line = first_line
        if text.count("%TAG") > MAX_TAG_DIRECTIVES and len(re.findall(r"(?<![ -~])%TAG", text)) > MAX_TAG_DIRECTIVES:
            raise ReadError(source, first_line, f"too many tag directives (the limit is {MAX_TAG_DIRECTIVES})")
        differs = any(pattern.search(text) for pattern in checkpointed(_DIFFERENCES))
        masked = differs and _BACKSLASH not in text and _COLON not in text
        if masked:
            text = _mask(text)
        try:
            self._next: Callable[[], Any] = getattr(yaml, "CBaseLoader", yaml.BaseLoader)(text).get_event
        except yaml.YAMLError as error:
            raise self.syntax_error(error) from None
        self.next = self._unmasked if masked else self._next

    def _unmasked(self) -> Any:
        event = self._next()
        if type(event) is yaml.ScalarEvent:
            is_double_quoted = event.style == '"'
            if is_double_quoted and f"{_BACKSLASH}/" in event.value:
                raise self.error(event, "found unknown escape character: write / for \\/")
            event.value = event.value.replace(_BACKSLASH, "" if is_double_quoted else "\\").replace(_COLON, ":")
        return event

    def line(self, event: Any) -> int:
        return self.first_line + event.start_mark.line

    def error(self, event: Any, cause: str) -> ReadError:
        return ReadError(self.source, self.line(event), cause)

    def syntax_error(self, error: yaml.YAMLError) -> ReadError:
        """Convert the parser's error to a ReadError that names the line which the user has to fix."""
        if not isinstance(error, yaml.MarkedYAMLError) or error.problem_mark is None:
            control = re.search(_CONTROL, self.text)
            if control is None:
                return ReadError(self.source, self.first_line, str(error).splitlines()[0])
            line = self.first_line + self.text.count("\n", 0, control.start())
            return ReadError(self.source, line, f"control characters are not allowed (U+{ord(control[0]):04X})")
        mark = error.problem_mark
        cause = str(error.problem)
        if error.context_mark and cause in ("could not find expected ':'", "found unexpected end of stream"):
            mark = error.context_mark  # where the key or the quotation began
        if cause == "exceeded maximum nesting depth":  # libyaml's scanner looks ahead and meets its own limit first
            cause = TOO_DEEP
        cause += _hint(self.text, mark.index)
        line = self.first_line + mark.line
        is_past_last_line = mark.index >= len(self.text) and mark.column == 0 and mark.line > 0
        return ReadError(self.source, line - 1 if is_past_last_line else line, cause)

    def find(self, path: Sequence[str | int]) -> int:
        """Return the line of the deepest part of ``path`` that exists in the first document, which must be valid."""
        self.next()  # the start of the stream
        self.next()  # the start of the document
        node = self.next()
        line = self.line(node)
        for step in path:
            child = self._find_child(node, step)
            if child is None:
                break
            line, node = child
        return line

    def _find_child(self, parent: Any, step: str | int) -> tuple[int, Any] | None:
        """Advance to the key or index ``step`` of a collection. Return its line and its value's first event."""
        if not isinstance(parent, yaml.CollectionStartEvent):
            return None
        index = 0
        while not isinstance(event := self.next(), yaml.CollectionEndEvent):
            if isinstance(parent, yaml.MappingStartEvent):
                value = self.next()
                matches = getattr(event, "value", None) == str(step)
            else:
                value = event
                matches = index == step
            if matches:
                return self.line(event), value
            self._skip(value)
            index += 1
        return None

    def _skip(self, node: Any) -> None:
        """Consume the remaining events of the node that starts with ``node``."""
        depth = 1 if isinstance(node, yaml.CollectionStartEvent) else 0
        while depth:
            event = self.next()
            if isinstance(event, yaml.CollectionStartEvent):
                depth += 1
            elif isinstance(event, yaml.CollectionEndEvent):
                depth -= 1
