"""Chooses where ``up`` runs a cluster: under an orchestrator, in a user namespace, or directly on this machine.

A module that only some starts need is imported where it is chosen, so that the others begin sooner.
"""

import copy
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from minik8s.cluster.host.networking import network, rootless
from minik8s.cluster.migrations import Stage
from minik8s.cluster.operations import migrating
from minik8s.cluster.operations.lifecycle import kindlayout, releases, site
from minik8s.cluster.operations.lifecycle.desiredspec import desired_spec
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root

_T = TypeVar("_T")


def place(options: UpOptions, home: Home, stored: Spec | None, progress: Progress, run: Callable[[Startup], _T]) -> _T:
    """Compute the desired spec, and call ``run`` where such a cluster can be started. That may be in a fork."""
    if stored is None and not home.temporary:
        placement.require_free_name(home)
    orchestrator = placement.choose(options, stored, progress)

    def check_options() -> None:
        if orchestrator:
            orchestrator.desired_spec(copy.deepcopy(options), home, copy.deepcopy(stored))
        else:
            desired_spec(home.name, copy.deepcopy(options), copy.deepcopy(stored), "")

    prepare = partial(site.run, home=home, progress=progress, dry_run=options.dry_run, checks=[check_options])
    prepare([] if stored else site.predecessor(home, progress))
    if orchestrator:
        return run(Startup(options, home, progress, orchestrator.desired_spec(options, home, stored), stored, ""))
    if options.kubernetes_version is not None:
        releases.select_control_plane(options, progress)

    def run_here(netns_error: str) -> _T:
        prepare([*site.claim(home, stored, progress), *migrating.phases(Stage.FILES, home, stored, progress)])
        spec = desired_spec(home.name, options, stored, netns_error)
        if stored is None and options.system_pods != "none":
            spec = kindlayout.choose(spec, home, progress, may_use_layout=options.system_pods == "all")
        return run(Startup(options, home, progress, spec, stored, netns_error))

    return with_network_rights(home, stored, options.runtime, run_here)


def with_network_rights(home: Home, stored: Spec | None, runtime: str | None, work: Callable[[str], _T]) -> _T:
    """Call ``work``, without root in a user namespace. It gets the reason, if any, why nodes have no own networks."""
    # The Docker engine runs as root, and its containers cannot join a user's network namespace.
    would_be_rootless = system.LINUX and runtime != "docker" and not has_root()
    needs_namespace = isinstance(stored.network, Rootless) if stored else would_be_rootless
    if not needs_namespace:
        return work(network.netns_error())
    try:
        return rootless.inside(home, lambda: work(""))
    except rootless.RootlessUnavailable as error:
        if stored:
            raise
        netns_error = f"{network.netns_error()}, and {error}"
    return work(netns_error)
