"""Turns whatever stopped ``up`` or ``down`` into one message that says what to do."""

import errno
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home

#: With fewer free bytes than this, the disk is the likely cause of any failure.
_NEARLY_FULL = 1 << 20


@contextmanager
def explained(home: Home) -> Iterator[None]:
    """Convert an OSError or a subprocess failure in the block to ClusterError."""
    try:
        yield
    except BrokenPipeError:
        raise
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            folder = os.path.dirname(error.filename) if isinstance(error.filename, str) else ""
            ours = not folder or folder.startswith(str(home.path.parent))
            raise ClusterError(_no_space(home) if ours else f"no space left in {folder}: free some") from None
        where = f"{error.filename}: " if error.filename else ""
        raise ClusterError(f"{where}{error.strerror or error}") from error
    except subprocess.SubprocessError as error:
        raise ClusterError(str(error)) from error


def disk_hint(home: Home) -> str:
    """Return a line to append to an error message if the cluster's disk is full or nearly so, else an empty string.

    The components' logs cannot show this cause, since they are on the same disk.
    """
    try:
        disk = os.statvfs(home.path.parent)
    except OSError:
        return ""
    full = (disk.f_blocks and disk.f_bavail * disk.f_frsize < _NEARLY_FULL) or (disk.f_files and not disk.f_favail)
    return f"\n{_no_space(home)}" if full else ""


def _no_space(home: Home) -> str:
    return f"no space left in {home.path.parent}: free some, or set MK8S_HOME to a folder on another disk"


def log_tail(home: Home, process: str, lines: int = 8) -> str:
    """Return the last lines of a process's log, indented and without the stack frames of tracebacks."""
    try:
        text = home.log(process).read_text(errors="replace")
    except OSError:
        text = ""
    kept = [line for line in text.splitlines() if line and not line.startswith(("  ", "Traceback (most recent call"))]
    return "\n".join(f"  {line}" for line in list(dict.fromkeys(kept[-lines:])) or ["(nothing)"])
