"""Keeps one simulated component running: starts its process, and starts another when that has exited."""

import signal
from collections.abc import Callable, Coroutine
from contextvars import Context
from typing import Any

from minik8s.kubeclient.leaderelection import LostLeadership
from minik8s.simulation.loop import Task
from minik8s.simulation.network import Network
from minik8s.simulation.process import Loop, Process

RESTART_SECONDS = 1.0


class Component:
    """A component on the host at ``address``. A subclass supplies ``main``; ``process`` is its latest run.

    ``note`` gets a line for the trace at each start and exit. ``log`` collects the log lines of all runs.
    """

    def __init__(self, name: str, address: str, loop: Loop, network: Network, seed: int) -> None:
        self.name = name
        self.address = address
        self.runs = 0
        self.log: list[str] = []
        self.note: Callable[[str], None] = lambda line: None
        self.on_start: Callable[[], None] = lambda: None
        self.process: Process
        self._loop = loop
        self._network = network
        self._seed = seed
        self._main: Task
        self._restart: Any = None
        self._stopped = False

    def main(self, process: Process) -> Coroutine[Any, Any, Any]:
        """Return the coroutine that runs the component in a new process."""
        raise NotImplementedError

    @property
    def running(self) -> bool:
        """Whether the component has a process, which may be paused."""
        return bool(self.runs) and self.process.alive

    def start(self) -> None:
        """Start a process, unless one is running."""
        self._cancel_restart()
        if self.running or self._stopped:
            return
        self.runs += 1
        seed = f"{self._seed}/{self.name}/{self.runs}"
        process = Process(self.name, self.address, self._loop, self._network, seed)
        self.process = process
        self._main = process.spawn(self.main(process))
        self._main.add_done_callback(lambda task: self._exited(process, task), context=process.context())
        self.note(f"start {self.name}")
        self.on_start()

    def stop(self) -> None:
        """Kill the process for good: nothing starts the component again."""
        self._stopped = True
        if self.running:
            self.process.crash()

    def crash(self, down: float | None = RESTART_SECONDS) -> None:
        """Kill the process, and start the next one after ``down`` seconds. With None, only ``start`` does."""
        self._cancel_restart()
        if self.running:
            self.process.crash()
        if down is not None:
            self._restart = self._loop.call_later(down, self.start, context=Context())

    def signal(self, number: int) -> None:
        """Deliver SIGKILL, SIGTERM, SIGINT, SIGSTOP or SIGCONT. Raises ValueError for another signal."""
        process = self.process
        if number == signal.SIGKILL:
            self.crash()
        elif number == signal.SIGSTOP:
            self._loop.suspend(process)
        elif number == signal.SIGCONT:
            self._loop.resume(process)
        elif number in (signal.SIGTERM, signal.SIGINT):
            self._loop.call_soon(process.signal_handlers.get(number, self._main.cancel), context=process.context())
        else:
            raise ValueError(f"signal {number} is not simulated: use SIGKILL, SIGTERM, SIGINT, SIGSTOP or SIGCONT")

    def _cancel_restart(self) -> None:
        if self._restart is not None:
            self._restart.cancel()
            self._restart = None

    def _exited(self, process: Process, main: Task) -> None:
        error = None if main.cancelled() else main.exception()
        if not process.alive:
            return
        if error is not None and not isinstance(error, LostLeadership):
            self._loop.call_exception_handler({"message": "it exited", "exception": error, "task": main})
        self.note(f"exit {self.name}")
        self.crash()
