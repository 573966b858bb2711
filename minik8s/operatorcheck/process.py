"""The operator as a process on this machine."""

import os
import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from minik8s.cluster.host.sandbox import Sandbox
from minik8s.util.host import system

#: Returns the command and its environment, given the proxy's URL.
type Launch = Callable[[str], tuple[Sequence[str], Mapping[str, str]]]
#: The CPU time between two samples that timers alone may take.
_IDLE_CPU_SECONDS = 0.002


class Operator(Protocol):
    """The program under test. Each incarnation gets a listener of its own, and only a run calls these methods."""

    def listener(self) -> socket.socket:
        """Return a bound socket that the next incarnation can reach."""

    async def start(self, port: int) -> None:
        """Start an incarnation that uses the proxy on this port."""

    async def stop(self) -> str:
        """Kill the incarnation, if there is one, and return how it ended."""

    def has_exited(self) -> bool: ...

    def pids(self) -> list[int]:
        """Return the processes whose use of the CPU shows that the operator is busy."""

    async def take_output(self) -> str:
        """Return the output since the last call."""


class OperatorProcess:
    """An :class:`Operator` that runs in a sandbox, with its output in a file in ``folder``."""

    def __init__(self, sandbox: Sandbox, launch: Launch, folder: Path, proxy_port: int = 0) -> None:
        self._proxy_port = proxy_port
        self._sandbox = sandbox
        self._launch = launch
        self._output = folder / "operator.log"
        self._output.touch()
        self._pid = 0

    def listener(self) -> socket.socket:
        listener = self._sandbox.socket()
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, bool(self._proxy_port))
        listener.bind(("127.0.0.1", self._proxy_port))
        return listener

    async def start(self, port: int) -> None:
        self._pid = self._sandbox.start(*self._launch(f"https://127.0.0.1:{port}"), self._output)

    async def stop(self) -> str:
        self._pid = 0
        code = self._sandbox.kill() or 0
        return f"exited with code {code}" if code >= 0 else f"was killed by signal {-code}"

    def has_exited(self) -> bool:
        return bool(self._pid) and not system.start_time(self._pid)

    def pids(self) -> list[int]:
        return _with_descendants(self._pid) if self._pid else []

    async def take_output(self) -> str:
        text = self._output.read_text(errors="replace")
        os.truncate(self._output, 0)
        return text


def _with_descendants(pid: int) -> list[int]:
    """Return a process and those that it started, as a wrapper script does."""
    return [pid, *(descendant for child in system.children(pid) for descendant in _with_descendants(child))]


class Rounds:
    """Detects when each of some processes has been seen asleep, and so has finished the work that it had.

    A round is complete once every process has been sampled asleep, not necessarily at the same time: on a loaded
    machine that hardly ever happens, since even a timer keeps a process waiting for a CPU.
    """

    def __init__(self, pids: Callable[[], list[int]]) -> None:
        self._pids = pids
        self._awake: list[int] = []
        self._cpu_seconds: dict[int, float] = {}

    def sample(self) -> bool:
        """Sample the processes that were still awake, and return whether the round is complete."""
        is_awake = _is_runnable if system.LINUX else self._has_run
        self._awake = list(filter(is_awake, self._awake or self._pids()))
        return not self._awake

    def _has_run(self, pid: int) -> bool:
        """Return whether a process has used the CPU since its last sample. macOS reports sleeping ones as running."""
        before = self._cpu_seconds.get(pid, 0.0)
        self._cpu_seconds[pid] = system.cpu_seconds(pid)
        return self._cpu_seconds[pid] - before > _IDLE_CPU_SECONDS


def _is_runnable(pid: int) -> bool:
    """Return whether any thread of a process is running, waiting for a CPU, or waiting for the disk."""
    with suppress(OSError):  # the process or one of its threads may end meanwhile
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(OSError), open(f"/proc/{pid}/task/{thread}/stat", "rb", buffering=0) as file:
                _, _, after_name = file.read(128).rpartition(b") ")
                if after_name.startswith((b"R", b"D")):
                    return True
    return False
