"""Chooses where ``up`` runs a cluster: under Compose, in a user namespace, or directly on this machine.

A module that only some starts need is imported where it is chosen, so that the others begin sooner.
"""

import contextlib
import os
from collections.abc import Callable
from typing import TypeVar

from minik8s.cluster import ClusterError
from minik8s.cluster.host import hostchecks, remedies
from minik8s.cluster.host.networking import network
from minik8s.cluster.operations import _layermigration
from minik8s.cluster.operations.lifecycle import orphans, relocation
from minik8s.cluster.operations.lifecycle.desiredspec import desired_spec
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state import inventory, selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import system
from minik8s.componentbase.linux.privileges import has_root

_T = TypeVar("_T")


def place(options: UpOptions, home: Home, progress: Progress, run: Callable[[Startup], _T]) -> _T:
    """Compute the desired spec, and call ``run`` where such a cluster can be started. That may be in a fork."""
    stored = Spec.load(home) if home.exists() else None
    if stored is None and not home.temporary:
        _refuse_to_hide_clone(home)
        if not options.dry_run:
            _remove_predecessor(home, progress)
    if chooses_compose(options, stored, progress):
        from minik8s.cluster.providers.compose import provision

        return run(Startup(options, home, progress, provision.desired_spec(options, home, stored), stored, ""))
    if options.kubernetes_version is not None:
        from minik8s.cluster.operations.lifecycle import releases

        releases.select_control_plane(options, progress)

    def run_here(netns_error: str) -> _T:
        if not options.dry_run:
            relocation.claim(home, stored, progress)
            _layermigration.run_if_needed(progress)
        spec = desired_spec(home.name, options, stored, netns_error)
        if stored is None and options.system_pods != "none":
            from minik8s.cluster.operations.lifecycle import kindlayout

            spec = kindlayout.choose(spec, home, progress, may_use_layout=options.system_pods == "all")
        return run(Startup(options, home, progress, spec, stored, netns_error))

    return with_network_rights(home, stored, options.runtime, run_here)


def with_network_rights(home: Home, stored: Spec | None, runtime: str | None, work: Callable[[str], _T]) -> _T:
    """Call ``work``, without root in a user namespace. It gets the reason, if any, why nodes have no own networks."""
    # The Docker engine runs as root, and its containers cannot join a user's network namespace.
    needs_namespace = stored.rootless if stored else system.LINUX and runtime != "docker" and not has_root()
    if not needs_namespace:
        return work(network.netns_error())
    from minik8s.cluster.host.networking import rootless

    try:
        return rootless.inside(home, lambda: work(""))
    except rootless.RootlessUnavailable as error:
        if stored:
            raise
        netns_error = f"{network.netns_error()}, and {error}"
    return work(netns_error)


def chooses_compose(options: UpOptions, stored: Spec | None, progress: Progress) -> bool:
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
    from minik8s.cluster.providers.compose import provision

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
        from minik8s.cluster.operations.lifecycle.down import remove_orphan

        remove_orphan(home, progress)
