"""Writes JSON values as YAML that reads back unchanged here, in kubectl and in PyYAML. Upstream: ``sigs.k8s.io/yaml.Marshal``."""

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
        ambiguous = (
            not isinstance(resolve(text), str)
            or self.resolve(yaml.ScalarNode, text, (True, False)) != _STRING
            or _TIMESTAMP.fullmatch(text)
        )
        # Only escapes keep Unicode line breaks, and a tab where a block scalar's indentation is detected.
        needs_escapes = _UNICODE_BREAK.search(text) or text.lstrip("\n").startswith("\t")
        style = '"' if needs_escapes else "|" if "\n" in text else '"' if ambiguous else None
        return self.represent_scalar(_STRING, text, style=style)


_Dumper.add_representer(str, _Dumper.represent_text)


def dump(value: Any, *, sort_keys: bool = True, width: int = 10**9) -> str:
    """Serialize a value as block-style YAML, with multi-line strings as literal blocks and no anchors. Longer lines than
    ``width`` are folded at spaces.
    """
    return yaml.dump(
        value, Dumper=_Dumper, default_flow_style=False, sort_keys=sort_keys, allow_unicode=True, width=width
    )
