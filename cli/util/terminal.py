"""Prints tables, and escapes control characters in untrusted text, such as event messages, for a terminal."""

import sys
from collections.abc import Iterable
from itertools import zip_longest
from typing import TextIO


def escaped(text: str) -> str:
    """Replace escape and carriage return characters with visible forms, as kubectl does."""
    return text.replace("\x1b", "^[").replace("\r", "\\r")


def columns(
    rows: Iterable[Iterable[object]], *, header: list[str] | None = None, out: TextIO | None = None, trim: bool = False
) -> None:
    """Print left-aligned columns three spaces apart, with control characters escaped.

    As in kubectl, an empty last cell leaves trailing spaces, unless ``trim`` is set.
    """
    out = out or sys.stdout
    table = ([header] if header else []) + [[escaped(str(cell)) for cell in row] for row in rows]
    widths = [max(3, *map(len, column)) for column in zip_longest(*table, fillvalue="")]
    for row in table:
        line = "   ".join([*map(str.ljust, row[:-1], widths, strict=False), *row[-1:]])
        out.write(f"{line.rstrip() if trim else line}\n")
    out.flush()
