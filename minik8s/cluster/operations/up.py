"""``mk8s up``: creates, resumes or grows a cluster, and waits until it is usable.

:func:`_up` and :func:`_launch` list the steps, and the functions below them follow in the same order.
"""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import credentials
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.operations import _datadirs, _relocation, membership, orphans
from minik8s.cluster.operations._allocation import allocate_network, check_subnet
from minik8s.cluster.operations._desiredspec import desired_spec
from minik8s.cluster.operations._options import UpOptions
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.processes import control, loadedcode
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import compose_provider
from minik8s.cluster.state import failure, inventory, pidfile, selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import clock, optional
from minik8s.componentbase.host import statefile, system
from minik8s.componentbase.linux.privileges import has_root

__all__ = ["Result", "UpOptions", "start", "up"]

#: The longest link alias (IFALIASZ - 1). The bridge's alias is the cluster's directory.
_MAX_PATH = 255
_STATUS_TIMEOUT = 10.0


@dataclass
class Result:
    """The outcome of :func:`up`. ``changed`` is false if the cluster was already running as desired."""

    home: Home
    spec: Spec
    changed: bool


@dataclass
class _Startup:
    """The state that the steps of one ``up`` share."""

    options: UpOptions
    home: Home
    progress: Progress
    #: The desired spec.
    spec: Spec
    #: The spec in ``cluster.json``; None for a new cluster.
    stored: Spec | None
    #: Why nodes cannot have network namespaces; empty if they can.
    netns_error: str

    # Filled in by the steps of _launch:
    running_supervisor: pidfile.Record | None = None
    running_components: set[str] = field(default_factory=set)
    plan: Plan = field(default_factory=Plan)
    new_credentials: list[str] = field(default_factory=list)
    launch_time: float = 0.0
    launched: bool = False


def up(options: UpOptions, progress: Progress) -> Result:
    """Start a cluster and wait until it is usable.

    On failure or interruption, stop everything that was started; a cluster that was already running keeps running. A
    new cluster's directory is kept only if its processes started, because their logs explain the failure.
    """
    home = Home(options.name, options.parent)
    waiting = "waiting for another mk8s command on this cluster to finish"
    with failure.explained(home), home.locked(lambda: progress.note(waiting)):
        stored = Spec.load(home) if home.exists() else None
        if stored is None and not home.temporary:
            _remove_predecessor(home, progress)
        if _uses_compose(options, stored, progress):
            from minik8s.cluster.operations import _composeup

            return Result(home, *_composeup.up(options, home, progress))
        if options.kubernetes_version is not None:
            from minik8s.cluster.operations import releases

            releases._select_control_plane(options, progress)
        if _needs_user_namespace(options, stored):
            return _up_rootless(options, home, stored, progress)
        return _up(options, home, stored, progress, network.netns_error())


def add_node(home: Home, progress: Progress) -> str:
    """Add a node on this machine to a running cluster, wait until it is Ready, and return its name."""
    if provider := compose_provider(home):
        with home.locked(lambda: None):
            provider.require_running()
            return provider.add_node(progress)
    before = membership.running(home).node_names
    [new] = set(up(UpOptions(home.name, nodes=len(before) + 1), progress).spec.node_names) - set(before)
    return new


def _uses_compose(options: UpOptions, stored: Spec | None, progress: Progress) -> bool:
    """Return whether Compose runs the cluster: as before, as asked, or because only there can its pods run."""
    if options.provider not in (None, "supervisor", "compose"):
        raise ClusterError(f"--provider {options.provider}: use supervisor or compose")
    if stored:
        provider = "compose" if "compose" in stored.settings else "supervisor"
        if options.provider not in (None, provider):
            raise ClusterError(f"cluster {options.name} was made with --provider {provider}: choose another --name")
        return provider == "compose"
    if selection.CLONE_VARIABLE in os.environ and not options.parent:
        raise ClusterError("this container is part of a cluster already: apply manifests with mk8s apply -f FILE")
    if options.provider or options.parent or (system.LINUX and (options.runtime or not _lacks_user_namespaces())):
        return options.provider == "compose"
    from minik8s.cluster.operations import _composeup

    is_possible = _composeup.is_possible(options)
    if is_possible:
        progress.note("containers cannot run directly on this machine, so the cluster runs in Docker")
    return is_possible


def _lacks_user_namespaces() -> bool:
    return not has_root() and remedies.apparmor_restricts() and bool(hostchecks._unshare_error())


def _remove_predecessor(home: Home, progress: Progress) -> None:
    """Remove what still runs of a cluster that was deleted from this directory, which would use the new one's files."""
    if not inventory.is_cluster(home) and os.path.realpath(home.path) in orphans.find():
        from minik8s.cluster.operations.down import remove_orphan

        remove_orphan(home, progress)


def _up(options: UpOptions, home: Home, stored: Spec | None, progress: Progress, netns_error: str) -> Result:
    _relocation.claim(home, stored, progress)
    spec = desired_spec(home.name, options, stored, netns_error)
    startup = _Startup(options, home, progress, spec, stored, netns_error)
    _preflight(startup)
    with _roll_back_on_failure(startup), failure.explained(home):
        _launch(startup)
        _await_usable(startup)
    return Result(home, spec, _has_changed(startup))


def start(
    options: UpOptions, home: Home, stored: Spec | None, progress: Progress, netns_error: str
) -> tuple[Spec, Plan, set[str]]:
    """Start the cluster's processes, without waiting for readiness or cleaning up after a failure.

    ``stored`` is None for a new cluster. ``netns_error`` is the reason, if any, why nodes cannot have network
    namespaces. Return the new spec, its process plan, and the names of the processes that were already running.
    """
    spec = desired_spec(home.name, options, stored, netns_error)
    startup = _Startup(options, home, progress, spec, stored, netns_error)
    _preflight(startup)
    _launch(startup)
    return spec, startup.plan, startup.running_components


def _preflight(startup: _Startup) -> None:
    """Raise ClusterError if the options are invalid or this machine cannot run the cluster. Create nothing."""
    _check_api_port(startup)
    if startup.options.subnet is not None:
        check_subnet(startup.options.subnet, startup.spec)
    _check_path_length(startup)
    _check_layout(startup)
    _ensure_libraries(startup)
    _detect_iptables(startup)
    _check_host(startup)
    _check_upstream_binaries(startup)


def _launch(startup: _Startup) -> None:
    """Create what the cluster's processes need, and start them."""
    startup.launch_time = time.time()
    _create_directories(startup)
    _find_running_processes(startup)
    _end_faults(startup)
    _vacate_swapped_nodes(startup)
    _prepare_store(startup)
    with _supervisor_starting(startup) as supervisor_pid:  # its imports run in parallel with this block
        _announce(startup)
        _note_outdated_code(startup)
        _allocate_network(startup, supervisor_pid)
        _relocate_store(startup)
        _plan_processes(startup)
        _write_credentials(startup)
        _provision_nodes(startup)
    _start_processes(startup)
    _sync_credentials(startup)  # while the processes load


# -- without root --


def _needs_user_namespace(options: UpOptions, stored: Spec | None) -> bool:
    if stored:
        return stored.rootless
    # The Docker engine runs as root, and its containers cannot join a user's network namespace.
    return system.LINUX and options.runtime != "docker" and not has_root()


def _up_rootless(options: UpOptions, home: Home, stored: Spec | None, progress: Progress) -> Result:
    """Run :func:`_up` in a user namespace. If the host has none, a new cluster's nodes share the host's network."""
    from minik8s.cluster.host.networking import rootless  # root does not need this import

    try:
        return rootless.inside(home, lambda: _up(options, home, stored, progress, ""))
    except rootless.RootlessUnavailable as error:
        if stored:
            raise
        netns_error = f"{network.netns_error()}, and {error}"
    return _up(options, home, stored, progress, netns_error)


# -- preflight --


def _check_api_port(startup: _Startup) -> None:
    port = startup.options.api_port
    if port is not None and not 0 <= port < 1 << 16:
        raise ClusterError(f"--api-port {port}: use 1 to 65535, or 0 to have one chosen")


def _check_path_length(startup: _Startup) -> None:
    length = len(os.fsencode(startup.home.path))
    if startup.spec.bridged and length > _MAX_PATH:
        raise ClusterError(
            f"the cluster's folder has a path of {length} bytes and the limit is {_MAX_PATH}: shorten MK8S_HOME"
        )


def _check_layout(startup: _Startup) -> None:
    if "layout" in startup.spec.settings:
        from minik8s.cluster.providers._kubeadm import checks

        is_running = bool(_running_components(startup.home))
        checks.check(startup.spec, startup.stored, startup.netns_error, is_running=is_running)


def _ensure_libraries(startup: _Startup) -> None:
    if startup.spec.etcd and (error := optional.missing("lmdb")):
        raise ClusterError(error)


def _detect_iptables(startup: _Startup) -> None:
    if not _running_components(startup.home):  # running nodes keep the rules that they have
        startup.spec.iptables = network.has_iptables()


def _check_host(startup: _Startup) -> None:
    if startup.options.adopt_running:
        return
    accept_less = startup.stored is not None or startup.options.runtime is not None
    hostchecks.preflight(startup.spec, startup.netns_error, startup.progress, accept_less=accept_less)


def _check_upstream_binaries(startup: _Startup) -> None:
    if "upstream" in startup.spec.settings:
        from minik8s.cluster.planning._upstream import checks

        checks.preflight(startup.spec, startup.home)


# -- launch --


def _create_directories(startup: _Startup) -> None:
    home = startup.home
    if home.path.is_dir() and not inventory.is_cluster(home) and os.listdir(home.path):
        startup.progress.note(f"{home.path} has files already: they stay yours, and down --purge keeps them")
    inventory.record(home)
    inventory.record_location(home)
    for member in startup.spec.members if startup.stored is None else ():
        home.etcd(member).mkdir(mode=0o700, parents=True, exist_ok=True)  # from now on, a missing one was lost
    if "layout" in startup.spec.settings:  # its pods keep the real time, and its manifests are on the nodes
        return
    if startup.options.parent:
        clock.make(home.clock)
    for node in startup.spec.node_names:
        home.manifests(node).mkdir(mode=0o750, parents=True, exist_ok=True)


def _find_running_processes(startup: _Startup) -> None:
    startup.running_supervisor = control.supervisor_alive(startup.home)
    startup.running_components = _running_components(startup.home)


def _running_components(home: Home) -> set[str]:
    records = {name: pidfile.load(home.run / f"{name}.pid") for name in home.processes_recorded()}
    return {name for name, record in records.items() if record and record.alive} - {"supervisor", "guard"}


def _end_faults(startup: _Startup) -> None:
    if not startup.running_components:
        return
    from minik8s.cluster.operations import faults  # a new cluster does not need this import

    if startup.spec.rootless:  # in a fork: a new supervisor must inherit the machine's network from this process
        from minik8s.cluster.host.networking import rootless

        rootless.in_host(lambda: faults.end_all(startup.home, startup.progress))
    else:
        faults.end_all(startup.home, startup.progress)


def _vacate_swapped_nodes(startup: _Startup) -> None:
    stored = startup.stored
    if stored and stored.settings.get("upstream") != startup.spec.settings.get("upstream"):
        from minik8s.cluster.operations import _switching as switching

        switching.vacate_nodes(stored, startup.spec, startup.home, startup.progress)
        _find_running_processes(startup)


def _prepare_store(startup: _Startup) -> None:
    is_resuming = startup.stored and not startup.running_supervisor and not startup.running_components
    if is_resuming and not _datadirs.are_in_place(startup.home, startup.spec):
        from minik8s.cluster.operations import repair

        repair.prepare(startup.home, startup.spec, startup.progress)


@contextlib.contextmanager
def _supervisor_starting(startup: _Startup) -> Iterator[int]:
    """Start a supervisor unless one runs, and yield its pid. After the block, wait until it takes requests."""
    home = startup.home
    try:
        child = None if startup.running_supervisor else control.start_supervisor(home)
        supervisor = startup.running_supervisor or child
        yield supervisor.pid if supervisor else 0
        if note := control.await_supervisor(home, child):
            startup.progress.note(note)
    except BaseException:
        control.kill_unused_supervisor(home)
        raise


def _announce(startup: _Startup) -> None:
    if startup.stored is None:
        message = _creation_message(startup.spec, startup.home)
    elif startup.running_supervisor:
        added = len(startup.spec.node_names) - len(startup.stored.node_names)
        adding = f"; adding {_count_nodes(added)}" if added else ""
        message = f"cluster {startup.home.name} is already running{adding}"
    else:
        message = _resumption_message(startup.spec, startup.home, startup.running_components)
    startup.progress.done(message)
    for name, program in startup.spec.settings.get("upstream", {}).items():
        startup.progress.done(f"{name} is upstream's {program}" if program else f"{name} is minik8s's own")


def _note_outdated_code(startup: _Startup) -> None:
    if not startup.running_supervisor:
        return
    try:
        status = control.ask_once(startup.home, {"do": "status"}, timeout=_STATUS_TIMEOUT)
    except ClusterError:
        return  # it may still be starting; the next step waits for it, and reports one that stays silent
    if loadedcode.is_outdated(status):
        startup.progress.note(loadedcode.advice(startup.home.name))


def _creation_message(spec: Spec, home: Home) -> str:
    nodes = f"{_count_nodes(spec.nodes)}, {spec.runtime} runtime" if spec.nodes else "no nodes"
    hollow = f", {spec.hollow_nodes} hollow" if spec.hollow_nodes else ""
    return f"creating cluster {home.name}: {nodes}{hollow}, in {home.path}"


def _resumption_message(spec: Spec, home: Home, running: set[str]) -> str:
    if running:
        return f"the supervisor of cluster {home.name} is gone; taking over {len(running)} running processes"
    if stale := len(list(home.processes_recorded())):
        return f"cluster {home.name} ended unexpectedly (stale pid files of {stale} processes): resuming it"
    if spec.members and not any(_datadirs.has_data(home.etcd(member)) for member in spec.members):
        return f"resuming cluster {home.name} from {home.path}: its store is empty"
    return f"resuming cluster {home.name} from {home.path}"


def _count_nodes(count: int) -> str:
    return f"{count} nodes" if count > 1 else f"{count} node"


def _allocate_network(startup: _Startup, supervisor_pid: int) -> None:
    running = startup.running_components
    allocate_network(startup.spec, startup.home, supervisor_pid, running, startup.options, startup.progress)


def _relocate_store(startup: _Startup) -> None:
    if _relocation.is_pending(startup.home) and not startup.running_components:
        _relocation.update_store(startup.home, startup.spec, startup.progress)


def _plan_processes(startup: _Startup) -> None:
    startup.plan = full_plan(startup.spec, startup.home)


def _write_credentials(startup: _Startup) -> None:
    startup.new_credentials = credentials.write(startup.spec, startup.home, startup.plan, durable=False)


def _provision_nodes(startup: _Startup) -> None:
    if "layout" in startup.spec.settings:
        from minik8s.cluster.providers._kubeadm import provisioning

        provisioning.provision(startup.spec, startup.home, startup.progress)


def _start_processes(startup: _Startup) -> None:
    control.ask_once(startup.home, {"do": "reload", "as_it_is": startup.options.adopt_running})
    startup.launched = True


def _sync_credentials(startup: _Startup) -> None:
    if startup.new_credentials:
        credentials.sync(startup.home)


# -- readiness --


def _await_usable(startup: _Startup) -> None:
    from minik8s.cluster.operations import readiness  # imports asyncio, so only after the processes have started

    readiness.await_usable(
        startup.spec,
        startup.home,
        startup.plan,
        startup.launch_time,
        startup.running_components,
        startup.options.timeout,
        startup.progress,
    )


def _has_changed(startup: _Startup) -> bool:
    if startup.stored is None or not startup.running_supervisor:
        return True
    started_any = len(startup.running_components) < len(startup.plan.processes)
    return started_any or startup.stored.as_dict() != startup.spec.as_dict()


# -- failure --


@contextlib.contextmanager
def _roll_back_on_failure(startup: _Startup) -> Iterator[None]:
    """Take the cluster down if the block fails, unless it was running before. Add hints to a ClusterError."""
    home = startup.home
    was_running = bool(control.supervisor_alive(home) or _running_components(home))
    had_directory = home.path.exists()
    try:
        yield
    except BaseException as error:
        is_cluster_error = isinstance(error, ClusterError)
        names_the_disk = isinstance(error, failure._NoSpaceError)
        hint = failure.disk_hint(home) if is_cluster_error and not names_the_disk else ""
        # Only a running node has a shell, from which to undo the change that keeps it from starting.
        is_repairable = is_cluster_error and startup.launched and startup.stored and "layout" in startup.spec.settings
        if is_repairable:
            from minik8s.cluster.providers._kubeadm import checks

            hint += checks.advice(startup.spec)
        elif not was_running:
            if isinstance(error, KeyboardInterrupt):
                startup.progress.note("interrupted: taking down what was started")
            never_ready = startup.launched and is_cluster_error
            logs_explain_failure = never_ready and not hint
            discard = startup.stored is None and not logs_explain_failure
            _roll_back(home, startup.progress, discard=discard, purge=discard and not had_directory)
            if never_ready and not discard:
                hint += f"\nthe started processes were stopped; data and logs are kept in {home.path}"
        if hint:
            raise ClusterError(f"{error}{hint}") from None
        raise
    finally:
        ports.release()


def _roll_back(home: Home, progress: Progress, *, discard: bool, purge: bool) -> None:
    """Stop the cluster's processes and remove its network links and namespaces, after a failed ``up``.

    ``discard`` also deletes ``cluster.json``, so that the cluster no longer exists. ``purge`` deletes its whole
    directory.
    """
    with _signals_ignored():
        from minik8s.cluster.operations.down import take_down  # a start that succeeds does not need this import

        try:
            with failure.explained(home):
                control.kill_unused_supervisor(home)
                take_down(home, Progress(quiet=True), purge=purge)
                if discard:
                    statefile.remove(home.spec_file)
        except ClusterError as error:  # raise the original failure instead
            progress.note(f"cleaning up failed too: {error}; try: mk8s down --name {home.name}")


@contextlib.contextmanager
def _signals_ignored() -> Iterator[None]:
    """Keep a second Ctrl-C from interrupting the clean-up or the programs that it runs."""
    is_main_thread = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP) if is_main_thread else ()
    handlers = {number: signal.signal(number, signal.SIG_IGN) for number in numbers}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
