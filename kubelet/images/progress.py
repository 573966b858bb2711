"""Progress of an image pull, in bytes per layer.

CRI's ``PullImage`` has no progress channel, so the tracker travels in a context variable: the caller opens
:func:`tracking`, and the code that downloads, also in another thread, updates :func:`current`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import override

from minik8s.util.formats.sizes import megabytes


class PullProgress:
    """Downloaded and total bytes of the layers that a pull has to fetch."""

    def __init__(self) -> None:
        self._layers: dict[str, tuple[int, int]] = {}

    def expect(self, layer: str, size: int) -> None:
        """Add a layer to the total."""
        self._layers.setdefault(layer, (0, size))

    def advance(self, layer: str, downloaded: int | None = None) -> None:
        """Record how many bytes of an expected layer have arrived; all of them by default."""
        if layer in self._layers:
            size = self._layers[layer][1]
            self._layers[layer] = size if downloaded is None else min(downloaded, size), size

    @override
    def __str__(self) -> str:
        """For example ``12.0 of 48.0 MB (25%)``; empty until a size is known."""
        layers = list(self._layers.values())  # another thread may add one
        downloaded = sum(downloaded for downloaded, _ in layers)
        total = sum(size for _, size in layers)
        if not total:
            return ""
        if downloaded == total:
            return f"unpacking {megabytes(total)}"
        return f"{downloaded / 1e6:.1f} of {megabytes(total)} ({100 * downloaded // total}%)"


_current: ContextVar[PullProgress | None] = ContextVar("pull_progress", default=None)


def current() -> PullProgress:
    """The tracker of the pull in this context; a throwaway one when nobody is tracking."""
    return _current.get() or PullProgress()


@contextmanager
def tracking() -> Iterator[PullProgress]:
    """Track the pull that runs inside the block."""
    progress = PullProgress()
    token = _current.set(progress)
    try:
        yield progress
    finally:
        _current.reset(token)
