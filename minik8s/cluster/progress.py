"""Progress output for ``up`` and ``down``: a spinner on a terminal, plain lines otherwise."""

import contextlib
import shutil
import sys
import time
from collections.abc import AsyncIterator
from typing import TextIO

_FRAMES = "⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏"
#: Minimum seconds between status lines when the output is not a terminal.
_LOG_INTERVAL = 5.0
#: The columns that the check mark and the elapsed time take before a step's text.
_MARK_WIDTH = 2
_TIME_WIDTH = 10


class Progress:
    """Prints the progress of a long command.

    - :meth:`done` prints a completed step with the elapsed time.
    - :meth:`note` prints a remark.
    - :meth:`spinning` shows a spinner during a wait.
    """

    def __init__(self, stream: TextIO | None = None, *, quiet: bool = False) -> None:
        self._stream = sys.stdout if stream is None else stream
        self._terminal = self._stream.isatty()
        self._quiet = quiet
        self._began = time.monotonic()
        self._updated = self._began
        self._status = ""
        self._logged = ""

    def _print(self, text: str, end: str = "\n") -> None:
        if not self._quiet:
            with contextlib.suppress(OSError):  # a closed terminal or pipe must not stop the work or its clean-up
                print(text, end=end, file=self._stream, flush=True)

    def done(self, text: str) -> None:
        elapsed = time.monotonic() - self._began
        self._clear()
        mark = "\033[32m✓\033[0m " if self._terminal else ""
        self._print(f"{mark}{elapsed:5.2f} s  {text}")

    def note(self, text: str) -> None:
        self._clear()
        indent = _TIME_WIDTH + (_MARK_WIDTH if self._terminal else 0)
        self._print(" " * indent + text)

    def update(self, text: str, *, log: bool = True) -> None:
        """Replace the spinner's text.

        If the output is not a terminal and ``log`` is set, print the text as a line instead, when it has changed and
        at most every few seconds.
        """
        self._status = text
        if self._terminal or not log:
            return
        now = time.monotonic()
        is_due = not self._logged or now - self._updated >= _LOG_INTERVAL
        if is_due and text != self._logged:
            self._logged = text
            self._updated = now
            self.note(text)

    def _clear(self) -> None:
        if self._terminal:
            self._print("\r\033[K", end="")

    @contextlib.asynccontextmanager
    async def spinning(self, what: str) -> AsyncIterator[None]:
        """Show a spinner with the text ``what`` while the block runs, if the output is a terminal."""
        import asyncio  # noqa: PLC0415 - commands that never wait start faster

        loop = asyncio.get_running_loop()
        timer: asyncio.Handle | None = None

        def draw(frame: int) -> None:
            nonlocal timer
            width = shutil.get_terminal_size().columns - 3  # a line that wraps cannot be overwritten
            self._print(f"\r\033[K{_FRAMES[frame % len(_FRAMES)]} {self._status[:width]}", end="")
            timer = loop.call_later(0.1, draw, frame + 1)

        self._status = what
        if self._terminal:
            timer = loop.call_soon(draw, 0)
        try:
            yield
        finally:
            if timer:
                timer.cancel()
                self._clear()
