"""Sorts log records by simulated component, with virtual timestamps, and reports those that carry an exception."""

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import override

from minik8s.componentbase import handlererrors
from minik8s.simulation.loop import OWNER
from minik8s.simulation.process import Process
from minik8s.simulation.supervisor import Component
from minik8s.util.formats.printable import printable

#: A component's log keeps about this many of its last lines.
_MAX_LINES = 20_000


class LogCollector(logging.Handler):
    """Appends each record of a live simulated process to its component's ``log``.

    ``on_error(process, message, exception)`` is called for a record of level ERROR with an exception, which is how
    the components report a bug that they survive. Our own exception classes do not count: controllers raise them to
    be retried. They do count in an event handler, which is never retried.
    """

    def __init__(
        self, components: Mapping[str, Component], on_error: Callable[[Process, str, BaseException | None], None]
    ) -> None:
        super().__init__()
        self._components = components
        self._on_error = on_error

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Replace the root logger's handlers during the block. They still get the records of all other code."""
        _router.add(self)
        try:
            yield
        finally:
            _router.remove()

    @override
    def emit(self, record: logging.LogRecord) -> None:
        """Store a component's record, and pass on any other."""
        process = OWNER.get()
        component = self._components.get(process.name) if process is not None else None
        if component is None:
            _router.pass_on(record)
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
        is_retried = type(error).__module__.startswith("minik8s.") and record.name != handlererrors.log.name
        if error is not None and not is_retried:
            self._on_error(process, message, error)


class _Router(logging.Handler):
    """The root logger's only handler while any simulation runs. Several may, each in a thread of its own."""

    def __init__(self) -> None:
        super().__init__()
        self._collectors: dict[int, list[LogCollector]] = {}
        self._changing = threading.Lock()
        self._original_handlers: list[logging.Handler] = []
        self._original_level = logging.WARNING

    def add(self, collector: LogCollector) -> None:
        """Send the calling thread's records to a collector, until ``remove``."""
        root = logging.getLogger()
        with self._changing:
            if not self._collectors:
                self._original_handlers = root.handlers
                self._original_level = root.level
                root.handlers = [self]
                root.setLevel(min(root.level, logging.INFO))
            self._collectors.setdefault(threading.get_ident(), []).append(collector)

    def remove(self) -> None:
        """Undo the calling thread's last ``add``."""
        root = logging.getLogger()
        thread = threading.get_ident()
        with self._changing:
            self._collectors[thread].pop()
            if not self._collectors[thread]:
                del self._collectors[thread]
            if not self._collectors:
                root.handlers = self._original_handlers
                root.setLevel(self._original_level)

    @override
    def emit(self, record: logging.LogRecord) -> None:
        """Give a record to the collector of the calling thread, if it has one."""
        if collectors := self._collectors.get(threading.get_ident()):
            collectors[-1].emit(record)
        else:
            self.pass_on(record)

    def pass_on(self, record: logging.LogRecord) -> None:
        """Give a record to the handlers that the root logger had before."""
        for handler in self._original_handlers:
            if record.levelno >= max(handler.level, self._original_level):
                handler.handle(record)


_router = _Router()
