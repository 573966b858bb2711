"""One supervised process: its state, its signals, and the decision when to start it again."""

import os
import signal
from dataclasses import dataclass, field
from typing import Any

from minik8s.cluster.planning.parts import STORE, Process
from minik8s.cluster.processes.handle import Handle
from minik8s.cluster.processes.terminal import Terminal
from minik8s.util.backoff import Backoff

BACKOFF = 0.1
BACKOFF_MAX = 10.0
#: Seconds of uptime after which a process's restart back-off is reset.
STABLE = 10.0
#: Seconds between SIGTERM and SIGKILL.
GRACE = 6.0


@dataclass
class ManagedProcess:
    """The state of one supervised process.

    ``process`` describes the component to run. It is None for the guard, the helper that restarts the supervisor if
    it dies. While the process is not running, it is started again at ``due``, or forgotten if it is not ``wanted``.
    """

    name: str
    process: Process | None
    pid: int = 0
    pidfd: int = -1
    is_child: bool = False
    started: float = 0.0
    restarts: int = 0
    failures: int = 0
    due: float = 0.0
    last_exit: str = ""
    wanted: bool = True
    command: list[str] = field(default_factory=list)
    handle: Handle | None = None  # signals the process and waits for it, even if it is not our child
    terminal: Terminal | None = None  # set while a developer runs the process on their own terminal
    restart_requested: bool = False

    @property
    def running(self) -> bool:
        return self.handle is not None

    @property
    def tier(self) -> int:
        """The place in the start-up order."""
        return self.process.tier if self.process else STORE

    def schedule_restart(self, exit_status: str, now: float) -> float:
        """Count an exit and return the seconds until the restart: none after a stable run, else a growing back-off."""
        self.failures = 0 if now - self.started >= STABLE else self.failures + 1
        delay = Backoff(BACKOFF, BACKOFF_MAX).delay(self.failures - 1) if self.failures else 0.0
        self.due = now + delay
        self.restarts += 1
        self.last_exit = exit_status
        return delay

    def status(self, now: float) -> dict[str, Any]:
        age = now - self.started if self.running else 0.0
        return {
            "name": self.name,
            "pid": self.pid if self.running else 0,
            "restarts": self.restarts,
            "failures": 0 if age >= STABLE else self.failures,
            "last_exit": self.last_exit,
            "age": age,
            "waiting": 0.0 if self.running or self.terminal else max(0.0, self.due - now),
        }

    def send_signal(self, number: int) -> None:
        if self.handle:
            self.handle.signal(number)
            self.handle.signal(signal.SIGCONT)  # a paused process handles no SIGTERM

    def terminate(self, grace: float = GRACE) -> None:
        """Send SIGTERM, wait up to ``grace`` seconds for the exit, and send SIGKILL."""
        if self.handle:
            self.send_signal(signal.SIGTERM)
            self.handle.has_exited(grace)
            self.send_signal(signal.SIGKILL)

    def request_restart(self, grace: float = GRACE) -> None:
        """End the process, so that the main loop starts it again at once and counts no failure."""
        self.due = 0.0
        if self.running:
            self.restart_requested = True
            self.terminate(grace)

    def reap(self) -> str:
        """Reap the exited process and describe its exit status, which only its parent can learn."""
        if not self.is_child:
            return "ended"
        try:
            code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        except ChildProcessError:
            return "ended"
        return f"exited with {code}" if code >= 0 else f"was killed by {signal.Signals(-code).name}"
