"""``mk8s up``: creates, resumes, grows or reconfigures a cluster, and waits until it is usable.

:func:`_run` lists the phases. :mod:`.placement` chooses where they run, and :mod:`.extras` those that only some
clusters have. A ``Provider`` lists those of the launch, and runs the cluster's processes.
"""

from dataclasses import dataclass, replace

from minik8s.cluster import ClusterError
from minik8s.cluster.migrations import Stage
from minik8s.cluster.operations import migrating
from minik8s.cluster.operations.lifecycle import aftermath, extras, placement, site
from minik8s.cluster.operations.lifecycle.desiredspec import desired_spec
from minik8s.cluster.operations.phases.start import Start
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import UP_PART, journal_of_up, journal_of_up_part, supersede
from minik8s.cluster.operations.workflow.runner import Phase
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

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
    with runner.locked(home, progress, dry_run=options.dry_run):
        return _converge(options, home, Spec.load(home) if home.exists() else None, progress)


def resume(options: UpOptions, home: Home, progress: Progress) -> Result:
    """Like :func:`up`, but for the cluster that ``home`` leads to. Raises ClusterError rather than create one."""
    with runner.locked(home, progress, dry_run=options.dry_run):
        return _converge(options, home, registry.require_spec(home), progress)


def _converge(options: UpOptions, home: Home, stored: Spec | None, progress: Progress) -> Result:
    if stored is None:
        _refuse_defaults_over_data(options, home)
    elif home.exists() and not home.spec_file.exists() and not options.dry_run:
        stored.save(home)
        progress.done(f"restored {home.spec_file} from its spare copy")
    result = placement.place(options, home, stored, progress, _run)
    site.run(extras.after_restore(home, progress), home, progress, dry_run=options.dry_run)
    return result


def _refuse_defaults_over_data(options: UpOptions, home: Home) -> None:
    """Raise ClusterError if a cluster has lost its spec, and ``options`` do not say what it was."""
    bare = UpOptions(home.name, timeout=options.timeout, parent=options.parent, dry_run=options.dry_run)
    if options == bare and inventory.has_data(home):
        raise ClusterError(
            f"{home.path} has a cluster's data, but neither cluster.json nor its spare copy, and default settings "
            "could drop its nodes, encryption or audit log. Nothing was changed.\n"
            "To keep the data, repeat the flags or the --config that made the cluster; if it had none: "
            f"mk8s up --name {home.name} --nodes 1\n"
            f"To delete the data: mk8s down --name {home.name} --purge"
        )


def _run(startup: Startup) -> Result:
    journal = journal_of_up(startup.home)
    provider = registry.provider_to_start(startup)
    start = extras.start_of(provider, startup)
    settings = extras.settings(provider, start, journal)
    sharing = extras.sharing(start, journal)
    checks = [*start.checks, *sharing.checks, *settings.checks]
    phases = [
        *settings.before_launch,
        *extras.repairs(start),
        *_guarded_launch(start),
        *sharing.after_launch,
        *settings.after_launch,
        start.wait,
        *migrating.phases(Stage.OBJECTS, startup.home, startup.stored, startup.progress),
        *settings.once_usable,
        *sharing.once_usable,
    ]
    dry_run = startup.options.dry_run
    runner.run(phases, journal, startup.progress, dry_run=dry_run, checks=checks, explained=start.explained)
    if not dry_run:
        supersede(startup.home, UP_PART)
    return Result(startup.home, startup.spec, startup.changed or bool(settings.before_launch))


def _guarded_launch(start: Start) -> list[Phase]:
    """Return the phases of the launch. After a failure from there on, :mod:`.aftermath` sees to the cluster."""
    first, *others = start.launch

    def recover(error: BaseException) -> str:
        return aftermath.recover(start, error)

    return [replace(first, recover=recover), *others]


def add_node(home: Home, progress: Progress) -> str:
    """Add a node on this machine to a running cluster, wait until it is Ready, and return its name."""
    provider = registry.provider_of(home)
    provider.nodes.require_resizable()
    before = provider.spec.node_names
    result = resume(UpOptions(home.name, nodes=len(before) + 1), home, progress)
    [new] = set(result.spec.node_names) - set(before)
    return new


def start(
    options: UpOptions, home: Home, stored: Spec | None, progress: Progress, netns_error: str
) -> tuple[Spec, Plan, set[str]]:
    """Start the cluster's processes, without waiting for readiness or cleaning up after a failure.

    ``stored`` is None for a new cluster. ``netns_error`` is the reason, if any, why nodes cannot have network
    namespaces. Return the new spec, its process plan, and the names of the processes that were already running.
    """
    spec = desired_spec(home.name, options, stored, netns_error)
    startup = Startup(options, home, progress, spec, stored, netns_error)
    begun = extras.start_of(registry.provider_for(home, spec), startup)
    phases = [*extras.repairs(begun), *begun.launch]
    listing = Progress(quiet=True) if options.dry_run else progress
    runner.run(phases, journal_of_up_part(home), listing, dry_run=options.dry_run, checks=begun.checks, is_part=True)
    return spec, startup.plan, startup.running_components
