"""Moves a cluster's supervisor into a transient systemd scope, as ``systemd-run --scope`` would.

A process inherits its parent's cgroup, and systemd kills a terminal's cgroup when the terminal closes. In a scope of
its own the cluster outlives the terminal, and ``Delegate=yes`` gives a rootless kubelet a cgroup subtree for pod
limits (the native runtime recognises the unit by its ``mk8s-`` prefix). ``busctl`` makes the call while the
supervisor is still importing, so it adds nothing to the start-up time; it also authenticates correctly from inside a
user namespace. The supervisor leaves the boot service too, since systemd kills all that is in it when ``up`` fails.
"""

import hashlib
import itertools
import os
import subprocess
import time
from pathlib import Path

from minik8s.cluster.host import remedies
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.util import wait
from minik8s.util.host import system
from minik8s.util.linux.privileges import outer_user

#: Exists where systemd is the init system (sd_booted(3)).
BOOTED = Path("/run/systemd/system")
#: Set to ``no`` to keep the cluster in the caller's cgroup, for example to apply that unit's limits to it.
VARIABLE = "MK8S_SYSTEMD_SCOPE"

_LINGER = Path("/var/lib/systemd/linger")
_MANAGER = ("org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager")
_TIMEOUT = 120
_UNLIMITED = 2**64 - 1


def unit_stem(home: Home) -> str:
    """Return the name of the cluster's systemd units, without ``.scope`` or ``.service``.

    It includes a hash of the cluster's directory, because clusters in different MK8S_HOMEs may have the same name.
    """
    return f"mk8s-{home.name}-{hashlib.sha256(os.fsencode(home.path)).hexdigest()[:8]}"


def cgroup_of(pid: int) -> list[str]:
    """Return the components of a process's path in systemd's cgroup hierarchy; empty if the process is gone."""
    try:
        lines = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
    except OSError:
        return []
    paths = {}
    for line in lines:
        _, controllers, path = line.split(":", 2)
        paths[controllers] = path
    return paths.get("name=systemd", paths.get("", "")).split("/")[1:]


def _own_unit(home: Home, pid: int) -> tuple[str, str] | None:
    """Return the cluster's scope or boot service that contains the process, and its cgroup's path in that unit."""
    path = cgroup_of(pid)
    stem = unit_stem(home)
    for depth, name in enumerate(path):
        if name in (f"{stem}.scope", f"{stem}.service"):
            return name, "".join(f"/{part}" for part in path[depth + 1 :])
    return None


def _systemd_manages_us() -> bool:
    """Return whether systemd manages this process. False in a container that sees the host's ``/run``, whose pids
    systemd would misread.
    """
    if not BOOTED.is_dir():
        return False
    try:
        return Path("/proc/1/comm").read_text() == "systemd\n"
    except OSError:  # /proc is mounted with hidepid
        return True


def is_used() -> bool:
    """Return whether clusters get a scope here."""
    return os.environ.get(VARIABLE) != "no" and _systemd_manages_us()


def lingers() -> bool:
    """Return whether the user's systemd keeps running after the last logout."""
    return (_LINGER / remedies.user_name()).exists()


class Move:
    """Moves one supervisor into its systemd scope, asynchronously. The supervisor must not fork until :meth:`finish`
    returns.
    """

    def __init__(self, home: Home, pid: int) -> None:
        self._home = home
        self._pid = pid
        self._user = outer_user()
        self._scope = f"{unit_stem(home)}.scope"
        self._is_needed = is_used()
        self._target = self._scope
        self._error = ""
        self._pending: subprocess.Popen[str] | None = None
        if self._is_needed:
            # A supervisor that takes over running processes joins their unit, where their pods' cgroups are.
            records = (pidfile.load(home.run / f"{name}.pid") for name in home.processes_recorded())
            units = (_own_unit(home, record.pid) for record in records if record and record.pid != pid and record.alive)
            existing = next(filter(None, units), None)
            self._target = existing[0] if existing else self._scope
            self._is_needed = not self._has_arrived()
            if self._is_needed:
                self._pending = self._attach(*existing) if existing else self._create()

    def _has_arrived(self) -> bool:
        unit = _own_unit(self._home, self._pid)
        return unit is not None and unit[0] in (self._target, self._scope)

    def finish(self) -> str:
        """Wait for the move. Return a note if it failed, or else ``""``."""
        if not self._is_needed:
            return ""
        if not (self._moved(self._pending) or self._retry()):
            return "" if _own_unit(self._home, self._pid) else self._failure_note()
        if self._user and not self._home.temporary and not lingers():  # the host checks warn of it
            _hold_session(self._home)
        return ""

    def cancel(self) -> None:
        if self._pending and self._pending.returncode is None:
            self._pending.kill()
            self._pending.communicate()

    def _retry(self) -> bool:
        """Try again to move the supervisor if the last attempt failed because the scope exists. Return whether it was
        moved.

        The scope may still hold a crashed cluster's containers, or be waiting for systemd to remove it. So try to
        join it, then to create it.
        """
        if "already" not in self._error:
            return False
        return (
            self._moved(self._attach(self._scope, "/daemons"))
            or self._moved(self._attach(self._scope, ""))
            or self._moved(self._create())
        )

    def _create(self) -> subprocess.Popen[str] | None:
        properties = [
            ("Description", "s", f"minik8s cluster {self._home.name}"),
            ("PIDs", "au", "1", str(self._pid)),
            ("Delegate", "b", "true"),
            ("TasksMax", "t", str(_UNLIMITED)),
            ("CollectMode", "s", "inactive-or-failed"),
        ]
        words = [str(len(properties)), *itertools.chain.from_iterable(properties)]
        return self._call("StartTransientUnit", "ssa(sv)a(sa(sv))", self._scope, "fail", *words, "0")

    def _attach(self, unit: str, subgroup: str) -> subprocess.Popen[str] | None:
        return self._call("AttachProcessesToUnit", "ssau", unit, subgroup, "1", str(self._pid))

    def _call(self, *arguments: str) -> subprocess.Popen[str] | None:
        # Not --user: su and sudo -u leave the variables that name the user's bus unset or wrong.
        bus = f"--address=unix:path=/run/user/{self._user}/bus" if self._user else "--system"
        command = ["busctl", bus, f"--timeout={_TIMEOUT}", "call", *_MANAGER, *arguments]
        null = subprocess.DEVNULL
        try:
            return subprocess.Popen(command, stdin=null, stdout=null, stderr=subprocess.PIPE, text=True)
        except OSError as error:
            self._error = f"busctl: {error.strerror}"
            return None

    def _moved(self, call: subprocess.Popen[str] | None) -> bool:
        """Wait for a ``busctl`` call and the job that it queued. Return whether the supervisor is now in its unit."""
        if call is None:
            return False
        _, errors = call.communicate()
        self._error = errors.strip()
        if call.returncode:
            return False
        deadline = time.monotonic() + _TIMEOUT
        for _ in wait.attempts(_TIMEOUT, 0.005):
            if self._has_arrived():
                return True
            if not system.start_time(self._pid) or self._job_failed(deadline):
                break
        self._error = f"systemd did not start {self._scope}"
        return False

    def _job_failed(self, deadline: float) -> bool:
        """Return whether the scope failed to start, judged by systemd having removed its unit. Always False in the
        first second.
        """
        started_at = deadline - _TIMEOUT
        if time.monotonic() < started_at + 1:
            return False
        call = self._call("GetUnit", "s", self._scope)
        if call is None:
            return True
        _, errors = call.communicate()
        return bool(errors) and call.returncode != 0

    def _failure_note(self) -> str:
        consequence = "the cluster may stop when this terminal or session ends"
        return f"{consequence}: it got no systemd scope ({self._error})"


def _hold_session(home: Home) -> None:
    """Leave one idle process in the caller's login session.

    Without lingering, logind stops a user's manager, and so the cluster's scope, once their last session is empty. A
    process that remains in an ssh or console session keeps it running after logout, unless logind has
    ``KillUserProcesses=yes``.
    """
    if not any(name.startswith("session-") for name in cgroup_of(os.getpid())):
        return
    release_session(home)
    # The shell exits at once, so this process has no child to reap.
    script = "sleep 2147483647 </dev/null >/dev/null 2>&1 & echo $!"
    started = subprocess.run(
        ["sh", "-c", script], stdout=subprocess.PIPE, cwd="/", start_new_session=True, check=True, timeout=_TIMEOUT
    )
    pid = int(started.stdout)
    record = pidfile.Record(pid, system.start_time(pid))
    try:
        pidfile.save(home.run / "session", record)
    except OSError:
        record.kill()
        raise


def release_session(home: Home) -> None:
    """End the process that keeps the login session open for this cluster, if there is one."""
    if record := pidfile.load(home.run / "session"):
        record.kill()
        (home.run / "session").unlink(missing_ok=True)
