"""Parses YAML text into libyaml events, adjusted to match go-yaml, which kubectl uses. go-yaml's scanner is a port of
an older libyaml, and treats a few escapes and colons differently.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any

import yaml

from minik8s.componentbase.formats.reader.source import TOO_DEEP, ReadError

#: The parser compares every tag directive with all the others.
MAX_TAG_DIRECTIVES = 100

# go-yaml takes \' in double quotes and refuses \/, and ends no plain scalar at the colon of "[a:, b]". libyaml does the
# opposite. Whether such a place is inside quotes is known only after scanning, so it is masked with a noncharacter first.
_BACKSLASH = "\ufdd0"
_COLON = "\ufdd1"
_DIFFERS = re.compile(r"\\['/]|:[,\[\]{}]")
_ESCAPE = re.compile(r"\\(?:\\|(?=['/]))")
_FLOW_COLON = re.compile(r""":(?=[,\[\]{}])(?:(?<=[^\s"'\[\]{},]:)|(?<=[^\s"'\[\]{},] :))""")
_CONTROL = "[^\t\n\r -~\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]"


def _hint(text: str, index: int) -> str:
    """Return a hint if the failing line, or the one above, has a paste artifact: a Markdown fence or a no-break space."""
    if text.startswith("```", index):
        return " (remove the Markdown fence)"
    start = text.rfind("\n", 0, max(text.rfind("\n", 0, index), 0)) + 1
    return (
        " (there is a no-break space, U+00A0, on this line or the one above)"
        if "\xa0" in text[start : index + 1]
        else ""
    )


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
        masked = bool(_DIFFERS.search(text)) and _BACKSLASH not in text and _COLON not in text
        if masked:
            text = _FLOW_COLON.sub(_COLON, _ESCAPE.sub(lambda m: _BACKSLASH if len(m[0]) == 1 else m[0], text))
        try:
            self._next: Callable[[], Any] = getattr(yaml, "CBaseLoader", yaml.BaseLoader)(text).get_event
        except yaml.YAMLError as error:
            raise self.syntax_error(error) from None
        self.next = self._unmasked if masked else self._next

    def _unmasked(self) -> Any:
        event = self._next()
        if type(event) is yaml.ScalarEvent:
            if event.style == '"' and f"{_BACKSLASH}/" in event.value:
                raise self.error(event, "found unknown escape character: write / for \\/")
            event.value = event.value.replace(_BACKSLASH, "" if event.style == '"' else "\\").replace(_COLON, ":")
        return event

    def line(self, event: Any) -> int:
        return self.first_line + event.start_mark.line

    def error(self, event: Any, cause: str) -> ReadError:
        return ReadError(self.source, self.line(event), cause)

    def syntax_error(self, error: yaml.YAMLError) -> ReadError:
        if not isinstance(error, yaml.MarkedYAMLError) or error.problem_mark is None:
            found = re.search(_CONTROL, self.text)
            if found is None:
                return ReadError(self.source, self.first_line, str(error).splitlines()[0])
            line = self.first_line + self.text.count("\n", 0, found.start())
            return ReadError(self.source, line, f"control characters are not allowed (U+{ord(found[0]):04X})")
        mark = error.problem_mark
        cause = str(error.problem)
        if error.context_mark and cause in ("could not find expected ':'", "found unexpected end of stream"):
            mark = error.context_mark  # where the key or the quotation began
        if cause == "exceeded maximum nesting depth":  # libyaml's scanner looks ahead and meets its own limit first
            cause = TOO_DEEP
        cause += _hint(self.text, mark.index)
        at_end = mark.index >= len(self.text) and mark.column == 0 < mark.line
        return ReadError(self.source, self.first_line + mark.line - at_end, cause)

    def find(self, path: Sequence[str | int]) -> int:
        """Return the line of the deepest part of ``path`` that exists in the first document, which must be valid."""
        self.next(), self.next()
        node = self.next()
        line = self.line(node)
        for step in path:
            if not isinstance(node, yaml.CollectionStartEvent):
                break
            in_mapping = isinstance(node, yaml.MappingStartEvent)
            index = 0
            while not isinstance(head := self.next(), yaml.CollectionEndEvent):
                node = self.next() if in_mapping else head
                if getattr(head, "value", None) == str(step) if in_mapping else index == step:
                    line = self.line(head)
                    break
                self._skip(node)
                index += 1
            else:
                break
        return line

    def _skip(self, node: Any) -> None:
        depth = int(isinstance(node, yaml.CollectionStartEvent))
        while depth:
            event = self.next()
            depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
