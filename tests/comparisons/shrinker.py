"""Shortens a script for as long as it shows the same difference, by delta debugging."""

from collections.abc import Awaitable, Callable, Iterator

from tests.comparisons.comparison import Difference, Script, Step

Attempt = Callable[[Script], Awaitable[Difference | None]]
Simpler = Callable[[Step], Iterator[Step]]


class _Shrinker:
    def __init__(self, script: Script, difference: Difference, attempt: Attempt, attempts: int) -> None:
        self.script = script[: difference.steps]
        self.difference = difference
        self._signature = difference.signature
        self._attempt = attempt
        self._attempts = attempts
        self._tried: list[Script] = []

    async def _adopt(self, candidate: Script) -> bool:
        """Go on with ``candidate`` if it shows the difference, and return whether it does."""
        if not candidate or candidate in self._tried or len(self._tried) >= self._attempts:
            return False
        self._tried.append(candidate)
        found = await self._attempt(candidate)
        if not (found and found.signature & self._signature):
            return False
        self.script = candidate[: found.steps]
        self.difference = found
        return True

    async def drop_steps(self, size: int) -> None:
        """Try without each run of ``size`` steps. Later steps depend on earlier ones, so start at the end."""
        end = len(self.script)
        while end > 0:
            start = max(0, end - size)
            await self._adopt(self.script[:start] + self.script[end:])
            end = min(start, len(self.script))

    async def simplify_steps(self, simpler: Simpler) -> None:
        index = 0
        while index < len(self.script):
            for form in simpler(self.script[index]):
                if await self._adopt([*self.script[:index], form, *self.script[index + 1 :]]):
                    break
            else:
                index += 1


async def shrink(
    script: Script, difference: Difference, attempt: Attempt, simpler: Simpler, attempts: int
) -> tuple[Script, Difference]:
    """Return the shortest script found in at most ``attempts`` runs, and the difference that it shows."""
    shrinker = _Shrinker(script, difference, attempt, attempts)
    size = len(shrinker.script) // 4
    while size > 1:
        await shrinker.drop_steps(size)
        size //= 2
    before = None
    while shrinker.script != before:
        before = shrinker.script
        await shrinker.drop_steps(1)
        await shrinker.simplify_steps(simpler)
    return shrinker.script, shrinker.difference
