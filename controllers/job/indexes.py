"""Parses and formats sets of completion indexes in the status format: ``1,3-5,7``."""

from collections.abc import Iterable


def parse(text: str, below: int | None = None) -> set[int]:
    """Parse a list like ``1,3-5`` into a set, omitting indexes greater than or equal to ``below``."""
    found: set[int] = set()
    for part in filter(None, (text or "").split(",")):
        first, _, last = part.partition("-")
        end = int(last or first) + 1
        found.update(range(int(first), end if below is None else min(end, below)))
    return found


def render(indexes: Iterable[int]) -> str:
    parts: list[list[int]] = []
    for index in sorted(set(indexes)):
        if parts and parts[-1][1] == index - 1:
            parts[-1][1] = index
        else:
            parts.append([index, index])
    # As upstream writes them: two neighbours are joined by a comma, three by a dash.
    return ",".join(f"{a}" if a == b else f"{a},{b}" if b == a + 1 else f"{a}-{b}" for a, b in parts)
