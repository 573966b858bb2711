"""The supervisor: starts the processes of one cluster, watches them and restarts those that exit.

    python -m minik8s.cluster.supervisor [--resume] $MK8S_HOME/NAME

It has one thread and no event loop, because it forks (:mod:`.processes.zygote`). It watches processes through
handles (:mod:`.processes.handle`), so a supervisor that takes over after a crash (``--resume``, started by
:mod:`.processes.guard`) can watch processes that are not its children.

``run/supervisor.sock`` speaks JSON lines. A request is ``{"do": VERB}``:

- ``status``: list the processes.
- ``reload``: read ``cluster.json`` and start missing processes; with ``as_it_is``, adopt running ones whatever their
  flags.
- ``replace``: hand the process ``name`` over to a new one.
- ``foreground``: run the process ``name`` on the client's terminal (:mod:`.processes.terminal`).
- ``remove``: stop the processes ``names`` until the next ``reload``.
- ``stop``: stop everything in order with ``signal``; replies with a line per process, then ``{"done": true}``.
"""

import contextlib
import fcntl
import math
import os
import selectors
import signal
import socket
import sys
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from minik8s.cluster.certs import credentials
from minik8s.cluster.planning.parts import REST, Process
from minik8s.cluster.processes import guard, loadedcode, logrotate, zygote
from minik8s.cluster.processes.handle import Handle
from minik8s.cluster.processes.ondemand import OnDemandStarter, as_sole_candidate
from minik8s.cluster.processes.terminal import Terminal
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home, short_path
from minik8s.componentbase.backoff import Backoff
from minik8s.componentbase.host import system

BACKOFF = 0.1
BACKOFF_MAX = 10.0
#: Seconds of uptime after which a process's restart back-off is reset.
STABLE = 10.0
#: Seconds between SIGTERM and SIGKILL.
GRACE = 6.0
#: The same on a terminal, where a process at a breakpoint does not handle SIGTERM.
_TERMINAL_GRACE = 1.0
#: Seconds until the first certificate check; by then ``up`` has written ``cluster.json``.
_FIRST_RENEWAL_CHECK = 5.0
_ORPHAN_CHECK = 2.0
#: Seconds between the checks for exited processes, on a system without pidfds.
_EXIT_CHECK = 0.2
_DAY = 86_400.0
#: Seconds between a client's connect and its request; a starved client needs many.
_REQUEST_TIMEOUT = 20.0

#: Returns the desired processes, and a function that says whether an API server is ready.
Planner = Callable[[Home], tuple[list[Process], Callable[[], bool]]]


@dataclass
class ManagedProcess:
    """The state of one supervised process.

    ``process`` describes the component to run. It is None for the guard, the helper that restarts the supervisor if
    it dies.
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
    handle: Handle | None = None
    terminal: Terminal | None = None
    restart_requested: bool = False

    @property
    def running(self) -> bool:
        return self.handle is not None


class Supervisor:
    """Keeps the processes that ``planner`` returns running.

    ``successor`` holds the Python arguments that start a replacement supervisor.
    """

    def __init__(self, home: Home, planner: Planner, successor: list[str]) -> None:
        self.home = home
        self._planner = planner
        self._successor = successor
        self.managed: dict[str, ManagedProcess] = {}
        self.selector = selectors.DefaultSelector()
        self.stopping = False
        self._gate: tuple[int, int] | None = None
        self._api_ready: Callable[[], bool] = bool
        self._modules_to_preload = deque(zygote.SHARED[REST] if system.LINUX else ())
        self._preload_seconds = 0.0
        self._code = zygote.LOADED
        #: Periodic task -> when it is next due. Each task returns the seconds until its next run.
        self.chores: dict[Callable[[], float], float] = {lambda: logrotate.rotation_task(home.logs): 0.0}
        self.chores[self._stop_if_orphaned] = time.monotonic() + _ORPHAN_CHECK
        if not system.LINUX:
            self.chores[self._poll_exits] = 0.0

    # -- main loop --

    def run(self, resume: bool) -> int:
        lock = os.open(self.home.run / "supervisor.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            log_line("another supervisor holds the lock; exiting")
            return 0
        self._record("supervisor", os.getpid())
        self._watch_signals()
        self._listen()
        if resume:
            self.reload()
        while not self.stopping:
            if self._modules_to_preload and not self.selector.select(0):
                self._preload_next()
            else:
                self._run_once()
        self.stop(lambda line: None)
        return 0

    def _preload_next(self) -> None:
        """Import the next shared module. One at a time, so that control requests are served in between."""
        start_time = time.monotonic()
        zygote.preload(self._modules_to_preload.popleft())
        self._preload_seconds += time.monotonic() - start_time
        if not self._modules_to_preload:
            log_line(f"preloaded the shared modules in {self._preload_seconds:.2f} s")
            self._ensure_guard()

    def _preload_for(self, tier: int) -> None:
        while zygote.SHARED[tier][-1] in self._modules_to_preload:
            self._preload_next()

    def _watch_signals(self) -> None:
        receive, send = socket.socketpair()
        receive.setblocking(False)
        send.setblocking(False)
        signal.set_wakeup_fd(send.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: setattr(self, "stopping", True))
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        self._wakeup = (receive, send)
        self.selector.register(receive, selectors.EVENT_READ, lambda: receive.recv(64))

    def _run_once(self) -> None:
        """Run one iteration of the main loop: handle events, run due tasks and restart exited processes."""
        for key, _ in self.selector.select(self._timeout()):
            key.data()
        now = time.monotonic()
        for task in [task for task, due in self.chores.items() if due <= now]:
            self.chores[task] = now + task()
        for entry in [entry for entry in self.managed.values() if not entry.running]:
            if not entry.wanted:
                self._forget(entry)
            elif entry.due <= now:
                self._start(entry)
        if self._gate and self._api_ready():
            self._open_gate()

    def _poll_exits(self) -> float:
        for entry in self.managed.values():
            if entry.handle and entry.handle.has_exited():
                self._on_exit(entry)
        return _EXIT_CHECK

    def _stop_if_orphaned(self) -> float:
        """Stop if the cluster was removed before any component started, as when its creator is killed during ``up``."""
        if any(entry.process for entry in self.managed.values()):
            return _DAY
        if not self.home.path.exists():
            self.stopping = True
        return _ORPHAN_CHECK

    def _timeout(self) -> float:
        if self._gate:
            return 0.01
        deadlines = [*self.chores.values(), *(entry.due for entry in self.managed.values() if not entry.running)]
        return max(0.0, min(deadlines) - time.monotonic())

    # -- processes ----------------------------------------------------------------------------------------------

    def reload(self, *, adopt_running: bool = False) -> None:
        """Start and stop processes to match ``cluster.json``.

        With ``adopt_running``, adopt running processes even if their flags differ.
        """
        processes, self._api_ready = self._planner(self.home)
        desired = {p.name: p for p in processes}
        for name, entry in list(self.managed.items()):
            if entry.process and (name not in desired or desired[name].command != entry.command):
                self._stop_and_remove(entry)
        added = [p for name, p in desired.items() if name not in self.managed or not self.managed[name].wanted]
        for process in added:
            self.managed[process.name] = ManagedProcess(process.name, process, command=process.command)
            self._adopt(self.managed[process.name], adopt_running)
        missing = [self.managed[p.name] for p in added if not self.managed[p.name].running]
        if any(entry.process and entry.process.tier < REST for entry in missing) and self._gate is None:
            self._gate = os.pipe()
        for entry in sorted(missing, key=lambda entry: entry.process.tier if entry.process else 0):
            # The store and the API server import what only they need on the other core, while we go on importing here.
            self._preload_for(desired[entry.name].tier)
            self._start(entry)
        self._ensure_guard()

    def _adopt(self, entry: ManagedProcess, adopt_running: bool) -> None:
        """Resume supervising the entry's process if an earlier supervisor left it running.

        If its command line differs from the desired one, kill it instead so that it is restarted, unless
        ``adopt_running`` is set.
        """
        record = pidfile.load(self.home.run / f"{entry.name}.pid")
        if record is None:
            return
        entry.restarts = record.restarts
        entry.last_exit = record.last_exit
        if not record.alive:
            return
        if record.command != entry.command and not adopt_running:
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

    def _start(self, entry: ManagedProcess) -> None:
        if entry.process is None:
            pid = guard.fork(self._successor, lambda pid: self._record(entry.name, pid, entry))
        else:
            gate = self._gate[0] if self._gate and entry.process.tier == REST else -1
            # A pause at a breakpoint outlasts the deadline for renewing the Lease.
            process = as_sole_candidate(entry.process) if entry.terminal else entry.process
            log = self.home.log(entry.name)
            pid = zygote.fork(
                process, log, lambda pid: self._record(entry.name, pid, entry), gate, terminal=entry.terminal
            )
        self._attach(entry, Handle(pid), is_child=True)

    def _attach(self, entry: ManagedProcess, handle: Handle, *, is_child: bool) -> None:
        entry.pid = handle.pid
        entry.handle = handle
        entry.is_child = is_child
        entry.started = time.monotonic()
        if handle.pidfd is not None:
            entry.pidfd = handle.pidfd
            self.selector.register(handle.pidfd, selectors.EVENT_READ, lambda: self._on_exit(entry))

    def _detach(self, entry: ManagedProcess) -> str:
        """Reap an exited process and stop watching it. Return a description of its exit status."""
        assert entry.handle
        if entry.pidfd >= 0:
            self.selector.unregister(entry.pidfd)
        entry.handle.close()
        entry.handle = None
        entry.pidfd = -1
        return _reap(entry)

    def _on_exit(self, entry: ManagedProcess) -> None:
        exit_status = self._detach(entry)
        if not entry.wanted:
            return
        if entry.restart_requested:
            entry.restart_requested = False
            return
        if entry.terminal:
            entry.terminal.report_exit(exit_status)
            entry.due = math.inf
            return
        uptime = time.monotonic() - entry.started
        entry.failures = 0 if uptime >= STABLE else entry.failures + 1
        delay = 0.0 if entry.failures == 0 else Backoff(BACKOFF, BACKOFF_MAX).delay(entry.failures - 1)
        entry.due = time.monotonic() + delay
        entry.restarts += 1
        entry.last_exit = exit_status
        log_line(f"{entry.name} (pid {entry.pid}) {exit_status} after {uptime:.1f} s; starting it again in {delay:g} s")
        if entry.process and entry.failures and self._code.has_changed():
            self._advise_upgrade(entry)

    def _advise_upgrade(self, entry: ManagedProcess) -> None:
        """Say in our log, and below the traceback in the component's own, why it may have failed."""
        advice = loadedcode.advice(self.home.name)
        log_line(advice)
        with contextlib.suppress(OSError), open(self.home.log(entry.name), "a") as log:
            print(advice, file=log)

    def _replace(self, name: str) -> None:
        from minik8s.cluster.processes.handover import Successor  # imported lazily: upgrades are rare

        entry = self.managed[name]
        assert entry.process
        self._close_terminal(entry)
        self._preload_for(REST)
        if not entry.handle:
            return  # the main loop will restart it
        with Successor(entry.process, self.home.log(name), entry.pid) as successor:
            _signal(entry, signal.SIGTERM)
            if not entry.handle.has_exited(GRACE):
                _signal(entry, signal.SIGKILL)
                entry.handle.has_exited(GRACE)
            self._detach(entry)
            self._record(name, successor.pid, entry)
            self._attach(entry, Handle(successor.pid), is_child=True)
            successor.begin()
        log_line(f"{name} (pid {entry.pid}) replaced its predecessor")

    def _stop_and_remove(self, entry: ManagedProcess) -> None:
        self._close_terminal(entry)
        entry.wanted = False
        if entry.handle:
            _signal(entry, signal.SIGTERM)
            entry.handle.has_exited(GRACE)
            _signal(entry, signal.SIGKILL)
            if entry.pidfd < 0:  # no event will report the exit, and a new entry may take this one's place
                self._detach(entry)
        else:
            self._forget(entry)

    def _forget(self, entry: ManagedProcess) -> None:
        if self.managed.get(entry.name) is entry:
            del self.managed[entry.name]
        (self.home.run / f"{entry.name}.pid").unlink(missing_ok=True)

    def _record(self, name: str, pid: int, entry: ManagedProcess | None = None) -> None:
        record = pidfile.Record(pid, pidfile.start_time(pid))
        if entry:
            record.restarts = entry.restarts
            record.last_exit = entry.last_exit
            record.command = entry.command
        pidfile.save(self.home.run / f"{name}.pid", record)

    def _ensure_guard(self) -> None:
        """Start the guard process, which restarts this supervisor if it dies, unless it has been started.

        Do nothing until the shared modules are preloaded and there is a process to supervise. By then the supervisor
        is in its systemd scope, which the guard inherits.
        """
        if self._modules_to_preload or not self.managed or "guard" in self.managed:
            return
        entry = ManagedProcess("guard", None)
        record = pidfile.load(self.home.run / "guard.pid")
        if record and record.pid == os.getpid():
            entry.restarts = record.restarts  # this process was the guard
        self.managed["guard"] = entry
        self._start(entry)

    # -- a component in the foreground --

    def _open_terminal(
        self, request: dict[str, Any], connection: socket.socket, report: Callable[[dict[str, Any]], None]
    ) -> None:
        entry = self.managed.get(request["name"])
        if entry is None or entry.process is None:
            report({"refusal": f"{request['name']} is not running"})
        elif entry.terminal:
            report({"refusal": f"{entry.name} already runs in another terminal: press Ctrl-C there"})
        else:
            report({"command": entry.command})
            entry.terminal = Terminal(connection, request["debug_port"])
            self.selector.register(entry.terminal.connection, selectors.EVENT_READ, lambda: self._on_terminal(entry))
            log_line(f"{entry.name} moves to a terminal")
            _request_restart(entry, GRACE)

    def _on_terminal(self, entry: ManagedProcess) -> None:
        if entry.terminal:
            _request_restart(entry, _TERMINAL_GRACE)
            if not entry.terminal.read_restart():
                self._close_terminal(entry)

    def _close_terminal(self, entry: ManagedProcess) -> None:
        if entry.terminal:
            self.selector.unregister(entry.terminal.connection)
            entry.terminal.close()
            entry.terminal = None
            entry.due = 0.0

    # -- the gate: clients of the API server block until it is ready --

    def _open_gate(self) -> None:
        if self._gate:
            os.close(self._gate[0])
            os.close(self._gate[1])
            self._gate = None

    # -- stopping -----------------------------------------------------------------------------------------------

    def stop(self, report: Callable[[dict[str, Any]], None], signal_number: int = signal.SIGTERM) -> None:
        """Stop all processes in reverse start-up order, with ``signal_number`` and after the grace period SIGKILL.

        ``report`` is called with a status message for each stopped process.
        """
        self.stopping = True
        self._open_gate()
        guard_entry = self.managed.pop("guard", None)
        if guard_entry:
            guard_entry.wanted = False
            _signal(guard_entry, signal.SIGKILL)
            _reap(guard_entry)
            (self.home.run / "guard.pid").unlink(missing_ok=True)
        entries = [entry for entry in self.managed.values() if entry.process]
        for tier in sorted({entry.process.tier for entry in entries if entry.process}, reverse=True):
            self._stop_tier(
                [entry for entry in entries if entry.process and entry.process.tier == tier], report, signal_number
            )
        for file in ("supervisor.sock", "supervisor.pid"):
            (self.home.run / file).unlink(missing_ok=True)
        log_line("everything stopped")

    def _stop_tier(
        self, entries: list[ManagedProcess], report: Callable[[dict[str, Any]], None], signal_number: int
    ) -> None:
        for entry in entries:
            entry.wanted = False
            _signal(entry, signal_number)
        deadline = time.monotonic() + GRACE
        for entry in entries:
            exit_status = "was not running"
            if entry.handle:
                if not entry.handle.has_exited(max(0.0, deadline - time.monotonic())):
                    log_line(f"{entry.name} (pid {entry.pid}) did not end within {GRACE:g} s of SIGTERM")
                    _signal(entry, signal.SIGKILL)
                    entry.handle.has_exited(5.0)
                exit_status = _reap(entry)
            (self.home.run / f"{entry.name}.pid").unlink(missing_ok=True)
            report({"stopped": entry.name, "how": exit_status})

    # -- control ------------------------------------------------------------------------------------------------

    def _listen(self) -> None:
        self._server = socket.socket(socket.AF_UNIX)
        path = self.home.run / "supervisor.sock"
        path.unlink(missing_ok=True)
        with short_path(path) as short:
            self._server.bind(short)
        self._server.listen(64)
        self.selector.register(self._server, selectors.EVENT_READ, self._accept)

    def _accept(self) -> None:
        connection, _ = self._server.accept()
        with connection, contextlib.suppress(OSError, ValueError):
            connection.settimeout(_REQUEST_TIMEOUT)
            self._serve(connection)

    def _serve(self, connection: socket.socket) -> None:
        import orjson

        def report(line: dict[str, Any]) -> None:
            with contextlib.suppress(OSError):
                connection.sendall(orjson.dumps(line) + b"\n")

        request = orjson.loads(connection.makefile("rb").readline())
        match request.get("do"):
            case "status":
                report(self.status())
            case "reload" | "replace" as verb:
                try:
                    if verb == "reload":
                        self.reload(adopt_running=request.get("as_it_is", False))
                    else:
                        self._replace(request["name"])
                except Exception as error:  # a bad spec must not take down the running cluster
                    report({"error": str(error)})
                else:
                    report({"done": True})
            case "foreground":
                self._open_terminal(request, connection, report)
            case "remove":
                for name in filter(self.managed.__contains__, request["names"]):
                    self._stop_and_remove(self.managed[name])
                report({"done": True})
            case "stop":
                self.stop(report, request.get("signal", signal.SIGTERM))
                report({"done": True})
                sys.exit(0)
            case unknown:
                report({"error": f"cannot do {unknown!r}"})

    def status(self) -> dict[str, Any]:
        now = time.monotonic()
        rows = [
            {
                "name": entry.name,
                "pid": entry.pid if entry.running else 0,
                "restarts": entry.restarts,
                # A process that has been stable for long enough no longer counts as failing.
                "failures": 0 if entry.running and now - entry.started >= STABLE else entry.failures,
                "last_exit": entry.last_exit,
                "age": now - entry.started if entry.running else 0.0,
                "waiting": 0.0 if entry.running or entry.terminal else max(0.0, entry.due - now),
            }
            for entry in self.managed.values()
        ]
        return {"pid": os.getpid(), "processes": rows, "code_changed": self._code.has_changed()}


def log_line(text: str) -> None:
    timestamp = time.strftime("%m%d %H:%M:%S")
    with contextlib.suppress(OSError):  # a full disk must not kill the supervisor
        print(f"I{timestamp} {os.getpid()} cluster.supervisor] {text}", file=sys.stderr, flush=True)


def _signal(entry: ManagedProcess, signal_number: int) -> None:
    if entry.handle:
        entry.handle.signal(signal_number)
        entry.handle.signal(signal.SIGCONT)  # a paused process handles no SIGTERM


def _request_restart(entry: ManagedProcess, grace: float) -> None:
    """End the process, so that the main loop starts it again at once and counts no failure."""
    entry.due = 0.0
    if entry.handle:
        entry.restart_requested = True
        _signal(entry, signal.SIGTERM)
        entry.handle.has_exited(grace)
        _signal(entry, signal.SIGKILL)


def _reap(entry: ManagedProcess) -> str:
    """Reap an exited process and return a description of its exit status."""
    if not entry.is_child:
        return "ended"
    try:
        code = os.waitstatus_to_exitcode(os.waitpid(entry.pid, 0)[1])
    except ChildProcessError:
        return "ended"
    return f"exited with {code}" if code >= 0 else f"was killed by {signal.Signals(-code).name}"


def main(argv: list[str] | None = None) -> int:
    arguments = list(sys.argv[1:] if argv is None else argv)
    resume = "--resume" in arguments
    [folder] = [a for a in arguments if a != "--resume"]
    successor = ["-P", "-m", "minik8s.cluster.supervisor", "--resume", folder]
    home = Home.at(folder)
    on_demand = OnDemandStarter(home, log_line)
    supervisor = Supervisor(home, on_demand.plan, successor)
    supervisor.chores[credentials.renewal_task(home, log_line)] = time.monotonic() + _FIRST_RENEWAL_CHECK
    on_demand.begin(supervisor)
    return supervisor.run(resume)


if __name__ == "__main__":
    sys.exit(main())
