"""Lists the phases of ``up``. A ``Provider`` gives those of the launch, and only some clusters have the others."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.migrations import Stage
from minik8s.cluster.operations import faults, migrating
from minik8s.cluster.operations.lifecycle import down, relocation, restored
from minik8s.cluster.operations.lifecycle.up import aftermath
from minik8s.cluster.operations.phases import editedflags, reconfiguration, rollout
from minik8s.cluster.operations.phases.start import Extras, Start, complete_spec, phase_of, preflight
from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.operations.store import datadirs, rejoin, repair
from minik8s.cluster.operations.workflow.journal import RESTORE_BACKUP, Journal, supersede
from minik8s.cluster.operations.workflow.runner import Phase, Step, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Action, Lifecycle, Provider, Startup
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.variants import Creator, Joined, Kubeadm, Origin, OwnStore, Rootless, Standalone, Worker


class PhaseList(NamedTuple):
    """What the runner gets, and whether that applies new settings to a cluster that has others."""

    phases: list[Phase]
    checks: list[Step]
    explained: Callable[[ClusterError], ClusterError]
    changes_settings: bool


def listed(provider: Provider, startup: Startup, journal: Journal) -> PhaseList:
    start = start_of(provider, startup)
    settings = _settings(provider, start, journal)
    sharing = _sharing(start, journal)
    phases = [
        *settings.before_launch,
        *repairs(start),
        *_guarded_launch(start),
        *sharing.after_launch,
        *settings.after_launch,
        start.wait,
        *migrating.phases(Stage.OBJECTS, startup.home, startup.stored, startup.progress),
        *settings.once_usable,
        *sharing.once_usable,
    ]
    checks = [*start.checks, *sharing.checks, *settings.checks]
    return PhaseList(phases, checks, start.explained, bool(settings.before_launch))


def _guarded_launch(start: Start) -> list[Phase]:
    """Return the phases of the launch. After a failure from there on, :mod:`.aftermath` sees to the cluster."""
    first, *others = start.launch

    def recover(error: BaseException) -> str:
        return aftermath.recover(start, error)

    return [replace(first, recover=recover), *others]


def repairs(start: Start) -> list[Phase]:
    """Return the phase that mends what would keep an existing cluster from becoming usable."""
    startup = start.startup
    if start.was_running:
        end = partial(faults.end_all, startup.home, startup.progress)
        if isinstance(startup.spec.network, Rootless):
            # In a fork: a new supervisor must inherit the machine's network from this process.
            end = partial(rootless.in_host, end)
        return [Phase("end-faults", "end any pause and partition", end, undo=Undo.NOT_JOURNALLED)]
    has_data_here = startup.stored and isinstance(startup.spec.role, Creator) and start.diagnosis.data.is_beside_data
    if has_data_here and not datadirs.are_in_place(startup.home, startup.spec):
        prepare = partial(repair.prepare, startup.home, startup.spec, startup.progress)
        return [Phase("store", "put the store's missing or restored data in place", prepare, undo=Undo.NOT_JOURNALLED)]
    return []


def _settings(provider: Lifecycle, start: Start, journal: Journal) -> Extras:
    """Return what validates, applies, verifies and undoes new settings."""
    startup = start.startup
    spec = startup.spec
    if edits := provider.edits(journal.facts, startup.progress):
        return editedflags.for_up(provider, start, edits, journal)
    may_name_files = spec.config.flags or spec.store.flags
    differs = startup.stored and startup.stored.config != spec.config
    if isinstance(spec.role, Worker) or not (may_name_files or differs or journal.facts):
        return Extras()
    if startup.stored is None:
        reconfiguration.record_versions(spec)
        return Extras()
    is_requested = startup.options.config.gives_flags
    if differs:
        journal.require_arguments("--config FILE" if is_requested else "with the same flags")
    change = reconfiguration.Change(spec, startup.stored, journal, startup.progress, is_requested=is_requested)
    waits = []
    if isinstance(spec.layout, Kubeadm) and (flags := {process.name: flags for process, flags in change.affected()}):
        waits.append(rollout.pods(start.diagnosis, provider, startup, flags))
    return Extras([change.check], change.phases(partial(start.repeat, waits)), waits, change.verification())


def _sharing(start: Start, journal: Journal) -> Extras:
    """Return what keeps the settings the same on all machines that may use the cluster's store."""
    startup = start.startup
    spec = startup.spec
    home = startup.home
    progress = startup.progress
    match spec.role, spec.store:
        case (Standalone(), OwnStore()) | (Worker(), _):
            return Extras()
        case Joined(), _ if not (startup.options.config or spec.config.flags):
            return Extras()
    from minik8s.cluster.operations.nodes import settingssync  # noqa: PLC0415

    store_settings = settingssync.publisher(spec, home, progress, confirm=startup.options.config.gives_flags)

    def publish() -> None:
        journal.commit("publish")  # others may have the new settings from now on
        store_settings()

    adopt = partial(settingssync.catch_up, spec, home)
    catch_up = Phase("catch-up", "adopt the settings that changed on other machines", adopt, undo=Undo.KEEP)
    return Extras(
        checks=[partial(settingssync.prepare, spec, home, progress, startup.options.timeout)],
        after_launch=[catch_up] if isinstance(spec.role, Creator) else [],  # one that joined must first be a voter
        once_usable=[Phase("publish", "give the other machines the settings that changed here", publish)],
    )


def after_restore(home: Home, progress: Progress) -> list[Phase]:
    """Return what abandons an unfinished restore, or checks unverified workloads, once the cluster has started.

    Run it outside the cluster's user namespace.
    """

    def abandon() -> None:
        if home.restoring.exists():  # it has the backup's keys
            with_pod_owners(Home(home.name, home.restoring), partial(down.remove_folder, home.restoring))
        if supersede(home, RESTORE_BACKUP):
            progress.note("abandoned an unfinished mk8s backup restore, which had replaced nothing")

    phases = []
    if home.restoring.exists() or home.journal(RESTORE_BACKUP).exists():
        phases.append(
            Phase("abandon-restore", "remove what an unfinished restore has left", abandon, undo=Undo.NOT_JOURNALLED)
        )
    if home.unverified_restore.exists():
        phases.append(restored.verify_pending(home, progress))
    return phases


def start_of(provider: Provider, startup: Startup) -> Start:
    """Return the start that suits this machine's role, and complete its spec."""
    was_running = provider.is_running()
    role = startup.stored and startup.stored.role
    if isinstance(role, Joined):
        from minik8s.cluster.operations.lifecycle.up.joinedstart import JoinedStart  # noqa: PLC0415

        return JoinedStart(provider, startup, was_running=was_running)
    launch = provider.launch(startup, is_running=was_running)
    actions = [*launch.prepare, *_relocation(startup), *launch.start]
    if isinstance(role, Origin):
        actions = _returning(startup, actions)
    complete_spec(provider, startup)
    checks = [partial(preflight, provider, startup)]
    return Start(provider, startup, list(map(phase_of, actions)), checks, was_running=was_running)


def _relocation(startup: Startup) -> list[Action]:
    """Return the action for data that was there before. Only the new addresses show whether it has work to do."""
    home = startup.home

    def update_store() -> None:
        if home.relocating.exists() and not startup.running_components:
            relocation.update_store(home, startup.spec, startup.progress)

    description = "update the stored objects, if the directory or the addresses have changed"
    return [Action("relocate", description, update_store)] if home.path.exists() else []


def _returning(startup: Startup, launch: list[Action]) -> list[Action]:
    """Surround the launch of a machine that others may have joined."""
    home = startup.home
    prepare = rejoin.preparation_of(startup.spec)
    learners: list[tuple[str, str]] = []

    def check_in() -> None:
        learners[:] = rejoin.check_in(home, startup.spec, startup.progress, prepare)

    promote = partial(rejoin.promote, home, learners, startup.progress)
    return [
        Action("rejoin", "check this machine's address, and its place in the store", check_in),
        *launch,
        Action("promote", "make voters of its store members that are learners", promote),
    ]
