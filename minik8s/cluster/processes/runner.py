"""Carries out the supervisor's decisions: forks, adopts, replaces and stops processes, and keeps their pid files."""

import contextlib
import os
import selectors
import signal
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from minik8s.apimachinery.release import RELEASE
from minik8s.cluster.planning.parts import REST
from minik8s.cluster.processes import guard, zygote
from minik8s.cluster.processes.handle import Handle
from minik8s.cluster.processes.handover import Successor
from minik8s.cluster.processes.managed import GRACE, ManagedProcess
from minik8s.cluster.processes.ondemand import as_sole_candidate
from minik8s.cluster.processes.terminal import Terminal
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util.host import system

#: Seconds between SIGTERM and SIGKILL on a terminal, where a process at a breakpoint does not handle SIGTERM.
_TERMINAL_GRACE = 1.0
#: Seconds to wait for the exit after SIGKILL.
_KILL_TIMEOUT = 5.0


def log_line(text: str) -> None:
    timestamp = time.strftime("%m%d %H:%M:%S")
    with contextlib.suppress(OSError):  # a full disk must not kill the supervisor
        print(f"I{timestamp} {os.getpid()} cluster.supervisor] {text}", file=sys.stderr, flush=True)


class Preloader:
    """Imports the modules that forks share, one at a time, so that the supervisor can serve requests in between."""

    def __init__(self) -> None:
        self.pending = deque(zygote.SHARED[REST] if system.LINUX else ())
        self._seconds = 0.0

    def import_next(self) -> None:
        began = time.monotonic()
        zygote.preload(self.pending.popleft())
        self._seconds += time.monotonic() - began
        if not self.pending:
            log_line(f"preloaded the shared modules in {self._seconds:.2f} s")

    def import_for(self, tier: int) -> None:
        """Import all that a process of this tier shares."""
        while zygote.SHARED[tier][-1] in self.pending:
            self.import_next()

    def share(self, package: str) -> None:
        """Import a component once for several processes. Its import must register no metric: all forks inherit it."""
        if system.LINUX and not zygote.LOADED.has_changed():
            self.import_for(REST)
            try:
                zygote.import_ahead(package)
            except Exception as error:  # each process then fails by itself, and logs the traceback
                log_line(f"cannot preload {package}: {error}")


class Runner:
    """Runs processes, and has ``selector`` call ``on_exit`` for each that exits.

    ``successor`` holds the Python arguments with which the guard starts a replacement supervisor.
    """

    def __init__(
        self,
        home: Home,
        selector: selectors.BaseSelector,
        successor: list[str],
        on_exit: Callable[[ManagedProcess], None],
    ) -> None:
        self._home = home
        self._selector = selector
        self._successor = successor
        self._on_exit = on_exit
        self.preloader = Preloader()
        #: A pipe, on which the clients of the API server block after their fork. Closing it lets them all start.
        self.gate: tuple[int, int] | None = None

    def close_gate(self) -> None:
        self.gate = self.gate or os.pipe()

    def open_gate(self) -> None:
        for descriptor in self.gate or ():
            os.close(descriptor)
        self.gate = None

    def start(self, entry: ManagedProcess) -> None:
        record = partial(self.record, entry)
        if entry.process is None:
            pid = guard.fork(self._successor, record)
        else:
            # The store and the API server import what only they need on the other core, while we go on importing here.
            self.preloader.import_for(entry.tier)
            gate = self.gate[0] if self.gate and entry.tier == REST else -1
            # A pause at a breakpoint outlasts the deadline for renewing the Lease.
            process = as_sole_candidate(entry.process) if entry.terminal else entry.process
            pid = zygote.fork(process, self._home.log(entry.name), record, gate, terminal=entry.terminal)
        self._attach(entry, Handle(pid), is_child=True)

    def adopt(self, entry: ManagedProcess, *, with_any_flags: bool) -> None:
        """Watch the entry's process if an earlier supervisor left it running. Kill it if its flags are outdated."""
        record = pidfile.load(self.pid_file(entry.name))
        if record is None:
            return
        entry.restarts = record.restarts
        entry.last_exit = record.last_exit
        if not record.alive:
            return
        if record.command != entry.command and not with_any_flags:
            log_line(f"{entry.name} (pid {record.pid}) runs with other flags: replacing it")
            record.kill(signal.SIGTERM)
            pidfile.await_exit({entry.name: record}, GRACE)
            record.kill()
            return
        try:
            handle = Handle(record.pid)
        except ProcessLookupError:
            return
        self._attach(entry, handle, is_child=False)
        log_line(f"took over {entry.name} (pid {entry.pid})")

    def replace(self, entry: ManagedProcess) -> None:
        """Hand a running process over to a new one. Raises ClusterError if that fails; the old one then runs on."""
        assert entry.process
        self.close_terminal(entry)
        self.preloader.import_for(REST)
        if not entry.handle:
            return  # the main loop will restart it
        with Successor(entry.process, self._home.log(entry.name), entry.pid) as successor:
            entry.terminate()
            entry.handle.has_exited(GRACE)
            self.detach(entry)
            self.record(entry, successor.pid)
            self._attach(entry, Handle(successor.pid), is_child=True)
            successor.begin()
        log_line(f"{entry.name} (pid {entry.pid}) replaced its predecessor")

    def stop_together(self, entries: list[ManagedProcess], signal_number: int) -> Iterator[tuple[str, str]]:
        """Stop the processes within one grace period, and yield the name and exit status of each."""
        for entry in entries:
            entry.wanted = False
            entry.send_signal(signal_number)
        deadline = time.monotonic() + GRACE
        for entry in entries:
            if entry.handle and not entry.handle.has_exited(max(0.0, deadline - time.monotonic())):
                log_line(f"{entry.name} (pid {entry.pid}) did not end within {GRACE:g} s of SIGTERM")
                entry.send_signal(signal.SIGKILL)
                entry.handle.has_exited(_KILL_TIMEOUT)
            exit_status = entry.reap() if entry.running else "was not running"
            self.pid_file(entry.name).unlink(missing_ok=True)
            yield entry.name, exit_status

    def _attach(self, entry: ManagedProcess, handle: Handle, *, is_child: bool) -> None:
        entry.pid = handle.pid
        entry.handle = handle
        entry.is_child = is_child
        entry.started = time.monotonic()
        if handle.pidfd is not None:
            entry.pidfd = handle.pidfd
            self._selector.register(handle.pidfd, selectors.EVENT_READ, lambda: self._on_exit(entry))

    def detach(self, entry: ManagedProcess) -> str:
        """Stop watching an exited process, reap it, and describe its exit status."""
        assert entry.handle
        if entry.pidfd >= 0:
            self._selector.unregister(entry.pidfd)
        entry.handle.close()
        entry.handle = None
        entry.pidfd = -1
        return entry.reap()

    def pid_file(self, name: str) -> Path:
        return self._home.run / f"{name}.pid"

    def record(self, entry: ManagedProcess, pid: int) -> None:
        """Write the pid file from which a later supervisor adopts the process."""
        record = pidfile.Record(pid, system.start_time(pid), release=RELEASE)
        record.restarts = entry.restarts
        record.last_exit = entry.last_exit
        record.command = entry.command
        pidfile.save(self.pid_file(entry.name), record)

    def open_terminal(self, entry: ManagedProcess, terminal: Terminal) -> None:
        """Restart the process on a client's terminal, where it stays until that client leaves."""
        entry.terminal = terminal
        self._selector.register(terminal.connection, selectors.EVENT_READ, lambda: self._on_terminal(entry))
        log_line(f"{entry.name} moves to a terminal")
        entry.request_restart()

    def _on_terminal(self, entry: ManagedProcess) -> None:
        if entry.terminal:
            entry.request_restart(_TERMINAL_GRACE)
            if not entry.terminal.read_restart():
                self.close_terminal(entry)

    def close_terminal(self, entry: ManagedProcess) -> None:
        if entry.terminal:
            self._selector.unregister(entry.terminal.connection)
            entry.terminal.close()
            entry.terminal = None
            entry.due = 0.0
