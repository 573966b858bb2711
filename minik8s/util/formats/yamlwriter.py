"""Writes JSON values as YAML that reads back unchanged here, in kubectl and in PyYAML.

Upstream: ``sigs.k8s.io/yaml.Marshal``.
"""

import io
import re
from contextlib import suppress
from typing import Any

import yaml

from minik8s.util.formats.reader.scalars import TAG, TIMESTAMP, resolve
from minik8s.util.preemption import checkpoint

_STRING = f"{TAG}str"
_UNICODE_BREAK = re.compile("[\x85\u2028\u2029]")
_TIMESTAMP = re.compile(TIMESTAMP)
_MAPPING_START = yaml.MappingStartEvent(None, None, implicit=True, flow_style=False)
_MAPPING_END = yaml.MappingEndEvent()
_SEQUENCE_START = yaml.SequenceStartEvent(None, None, implicit=True, flow_style=False)
_SEQUENCE_END = yaml.SequenceEndEvent()


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """Emits a value while walking it. PyYAML would first build a tree of nodes, which takes several times as long."""

    def __init__(self, stream: io.StringIO, sort_keys: bool, width: int) -> None:
        super().__init__(stream, sort_keys=sort_keys, allow_unicode=True, width=width)
        self._string_events: dict[str, yaml.ScalarEvent] = {}

    def emit_value(self, value: Any) -> None:
        checkpoint()
        if type(value) is str:
            if value not in self._string_events:
                self._string_events[value] = yaml.ScalarEvent(None, None, (True, True), value, style=self._style(value))
            self.emit(self._string_events[value])
        elif isinstance(value, dict):
            self.emit(_MAPPING_START)
            for key in self._keys(value):
                self.emit_value(key)
                self.emit_value(value[key])
            self.emit(_MAPPING_END)
        elif isinstance(value, list | tuple):
            self.emit(_SEQUENCE_START)
            for item in value:
                self.emit_value(item)
            self.emit(_SEQUENCE_END)
        else:
            node = self.represent_data(value)
            is_plain = node.style is None
            self.emit(yaml.ScalarEvent(None, node.tag, (is_plain, False), node.value, style=node.style))

    def _keys(self, mapping: dict[Any, Any]) -> list[Any]:
        if self.sort_keys:
            with suppress(TypeError):  # keys of several types keep their order
                return sorted(mapping)
        return list(mapping)

    def _style(self, text: str) -> str | None:
        """Choose between double quotes, a literal block and, with None, PyYAML's own choice."""
        # Only escapes keep Unicode line breaks, and a tab where a block scalar's indentation is detected.
        if _UNICODE_BREAK.search(text) or text.lstrip("\n").startswith("\t"):
            return '"'
        if "\n" in text:
            return "|"
        is_string_for_kubectl = isinstance(resolve(text), str) and not _TIMESTAMP.fullmatch(text)
        is_string_for_pyyaml = self.resolve(yaml.ScalarNode, text, (True, False)) == _STRING
        return None if is_string_for_kubectl and is_string_for_pyyaml else '"'


def dump(value: Any, *, sort_keys: bool = True, width: int = 10**9) -> str:
    """Serialize a value as block-style YAML, with multi-line strings as literal blocks and no anchors.

    Lines longer than ``width`` are folded at spaces.
    """
    stream = io.StringIO()
    dumper = _Dumper(stream, sort_keys, width)
    dumper.open()
    dumper.emit(yaml.DocumentStartEvent())
    dumper.emit_value(value)
    dumper.emit(yaml.DocumentEndEvent())
    dumper.close()
    return stream.getvalue()
