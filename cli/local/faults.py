"""The arguments and output of ``mk8s kill``, ``pause``, ``resume`` and ``partition`` (:mod:`operations.faults`)."""

from typing import TYPE_CHECKING

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.local import sudo
from minik8s.cli.local.targets import named_components, running_cluster
from minik8s.cli.localcluster.lookup import ClusterNameFlags
from minik8s.cli.util.errors import UsageError
from minik8s.cluster.operations import faults
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session


@declare(
    "kill",
    ClusterNameFlags,
    usage="COMPONENT ...",
    examples="""
    mk8s kill scheduler                          # mk8s status lists the components
    mk8s kill etcd-1 kubelet-node-1
    """,
)
async def kill(session: Session, options: ClusterNameFlags) -> int:
    """Kill the named components."""
    with running_cluster(options) as home:
        for name in named_components(home, options):
            pid = faults.kill(home, name)
            print(f"{name} killed (pid {pid}); {provider_of(home).faults.restarter(name)} restarts it")
    return 0


@declare("pause", ClusterNameFlags, usage="COMPONENT ...", examples="mk8s pause controllers")
async def pause(session: Session, options: ClusterNameFlags) -> int:
    """Pause the named components."""
    with running_cluster(options) as home:
        for name in named_components(home, options):
            state = "paused" if faults.pause(home, name) else "was already paused"
            print(f"{name} {state}; to undo: {_command(home, f'resume {name}')}")
    return 0


@declare(
    "resume",
    ClusterNameFlags,
    usage="[COMPONENT ...]",
    examples="""
    mk8s resume controllers
    mk8s resume                                  # all that are paused
    """,
)
async def resume(session: Session, options: ClusterNameFlags) -> int:
    """Resume the named components, or all that are paused."""
    with running_cluster(options) as home:
        names = named_components(home, options) if options.words else faults.paused(home)
        for name in names:
            print(f"{name} {'resumed' if faults.resume(home, name) else 'was not paused'}")
        if not names:
            print("no component is paused")
    return 0


class PartitionOptions(ClusterNameFlags):
    heal: bool = flags.boolean("reconnect the nodes (default: all that are partitioned)")


@declare(
    "partition",
    PartitionOptions,
    usage="(NODE ... | --heal [NODE ...])",
    examples="""
    mk8s partition node-2
    mk8s partition --heal node-2
    """,
)
async def partition(session: Session, options: PartitionOptions) -> int:
    """Partition the named nodes. With ``--heal``, reconnect them, or all that are partitioned."""
    nodes = [word.removeprefix("node/") for word in options.words]
    if not nodes and not options.heal:
        raise UsageError("name the node to cut off, such as node-1")
    with running_cluster(options) as home:
        nodes = nodes or faults.partitioned(home)
        for node in nodes:
            if options.heal:
                print(f"{node} {'reconnected' if faults.heal(home, node) else 'was not partitioned'}")
            else:
                state = "partitioned" if faults.partition(home, node) else "was already partitioned"
                print(f"{node} {state}; to undo: {_command(home, f'partition --heal {node}')}")
        if not nodes:
            print("no node is partitioned")
    return 0


def _command(home: Home, words: str) -> str:
    return f"{sudo.command()} {words}" + ("" if home.name == selection.DEFAULT else f" --name {home.name}")
