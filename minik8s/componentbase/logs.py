"""Logging to standard error in klog's format: level letter, time, pid and module.

Clients and pods can trigger log lines, so they must not be able to flood or forge them. Each call site is limited to
a burst of :data:`BURST` lines and then :data:`PER_SECOND`; control characters are escaped and long lines truncated.
"""

import logging
import sys
import time
from collections import Counter, defaultdict
from socket import gaierror
from typing import TYPE_CHECKING, Any, override

from minik8s.util.tokenbucket import TokenBucket

if TYPE_CHECKING:
    import asyncio

_LETTERS = {"DEBUG": "D", "INFO": "I", "WARNING": "W", "ERROR": "E", "CRITICAL": "F"}

BURST = 300.0
PER_SECOND = 2.0
MAX_LINE = 8192  # characters
_DEBUG_VERBOSITY = 4


class RateLimitFilter(logging.Filter):
    """Rate-limits log records per call site. The next record that passes reports how many were dropped."""

    def __init__(self) -> None:
        super().__init__()
        self._budgets: dict[tuple[str, int], TokenBucket] = defaultdict(lambda: TokenBucket(BURST, PER_SECOND))
        self._dropped: Counter[tuple[str, int]] = Counter()

    @override
    def filter(self, record: logging.LogRecord) -> bool:
        call_site = record.pathname, record.lineno
        if not self._budgets[call_site].take(record.created):
            self._dropped[call_site] += 1
            return False
        if dropped := self._dropped.pop(call_site, 0):
            record.held_back = dropped
        return True


class _Formatter(logging.Formatter):
    @override
    def format(self, record: logging.LogRecord) -> str:
        clock = time.strftime("%m%d %H:%M:%S", time.localtime(record.created))
        letter = _LETTERS.get(record.levelname, "I")
        message = record.getMessage()
        if len(message) > MAX_LINE:
            message = message[:MAX_LINE] + "..."
        if not message.isprintable():
            message = "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in message)
        if held_back := getattr(record, "held_back", 0):
            message += f" (and {held_back} similar lines suppressed)"
        module = record.name.removeprefix("minik8s.")
        text = f"{letter}{clock}.{int(record.msecs):03d} {record.process} {module}] {message}"
        if record.exc_info:
            text += "\n" + self.formatException(record.exc_info)
        return text


def log_unless_disconnected(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Log an event loop's error, unless it only says that an abandoned connection attempt has failed.

    If a connection attempt is cancelled as its handshake ends, uvloop closes the socket, still writes the last message
    of the handshake, and reports the failure with a traceback. If the peer closes its end just as an attempt is
    cancelled, uvloop leaves the error in the handshake's future, and reports that nobody has retrieved it. It does
    the same if the attempt is cancelled while it resolves a name, and that then fails.
    """
    error = context.get("exception")
    wrote_to_closed_socket = isinstance(error, RuntimeError) and str(error).endswith("the handler is closed")
    is_plain_future = "future" in context and not hasattr(context["future"], "get_coro")  # a task has that method
    is_unawaited_disconnection = is_plain_future and isinstance(error, (ConnectionError, gaierror))
    if not (is_unawaited_disconnection or (wrote_to_closed_socket and "transport" in context)):
        loop.default_exception_handler(context)


def setup(verbosity: int = 0) -> None:
    """Send everything at INFO and above (DEBUG when ``verbosity`` is 4 or more, as with klog's ``-v``) to stderr."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(_Formatter())
    handler.addFilter(RateLimitFilter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(logging.DEBUG if verbosity >= _DEBUG_VERBOSITY else logging.INFO)
    for noisy in ("httpx", "httpcore", "asyncio", "uvicorn.error", "uvicorn.access", "docker", "urllib3"):
        logging.getLogger(noisy).setLevel(logging.WARNING)
