"""A plugin of coverage.py: a measured process has another one save its data before it kills it.

coverage.py saves only at an exit, and most test clusters end by SIGKILL. Plugins load before the path to a checkout is
set up, so this file is copied to ``site-packages`` and imports nothing of ours.
"""

import contextlib
import os
import re
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

#: Has a file for each measured process, named by its pid. The process deletes it when it has saved on request.
UNSAVED = Path(sys.prefix, "unsaved-coverage")
_SAVE_SIGNAL = signal.SIGURG  # other processes ignore it
_SAVE_TIMEOUT = 5.0


def coverage_init(_registry: object, _options: object) -> None:
    """Prepare this process to save on request, and to make that request. coverage.py calls it again after a fork."""
    with contextlib.suppress(OSError, ValueError):  # as another user, or outside the main thread
        signal.signal(_SAVE_SIGNAL, _save)
        (UNSAVED / str(os.getpid())).touch()
    if os.kill.__module__ == __name__:
        return
    os.kill = _saving_first(os.kill, int)
    if hasattr(signal, "pidfd_send_signal"):
        signal.pidfd_send_signal = _saving_first(signal.pidfd_send_signal, _pid_of)


def _save(_number: int, _frame: object) -> None:
    import coverage

    if measurement := coverage.Coverage.current():
        measurement.save()
    (UNSAVED / str(os.getpid())).unlink(missing_ok=True)


def _pid_of(pidfd: int) -> int:
    return int(re.findall(r"^Pid:\s*(\S+)", Path(f"/proc/self/fdinfo/{pidfd}").read_text(), re.MULTILINE)[0])


def _saving_first(send: Callable[..., None], pid_of: Callable[[int], int]) -> Callable[..., None]:
    def send_signal(target: int, number: int, *rest: object) -> None:
        if number == signal.SIGKILL and (unsaved := UNSAVED / str(pid_of(target))).exists():
            deadline = time.monotonic() + _SAVE_TIMEOUT  # a paused process cannot answer
            send(target, _SAVE_SIGNAL)
            while unsaved.exists() and time.monotonic() < deadline:
                time.sleep(0.01)
        send(target, number, *rest)

    return send_signal
