"""Parses and formats sets of completion indexes in the status format: ``1,3-5,7``."""

from collections.abc import Iterable


def parse(text: str, below: int | None = None) -> set[int]:
    """Parse a list like ``1,3-5`` into a set, omitting indexes greater than or equal to ``below``."""
    indexes: set[int] = set()
    for part in filter(None, (text or "").split(",")):
        first, _, last = part.partition("-")
        end = int(last or first) + 1
        indexes.update(range(int(first), end if below is None else min(end, below)))
    return indexes


def render(indexes: Iterable[int]) -> str:
    """Format the indexes in ascending order, with consecutive ones as intervals."""
    intervals: list[range] = []
    for index in sorted(set(indexes)):
        if intervals and intervals[-1].stop == index:
            intervals[-1] = range(intervals[-1].start, index + 1)
        else:
            intervals.append(range(index, index + 1))
    return ",".join(map(_render_interval, intervals))


def _render_interval(interval: range) -> str:
    # As upstream writes them: two neighbours are joined by a comma, three or more by a dash.
    if len(interval) < 3:
        return ",".join(map(str, interval))
    return f"{interval[0]}-{interval[-1]}"
