"""Sorts log records by simulated component, with virtual timestamps, and reports those that carry an exception."""

import contextlib
import logging
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime

from minik8s.componentbase.formats.printable import printable
from minik8s.simulation.loop import OWNER
from minik8s.simulation.process import Process
from minik8s.simulation.supervisor import Component

#: A component's log keeps about this many of its last lines.
_MAX_LINES = 20_000


class LogCollector(logging.Handler):
    """Appends each record of a live simulated process to its component's ``log``.

    ``on_error(process, message, exception)`` is called for a record of level ERROR with an exception, which is how
    the components report a bug that they survive. Our own exception classes do not count: controllers raise them to
    be retried.
    """

    def __init__(
        self, components: Mapping[str, Component], on_error: Callable[[Process, str, BaseException | None], None]
    ) -> None:
        super().__init__()
        self._components = components
        self._on_error = on_error
        self._original_handlers: list[logging.Handler] = []
        self._original_level = logging.WARNING

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Replace the root logger's handlers during the block. They still get the records of all other code."""
        root = logging.getLogger()
        self._original_handlers = root.handlers
        self._original_level = root.level
        root.handlers = [self]
        root.setLevel(min(root.level, logging.INFO))
        try:
            yield
        finally:
            root.handlers = self._original_handlers
            root.setLevel(self._original_level)

    def emit(self, record: logging.LogRecord) -> None:
        """Store a component's record, and pass on any other."""
        process = OWNER.get()
        component = self._components.get(process.name) if process is not None else None
        if component is None:
            for handler in self._original_handlers:
                if record.levelno >= max(handler.level, self._original_level):
                    handler.handle(record)
            return
        if not process.alive:
            return
        clock = datetime.fromtimestamp(process.time(), UTC).strftime("%m%d %H:%M:%S.%f")[:-3]
        source = record.name.removeprefix("minik8s.")
        message = printable(record.getMessage())
        component.log.append(f"{record.levelname[0]}{clock} {component.runs} {source}] {message}")
        if len(component.log) > 2 * _MAX_LINES:
            del component.log[:_MAX_LINES]
        error = record.exc_info[1] if record.exc_info and record.levelno >= logging.ERROR else None
        if error is not None and not type(error).__module__.startswith("minik8s."):
            self._on_error(process, message, error)
