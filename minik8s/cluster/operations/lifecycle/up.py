"""``mk8s up``: creates, resumes or grows a cluster, and waits until it is usable.

A ``Provider`` runs the cluster's processes: the supervisor by default, or Docker Compose. :func:`_run` and
:func:`_launch` list the steps for all providers, and :mod:`providers._startup` those of the default. A ``Startup``
carries the options, the stored and the desired spec, and the plan from step to step.

The first process should start as early as possible, so a module that only some starts need is imported where it is
used.
"""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache, partial
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.operations._phases import serviceranges
from minik8s.cluster.operations.lifecycle import orphans, relocation
from minik8s.cluster.operations.lifecycle.desiredspec import desired_spec
from minik8s.cluster.operations.recovery import datadirs
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.providers.interface import Provider, Startup
from minik8s.cluster.state import failure, inventory, selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import statefile, system
from minik8s.componentbase.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.cluster.operations.health.startwatch import StartWatch

__all__ = ["Result", "UpOptions", "start", "up"]


@dataclass
class Result:
    """The outcome of :func:`up`. ``changed`` is false if the cluster was already running as desired."""

    home: Home
    spec: Spec
    changed: bool


def up(options: UpOptions, progress: Progress) -> Result:
    """Start a cluster and wait until it is usable.

    On failure or interruption, stop everything that was started; a cluster that was already running keeps running. So
    does a resumed one whose store answers, since its repair needs that. A new cluster's directory is kept only if its
    processes started, because their logs explain the failure.
    """
    home = Home(options.name, options.parent)
    with failure.exclusively(home, progress.note):
        stored = Spec.load(home) if home.exists() else None
        if stored is None and not home.temporary:
            _refuse_to_hide_clone(home)
            _remove_predecessor(home, progress)
        if stored and stored.host_is_node and options.settings:
            from minik8s.cluster.operations.nodes import joining  # only on a machine that has joined

            joining.reconfigure(home, stored, options, progress)
            return Result(home, stored, changed=True)
        if _uses_compose(options, stored, progress):
            from minik8s.cluster.providers.compose import provision  # only for Compose

            provider = registry.provider_for(home, provision.desired_spec(options, home, stored))
            return _run(provider, Startup(options, home, progress, provider.spec, stored, ""))
        if options.kubernetes_version is not None:
            from minik8s.cluster.operations.lifecycle import releases  # only for upstream's binaries

            releases._select_control_plane(options, progress)
        if _needs_user_namespace(options, stored):
            return _up_rootless(options, home, stored, progress)
        return _up(options, home, stored, progress, network.netns_error())


def add_node(home: Home, progress: Progress) -> str:
    """Add a node on this machine to a running cluster, wait until it is Ready, and return its name."""
    provider = registry.provider_of(home)
    provider.require_resizable()
    before = provider.spec.node_names
    options = UpOptions(home.name, nodes=len(before) + 1)
    if home.exists():
        result = up(options, progress)
    else:  # a clone's cluster, whose name ``up`` would take for that of a new one
        with home.locked(lambda: None):
            result = _run(provider, Startup(options, home, progress, provider.spec, provider.spec, ""))
    [new] = set(result.spec.node_names) - set(before)
    return new


def _uses_compose(options: UpOptions, stored: Spec | None, progress: Progress) -> bool:
    """Return whether Compose runs the cluster: as before, as asked, or because only there can its pods run."""
    if options.provider not in (None, "supervisor", "compose"):
        raise ClusterError(f"--provider {options.provider}: use supervisor or compose")
    if stored:
        provider = "compose" if stored.uses_compose else "supervisor"
        if options.provider not in (None, provider):
            raise ClusterError(f"cluster {options.name} was made with --provider {provider}: choose another --name")
        return provider == "compose"
    if selection.CLONE_VARIABLE in os.environ and not options.parent:
        raise ClusterError("this container is part of a cluster already: apply manifests with mk8s apply -f FILE")
    if options.provider or options.parent or not needs_compose(options):
        return options.provider == "compose"
    progress.note("containers cannot run directly on this machine, so the cluster runs in Docker")
    return True


def needs_compose(options: UpOptions) -> bool:
    """Return whether the pods of such a cluster cannot run directly on this machine, but can under Compose."""
    if system.LINUX and (options.runtime or not _lacks_user_namespaces()):
        return False
    from minik8s.cluster.providers.compose import provision  # only where containers cannot run directly

    return provision.is_possible(options)


def _lacks_user_namespaces() -> bool:
    return not has_root() and remedies.apparmor_restricts() and bool(hostchecks.unshare_error())


def _refuse_to_hide_clone(home: Home) -> None:
    """Raise ClusterError if a new cluster would take the name by which commands find a clone's Compose cluster."""
    if not (clone := registry.clone_of(home)) or selection.CLONE_VARIABLE in os.environ:
        return
    has_cluster = bool(selection.clone_kubeconfig())
    with contextlib.suppress(ClusterError, ImportError):  # without an engine, the clone has no containers
        has_cluster = has_cluster or bool(registry.provider_of(home).states())
    if has_cluster:
        raise ClusterError(
            f"{home.name} is the name of the Compose cluster in {clone}: start that with docker compose up -d, "
            "or choose another --name"
        )


def _remove_predecessor(home: Home, progress: Progress) -> None:
    """Remove what still runs of a cluster that was deleted from this directory, which would use the new one's files."""
    if not inventory.is_cluster(home) and orphans.of(home):
        from minik8s.cluster.operations.lifecycle.down import (
            remove_orphan,  # only after a directory was deleted by hand
        )

        remove_orphan(home, progress)


def _up(options: UpOptions, home: Home, stored: Spec | None, progress: Progress, netns_error: str) -> Result:
    relocation.claim(home, stored, progress)  # detaches a moved or copied directory from its former place
    spec = desired_spec(home.name, options, stored, netns_error)
    if stored is None and options.system_pods != "none":
        from minik8s.cluster.operations.lifecycle import kindlayout  # only with system pods

        spec = kindlayout.choose(spec, home, progress, may_use_layout=options.system_pods == "all")
    return _run(registry.provider_for(home, spec), Startup(options, home, progress, spec, stored, netns_error))


def _run(provider: Provider, startup: Startup) -> Result:
    home = startup.home
    spec = startup.spec
    shares_store = not spec.uses_compose and (spec.is_origin or spec.has_external_etcd)
    sets_flags = startup.options.sets_flags
    _preflight(provider, startup)
    if shares_store:
        from minik8s.cluster.operations.nodes import settingssync  # a cluster on one machine does not need this import

        settingssync.prepare(spec, home, startup.progress, startup.options.timeout)
    if sets_flags or shares_store or spec.settings.get("flags"):
        from minik8s.cluster.operations._phases import reconfiguration  # the default cluster does not need this import

        launch = partial(_launch_and_wait, provider, startup, shares_store=shares_store)
        reconfiguration.apply(spec, startup.stored, home, startup.progress, launch, is_requested=sets_flags)
    else:
        _launch_and_wait(provider, startup, shares_store=False)
    if shares_store:
        settingssync.publish(spec, home, startup.progress, confirm=sets_flags)
    return Result(home, startup.spec, startup.changed)


def _launch_and_wait(provider: Provider, startup: Startup, *, shares_store: bool) -> None:
    home = startup.home
    with _roll_back_on_failure(provider, startup), failure.explained(home), _watched(provider, startup) as watch:
        began = time.time()
        _launch(provider, startup)
        if shares_store:
            from minik8s.cluster.operations.nodes import (
                settingssync,  # a cluster on one machine does not need this import
            )

            settingssync.catch_up(startup.spec, home)
        if startup.plan.processes:
            from minik8s.cluster.operations.health.readiness import (
                await_usable,  # slow, so after the processes have started
            )

            running = startup.running_components
            timeout = startup.options.timeout
            await_usable(startup.spec, home, startup.plan, began, running, timeout, startup.progress, watch=watch())


def start(
    options: UpOptions, home: Home, stored: Spec | None, progress: Progress, netns_error: str
) -> tuple[Spec, Plan, set[str]]:
    """Start the cluster's processes, without waiting for readiness or cleaning up after a failure.

    ``stored`` is None for a new cluster. ``netns_error`` is the reason, if any, why nodes cannot have network
    namespaces. Return the new spec, its process plan, and the names of the processes that were already running.
    """
    spec = desired_spec(home.name, options, stored, netns_error)
    startup = Startup(options, home, progress, spec, stored, netns_error)
    provider = registry.provider_for(home, spec)
    _preflight(provider, startup)
    _launch(provider, startup)
    return spec, startup.plan, startup.running_components


def _preflight(provider: Provider, startup: Startup) -> None:
    port = startup.options.api_port
    if port is not None and not 0 <= port < 1 << 16:
        raise ClusterError(f"--api-port {port}: use 1 to 65535, or 0 to have one chosen")
    if startup.stored:
        serviceranges.require_unchanged(startup.spec, startup.options)
    else:
        serviceranges.choose(startup.spec, startup.home, startup.options, startup.progress)
    provider.preflight(startup)


def _launch(provider: Provider, startup: Startup) -> None:
    if provider.is_running():
        _end_faults(startup)  # undoes injected faults, such as a paused process
    elif startup.stored and provider.is_beside_data and not datadirs.are_in_place(startup.home, startup.spec):
        from minik8s.cluster.operations.recovery import repair  # only if the store's data is missing or was restored

        repair.prepare(startup.home, startup.spec, startup.progress)
    with _returning(startup), provider.starting(startup):
        if startup.home.relocating.exists() and not startup.running_components:
            relocation.update_store(startup.home, startup.spec, startup.progress)


def _returning(startup: Startup) -> contextlib.AbstractContextManager[None]:
    if not startup.stored or not startup.stored.is_origin:
        return contextlib.nullcontext()
    from minik8s.cluster.operations.nodes import rejoin  # only on several machines

    return rejoin.returning(startup.home, startup.spec, startup.progress)


def _end_faults(startup: Startup) -> None:
    from minik8s.cluster.operations import faults  # a new cluster does not need this import

    if startup.spec.rootless:  # in a fork: a new supervisor must inherit the machine's network from this process
        from minik8s.cluster.host.networking import rootless  # root does not need this import

        rootless.in_host(lambda: faults.end_all(startup.home, startup.progress))
    else:
        faults.end_all(startup.home, startup.progress)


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


# -- failure --


@contextlib.contextmanager
def _watched(provider: Provider, startup: Startup) -> Iterator[Callable[[], "StartWatch"]]:
    """Yield a function that returns the start's watch. Explain a failure of the block, and check its success."""
    was_running = provider.is_running()
    starts_before = provider.start_counts() if startup.stored else {}

    @cache
    def watch() -> "StartWatch":
        from minik8s.cluster.operations.health.startwatch import StartWatch  # slow, so after the processes have started

        return StartWatch(provider, startup.progress, starts_before)

    startup.check_progress = lambda: watch().poll()
    try:
        yield watch
        has_renewed_leases = not was_running and startup.spec.node_names
        if startup.stored and not has_renewed_leases:
            watch().require_writable()
    except ClusterError as error:
        raise (watch().explained(error) if startup.launched else error) from None


@contextlib.contextmanager
def _roll_back_on_failure(provider: Provider, startup: Startup) -> Iterator[None]:
    """Take the cluster down if the block fails, unless it was running before or can be repaired while it runs.

    Add hints to a ClusterError.
    """
    home = startup.home
    was_running = provider.is_running()
    had_directory = home.path.exists()
    try:
        yield
    except BaseException as error:
        is_cluster_error = isinstance(error, ClusterError)
        names_the_disk = isinstance(error, failure.NoSpaceError)
        hint = failure.disk_hint(home) if is_cluster_error and not names_the_disk else ""
        never_ready = startup.launched and is_cluster_error
        is_failed_resume = startup.launched and startup.stored and isinstance(error, Exception)
        if is_failed_resume and (advice := _repair_advice(provider, was_running=was_running)):
            hint += advice if is_cluster_error else ""
        elif not was_running:
            if isinstance(error, KeyboardInterrupt):
                startup.progress.note("interrupted: taking down what was started")
            logs_explain_failure = never_ready and not hint
            discard = startup.stored is None and not logs_explain_failure
            _roll_back(home, startup.progress, discard=discard, purge=discard and not had_directory)
            if never_ready and not discard:
                place = home.path if provider.is_beside_data else "Docker: see mk8s logs COMPONENT"
                hint += f"\nthe started processes were stopped; data and logs are kept in {place}"
        if hint:
            raise ClusterError(f"{error}{hint}") from None
        raise
    finally:
        ports.release()


def _repair_advice(provider: Provider, *, was_running: bool) -> str:
    """Return the lines that end the error of a failed resume if the cluster is to keep running, else ""."""
    from minik8s.cluster.machines import storepeers
    from minik8s.cluster.operations.health.startwatch import store_answers  # only after a failure

    if advice := provider.repair_advice():
        return advice
    if was_running or not (storepeers.load(provider.home).others or store_answers(provider)):
        return ""
    return f"\nthe cluster keeps running, so that you can repair it; then run: {provider.start_command}"


def _roll_back(home: Home, progress: Progress, *, discard: bool, purge: bool) -> None:
    """Stop the cluster's processes and remove its network links and namespaces, after a failed ``up``.

    ``discard`` also deletes ``cluster.json``, so that the cluster no longer exists. ``purge`` deletes its whole
    directory.
    """
    if registry.clone_of(home):  # a new cluster of that name has created nothing, and the clone's is another
        return
    with _signals_ignored():
        from minik8s.cluster.operations.lifecycle.down import (
            take_down,  # a start that succeeds does not need this import
        )

        try:
            with failure.explained(home):
                control.kill_unused_supervisor(home)
                if purge or not discard:
                    take_down(home, Progress(quiet=True), purge=purge)
                else:
                    registry.provider_of_remains(home).shut_down(Progress(quiet=True), None, purge=True)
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
