"""Escapes control characters in untrusted text, such as event messages, before it is printed to a terminal."""

from itertools import zip_longest


def escaped(text: str) -> str:
    """Replace escape and carriage return characters with visible forms, as kubectl does."""
    return text.replace("\x1b", "^[").replace("\r", "\\r")


def aligned(table: list[list[str]]) -> list[str]:
    """Return the rows as lines with left-aligned columns, three spaces apart. A row's last cell is not padded."""
    widths = [max(3, *map(len, column)) for column in zip_longest(*table, fillvalue="")]
    return ["   ".join([*map(str.ljust, row[:-1], widths), *row[-1:]]) for row in table]
