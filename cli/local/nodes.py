"""The output of ``mk8s node add``, ``node remove``, ``node shell`` and ``node cp``."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from minik8s.cli.root import run
from minik8s.cli.util.arguments import parser_for
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import add_node
from minik8s.cluster.operations.nodes import membership, nodecopy
from minik8s.cluster.planning import machine
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import NameOptions, NodeCpOptions, NodeRemoveOptions, NodeShellOptions


def add(argv: list[str]) -> int:
    return _run_reporting_errors(_add, parser_for("node add").parse_args(argv))


def remove(argv: list[str]) -> int:
    return _run_reporting_errors(_remove, parser_for("node remove").parse_args(argv))


def shell(argv: list[str]) -> int:
    dash = argv.index("--") if "--" in argv else len(argv)

    def enter(home: Home, options: NodeShellOptions) -> int:
        return membership.enter(home, options.node.removeprefix("node/"), argv[dash + 1 :])

    return _run_reporting_errors(enter, parser_for("node shell").parse_args(argv[:dash]))


def copy(argv: list[str]) -> int:
    return _run_reporting_errors(_copy, parser_for("node cp").parse_args(argv))


def _run_reporting_errors(command: Callable[[Home, Any], int], options: NameOptions) -> int:
    try:
        return command(Home(selection.cluster(options.name)), options)
    except (ApiError, TransportError) as error:
        print(f"error: the API server failed ({str(error) or type(error).__name__}): see mk8s status", file=sys.stderr)
        return 1
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _add(home: Home, options: NameOptions) -> int:
    node = add_node(home, Progress())
    can_start_it = selection.CLONE_VARIABLE not in os.environ
    print(f"node/{node} {'added' if can_start_it else 'declared'}")
    return 0


def _copy(home: Home, options: NodeCpOptions) -> int:
    node, _, path = options.destination.partition(":")
    if not node or not path:
        raise ClusterError(f"{options.destination}: name the destination as NODE:PATH; this copies only to a node")
    return nodecopy.copy(home, options.source, node.removeprefix("node/"), path)


def _remove(home: Home, options: NodeRemoveOptions) -> int:
    """Drain a node and remove it. An unreachable node of another machine is only deleted from the API."""
    provider = provider_of(home)
    if not provider.spec.host_is_node:
        provider.require_resizable()
    elif machine.is_control_plane(provider.spec):
        provider.require_running()
    else:
        raise ClusterError("this machine is a worker: run this on a control plane, or mk8s down to leave the cluster")
    node = options.node.removeprefix("node/")
    if asyncio.run(membership.is_unreachable_remote(home, node)):
        for removed in asyncio.run(membership.delete_node(home, node)) or [f"machine {node}"]:
            print(f"{removed} removed")
        return 0

    claims = asyncio.run(membership.volumes(home, node))
    if claims and not options.force:
        raise ClusterError(
            f"{node} holds the data of {', '.join(claims)}: delete these claims first, or lose the data with --force"
        )

    flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--force", f"--timeout={options.timeout}"]
    if run("drain", [node, *flags, f"--kubeconfig={provider.kubeconfig}"], uses_kuberc=False):
        raise ClusterError(f"{node} was not removed; mk8s uncordon {node} makes it schedulable again")
    membership.remove(home, node)
    asyncio.run(membership.delete_node(home, node))
    print(f"node/{node} removed")
    return 0
