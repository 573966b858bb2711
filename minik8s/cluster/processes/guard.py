"""The guard: a process that does nothing but wait for the supervisor's death, and then becomes the supervisor.

So kill -9 of the supervisor costs half a second of supervision, not the cluster. The supervisor watches the guard in turn.
It is a shell, which needs a small part of an interpreter's memory. It reads a pipe that only the supervisor holds open.
"""

import functools
import os
import sys
from collections.abc import Callable, Sequence

from minik8s.cluster.processes.zygote import detach

#: The pause is long enough that whoever kills everything at once gets the guard too, short enough that nobody waits.
_SCRIPT = 'read -r _; command -p sleep 0.5; exec "$@" </dev/null'


@functools.cache
def _lifeline() -> int:
    """The read end of a pipe that nobody writes to, and that ends with this process."""
    return os.pipe()[0]


def fork(arguments: Sequence[str], record: Callable[[int], None]) -> int:
    """Start the guard of the calling process; ``arguments`` are the interpreter's for a new supervisor."""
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
