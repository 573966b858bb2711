"""The output of ``mk8s node add``, ``node remove``, ``node shell`` and ``node cp``."""

import os
import sys
from collections.abc import Callable
from functools import wraps

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local.clusterflags import ListPhasesFlags, NameOptions
from minik8s.cli.root import run
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import resizing
from minik8s.cluster.operations.nodes import nodecopy
from minik8s.cluster.operations.nodes import shell as nodeshell
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util.errors import error_text


def _on_cluster[OptionsT: NameOptions](command: Callable[[Home, OptionsT], int]) -> Callable[[OptionsT], int]:
    """Decorate a command, so that it gets the selected cluster, and its failure is printed."""

    @wraps(command)
    def run_reporting_errors(options: OptionsT) -> int:
        try:
            return command(Home(selection.cluster(options.name)), options)
        except (ApiError, TransportError) as error:
            print(f"error: the API server failed ({error_text(error)}): see mk8s status", file=sys.stderr)
            return 1
        except ClusterError as error:
            print(f"error: {error}", file=sys.stderr)
            return 1

    return run_reporting_errors


class NodeShellOptions(NameOptions):
    node: str = flags.argument("NODE")
    program: list[str] = flags.command_after_dash(is_required=False)
    service_account: str = flags.string(
        "run as this service account, with a pod's in-cluster configuration (default: as the administrator)",
        placeholder="NAMESPACE/NAME",
    )


@declare_local(
    "node shell",
    NodeShellOptions,
    "Open a shell, or run COMMAND, on a node, where it reaches the API, the pods, and the Services by their names.",
    usage="NODE [flags] [-- COMMAND [ARGUMENT...]]",
)
@_on_cluster
def shell(home: Home, options: NodeShellOptions) -> int:
    if "service-account" in options.given and not options.service_account:  # as from a script's unset variable
        raise ClusterError("--service-account is empty: write NAMESPACE/NAME, or leave it out to be the administrator")
    node = options.node.removeprefix("node/")
    provider = provider_of(home)
    return nodeshell.enter(provider, provider.nodes, node, options.program, options.service_account)


class NodeAddOptions(NameOptions, ListPhasesFlags):
    """The command has no flags of its own."""


@declare_local(
    "node add", NodeAddOptions, "Add a node on this machine to a running cluster, and wait until it is Ready."
)
@_on_cluster
def add(home: Home, options: NodeAddOptions) -> int:
    can_start_it = CLONE_VARIABLE not in os.environ
    for node in resizing.add(home, Progress(), dry_run=options.dry_run):
        print(f"node/{node} {'added' if can_start_it else 'declared'}")
    return 0


class NodeCpOptions(NameOptions):
    source: str = flags.argument("SOURCE", "the file or directory; DIRECTORY/. stands for its contents")
    destination: str = flags.argument("NODE:PATH", "the node, and the path on it")


@declare_local(
    "node cp",
    NodeCpOptions,
    "Copy a file or directory of this machine to a node, where the hostPath volumes of pods find it.",
)
@_on_cluster
def copy(home: Home, options: NodeCpOptions) -> int:
    node, _, path = options.destination.partition(":")
    if not node or not path:
        raise ClusterError(f"{options.destination}: name the destination as NODE:PATH; this copies only to a node")
    return nodecopy.copy(home, options.source, node.removeprefix("node/"), path)


class NodeRemoveOptions(NameOptions, ListPhasesFlags):
    node: str = flags.argument("NODE")
    force: bool = flags.boolean("remove it even if that deletes volumes, emptyDirs or pods without a controller")
    timeout: str = flags.string("how long to wait for the drain (default: 2m)", default="2m", placeholder="DURATION")


@declare_local(
    "node remove",
    NodeRemoveOptions,
    "Drain a node, remove it from the running cluster, and delete its data from this machine. Given a node of a "
    "lost machine, remove that machine, with its store members and its other nodes.",
)
@_on_cluster
def remove(home: Home, options: NodeRemoveOptions) -> int:
    node = options.node.removeprefix("node/")

    def drain() -> None:
        flags = ["--ignore-daemonsets", f"--timeout={options.timeout}"]
        if options.force:
            flags += ["--delete-emptydir-data", "--force"]
        if run("drain", [node, *flags, f"--kubeconfig={provider_of(home).kubeconfig}"], uses_kuberc=False):
            raise ClusterError(f"{node} could not be drained, and was not removed")

    for removed in resizing.remove(home, node, drain, Progress(), force=options.force, dry_run=options.dry_run):
        print(f"{removed} removed")
    return 0
