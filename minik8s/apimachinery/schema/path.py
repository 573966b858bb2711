"""Field paths that are formatted lazily, so that a long name is not copied for each item of a long list below it."""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import override

#: Upstream's decoder reports at most this many unknown and duplicate fields.
_MAX_PATHS = 100
#: The limit on their total length, in characters. The first is always reported.
_MAX_TOTAL_LENGTH = 1 << 20


class _Key(str):
    """A map key, which is printed in brackets."""


class Path:
    """A field path such as ``spec.containers[0].image`` or ``spec.limits[cpu]``."""

    __slots__ = ("_parent", "_step")

    def __init__(self, above: Path | None = None, step: str | int = "") -> None:
        self._parent = above
        self._step = step

    def field(self, name: str) -> Path:
        return Path(self, name)

    def key(self, name: str) -> Path:
        return Path(self, _Key(name))

    def item(self, index: int) -> Path:
        return Path(self, index)

    def _steps(self) -> Iterator[str]:
        """Yield the formatted path elements from last to first."""
        current: Path | None = self
        while current is not None and current._parent is not None:  # noqa: SLF001
            yield f"[{current._step}]" if isinstance(current._step, int | _Key) else f".{current._step}"  # noqa: SLF001
            current = current._parent  # noqa: SLF001

    @override
    def __str__(self) -> str:
        return "".join(reversed(list(self._steps()))).removeprefix(".")


def format_paths(paths: Iterable[Path]) -> list[str]:
    """Format field paths as strings, up to the limits on their number and total length."""
    formatted: list[str] = []
    size = 0
    for path in islice(paths, _MAX_PATHS):
        if size > _MAX_TOTAL_LENGTH:
            break
        formatted.append(str(path))
        size += len(formatted[-1])
    return formatted
