"""Shortens a script for as long as it shows the same difference, by delta debugging."""

from collections.abc import Awaitable, Callable, Iterator

from tests.comparisons.comparison import Difference, Script, Step

Attempt = Callable[[Script], Awaitable[Difference | None]]
Simpler = Callable[[Step], Iterator[Step]]


def _candidates(script: Script, simpler: Simpler) -> Iterator[Script]:
    """Yield the script without each half, each quarter ... each step; then with each step in its simpler forms."""
    size = len(script) // 2
    while size:
        for start in range(0, len(script), size):
            yield script[:start] + script[start + size :]
        size //= 2
    for index, step in enumerate(script):
        for form in simpler(step):
            yield [*script[:index], form, *script[index + 1 :]]


async def shrink(
    script: Script, difference: Difference, attempt: Attempt, simpler: Simpler, attempts: int
) -> tuple[Script, Difference]:
    """Return the shortest script found in at most ``attempts`` runs, and the difference that it shows."""
    script = script[: difference.steps]
    signature = difference.signature
    tried: list[Script] = []
    while len(tried) < attempts:
        candidate = next((each for each in _candidates(script, simpler) if each not in tried), None)
        if candidate is None:
            break
        tried.append(candidate)
        found = await attempt(candidate)
        if found and found.signature & signature:
            script = candidate[: found.steps]
            difference = found
    return script, difference
