"""``mk8s down``: stop everything, and leave nothing of it on this machine but the data (and not even that with ``--purge``)."""

import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.home import Home, machine_lock
from minik8s.cluster.host import scope
from minik8s.cluster.lifecycle import failure
from minik8s.cluster.lifecycle.progress import Progress
from minik8s.cluster.networking import network
from minik8s.cluster.processes import control, pidfile
from minik8s.cluster.spec import Spec


def down(name: str, progress: Progress, *, purge: bool = False) -> bool:
    """False when there was nothing to do."""
    home = Home(name)
    with failure.explained(home):
        if not home.path.exists():
            return False
        with home.locked(lambda: progress.note("waiting for another mk8s command on this cluster to finish")):
            return take_down(home, progress, purge=purge)


def take_down(home: Home, progress: Progress, *, purge: bool) -> bool:
    """As :func:`down`, with the lock held by the caller."""
    spec = Spec.load(home) if home.exists() else None
    if spec and spec.rootless:  # where files of its containers' other users can be removed
        from minik8s.cluster.networking import rootless

        with contextlib.suppress(rootless.RootlessUnavailable):
            return rootless.inside(home, lambda: _take_down(home, spec, progress, purge=purge))
    return _take_down(home, spec, progress, purge=purge)


def _take_down(home: Home, spec: Spec | None, progress: Progress, *, purge: bool) -> bool:
    stopped = _stop_processes(home, progress, at_once=purge)
    problems = []
    if spec:
        removing = start_removing_pods(spec, home, spec.node_names)
        if spec.bridged and not spec.rootless:  # beside it: most of both is waiting for other programs
            problems += network.remove(spec, str(home.path))
        problems += wait_for_pod_removal(removing)
        if "joined" in spec.settings:
            from minik8s.cluster.machines import joined

            problems += joined.clean_up(spec, home)
        elif "machines" in spec.settings:
            from minik8s.cluster.machines import routing

            routing.remove(spec, joined=False)
        unmount(home.path)  # pods' volumes in memory, whose containers are gone now
    if problems:
        raise ClusterError("not everything could be removed: " + "; ".join(problems))
    if purge and home.path.exists():
        kubeconfig.forget(home)
        remove_folder(home.path)
        if spec and spec.bridged and not spec.rootless:
            with machine_lock():
                network.release(str(home.path))
    return bool(stopped) or purge


# -- processes ------------------------------------------------------------------------------------------------------


def _stop_processes(home: Home, progress: Progress, *, at_once: bool) -> list[str]:
    """``at_once``: their data go too, so there is nothing that they would have to put in order."""
    stopped = []
    if control.supervisor_alive(home):
        request = {"do": "stop", "signal": signal.SIGKILL if at_once else signal.SIGTERM}
        with contextlib.suppress(OSError):
            for line in control.ask(home, request, timeout=60.0):
                if "stopped" in line:
                    stopped.append(line["stopped"])
        control.reap(home)
    # Whatever still lives has lost its supervisor, or has a supervisor that does not listen.
    left = _kill_recorded(home)
    control.reap(home)
    scope.release_session(home)
    if left:
        progress.note(f"killed {', '.join(left)}, which had no supervisor to stop them")
    for file in home.run.glob("*.pid"):
        file.unlink(missing_ok=True)
    (home.run / "supervisor.sock").unlink(missing_ok=True)
    if stopped or left:
        progress.done(f"stopped {len(stopped) + len(left)} processes")
    return stopped + left


def _kill_recorded(home: Home) -> list[str]:
    """SIGTERM, then SIGKILL, to every process with a pid file; the guard and the supervisor first, lest they restart one."""
    killed = []
    for name in ("guard", "supervisor"):
        record = pidfile.load(home.run / f"{name}.pid")
        if record and record.kill(signal.SIGKILL):
            killed.append(name)
    _await_forks(home)
    # The guard may have been replaced between the two.
    for name in ("guard", *home.processes_recorded()):
        record = pidfile.load(home.run / f"{name}.pid")
        if record and record.kill(signal.SIGTERM):
            killed.append(name)
    records = [record for name in killed if (record := pidfile.load(home.run / f"{name}.pid"))]
    _await_exit(records, 5.0)
    for record in records:
        record.kill(signal.SIGKILL)
    _await_exit(records, 30.0)
    return killed


def _await_exit(records: list[pidfile.Record], seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while any(record.alive for record in records) and time.monotonic() < deadline:
        time.sleep(0.005)


def _await_forks(home: Home) -> None:
    """Wait until every child of a dead supervisor has a pid file: a fork shares the supervisor's lock until it has written one."""
    deadline = time.monotonic() + 30
    with contextlib.suppress(FileNotFoundError), open(home.run / "supervisor.lock", "rb") as lock:
        while time.monotonic() < deadline:
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            time.sleep(0.005)


# -- what the kubelets' runtimes left -------------------------------------------------------------------------------


def start_removing_pods(spec: Spec, home: Home, nodes: list[str]) -> "dict[str, subprocess.Popen[str]]":
    """Let the runtime remove containers, mounts, cgroups and namespaces of each node; all nodes at once."""
    module = f"minik8s.kubelet.cri.{spec.runtime}"
    where = []
    if spec.runtime == "containerd":
        where = [f"--endpoint={spec.endpoint}" if spec.endpoint else f"--home={home.containerd}"]
    elif spec.runtime == "docker":
        where = [f"--endpoint={spec.runtime_endpoint(home)}"]
    return {
        node: subprocess.Popen(
            [sys.executable, "-P", "-m", module, "--root-dir", str(home.node(node)), "--purge", *where],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            env=control.environment(),
        )
        for node in nodes
        if home.node(node).exists()
    }


def wait_for_pod_removal(removing: "dict[str, subprocess.Popen[str]]") -> list[str]:
    """Wait for it; what went wrong."""
    problems = []
    for node, process in removing.items():
        try:
            _, errors = process.communicate(timeout=control.TIMEOUT)
        except subprocess.TimeoutExpired:
            process.kill()
            problems.append(f"removing the pods of {node} took too long")
            continue
        if process.returncode:
            problems.append(f"the pods of {node}: {errors.strip().splitlines()[-1] if errors.strip() else 'failed'}")
    return problems


def unmount(folder: Path) -> None:
    """Take down every mount below it."""
    for _ in range(3):
        mounts = mounts_below(folder)
        for mount in reversed(mounts):
            subprocess.run(["umount", "--lazy", mount], check=False, capture_output=True)
        if not mounts:
            break


def remove_folder(folder: Path) -> None:
    """Remove a folder of the cluster, but never reach through a mount below it into something else."""
    unmount(folder)
    left = mounts_below(folder)
    if left:
        raise ClusterError(f"{left[0]} is still mounted; {folder} was not removed")
    shutil.rmtree(folder)


def mounts_below(folder: Path) -> list[str]:
    """Mount points in ``folder``, in the order in which they were mounted."""
    found = []
    prefix = os.path.realpath(folder) + "/"
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        # The kernel writes spaces and the like as octal escapes.
        point = line.split()[4].encode().decode("unicode_escape").encode("latin-1").decode("utf-8", "surrogateescape")
        if point.startswith(prefix):
            found.append(point)
    return found
