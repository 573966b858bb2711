"""The guard: a process that waits for the supervisor to die and then execs a new supervisor.

A ``kill -9`` of the supervisor thus costs half a second of supervision, not the cluster. The supervisor restarts the
guard in turn. The guard is a shell, to save memory, and blocks on a pipe that only the supervisor holds open.
"""

import functools
import os
import sys
from collections.abc import Callable, Sequence

from minik8s.cluster.processes.zygote import detach

#: The short sleep lets a command that kills everything at once get the guard too.
_SCRIPT = 'read -r _; command -p sleep 0.5; exec "$@" </dev/null'


@functools.cache
def _lifeline() -> int:
    """Return the read end of a pipe that reaches EOF when this process exits."""
    return os.pipe()[0]


def fork(arguments: Sequence[str], record: Callable[[int], None]) -> int:
    """Fork the guard, which starts a new supervisor when this process exits, and return its pid.

    ``arguments`` are the Python arguments of that supervisor. The child first calls ``record`` with its pid, to
    write its pid file.
    """
    lifeline = _lifeline()
    pid = os.fork()
    if pid:
        return pid
    try:
        detach()
        record(os.getpid())
        os.dup2(lifeline, 0)
        os.execv("/bin/sh", ["sh", "-c", _SCRIPT, "minik8s.cluster.processes.guard", sys.executable, *arguments])
    except OSError as error:
        print(f"the guard cannot start: {error}", file=sys.stderr, flush=True)
    finally:
        os._exit(1)
