"""``mk8s down``: stops a cluster, removes it, or takes this machine out of it."""

import os
import shlex
import signal
import sys

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.federation import local
from minik8s.cli.flags import FlagError
from minik8s.cli.local import joined_node, sudo
from minik8s.cli.local.clusterflags import NameOptions
from minik8s.cli.local.reporting import name_flag, report
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import down as stopping
from minik8s.cluster.planning.apibalancer import servers_file
from minik8s.cluster.processes import boot
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import store_members
from minik8s.cluster.state import failure, origin, selection
from minik8s.cluster.state.clone import COMPOSE, clone
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined


class DownOptions(NameOptions):
    purge: bool = flags.boolean(
        "also delete its data, certificates and logs; any cluster but default needs --name. A joined machine first "
        "leaves its cluster"
    )
    leave: bool = flags.boolean("take a joined machine out of its cluster: evict all its pods, and set its data aside")
    keep_data: bool = flags.boolean("only stop, which is the default")
    keep_boot: bool = flags.boolean("keep the boot unit that up --boot installed")
    grace_period: float | None = flags.optional(
        flags.read_seconds,
        "the most time that pods get to stop; 0 kills them at once (default: each pod's own grace period, with "
        "--purge 0)",
        placeholder="DURATION",
    )


@declare_local(
    "down",
    DownOptions,
    "Stop a cluster and undo its changes to this machine. Its data is kept. A machine that joined stays in its "
    "cluster, and up resumes it.",
)
def down(options: DownOptions) -> int:
    """Run ``mk8s down``."""
    if options.purge + options.leave + options.keep_data > 1:
        raise FlagError("only one of --purge, --leave and --keep-data may be set")
    # Ignore SIGTERM: an interrupted teardown would leave the host half cleaned up.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)

    try:
        named = options.name
        options.name = selection.for_purge(named) if options.purge else selection.cluster(named)
        home = Home(options.name)
        existed = home.is_marked()
        if not existed and not named and selection.clone_kubeconfig():
            raise ClusterError("this clone's cluster runs under Compose: use docker compose down, or --name compose")
        is_clone = not existed and named == COMPOSE and clone()
        if not (existed and options.purge):
            sudo.refuse_if_elsewhere(home, named, "down")  # never advise a purge of a cluster that is only a guess
        if options.leave and not joined_node.has_joined(home):
            raise ClusterError(
                f"this machine has joined no cluster {home.name}, so it cannot leave one; "
                f"to stop that cluster: {sudo.command()} down --name {home.name}"
            )
        leaves = existed and (options.leave or options.purge)
        has_left = leaves and _leave(home, purge=options.purge, grace_period=options.grace_period)
        warning = _purge_warning(home) if options.purge else ""
        try:
            was_running = stopping.down(
                options.name, Progress(), purge=options.purge, grace_period=options.grace_period
            )
        finally:
            if not options.keep_boot:
                _remove_boot_unit(home)
        if has_left and not options.purge:
            _set_aside(home)
            return 0
    except Exception as error:
        return report(error)

    if is_clone:
        print(
            "cluster compose " + ("is gone, its data too" if options.purge else "is down until: docker compose up -d")
        )
    elif not existed:
        print(f"there is no cluster {options.name}" + (" any more" if was_running else ": nothing to do"))
    elif options.purge:
        data = "; what is yours is kept" if os.path.exists(home.path) else ", its data too"
        print(f"cluster {options.name} is gone{data}", flush=True)
        if warning:
            print(warning, file=sys.stderr)
    else:
        outcome = "is down" if was_running else "was not running"
        name = name_flag(options.name)
        print(f"cluster {options.name} {outcome}; its data are kept in {home.path}")
        print(f"  {sudo.command()} up{name}             resumes it")
        print(f"  {sudo.command()} down{name} --purge   removes them")
    return 0


def _leave(home: Home, *, purge: bool, grace_period: float | None) -> bool:
    """Take this machine out of its cluster. Return False if it stays, or is the whole cluster.

    The machine that created the cluster leaves only with ``purge``.
    """
    # The nodes of those names are the original's, or those of a machine which joined later.
    if not home.exists() or origin.original(home.path) or stopping.is_set_aside(home):
        return False
    spec = Spec.load(home)
    may_have_peers = spec.role.store_address or (spec.role.admits_machines and spec.store.external_urls)
    is_joined = isinstance(spec.role, Joined)
    if not is_joined and not (purge and may_have_peers):
        return False
    from minik8s.cli.local import leaving  # noqa: PLC0415 - a cluster of one machine does not need this import

    return leaving.leave(home, spec, grace_period)


def _set_aside(home: Home) -> None:
    """Free the cluster's name on a stopped machine that has left, and say where its data is."""
    with failure.exclusively(home, Progress().note):
        has_member = bool(store_members(home))
        aside = stopping.set_aside(home)
    steps = [shlex.join(["mv", "-T", str(aside), str(home.path)]), f"mk8s up --name {home.name}"]
    if has_member:
        steps.insert(1, f"mk8s store repair --name {home.name}")
    print(f"this machine is out of cluster {home.name}; its data is kept in {aside}")
    print(f"to get it back: {' && '.join(steps)}")
    print(f"to delete it: {stopping.purge_command(aside)}")


def _remove_boot_unit(home: Home) -> None:
    """Stop and remove the cluster's boot unit. Stopping it takes the cluster down, so call this last."""
    boot.stop(home)
    if boot.disable(home):
        print(f"removed {boot.unit(home)}: cluster {home.name} no longer starts with this machine")


def _purge_warning(home: Home) -> str:
    if not local.is_hub(home):
        return ""
    other_servers = servers_file(home)
    hub_lives_on = other_servers.exists() and other_servers.stat().st_size > 0
    return "" if hub_lives_on else local.purge_warning(home)
