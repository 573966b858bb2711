"""The output of ``mk8s node add``, ``node remove``, ``node shell`` and ``node cp``."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from minik8s.cli.root import run
from minik8s.cli.util.arguments import parser_for
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import resizing
from minik8s.cluster.operations.nodes import membership, nodecopy
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import ApiError, TransportError
from minik8s.util.errors import error_text

if TYPE_CHECKING:
    from minik8s.cli.options.commands import (
        NameOptions,
        NodeAddOptions,
        NodeCpOptions,
        NodeRemoveOptions,
        NodeShellOptions,
    )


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
        print(f"error: the API server failed ({error_text(error)}): see mk8s status", file=sys.stderr)
        return 1
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _add(home: Home, options: NodeAddOptions) -> int:
    can_start_it = selection.CLONE_VARIABLE not in os.environ
    for node in resizing.add(home, Progress(), dry_run=options.dry_run):
        print(f"node/{node} {'added' if can_start_it else 'declared'}")
    return 0


def _copy(home: Home, options: NodeCpOptions) -> int:
    node, _, path = options.destination.partition(":")
    if not node or not path:
        raise ClusterError(f"{options.destination}: name the destination as NODE:PATH; this copies only to a node")
    return nodecopy.copy(home, options.source, node.removeprefix("node/"), path)


def _remove(home: Home, options: NodeRemoveOptions) -> int:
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
