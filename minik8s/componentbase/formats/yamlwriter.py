"""Writes JSON values as YAML that reads back unchanged here, in kubectl and in PyYAML.

Upstream: ``sigs.k8s.io/yaml.Marshal``.
"""

import re
from typing import Any

import yaml

from minik8s.componentbase.formats.reader.scalars import TAG, TIMESTAMP, resolve

_STRING = f"{TAG}str"
_UNICODE_BREAK = re.compile("[\x85\u2028\u2029]")
_TIMESTAMP = re.compile(TIMESTAMP)


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    def ignore_aliases(self, data: Any) -> bool:
        return True

    def represent_text(self, text: str) -> Any:
        return self.represent_scalar(_STRING, text, style=self._style(text))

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


_Dumper.add_representer(str, _Dumper.represent_text)


def dump(value: Any, *, sort_keys: bool = True, width: int = 10**9) -> str:
    """Serialize a value as block-style YAML, with multi-line strings as literal blocks and no anchors.

    Lines longer than ``width`` are folded at spaces.
    """
    return yaml.dump(
        value, Dumper=_Dumper, default_flow_style=False, sort_keys=sort_keys, allow_unicode=True, width=width
    )
