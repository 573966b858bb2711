"""Turns whatever stopped ``up`` or ``down`` into one message that says what to do."""

import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from minik8s.cluster import ClusterError
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import Home

_TRACEBACK_PREFIXES = ("  ", "Traceback (most recent call")


class NoSpaceError(ClusterError):
    """The disk is full. The message already names it and the remedy."""


@contextmanager
def explained(home: Home) -> Iterator[None]:
    """Convert an OSError or a subprocess failure in the block to ClusterError."""
    try:
        yield
    except BrokenPipeError:
        raise
    except OSError as error:
        if disk.is_no_space(error):
            raise NoSpaceError(disk.explain(error, home)) from None
        where = f"{error.filename}: " if error.filename else ""
        raise ClusterError(f"{where}{error.strerror or error}") from error
    except subprocess.SubprocessError as error:
        raise ClusterError(str(error)) from error


@contextmanager
def exclusively(home: Home, note: Callable[[str], None]) -> Iterator[None]:
    """Hold the cluster's lock during an :func:`explained` block. ``note`` prints why that takes a while."""
    with explained(home), home.locked(lambda: note("waiting for another mk8s command on this cluster to finish")):
        yield


def log_tail(home: Home, process: str, lines: int = 8) -> str:
    """Return the last lines of a process's log, indented and without the stack frames of tracebacks."""
    try:
        text = home.log(process).read_text(errors="replace")
    except FileNotFoundError:
        text = ""
    except OSError as error:
        text = f"({home.log(process)} cannot be read: {error.strerror})"
    messages = [line for line in text.splitlines() if line and not line.startswith(_TRACEBACK_PREFIXES)]
    distinct = list(dict.fromkeys(reversed(messages[-lines:])))[::-1]  # the last line stays last
    return "\n".join(f"  {line}" for line in distinct or ["(nothing)"])
