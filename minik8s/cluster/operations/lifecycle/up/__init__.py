"""``mk8s up``: creates, resumes, grows or reconfigures a cluster, and waits until it is usable.

1. The request is completed from the cluster file (:mod:`.configfile`) and this machine (:mod:`.request`).
2. :mod:`.desiredspec` resolves the spec from that and the stored one. Most refusals come from there.
3. :mod:`.namespace` enters the cluster's user namespace, if it has one, and :mod:`.site` makes its directory fit.
4. :mod:`.phases` lists the phases, and the runner runs them. After a failure, :mod:`.aftermath` sees to the cluster.
"""

import copy
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.migrations import Stage
from minik8s.cluster.operations import migrating
from minik8s.cluster.operations.lifecycle.up import desiredspec, kindlayout, namespace, phases, request, site
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import UP_PART, journal_of_up, journal_of_up_part, supersede
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement, registry
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

if TYPE_CHECKING:
    from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile

__all__ = ["Result", "UpOptions", "add_node", "resume", "start", "up"]


@dataclass
class Result:
    """The outcome of :func:`up`. ``changed`` is false if the cluster was already running as desired."""

    home: Home
    spec: Spec
    changed: bool


def up(flags: UpOptions, progress: Progress, file: ClusterConfigFile | None = None) -> Result:
    """Start a cluster and wait until it is usable. The ``flags`` take precedence over the ``file``.

    On failure or interruption, stop everything that was started; a cluster that was already running keeps running. So
    does a resumed one whose store answers, since its repair needs that. A new cluster's directory is kept only if its
    processes started, because their logs explain the failure.
    """
    home = Home(flags.name, flags.parent)
    with runner.locked(home, progress, dry_run=flags.dry_run):
        stored = Spec.load(home) if home.exists() else None
        options = file.fill_in(flags, stored, progress) if file else flags
        result = _converge(options, home, stored, progress)
    if file and not options.dry_run:
        file.finish(options, home, result.spec, progress)
    return result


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
    result = _resolve_and_run(options, home, stored, progress)
    site.run(phases.after_restore(home, progress), home, progress, dry_run=options.dry_run)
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


def _resolve_and_run(options: UpOptions, home: Home, stored: Spec | None, progress: Progress) -> Result:
    if stored is None and not home.temporary:
        placement.require_free_name(home)
    if orchestrator := placement.choose(options, stored, progress):
        spec = orchestrator.desired_spec(options, home, stored)
    else:
        options = request.completed(options, stored, progress)
        spec = desiredspec.desired_spec(home.name, options, stored)
    if stored is None:
        site.run(site.predecessor(home, progress), home, progress, dry_run=options.dry_run)
    else:
        migrating.refuse_old_release(registry.provider_of(home))
    if orchestrator:
        return _run(Startup(options, home, progress, spec, stored, ""))
    work = partial(_run_on_this_machine, options, home, spec, stored, progress)
    return namespace.with_network_rights(home, stored, spec.runtime, work)


def _run_on_this_machine(
    options: UpOptions, home: Home, spec: Spec, stored: Spec | None, progress: Progress, netns_error: str
) -> Result:
    """Without root, this runs in a fork that has entered the cluster's user namespace."""
    spec = desiredspec.with_possible_network(spec, netns_error, is_new=stored is None)
    if preparation := [*site.claim(home, stored, progress), *migrating.phases(Stage.FILES, home, stored, progress)]:
        before = copy.deepcopy(stored)
        site.run(preparation, home, progress, dry_run=options.dry_run)
        if before and stored:
            spec = desiredspec.following(spec, before, stored, options.config)
    if stored is None and options.system_pods != "none":
        spec = kindlayout.choose(spec, home, progress, may_use_layout=options.system_pods == "all")
    return _run(Startup(options, home, progress, spec, stored, netns_error))


def _run(startup: Startup) -> Result:
    journal = journal_of_up(startup.home)
    dry_run = startup.options.dry_run
    listed = phases.listed(registry.provider_to_start(startup), startup, journal)
    runner.run(
        listed.phases, journal, startup.progress, dry_run=dry_run, checks=listed.checks, explained=listed.explained
    )
    if not dry_run:
        supersede(startup.home, UP_PART)
    return Result(startup.home, startup.spec, startup.changed or listed.changes_settings)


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
    spec = desiredspec.desired_spec(home.name, options, stored)
    spec = desiredspec.with_possible_network(spec, netns_error, is_new=stored is None)
    startup = Startup(options, home, progress, spec, stored, netns_error)
    begun = phases.start_of(registry.provider_for(home, spec), startup)
    launch = [*phases.repairs(begun), *begun.launch]
    listing = Progress(quiet=True) if options.dry_run else progress
    runner.run(launch, journal_of_up_part(home), listing, dry_run=options.dry_run, checks=begun.checks, is_part=True)
    return spec, startup.plan, startup.running_components
