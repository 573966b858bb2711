"""The supervisor: starts the processes of one cluster, watches them and restarts those that exit.

    python -m minik8s.cluster.supervisor [--resume] $MK8S_HOME/NAME

It has one thread and no event loop, because it forks (:mod:`.processes.zygote`). It watches processes through
handles (:mod:`.processes.handle`), so a supervisor that takes over after a crash (``--resume``, started by
:mod:`.processes.guard`) can watch processes that are not its children.

This module decides what should run. :mod:`.processes.runner` forks and stops processes, :mod:`.processes.managed`
holds the state of each, and :mod:`.processes.controlserver` takes the requests of ``mk8s``.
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
from collections.abc import Callable
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host.firewall import monitor
from minik8s.cluster.planning.parts import REST, Process
from minik8s.cluster.processes import controlserver, loadedcode, logrotate, snapshotschedule, zygote
from minik8s.cluster.processes.managed import ManagedProcess
from minik8s.cluster.processes.ondemand import OnDemandStarter
from minik8s.cluster.processes.runner import Runner, log_line
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util.host import system

#: Seconds until the first certificate check; by then ``up`` has written ``cluster.json``.
_FIRST_RENEWAL_CHECK = 5.0
_ORPHAN_CHECK = 2.0
#: Seconds between the replacements of two processes after a CA's renewal.
_REPLACEMENT_PAUSE = 3.0
#: Seconds between the checks for exited processes, on a system without pidfds.
_EXIT_CHECK = 0.2
#: Seconds between the checks whether an API server is ready, while its clients wait at the gate. They grow with the
#: wait, because on a busy machine the checks take CPU time from that server.
_API_CHECK = 0.02
_SLOWEST_API_CHECK = 0.25
_KUBELET = "minik8s.kubelet"
_DAY = 86_400.0

#: Returns the desired processes, and a function that says whether an API server is ready.
type Planner = Callable[[Home], tuple[list[Process], Callable[[], bool]]]


class Supervisor:
    """Keeps the processes that ``planner`` returns running.

    ``successor`` holds the Python arguments that start a replacement supervisor.
    """

    def __init__(self, home: Home, planner: Planner, successor: list[str]) -> None:
        self.home = home
        self._planner = planner
        self._api_ready: Callable[[], bool] = lambda: False
        self.managed: dict[str, ManagedProcess] = {}
        #: Why each add-on that is needed could not be added to the managed processes.
        self.start_failures: dict[str, str] = {}
        self.stopping = False
        self._gate_closed_at = 0.0
        #: The data of each key is the function to call when its descriptor is readable.
        self.selector = selectors.DefaultSelector()
        self.runner = Runner(home, self.selector, successor, self._on_exit)
        #: Periodic task -> when it is next due. Each task returns the seconds until its next run.
        self.chores: dict[Callable[[], float], float] = {lambda: logrotate.rotation_task(home.logs): 0.0}
        self.chores[self._stop_if_orphaned] = time.monotonic() + _ORPHAN_CHECK
        self.chores[self._replace_outdated] = time.monotonic() + _REPLACEMENT_PAUSE
        if not system.LINUX:
            self.chores[self._poll_exits] = 0.0

    # -- the main loop --

    def run(self, resume: bool) -> int:
        """Supervise until told to stop. Nothing starts before the first ``reload``, which ``resume`` implies."""
        lock = os.open(self.home.run / "supervisor.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            log_line("another supervisor holds the lock; exiting")
            return 0
        self.runner.record(ManagedProcess("supervisor", None), os.getpid())
        self._watch_signals()
        controlserver.listen(self.home.run / "supervisor.sock", self)
        if resume:
            self.reload()
        while not self.stopping:
            if self.runner.preloader.pending and not self.selector.select(0):
                self.runner.preloader.import_next()
            else:
                self._run_once()
            self._ensure_guard()
        self.stop(lambda line: None)
        return 0

    def _run_once(self) -> None:
        """Wait for events and handle them, run the tasks that are due, and restart the processes that are due."""
        for key, _ in self.selector.select(self._timeout()):
            key.data()
        now = time.monotonic()
        for task in [task for task, due in self.chores.items() if due <= now]:
            self.chores[task] = now + task()
        for entry in [entry for entry in self.managed.values() if not entry.running]:
            if not entry.wanted:
                self._forget(entry)
            elif entry.due <= now:
                self.runner.start(entry)
        if self.runner.gate and self._api_ready():
            self.runner.open_gate()

    def _timeout(self) -> float:
        if self.runner.gate:
            return min(max(_API_CHECK, (time.monotonic() - self._gate_closed_at) / 40), _SLOWEST_API_CHECK)
        deadlines = [*self.chores.values(), *(entry.due for entry in self.managed.values() if not entry.running)]
        return max(0.0, min(deadlines) - time.monotonic())

    def _watch_signals(self) -> None:
        """Let SIGTERM and SIGINT wake the main loop and end it."""
        receive, self._wakeup = socket.socketpair()
        receive.setblocking(False)
        self._wakeup.setblocking(False)
        signal.set_wakeup_fd(self._wakeup.fileno(), warn_on_full_buffer=False)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: setattr(self, "stopping", True))
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        self.selector.register(receive, selectors.EVENT_READ, lambda: receive.recv(64))

    def _stop_if_orphaned(self) -> float:
        """Stop if the cluster was removed before any component started, as when its creator is killed during ``up``."""
        if any(entry.process for entry in self.managed.values()):
            return _DAY
        if not self.home.path.exists():
            self.stopping = True
        return _ORPHAN_CHECK

    # -- starting --

    def reload(self, *, adopt_running: bool = False) -> None:
        """Start and stop processes to match ``cluster.json``.

        With ``adopt_running``, adopt running processes even if their flags differ.
        """
        processes, self._api_ready = self._planner(self.home)
        desired = {process.name: process for process in processes}
        for name, entry in list(self.managed.items()):
            if entry.process and (name not in desired or desired[name].command != entry.command):
                self.remove(entry)

        missing = []
        for name, process in desired.items():
            if name in self.managed and self.managed[name].wanted:
                continue
            entry = ManagedProcess(name, process, command=process.command)
            self.managed[name] = entry
            self.runner.adopt(entry, with_any_flags=adopt_running)
            if not entry.running:
                missing.append(entry)

        if any(entry.tier < REST for entry in missing):
            self.runner.close_gate()
            self._gate_closed_at = time.monotonic()
        kubelets = [entry for entry in missing if entry.process and entry.process.module == _KUBELET]
        for entry in sorted(missing, key=lambda entry: (entry.tier, entry in kubelets)):
            if len(kubelets) > 1 and entry is kubelets[0]:
                self.runner.preloader.share(_KUBELET)  # last, so that no other component inherits it
            self.runner.start(entry)
        self._ensure_guard()

    def _ensure_guard(self) -> None:
        """Start the guard process, which restarts this supervisor if it dies, unless it has been started.

        Do nothing until the shared modules are preloaded and there is a process to supervise. By then the supervisor
        is in its systemd scope, which the guard inherits.
        """
        if self.runner.preloader.pending or not self.managed or "guard" in self.managed:
            return
        entry = ManagedProcess("guard", None)
        record = pidfile.load(self.runner.pid_file("guard"))
        if record and record.pid == os.getpid():
            entry.restarts = record.restarts  # this process was the guard
        self.managed["guard"] = entry
        self.runner.start(entry)

    # -- restarting --

    def _on_exit(self, entry: ManagedProcess) -> None:
        """Decide when the main loop starts an exited process again."""
        exit_status = self.runner.detach(entry)
        if not entry.wanted:
            return
        if entry.restart_requested:
            entry.restart_requested = False
            return
        if entry.terminal:
            entry.terminal.report_exit(exit_status)
            entry.due = math.inf  # the client says when
            return
        now = time.monotonic()
        uptime = now - entry.started
        delay = entry.schedule_restart(exit_status, now)
        log_line(f"{entry.name} (pid {entry.pid}) {exit_status} after {uptime:.1f} s; starting it again in {delay:g} s")
        if entry.process and entry.failures and zygote.LOADED.has_changed():
            self._advise_upgrade(entry)

    def _replace_outdated(self) -> float:
        """Replace the next process that started before a CA was renewed."""
        began = time.monotonic()
        file = self.home.run / credentials.OUTDATED
        if self.managed and os.path.exists(file):
            try:
                pids = file.read_text().split()
                outdated = [e for e in self.managed.values() if e.process and e.running and str(e.pid) in pids]
                if outdated:
                    self.runner.replace(min(outdated, key=lambda entry: entry.tier))
                else:
                    file.unlink()
            except (ClusterError, OSError) as error:
                log_line(f"a process keeps the CA from before its renewal until tomorrow: {error}")
                return _DAY
        return time.monotonic() - began + _REPLACEMENT_PAUSE

    def _poll_exits(self) -> float:
        for entry in self.managed.values():
            if entry.handle and entry.handle.has_exited():
                self._on_exit(entry)
        return _EXIT_CHECK

    def _advise_upgrade(self, entry: ManagedProcess) -> None:
        """Say in our log, and below the traceback in the component's own, why it may have failed."""
        advice = loadedcode.advice(self.home.name)
        log_line(advice)
        with contextlib.suppress(OSError), open(self.home.log(entry.name), "a") as log:
            print(advice, file=log)

    def status(self) -> dict[str, Any]:
        now = time.monotonic()
        rows = [entry.status(now) for entry in self.managed.values()]
        return {
            "pid": os.getpid(),
            "processes": rows,
            "code_changed": zygote.LOADED.has_changed(),
            "start_failures": self.start_failures,
        }

    # -- stopping --

    def remove(self, entry: ManagedProcess) -> None:
        """Stop a process, and do not start it again before the next ``reload``."""
        self.runner.close_terminal(entry)
        entry.wanted = False
        if not entry.running:
            self._forget(entry)
            return
        entry.terminate()
        if entry.pidfd < 0:  # no event will report the exit, and a new entry may take this one's place
            self.runner.detach(entry)

    def _forget(self, entry: ManagedProcess) -> None:
        if self.managed.get(entry.name) is entry:
            del self.managed[entry.name]
        self.runner.pid_file(entry.name).unlink(missing_ok=True)

    def stop(self, report: controlserver.Report, signal_number: int = signal.SIGTERM) -> None:
        """Stop all processes in reverse start-up order, with ``signal_number`` and after the grace period SIGKILL.

        ``report`` is called with a status message for each stopped process.
        """
        self.stopping = True
        self.runner.open_gate()
        if guard := self.managed.get("guard"):
            guard.wanted = False
            guard.send_signal(signal.SIGKILL)
            guard.reap()
            self._forget(guard)
        for tier in sorted({entry.tier for entry in self.managed.values()}, reverse=True):
            entries = [entry for entry in self.managed.values() if entry.tier == tier]
            for name, exit_status in self.runner.stop_together(entries, signal_number):
                report({"stopped": name, "how": exit_status})
        for file in ("supervisor.sock", "supervisor.pid"):
            (self.home.run / file).unlink(missing_ok=True)
        log_line("everything stopped")


def main(argv: list[str] | None = None) -> int:
    arguments = list(sys.argv[1:] if argv is None else argv)
    resume = "--resume" in arguments
    [folder] = [a for a in arguments if a != "--resume"]
    successor = ["-P", "-m", "minik8s.cluster.supervisor", "--resume", folder]
    home = Home.at(folder)
    on_demand = OnDemandStarter(home, log_line)  # adds add-ons to the plan once the cluster needs them
    supervisor = Supervisor(home, on_demand.plan, successor)
    supervisor.chores[credentials.renewal_task(home, log_line)] = time.monotonic() + _FIRST_RENEWAL_CHECK
    supervisor.chores[snapshotschedule.Task(home)] = time.monotonic() + _FIRST_RENEWAL_CHECK
    firewall_monitor = monitor.Task(home, log_line, lambda: bool(supervisor.managed))
    supervisor.chores[firewall_monitor] = time.monotonic() + monitor.PERIOD
    on_demand.begin(supervisor)
    with contextlib.closing(firewall_monitor):
        return supervisor.run(resume)


if __name__ == "__main__":
    sys.exit(main())
