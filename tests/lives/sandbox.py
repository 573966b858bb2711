"""Plays a life in namespaces and cgroups of its own, so that lives run side by side and leave nothing."""

import contextlib
import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.checkout import ROOT
from tests.waiting import eventually, stretched

#: Ends a life whose player hangs. Each of its commands and waits has a much shorter deadline.
_SECONDS_A_STEP = 600
#: A cgroup weighs as much as one process by default, and a cluster has about ten.
_WEIGHTS = {"cpu.shares": "4096", "cpu.weight": "400"}


@dataclass
class Result:
    """``outcome`` is passed, failed, unconfirmed (see :func:`judge`), or error if the fault is in the model itself."""

    life: str
    outcome: str = "error"
    check: str = ""
    message: str = "the player ended without a result"
    #: No delay can have caused the failure.
    is_certain: bool = False
    #: The operations that have passed their checks.
    passed: list[str] = field(default_factory=list)
    #: The faults that were injected, each with its place.
    faults: list[str] = field(default_factory=list)
    failed_in: str = ""
    commands: list[str] = field(default_factory=list)
    folder: str = ""
    cpu: float = 0.0
    wall: float = 0.0


def cgroup_mounts():
    """Return the mount point, type and options of each cgroup hierarchy."""
    rows = (line.split() for line in Path("/proc/self/mounts").read_text().splitlines())
    return [row[1:4] for row in rows if row[2] in ("cgroup", "cgroup2") and row[1].startswith("/sys/fs/cgroup")]


@contextlib.contextmanager
def _cgroups():
    """Yield a new cgroup of each hierarchy. Afterwards, remove them with whatever the life has left in them."""
    groups = []
    try:
        for point, _, _ in cgroup_mounts():
            groups.append(group := Path(tempfile.mkdtemp(prefix="life-", dir=point)))
            group.chmod(0o755)
            inherited = {name: group.parent / name for name in ("cpuset.cpus", "cpuset.mems")}
            values = {name: file.read_text() for name, file in inherited.items() if file.exists()} | _WEIGHTS
            for name, value in values.items():
                if (group / name).exists():
                    (group / name).write_text(value)
        yield groups
    finally:
        for group in groups:
            eventually(lambda group=group: _remove(group), f"{group} is empty", ignoring=OSError)


def _remove(group):
    for folder, _, _ in group.walk(top_down=False):
        folder.rmdir()
    return True


def _thaw(groups):
    """With cgroup v1, a frozen process outlives SIGKILL, and keeps its pid namespace from ending."""
    for group in groups:
        with contextlib.suppress(OSError):
            for state in group.rglob("freezer.state"):
                state.write_text("THAWED")


def _command(groups, arguments):
    def joining(folders):
        return "".join(f"mkdir -p {folder}; echo $$ >{folder}/cgroup.procs; " for folder in folders) + 'exec "$@"'

    # With cgroup v2, only a cgroup without processes can hand its controllers down.
    leaves = [group / "init" for group in groups if (group / "cgroup.controllers").exists()]
    return [
        *("sh", "-ec", joining(groups), "sh", "unshare", "--cgroup", "sh", "-ec", joining(leaves), "sh"),
        *("unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"),
        # Bash stays as process 1, and reaps the orphans.
        *("bash", "-c", shlex.join([sys.executable, "-m", "tests.lives.player", *arguments]) + "; exit"),
    ]


def play(life, folder, checkout=ROOT, stop=None):
    """Play a life with the ``mk8s`` of ``checkout``. ``folder`` gets its transcript and, after a failure, its logs."""
    folder.mkdir(parents=True, exist_ok=True)
    report = folder / "result.json"
    report.unlink(missing_ok=True)
    began = time.monotonic()
    stop = stop or threading.Event()
    with _cgroups() as groups, (folder / "transcript.txt").open("w") as transcript:
        command = _command(groups, [str(life), str(folder), str(checkout)])
        streams = {"stdin": subprocess.DEVNULL, "stdout": transcript, "stderr": transcript}
        process = subprocess.Popen(command, cwd=ROOT, start_new_session=True, **streams)
        try:
            while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
                if stop.wait(0.2) or time.monotonic() - began > stretched(_SECONDS_A_STEP * (len(life.steps) + 2)):
                    os.kill(process.pid, signal.SIGKILL)
                if report.exists():
                    _thaw(groups)
        finally:
            process.kill()
            process.wait()
            _thaw(groups)
    result = Result(**json.loads(report.read_text())) if report.exists() else Result(str(life))
    result.folder = str(folder)
    result.cpu = round(ended[2].ru_utime + ended[2].ru_stime, 1)
    result.wall = round(time.monotonic() - began, 1)
    return result


def judge(life, folder, checkout=ROOT, stop=None, alone=contextlib.nullcontext):
    """Play a life, and blame the product only for what the machine's load cannot explain.

    Lost data is a fault however slow the machine was. But a deadline that passes, ours or a command's own, may only
    mean that it was busy. Such a life is played again inside ``alone()``, and is *unconfirmed* if it then passes.
    """
    result = play(life, folder, checkout, stop)
    if result.outcome != "failed" or result.is_certain:
        return result
    with alone():
        again = play(life, folder / "again", checkout, stop)
    if again.outcome == "passed":
        result.outcome = "unconfirmed"
        result.passed = again.passed
    return result
