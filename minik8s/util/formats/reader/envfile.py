"""Env files: ``NAME=value`` lines, with no quoting and no expansion. Upstream: kubectl's ``cmd/util/env_file.go``."""

import os
from collections.abc import Mapping

from minik8s.util.formats.reader.source import check_line_ends, decode

#: The characters for which Go's ``unicode.IsSpace`` is true.
_SPACES = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))


def env_file(data: bytes, source: str, environment: Mapping[str, str] = os.environ) -> list[tuple[int, str, str]]:
    """Parse an env file into ``(line, name, value)`` entries. A bare name takes its value from ``environment``; names
    are not validated.
    """
    content = decode(data, source, utf16=False)
    check_line_ends(content, source)
    entries = []
    for number, line in enumerate(content.split("\n"), 1):
        text = line.removesuffix("\r").lstrip(_SPACES)
        if text and not text.startswith("#"):
            name, equals, value = text.partition("=")
            entries.append((number, name, value if equals else environment.get(name, "")))
    return entries
