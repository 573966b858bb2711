"""Parses YAML or JSON text into documents: a single one, a standard YAML stream, or a stream of manifests as kubectl
reads it (upstream's ``YAMLOrJSONDecoder``).

Where kubectl would silently alter or drop a part of the text, that is an error. Only :func:`request_body` does as it.
"""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from json import JSONDecodeError
from typing import Any, NamedTuple

from minik8s.util.formats.reader.jsonvalues import check_json_entries, value_at
from minik8s.util.formats.reader.scalars import KUBECTL, Dialect
from minik8s.util.formats.reader.source import (
    InvalidJSON,
    Limits,
    ReadError,
    check_documents,
    check_line_ends,
    decode,
    read_bytes,
)
from minik8s.util.preemption import checkpoint

_FILE_LIMITS = Limits()


class Document(NamedTuple):
    """A parsed document: its value, its source ``text`` and the ``line`` on which that starts."""

    value: Any
    line: int = 1
    text: str = ""
    #: ``(line, key, by a merge key)`` for each key that a YAML mapping was given again.
    duplicates: Sequence[tuple[int, str, bool]] = ()

    def line_of(self, *path: str | int) -> int:
        """Return the line of a field, or of its nearest existing parent. This parses the text again, so use it only for
        errors.
        """
        from minik8s.util.formats.reader import yamltext  # noqa: PLC0415

        return yamltext.line_of(self.text, self.line, path)


def load_file(path: str | os.PathLike[str], dialect: Dialect = KUBECTL) -> Any:
    """Read a file and return the value of its only document; None if it is empty."""
    return load(read_bytes(path), os.fspath(path), dialect)


def load(data: bytes | str, source: str, dialect: Dialect = KUBECTL) -> Any:
    """Parse YAML or JSON and return the only document's value, or None. ``source`` names the input in errors."""
    text = _text(data, source)
    stripped = text.strip()
    if stripped.startswith(("{", "[")):
        check_json_entries(stripped, source)
        try:
            value, end = value_at(stripped, 0, source, 1)
            if end == len(stripped):
                return value
        except JSONDecodeError:
            pass
    return _only(_parse([(text, 1)], source, dialect, _FILE_LIMITS)).value


def document(data: bytes | str, source: str, dialect: Dialect = KUBECTL, limits: Limits = _FILE_LIMITS) -> Document:
    """Parse the only document, with its line numbers. The caller checks its ``duplicates``. JSON is parsed as YAML."""
    return _only(_parse([(_text(data, source), 1)], source, dialect, limits, allows_duplicates=True))


def request_body(data: bytes, limits: Limits) -> Document:
    """Parse the first document as upstream's API server and kubelet do: they ignore the rest, and unknown tags."""
    return _only(_parse([(_text(data, "", lossy=True), 1)], "", KUBECTL, limits, lossy=True))


def documents(data: bytes | str, source: str, dialect: Dialect = KUBECTL) -> list[Document]:
    """Parse a standard YAML stream and return its non-empty documents."""
    return _parse([(_text(data, source), 1)], source, dialect, _FILE_LIMITS, every=True)


def manifest_stream(data: bytes | str, source: str, dialect: Dialect = KUBECTL) -> list[Document]:
    """Return the non-empty documents that ``kubectl -f`` would find: concatenated JSON values, or YAML split at ``---``
    lines.
    """
    text = _text(data, source)
    parsed: list[Document] = []
    position = 0
    line = 1
    json_error = None
    if text.lstrip().startswith("{"):
        check_json_entries(text, source)
        blanks = re.compile(r"[ \t\r\n]*")
        try:
            while (start := blanks.match(text, position).end()) < len(text):  # type: ignore[union-attr]
                first_line = line + text.count("\n", position, start)
                value, end = value_at(text, start, source, first_line)
                parsed.append(Document(value, first_line, text[start:end]))
                check_documents(len(parsed), source)
                position = end
                line = first_line + text.count("\n", start, end)
            return [item for item in parsed if item.value is not None]
        except JSONDecodeError as error:
            json_error = InvalidJSON(source, error.lineno, f"invalid JSON: {error.msg.removesuffix(' at').lower()}")
            if len(parsed) > 1:  # only a stream's first two documents may turn out to be YAML
                raise json_error from None
    try:
        return parsed + _parse(_split(text[position:], source, line), source, dialect, _FILE_LIMITS)
    except ReadError:
        is_meant_as_json = re.match(r'\s*\{\s*"', text[position:]) and "\n---" not in text
        if json_error and is_meant_as_json:
            raise json_error from None
        raise


def _text(data: bytes | str, source: str, *, lossy: bool = False) -> str:
    text = decode(data, source)
    if not lossy:
        check_line_ends(text, source)
    text = text.replace("\r\n", "\n")
    check_documents(text.count("\n---"), source)
    checkpoint()
    return text


def _only(parsed: list[Document]) -> Document:
    return parsed[0] if parsed else Document(None)


def _split(text: str, source: str, line: int) -> Iterator[tuple[str, int]]:
    """Split text at ``---`` lines before parsing, as kubectl does. Yield each newline-terminated part with its first
    line number.
    """
    start = 0
    for separator in re.finditer(r"(?m)^---(.*)\n?", text):
        part = text[start : separator.start()]
        rest = separator[1].strip()
        if rest and not rest.startswith("#"):
            cause = f"invalid document separator: only a comment may follow ---, not {rest[:40]!r}"
            raise ReadError(source, line + part.count("\n"), cause)
        if part:
            yield part, line
            start = separator.end()
            line = line + part.count("\n") + 1
    if part := text[start:]:
        yield part if part.endswith("\n") else part + "\n", line


def _parse(
    parts: Iterable[tuple[str, int]], source: str, dialect: Dialect, limits: Limits, **options: bool
) -> list[Document]:
    from minik8s.util.formats.reader import yamltext  # noqa: PLC0415 - JSON is read without PyYAML

    return [Document(*fields) for fields in yamltext.parse(parts, source, dialect, limits, **options)]
