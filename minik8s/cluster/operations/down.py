"""``mk8s down``: stops a cluster and removes all but its data from the host. ``--purge`` removes the data too."""

import contextlib
import fcntl
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.host import scope
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations import faults, orphans
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import compose_provider
from minik8s.cluster.state import failure, inventory, origin, pidfile
from minik8s.cluster.state.home import Home, machine_lock
from minik8s.cluster.state.inventory import Inventory, remove_secret_volumes
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import system
from minik8s.componentbase.linux import syscalls
from minik8s.componentbase.linux.privileges import has_root

_T = TypeVar("_T")

#: Seconds; the default of a pod's terminationGracePeriodSeconds.
GRACE_PERIOD = 30.0
#: Seconds for the supervisor to stop all components, for a process to react to SIGTERM, and for a fork to get going.
_STOP_TIMEOUT = 60.0
_TERM_TIMEOUT = 5.0
_FORK_TIMEOUT = 30.0


def down(name: str, progress: Progress, *, purge: bool = False, grace_period: float | None = None) -> bool:
    """Stop a cluster and, with ``purge``, delete its data. Return False if there was nothing to do.

    Pods get at most ``grace_period`` seconds to stop: by default 30, and none with ``purge``.
    """
    if grace_period is None:
        grace_period = 0.0 if purge else GRACE_PERIOD
    home = Home(name)
    with failure.explained(home):
        if not inventory.is_cluster(home):
            if home.exists():  # some other program's cluster.json
                return False
            stopped_a_clone = not home.exists() and _stop_compose(home, progress, purge=purge)
            return stopped_a_clone or remove_orphan(home, progress)
        with home.locked(lambda: progress.note("waiting for another mk8s command on this cluster to finish")):
            return take_down(home, progress, purge=purge, grace_period=grace_period)


def take_down(home: Home, progress: Progress, *, purge: bool, grace_period: float = 0.0) -> bool:
    """Stop a cluster like :func:`down`; the caller holds the cluster's lock."""
    spec = Spec.load(home) if home.exists() else None
    is_rootless = spec.rootless if spec else None
    if _is_unclaimed_copy(home):  # it has only files: the processes, links and contexts are the original's
        if purge:
            with_pod_owners(home, lambda: _purge(home, progress), is_rootless=is_rootless)
        return purge
    if spec and "compose" in spec.settings:
        was_running = _stop_compose(home, progress, purge=purge)
        if purge:
            kubeconfig.forget(home)
            _purge(home, progress)
        return was_running or purge
    if spec and home.processes_recorded() and (former := origin.former(home.path)):
        _clean_up_former_place(home, spec, former, progress)
    return with_pod_owners(
        home, lambda: _take_down(home, spec, progress, grace_period, purge=purge), is_rootless=is_rootless
    )


def _stop_compose(home: Home, progress: Progress, *, purge: bool) -> bool:
    if not (provider := compose_provider(home)):
        return False
    from minik8s.cluster.operations import _composeup

    return _composeup.down(provider, progress, purge=purge)


def _is_unclaimed_copy(home: Home) -> bool:
    if not origin.former(home.path):
        return False
    contents = Inventory(home)
    return bool(origin.original(home.path) or (contents.links and contents.is_duplicate()))


def with_pod_owners(home: Home, work: Callable[[], _T], *, is_rootless: bool | None = None, member: int = 0) -> _T:
    """Run ``work``; for a rootless cluster, in the user namespace in which the files of its pods' users are ours.

    ``is_rootless`` is None if the cluster's spec is not at hand. ``member`` is as for ``rootless.inside``.
    """
    if is_rootless is not False and system.LINUX and (is_rootless or not has_root()):
        from minik8s.cluster.host.networking import rootless

        with contextlib.suppress(rootless.RootlessUnavailable):
            return rootless.inside(home, work, member=member)
    return work()


def _take_down(home: Home, spec: Spec | None, progress: Progress, grace_period: float, *, purge: bool) -> bool:
    may_be_a_copy = not origin.is_known(home.path)
    faults.resume_all(home)  # the others need a working API server and store to stop in order
    with contextlib.ExitStack() as stack:
        if spec and grace_period > 0:
            from minik8s.cluster.operations._podshutdown import pods_stopped

            for nodes in _shutdown_order(spec):
                stack.enter_context(pods_stopped(home, nodes, grace_period, progress))
        stopped = _stop_processes(home, progress, at_once=purge)
    problems = _clean_up_host(home, spec) if spec else []
    if problems:
        raise ClusterError("not everything could be removed: " + "; ".join(problems))
    if purge and home.path.exists():
        if not may_be_a_copy:  # a copy's entries in the user's kubeconfig are its original's too
            kubeconfig.forget(home)
        _purge(home, progress)
        if spec and spec.bridged and not spec.rootless:
            with machine_lock():
                network.release(str(home.path))
    elif stopped and spec and not origin.former(home.path):
        with contextlib.suppress(OSError):  # a full disk must not fail the shutdown
            inventory.record(home)  # the user may have mounted a disk since `up`
    return bool(stopped) or purge


def _shutdown_order(spec: Spec) -> list[list[str]]:
    """Return the groups of nodes whose pods stop together. Pods may need the control plane until they have stopped."""
    if "layout" not in spec.settings:
        return [spec.node_names]
    from minik8s.cluster.planning import _kubeadm as plan

    control_plane = plan.control_plane(spec)
    return [[node for node in spec.node_names if node != control_plane], [control_plane]]


def _clean_up_host(home: Home, spec: Spec) -> list[str]:
    """Remove a stopped cluster's containers, network, mounts and secret volumes. Return what could not be removed."""
    problems = []
    removing = start_removing_pods(spec, home, spec.node_names)
    if spec.bridged and not spec.rootless:  # concurrently: both mostly wait for other programs
        problems += network.remove(spec, str(home.path))
    problems += wait_for_pod_removal(removing)

    if "joined" in spec.settings:
        from minik8s.cluster.machines import joinedhost

        problems += joinedhost.clean_up(spec, home)
    elif "machines" in spec.settings and not network.is_taken(spec, str(home.path)):
        from minik8s.cluster.machines import routing

        routing.remove(spec, joined=False)

    Inventory(home).unmount()  # the pods' tmpfs volumes
    for node in spec.node_names:
        problems += remove_secret_volumes(home.node(node))
        home.shutdown_socket(node).unlink(missing_ok=True)
    return problems


def _purge(home: Home, progress: Progress) -> None:
    if home.temporary:
        remove_folder(home.path)
        return
    for note in Inventory(home).remove():
        progress.note(note)


def remove_orphan(home: Home, progress: Progress) -> bool:
    """Remove the processes, pods and network of a deleted cluster that was in ``home``. Return whether it had any."""
    directory = os.path.realpath(home.path)
    orphan = orphans.find().get(directory)
    if orphan is None:
        return False
    spec = orphan.spec()

    def remove_processes() -> list[str]:
        # The supervisor and its guard restart each other.
        while (rest := orphans.find().get(directory)) and rest.processes:
            for _, record in rest.processes:
                record.kill()
            pidfile.await_killed({f"{name}/{record.pid}": record for name, record in rest.processes})
        problems = []
        for runtime in dict.fromkeys(["native", spec.runtime]):
            spec.runtime = runtime
            problems += wait_for_pod_removal(start_removing_pods(spec, home, spec.node_names, even_if_gone=True))
        return problems

    member = min((record.pid for _, record in orphan.processes), default=0)
    problems = with_pod_owners(home, remove_processes, member=member)
    problems += network.remove(spec, str(orphan.home.path)) if spec.bridged else []
    if problems:
        raise ClusterError("not everything could be removed: " + "; ".join(problems))
    contents = Inventory(home)
    contents.unmount()
    has_data = "etcd" in contents.entries or {inventory.Kind.CONFIG, inventory.Kind.VOLUME} & {
        *contents.entries.values()
    }
    if not has_data:  # only the mount points that `rm` could not delete, and what was written since
        with_pod_owners(home, lambda: _purge(home, progress))
    progress.done(f"removed the processes, pods and network of the deleted cluster {home.name}")
    return True


def _clean_up_former_place(home: Home, spec: Spec, former: str, progress: Progress) -> None:
    """Stop a cluster that was moved while it ran, and remove what is named after its former directory."""
    faults.resume_all(home)
    _stop_processes(home, progress, at_once=False)
    problems = wait_for_pod_removal(start_removing_pods(spec, Home.at(former), spec.node_names, even_if_gone=True))
    if spec.bridged and not spec.rootless:
        problems += network.remove(spec, former)
    for problem in problems:
        progress.note(f"left behind by the cluster in {former}: {problem}")


# -- processes ------------------------------------------------------------------------------------------------------


def _stop_processes(home: Home, progress: Progress, *, at_once: bool) -> list[str]:
    """Stop all of the cluster's processes and return their names. ``at_once`` uses SIGKILL, for when the data is
    deleted anyway.
    """
    supervisor = control.supervisor_alive(home)
    stopped = _stop_through_supervisor(home, supervisor, at_once=at_once) if supervisor else []
    # Any survivor has no supervisor, or an unresponsive one.
    killed = _kill_recorded(home)
    control.reap(home)
    scope.release_session(home)
    if killed:
        progress.note(f"killed {', '.join(killed)}, which had no supervisor to stop them")
    for file in home.run.glob("*.pid"):
        file.unlink(missing_ok=True)
    (home.run / "supervisor.sock").unlink(missing_ok=True)
    if stopped or killed:
        progress.done(f"stopped {len(stopped) + len(killed)} processes")
    return stopped + killed


def _stop_through_supervisor(home: Home, supervisor: pidfile.Record, *, at_once: bool) -> list[str]:
    """Have the supervisor stop the components and exit. Return the names of those that it stopped."""
    stopped = []
    request = {"do": "stop", "signal": signal.SIGKILL if at_once else signal.SIGTERM}
    with contextlib.suppress(OSError):
        for reply in control.ask(home, request, timeout=_STOP_TIMEOUT):
            if "stopped" in reply:
                stopped.append(reply["stopped"])
            elif "done" in reply:  # it has deleted its pid file, so nothing would find it later
                _await_exit_or_kill({"supervisor": supervisor})
    control.reap(home)
    return stopped


def _kill_recorded(home: Home) -> list[str]:
    """Kill every process that has a pid file, and return their names.

    The supervisor and the guard (the process that restarts the supervisor) are killed first, so that they restart
    nothing.
    """
    killed = []
    for name in ("guard", "supervisor"):
        record = pidfile.load(home.run / f"{name}.pid")
        if record and _kill(name, record, signal.SIGKILL):
            killed.append(name)
    _await_forks(home)
    # Include the guard again: it may have been restarted between the two kills above.
    for name in ("guard", *home.processes_recorded()):
        record = pidfile.load(home.run / f"{name}.pid")
        if record and _kill(name, record, signal.SIGTERM):
            killed.append(name)
    records = {name: record for name in killed if (record := pidfile.load(home.run / f"{name}.pid"))}
    _await_exit_or_kill(records)
    return killed


def _kill(name: str, record: pidfile.Record, number: int) -> bool:
    """Signal a process like ``Record.kill``; for the guard, a shell that may be in ``sleep``, its whole group."""
    if name == "guard" and record.alive:
        with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS refuses a group of zombies
            os.killpg(record.pid, number)
            return True
    return record.kill(number)


def _await_exit_or_kill(records: dict[str, pidfile.Record]) -> None:
    """Give stopping processes a few seconds, then kill them. Raises ClusterError if one survives even that."""
    for name in pidfile.await_exit(records, _TERM_TIMEOUT):
        records[name].kill(signal.SIGKILL)
    pidfile.await_killed(records)


def _await_forks(home: Home) -> None:
    """Wait up to 30 seconds for processes that the killed supervisor had just forked to write their pid files.

    Such a child holds the supervisor's lock until it has written the file, so this waits for the lock to be free.
    """
    deadline = time.monotonic() + _FORK_TIMEOUT
    with contextlib.suppress(FileNotFoundError), open(home.run / "supervisor.lock", "rb") as lock:
        while time.monotonic() < deadline:
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            time.sleep(0.005)


# -- what the kubelets' runtimes left -------------------------------------------------------------------------------


def start_removing_pods(
    spec: Spec, home: Home, nodes: list[str], *, even_if_gone: bool = False
) -> "dict[str, subprocess.Popen[str]]":
    """Start a clean-up process for each node, which removes its pods' containers, mounts, cgroups and namespaces.

    Return the running processes by node name, for :func:`wait_for_pod_removal`.
    """
    module = f"minik8s.kubelet.cri.{spec.runtime}"
    flags = []
    if spec.runtime == "containerd":
        flags = [f"--endpoint={spec.endpoint}" if spec.endpoint else f"--home={home.containerd}"]
    elif spec.runtime == "docker":
        flags = [f"--endpoint={spec.runtime_endpoint(home)}"]
    runtimes = {node: [module, *flags] for node in nodes}
    if "upstream" in spec.settings:
        from minik8s.cluster.planning._upstream import selection

        for node in nodes:
            if selection.program_of(spec, f"kubelet-{node}"):
                runtimes[node] = ["minik8s.kubelet.cri.containerd", f"--home={selection.runtime_home(home, node)}"]
    return {
        node: subprocess.Popen(
            [sys.executable, "-P", "-m", *runtimes[node], "--root-dir", str(home.node(node)), "--purge"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            env=control.environment(),
        )
        for node in nodes
        if even_if_gone or home.node(node).exists()
    }


def wait_for_pod_removal(removing: "dict[str, subprocess.Popen[str]]") -> list[str]:
    """Wait for the processes of :func:`start_removing_pods` and return their error messages."""
    problems = []
    for node, process in removing.items():
        try:
            _, errors = process.communicate(timeout=control.TIMEOUT)
        except subprocess.TimeoutExpired:
            process.kill()
            problems.append(f"removing the pods of {node} took too long")
            continue
        if process.returncode:
            lines = errors.strip().splitlines() or ["failed"]
            problems.append(f"the pods of {node}: {lines[-1]}")
    return problems


def unmount(folder: Path) -> None:
    """Lazily unmount everything mounted under ``folder``."""
    for _ in range(3):
        mounts = mounts_below(folder)
        for mount in reversed(mounts):
            with contextlib.suppress(OSError):  # it went with its parent, or the caller finds it
                syscalls.unmount_lazily(mount)
        if not mounts:
            break


def remove_folder(folder: Path) -> None:
    """Delete a directory tree, after unmounting what is under it. Raises ClusterError rather than delete through a
    mount.
    """
    unmount(folder)
    mounts = mounts_below(folder)
    if mounts:
        raise ClusterError(f"{mounts[0]} is still mounted; {folder} was not removed")
    inventory.remove_tree(folder)


def mounts_below(folder: Path) -> list[str]:
    """List the mount points under ``folder``, in mount order."""
    prefix = os.path.realpath(folder) + "/"
    return [point for point in system.mount_points() if point.startswith(prefix)]
