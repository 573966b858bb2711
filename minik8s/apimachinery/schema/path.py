"""Where something stands in a value, written down only when it is told: a long name above a long list is not copied for each item."""

from collections.abc import Iterable, Iterator
from itertools import islice

#: Upstream's decoder remembers so many unknown and duplicate fields.
_MOST = 100
#: So many characters all of them may have together; the first is always told.
_LONGEST = 1 << 20


class _Key(str):
    """The name of a map's entry, which stands in brackets."""


class Path:
    """``spec.containers[0].image``, ``spec.limits[cpu]``"""

    __slots__ = ("_above", "_step")

    def __init__(self, above: "Path | None" = None, step: str | int = "") -> None:
        self._above = above
        self._step = step

    def field(self, name: str) -> "Path":
        return Path(self, name)

    def key(self, name: str) -> "Path":
        return Path(self, _Key(name))

    def item(self, index: int) -> "Path":
        return Path(self, index)

    def _steps(self) -> Iterator[str]:
        """From the last to the first."""
        at: Path | None = self
        while at is not None and at._above is not None:
            yield f"[{at._step}]" if isinstance(at._step, int | _Key) else f".{at._step}"
            at = at._above

    def __str__(self) -> str:
        return "".join(reversed(list(self._steps()))).removeprefix(".")


def told(paths: Iterable[Path]) -> list[str]:
    """The first of them as text."""
    found: list[str] = []
    size = 0
    for path in islice(paths, _MOST):
        if size > _LONGEST:
            break
        found.append(str(path))
        size += len(found[-1])
    return found
