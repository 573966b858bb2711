"""Finds the limits on processes and open files that a cluster would inherit, and the commands that raise them."""

import contextlib
import resource
from pathlib import Path

from minik8s.cluster.host import remedies
from minik8s.util.linux import cgroups
from minik8s.util.linux.privileges import outer_user

#: A limit that leaves room for a desktop and several clusters.
AMPLE = 8192
#: Other processes start and end between a trial and the count.
_SLACK = 8
_USUAL_OPEN_FILES = 256


def has_low_ulimit() -> bool:
    soft, _ = resource.getrlimit(resource.RLIMIT_NPROC)
    return bool(outer_user()) and 0 <= soft < AMPLE  # root is exempt


def on_processes(room: int) -> tuple[str, str] | None:
    """Return the limit that leaves only ``room`` for more processes, and how to raise it; None if none is found."""
    for cgroup in _own_cgroups():
        with contextlib.suppress(OSError, ValueError):  # it has no limit
            file = cgroup / "pids.max"
            limit = int(file.read_text())
            if limit - int((cgroup / "pids.current").read_text()) <= room + _SLACK:
                command = remedies.shown([remedies.Command(("tee", str(file)), ("max",))])
                return f"{file} is {limit}", f"{command}  # for good: systemd's TasksMax, or Docker's --pids-limit"
    return ulimit(resource.RLIMIT_NPROC, "-u", "nproc") if has_low_ulimit() else None


def on_open_files() -> tuple[str, str] | None:
    """Return the limit on open files and how to raise it, if it is low."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return ulimit(resource.RLIMIT_NOFILE, "-n", "nofile") if 0 <= soft < _USUAL_OPEN_FILES else None


def ulimit(kind: int, flag: str, name: str) -> tuple[str, str]:
    """Describe a resource limit, and return the command that raises it in the user's shell."""
    soft, hard = resource.getrlimit(kind)
    fix = f"ulimit -S {flag} {AMPLE}"
    if 0 <= hard < AMPLE:
        fix = f"{remedies.sudo()}prlimit --pid $$ --{name}={AMPLE}  # for good: {name} in /etc/security/limits.conf"
    return f"ulimit {flag} is {soft}", fix


def _own_cgroups() -> list[Path]:
    """Return this process's cgroup of the ``pids`` controller, and those above it."""
    hierarchies = cgroups.mounted()
    wanted = "pids" if hierarchies.version == 1 else ""
    for line in Path("/proc/self/cgroup").read_text(errors="surrogateescape").splitlines():
        _, controllers, path = line.split(":", 2)
        if wanted in controllers.split(",") and wanted in hierarchies.mounts:
            own = Path(path.lstrip("/"))
            return [hierarchies.mounts[wanted] / each for each in (own, *own.parents)]
    return []
