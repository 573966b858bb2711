"""A benchmark's figures as data, as a Markdown table, and as a block between the markers of a page."""

import argparse
import json
import re
import statistics
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path

#: The figure of each round, by row and column.
type Samples = dict[str, dict[str, list[float]]]

_BLOCK = re.compile(r"^<!-- measured: (\S+) -->\n(?:(?!<!-- measured: ).*\n)*?<!-- end: \1 -->$", re.MULTILINE)
#: The end of the name of a row that holds a rate.
_RATE = re.compile(r"(/s\)?| a second| per second)$")


def new_samples() -> Samples:
    return defaultdict(lambda: defaultdict(list))


def add_samples_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--samples", type=Path, metavar="FILE", help="also write the figures there, as JSON")


def save(samples: Samples, file: Path | None) -> None:
    """Write the file that ``--samples`` names, if any."""
    if file:
        file.write_text(json.dumps(samples))


def number(figure: float) -> str:
    if abs(figure) >= 10:
        return f"{figure:,.0f}"
    return f"{figure:.2f}" if abs(figure) >= 0.1 else f"{figure:.3f}"


def table(samples: Samples, peers: Collection[str] = ()) -> str:
    """Return the medians as Markdown. Each column in ``peers`` also has its ratio to the first, unless that is a peer.

    Raises ValueError if a cell has no figure.
    """
    columns = list(dict.fromkeys(column for cells in samples.values() for column in cells))
    if not columns:
        raise ValueError("there are no figures")
    lines = [["", *columns], ["---"] * (len(columns) + 1)]
    for row, cells in samples.items():
        if missing := [column for column in columns if not cells.get(column)]:
            raise ValueError(f"the row {row!r} has no figure for {missing[0]!r}")
        medians = {column: statistics.median(cells[column]) for column in columns}
        ours = 0 if columns[0] in peers else medians[columns[0]]
        texts = [
            f"{number(median)} ({_ratio(median / ours)}×)" if ours and column in peers else number(median)
            for column, median in medians.items()
        ]
        lines.append([row, *texts])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def tables_by_direction(samples: Samples, peers: Collection[str] = ()) -> str:
    """Return a table of the times and sizes, and one of the rates, each after a line that says which way is better."""
    rates = {row: cells for row, cells in samples.items() if _RATE.search(row)}
    costs = {row: cells for row, cells in samples.items() if row not in rates}
    groups = {"Less is better:": costs, "More is better:": rates}
    parts = [f"{direction}\n\n{table(rows, peers)}" for direction, rows in groups.items() if rows]
    if not parts:
        raise ValueError("there are no figures")
    return "\n\n".join(parts)


def _ratio(ratio: float) -> str:
    return f"{ratio:.1f}" if ratio >= 2 else f"{ratio:.2f}"


def blocks(page: str) -> list[str]:
    """Return the name of each block whose two markers are in the text."""
    return _BLOCK.findall(page)


def replace_block(page: str, name: str, content: str) -> str:
    """Return the text with new content in one block. Raises ValueError unless it has that block exactly once."""
    found = [match for match in _BLOCK.finditer(page) if match[1] == name]
    begin = f"<!-- measured: {name} -->"
    end = f"<!-- end: {name} -->"
    if len(found) != 1:
        raise ValueError(f"it must have the lines {begin} and {end} once")
    return f"{page[: found[0].start()]}{begin}\n\n{content}\n\n{end}{page[found[0].end() :]}"
