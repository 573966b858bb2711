"""Escape field names that are not valid CEL identifiers, as Kubernetes does: ``foo-bar`` becomes ``foo__dash__bar``."""

import re

RESERVED = frozenset(
    ("true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
     "let", "loop", "package", "namespace", "return", "var", "void", "while")
)  # fmt: skip
_ESCAPES = {"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"}
_UNESCAPES = {escaped: text for text, escaped in _ESCAPES.items()} | {f"__{word}__": word for word in RESERVED}
_replace_special = re.compile("|".join(map(re.escape, _ESCAPES))).sub
_replace_escapes = re.compile("|".join(_UNESCAPES)).sub
_is_escapable = re.compile(r"[a-zA-Z_.\-/][a-zA-Z0-9_.\-/]*").fullmatch


def escape(name: str) -> str | None:
    """Return the CEL identifier for a field name, or None if the name cannot be escaped."""
    if name in RESERVED:
        return f"__{name}__"
    return _replace_special(lambda match: _ESCAPES[match[0]], name) if _is_escapable(name) else None


def unescape(identifier: str) -> str:
    """Return the field name for a CEL identifier."""
    return _replace_escapes(lambda match: _UNESCAPES[match[0]], identifier)
