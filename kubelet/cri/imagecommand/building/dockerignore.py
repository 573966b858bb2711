"""Selects a folder's entries by its ``.dockerignore``. Upstream: ``moby/patternmatcher``.

The matcher of the ``docker`` package is not used: it ignores case, and knows neither ``[^a]`` nor backslashes.
"""

import codecs
import os
import posixpath
import re
from pathlib import Path
from typing import NamedTuple

from minik8s.images.errors import RuntimeServiceError

FILE = ".dockerignore"
_TOKEN = re.compile(r"\*\*/?|\\.|\[(?:\\.|[^\]\\])+\]|.", re.DOTALL)
_WILDCARD = re.compile(r"[*?\[\\]")
_EXPRESSIONS = {"**": "(.*/)?", "**/": "(.*/)?", "*": "[^/]*", "?": "[^/]"}


class Pattern(NamedTuple):
    """A line of the file. An exception, written ``!text``, brings back what earlier lines have left out."""

    text: str
    expression: re.Pattern[str]
    is_exception: bool

    def may_match_below(self, directory: str) -> bool:
        literal, *wildcards = _WILDCARD.split(self.text, maxsplit=1)
        return literal.startswith(f"{directory}/") or (bool(wildcards) and f"{directory}/".startswith(literal))


class Selection(NamedTuple):
    """Paths relative to the folder, parents first. ``ignored`` has nothing below a directory that it has."""

    packed: list[str]
    ignored: list[str]


def read(folder: Path) -> list[Pattern] | None:
    """Return the patterns of a folder, or None if it has no such file. Raises RuntimeServiceError for a bad one."""
    file = folder / FILE
    if not os.path.lexists(file):
        return None
    content = file.read_bytes().removeprefix(codecs.BOM_UTF8)
    if b"\0" in content:  # Windows PowerShell writes UTF-16, in which no pattern would match
        raise RuntimeServiceError(f"{file} is not UTF-8 text: save it in that encoding")
    if b"\r" in content.strip() and b"\n" not in content.strip():  # Docker would read one line that matches nothing
        raise RuntimeServiceError(f"{file} ends its lines with CR alone: save it with LF or CRLF")
    patterns = []
    for number, line in enumerate(os.fsdecode(content).split("\n"), 1):
        if line.strip() and not line.startswith("#"):
            try:
                patterns.append(_parse(line.strip()))
            except (ValueError, re.error) as error:
                raise RuntimeServiceError(f"{file}:{number}: invalid pattern {line.strip()!r}: {error}") from None
    return patterns


def _parse(line: str) -> Pattern:
    path = line.removeprefix("!").strip()
    if not path:
        raise ValueError("nothing follows the !")
    text = posixpath.normpath(path).lstrip("/")
    return Pattern(text, re.compile(_translate(text), re.DOTALL), line.startswith("!"))


def _translate(text: str) -> str:
    """Return the regular expression for the paths that a pattern matches."""
    is_suffix = text.startswith("**") and not text.startswith("**/") and not _WILDCARD.search(text[2:])
    if is_suffix:
        return ".*" + re.escape(text[2:])
    tokens = _TOKEN.findall(text)
    parts = [_translate_token(token) for token in tokens]
    if tokens[-1:] == ["**"]:
        parts[-1] = ".*"
    return "".join(parts)


def _translate_token(token: str) -> str:
    if token in ("[", "\\"):
        raise ValueError(f"{token} is incomplete")
    if token.startswith("["):
        return "[" + re.sub(r"\\(.)|([\[&~|])", lambda match: re.escape(match[1] or match[2]), token[1:])
    return _EXPRESSIONS.get(token) or re.escape(token[-1])


def select(folder: Path, patterns: list[Pattern]) -> Selection:
    """Divide a folder's entries. The last pattern that matches a path, or a parent of it, decides."""
    return _select(folder, "", patterns, -1)


def _select(folder: Path, prefix: str, patterns: list[Pattern], inherited: int) -> Selection:
    """Divide the entries below ``prefix``. ``inherited`` is the index of the last pattern that matches a parent."""
    selection = Selection([], [])
    with os.scandir(folder / prefix) as listing:
        entries = sorted(listing, key=lambda entry: entry.name)
    for entry in entries:
        path = prefix + entry.name
        later = range(len(patterns) - 1, inherited, -1)
        last = next((index for index in later if patterns[index].expression.fullmatch(path)), inherited)
        is_ignored = last >= 0 and not patterns[last].is_exception
        may_return = is_ignored and any(each.is_exception and each.may_match_below(path) for each in patterns[last:])
        below = Selection([], [])
        if entry.is_dir(follow_symlinks=False) and (may_return or not is_ignored):
            below = _select(folder, f"{path}/", patterns, last)
        if is_ignored and not below.packed:
            selection.ignored.append(path)
        else:
            selection.packed.extend([path, *below.packed])
            selection.ignored.extend(below.ignored)
    return selection
