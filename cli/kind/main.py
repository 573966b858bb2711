"""Parses and runs kind's command line. As in kind, only results go to standard output, and any failure exits with 1."""

import contextlib
import os
import signal
import sys
from collections.abc import Callable, Iterator
from typing import NamedTuple

from minik8s.cli.flags import FlagError, Options, flags_of, parse
from minik8s.cli.kind import action, commands
from minik8s.cli.local.lifecycle import interrupt
from minik8s.cluster import ClusterError
from minik8s.cluster.state import disk
from minik8s.kubeclient.config.kubeconfigfile import ConfigError


class Command(NamedTuple):
    """``run`` returns the lines for standard output. In ``arguments``, ``[A]`` is optional and ``A...`` repeats."""

    run: Callable[[Options], list[str]]
    summary: str
    flags: str = ""
    arguments: str = ""


GLOBAL = """\
  -h, --help=false: show this help
  -q, --quiet=false: write nothing to standard error
  -v, --verbosity=0: accepted for compatibility
"""
VERSION = "  --version=false: print the version of kind's command line\n"
NAME = "  -n, --name='': the cluster (default: $KIND_CLUSTER_NAME, or kind)\n"
KUBECONFIG = "  --kubeconfig='': the file to change (default: $KUBECONFIG, or ~/.kube/config)\n"
INTERNAL = "  --internal=false: use the address at which nodes and pods reach the API server\n"
NODES = "  --nodes=[,]: must name all nodes, since they share their images\n"
ALL = "  -A, --all=false: every cluster that this command created\n"
ALL_CLUSTERS = "  -A, --all-clusters=false: the nodes of every cluster\n"
CREATE = """\
  --config='': the cluster file, or - for standard input
  --image='': run upstream's control plane of the version in this node image's tag
  --provider='': supervisor or compose, as for mk8s up
  --retain=false: keep a cluster that fails to start, for export logs
  --wait=0s: accepted for compatibility; the command always waits until the nodes are Ready
"""
BUILD = """\
  --image='kindest/node:latest': the name by which create cluster --image selects the release
  --type='': release; other sources are refused
  --base-image='': accepted for compatibility
  --arch='': accepted for compatibility
"""
INSTALL = """\
  --file-name='kind': the name of the file, such as the one that a Makefile would download kind to
  --release='': the release of kind that the command reports, such as v0.23.0
"""
COMMANDS = {
    "build node-image": Command(commands.build_node_image, "Accept a release, and build nothing", BUILD, "[RELEASE]"),
    "create cluster": Command(commands.create_cluster, "Create a cluster", NAME + KUBECONFIG + CREATE),
    "delete cluster": Command(commands.delete_cluster, "Delete a cluster, if it exists", NAME + KUBECONFIG),
    "delete clusters": Command(commands.delete_clusters, "Delete several clusters", ALL + KUBECONFIG, "[NAME...]"),
    "get clusters": Command(commands.get_clusters, "List the clusters that this command created"),
    "get nodes": Command(commands.get_nodes, "List a cluster's nodes", NAME + ALL_CLUSTERS),
    "get kubeconfig": Command(commands.get_kubeconfig, "Print a cluster's kubeconfig", NAME + INTERNAL),
    "load docker-image": Command(commands.load_images, "Load images from Docker or Podman", NAME + NODES, "IMAGE..."),
    "load image-archive": Command(commands.load_archives, "Load images from archives", NAME + NODES, "FILE..."),
    "export kubeconfig": Command(commands.export_kubeconfig, "Set kubectl's context", NAME + KUBECONFIG + INTERNAL),
    "export logs": Command(commands.export_logs, "Save the logs of components and pods", NAME, "[DIRECTORY]"),
    "version": Command(commands.version, "Print the versions of kind's command line and of minik8s"),
    "install": Command(commands.install, "Write this command as kind, and print its directory", INSTALL, "[DIRECTORY]"),
    "action": Command(action.run, "Run the GitHub action, with its inputs as JSON in $INPUTS"),
}


def main(argv: list[str]) -> int:
    """Run ``mk8s kind``."""
    try:
        options = _parse(argv)
    except FlagError as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    if "version" in options.given:
        print(f"kind version {commands.kind_version()}")
        print("This is minik8s, with kind's command line.", file=sys.stderr)
        return 0
    if options.help or options.command not in COMMANDS:
        print(_help(options.command), end="")
        return 0
    signal.signal(signal.SIGTERM, interrupt)
    with _logging(quiet=options.quiet):
        try:
            lines = COMMANDS[options.command].run(options)
        except (ClusterError, ConfigError, OSError) as error:
            print(f"ERROR: {disk.explain(error)}", file=sys.stderr)
            return 1
    sys.stdout.writelines(f"{line}\n" for line in lines)
    return 0


def _parse(argv: list[str]) -> Options:
    """Find the command, whose flags may come before its name, and parse its flags and arguments."""
    options = parse(flags_of(GLOBAL + VERSION + "".join(command.flags for command in COMMANDS.values())), argv)
    words = options.words
    if words[:1] == ["help"]:
        return _parse([*words[1:], "--help"])
    name = next((name for name in COMMANDS if name.split() in (words[:1], words[:2])), "")
    if not name:
        if words and not options.help:
            raise FlagError(f'unknown command "{" ".join(words)}" for minik8s\'s "kind"; it has {", ".join(COMMANDS)}')
        return options
    command = COMMANDS[name]
    options = parse(flags_of(GLOBAL + command.flags), argv)
    options.command = name
    del options.words[: len(name.split())]
    has_too_few = command.arguments.endswith("...") and not options.words
    has_too_many = "..." not in command.arguments and len(options.words) > len(command.arguments.split())
    if (has_too_few or has_too_many) and not options.help:
        raise FlagError(f'"kind {name}" takes {command.arguments or "no arguments"}')
    return options


def _help(name: str) -> str:
    if command := COMMANDS.get(name):
        usage = f"mk8s kind {name} [flags] {command.arguments}".rstrip()
        return f"{command.summary}.\n\nOptions:\n{command.flags}{GLOBAL}\nUsage:\n  {usage}\n"
    rows = "".join(f"  {name:<20}{command.summary}\n" for name, command in COMMANDS.items())
    return (
        "This is minik8s, with kind's command line. See docs/user/kind.md.\n\n"
        f"Commands:\n{rows}\nOptions:\n{GLOBAL}{VERSION}\nUsage:\n  mk8s kind COMMAND [flags]\n"
    )


@contextlib.contextmanager
def _logging(*, quiet: bool) -> Iterator[None]:
    """Send all that we and our children print during the block to standard error, or with ``quiet`` nowhere."""
    saved = {descriptor: os.dup(descriptor) for descriptor in (1, 2)}
    if quiet:
        with open(os.devnull, "wb") as nowhere:
            os.dup2(nowhere.fileno(), 2)
    os.dup2(2, 1)
    try:
        with contextlib.redirect_stdout(sys.stderr):
            yield
    finally:
        for descriptor, copy in saved.items():
            os.dup2(copy, descriptor)
            os.close(copy)
