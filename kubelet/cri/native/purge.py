"""Removes the processes, cgroups and state that a node left on the machine, for ``mk8s down``.

The kubelet need not be running.

It does not rely on the runtime's on-disk records alone: processes are also found by a marker in their arguments or
environment, and cgroups by a name derived from the node's directory. Network links disappear with the pods'
namespaces.
"""

import os
import signal
from pathlib import Path

import orjson

from minik8s.images import layout
from minik8s.kubelet.cri.native.cgroups import Cgroups, detect
from minik8s.kubelet.cri.native.places import MARK, cgroup_key, default_store, state_directory
from minik8s.kubelet.cri.shim.processes import kill_listed, start_time
from minik8s.kubelet.network.cni import attachment
from minik8s.util import wait
from minik8s.util.host import trees

#: How long to wait while none of the killed processes exits.
_SECONDS = 30.0
_REMOVE_SECONDS = 2.0


def marked_processes(state_dir: str) -> list[int]:
    """Return the pids of the spawners, monitors and pause processes that belong to ``state_dir``."""
    marks = {"cmdline": f"\0{MARK}\0{state_dir}\0".encode(), "environ": f"\0MK8S_SANDBOX={state_dir}:".encode()}
    pids = []
    for entry in os.scandir("/proc"):
        if not entry.name.isdigit() or int(entry.name) == os.getpid():
            continue
        try:
            if any(mark in b"\0" + Path(entry.path, name).read_bytes() for name, mark in marks.items()):
                pids.append(int(entry.name))
        except OSError:  # it ended, or is another user's
            continue
    return pids


def recorded_processes(state_dir: str) -> list[int]:
    """Return the pids of the running pause processes and container main processes listed in the records under
    ``state_dir``.

    :func:`marked_processes` can miss both. The environment of a pause process in another user namespace is
    unreadable. A main process that changed its user (gosu, setpriv) has lost its parent-death signal and outlives
    its monitor.
    """
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    pids = set()
    current_sandboxes = set()
    for file in Path(state_dir, "sandboxes").glob("*/sandbox.json*"):
        try:
            record = orjson.loads(file.read_bytes())
            if record["boot_id"] != boot_id:
                continue
            current_sandboxes.add(record["id"])
            if record["pid"] and start_time(record["pid"]) == record["start_time"]:
                pids.add(record["pid"])
        except OSError, ValueError, TypeError, KeyError:  # just removed, or corrupt: the glob also finds its backup
            continue
    for file in Path(state_dir, "containers").glob("*/container.json*"):
        try:
            pid, started, _ = map(int, file.with_name("started").read_text().split())
            sandbox_id = orjson.loads(file.read_bytes())["sandbox_id"]
            if sandbox_id in current_sandboxes and started != 0 and start_time(pid) == started:
                pids.add(pid)
        except OSError, ValueError, TypeError, KeyError:  # the same, or never started
            continue
    return sorted(pids)


def _kill_processes(state_dir: str) -> list[str]:
    survivors = kill_listed(lambda: {*marked_processes(state_dir), *recorded_processes(state_dir)}, _SECONDS)
    return [f"processes {sorted(survivors)} are still running after {signal.SIGKILL.name}"] if survivors else []


def _remove_cgroups(root_dir: str) -> list[str]:
    cgroups = Cgroups(detect(), cgroup_key(root_dir))
    if not cgroups.available:
        return []
    cgroups.kill(seconds=_SECONDS)
    for _ in wait.attempts(_REMOVE_SECONDS):
        try:
            cgroups.remove()
            return []
        except OSError as error:
            problem = f"cgroup {error.filename}: {error.strerror}"
    return [problem]


def purge(root_dir: str, *, keep_data: bool = False) -> list[str]:
    """Remove a node's processes, cgroups and state, and return one message per failure.

    ``keep_data`` keeps the node's network state; containers never survive.
    """
    state_dir = state_directory(root_dir)
    # Monitors die first and take their containers with them (PR_SET_PDEATHSIG); then what is left in the cgroups.
    problems = _kill_processes(state_dir)
    problems += _remove_cgroups(root_dir)
    Path(root_dir, "cri.sock").unlink(missing_ok=True)
    for container in Path(state_dir, "containers").glob("*"):
        for records in (layout.MOUNTS, layout.IN_USE):
            Path(default_store(root_dir), records, container.name).unlink(missing_ok=True)
    if not keep_data:
        problems += attachment.purge(Path(state_dir, "network"))
        try:
            trees.remove(Path(state_dir))
        except OSError as error:
            problems.append(f"{error.filename or state_dir} cannot be removed: {error.strerror}")
    return problems
