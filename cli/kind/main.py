"""Parses and runs kind's command line. As in kind, only results go to standard output, and any failure exits with 1."""

import contextlib
import os
import signal
import sys
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.flags import Flag, FlagError, Options, accepted_flags, declared_flags, parse
from minik8s.cli.kind import action, commands
from minik8s.cli.local.reporting import interrupt
from minik8s.cluster import ClusterError
from minik8s.cluster.state import disk
from minik8s.kubeclient.config.kubeconfigfile import ConfigError


class Command(NamedTuple):
    """``run`` returns the lines for standard output. In ``arguments``, ``[A]`` is optional and ``A...`` repeats."""

    run: Callable[[Any], list[str]]
    summary: str
    options_type: type[commands.KindFlags] = commands.KindFlags
    arguments: str = ""


class _AnyCommand(
    commands.CreateClusterOptions,
    commands.DeleteClustersOptions,
    commands.GetNodesOptions,
    commands.ExportKubeconfigOptions,
    commands.LoadOptions,
    commands.BuildOptions,
    commands.InstallOptions,
):
    """The flags of all commands, which tell a flag's value from a command's name."""

    version: bool = flags.boolean("print the version of kind's command line")


COMMANDS = {
    "build node-image": Command(
        commands.build_node_image, "Accept a release, and build nothing", commands.BuildOptions, "[RELEASE]"
    ),
    "create cluster": Command(commands.create_cluster, "Create a cluster", commands.CreateClusterOptions),
    "delete cluster": Command(commands.delete_cluster, "Delete a cluster, if it exists", commands.DeleteClusterOptions),
    "delete clusters": Command(
        commands.delete_clusters, "Delete several clusters", commands.DeleteClustersOptions, "[NAME...]"
    ),
    "get clusters": Command(commands.get_clusters, "List the clusters that this command created"),
    "get nodes": Command(commands.get_nodes, "List a cluster's nodes", commands.GetNodesOptions),
    "get kubeconfig": Command(commands.get_kubeconfig, "Print a cluster's kubeconfig", commands.GetKubeconfigOptions),
    "load docker-image": Command(
        commands.load_images, "Load images from Docker or Podman", commands.LoadOptions, "IMAGE..."
    ),
    "load image-archive": Command(commands.load_archives, "Load images from archives", commands.LoadOptions, "FILE..."),
    "export kubeconfig": Command(commands.export_kubeconfig, "Set kubectl's context", commands.ExportKubeconfigOptions),
    "export logs": Command(
        commands.export_logs, "Save the logs of components and pods", commands.NameFlags, "[DIRECTORY]"
    ),
    "version": Command(commands.version, "Print the versions of kind's command line and of minik8s"),
    "install": Command(
        commands.install, "Write this command as kind, and print its directory", commands.InstallOptions, "[DIRECTORY]"
    ),
    "action": Command(action.run, "Run the GitHub action, with its inputs as JSON in $INPUTS"),
}


@declare_local("kind", Options, "Run a command line of kind, or install a kind that does.", parses_flags=False)
def main(invocation: Options) -> int:
    """Run ``mk8s kind``."""
    try:
        options = _parse(invocation.argv)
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


def _parse(argv: list[str]) -> commands.KindFlags:
    """Find the command, whose flags may come before its name, and parse its flags and arguments."""
    options: commands.KindFlags = parse(_AnyCommand, argv)
    words = options.words
    if words[:1] == ["help"]:
        return _parse([*words[1:], "--help"])
    name = next((name for name in COMMANDS if name.split() in (words[:1], words[:2])), "")
    if not name:
        if words and not options.help:
            raise FlagError(f'unknown command "{" ".join(words)}" for minik8s\'s "kind"; it has {", ".join(COMMANDS)}')
        return options
    command = COMMANDS[name]
    options = parse(command.options_type, argv)
    options.command = name
    del options.words[: len(name.split())]
    has_too_few = command.arguments.endswith("...") and not options.words
    has_too_many = "..." not in command.arguments and len(options.words) > len(command.arguments.split())
    if (has_too_few or has_too_many) and not options.help:
        raise FlagError(f'"kind {name}" takes {command.arguments or "no arguments"}')
    return options


def _flag_lines(declared: list[Flag]) -> str:
    return "".join(f"  {flag.spellings}={flag.shown_default}: {flag.help}\n" for flag in declared)


def _help(name: str) -> str:
    shared = _flag_lines(accepted_flags(commands.KindFlags))
    if command := COMMANDS.get(name):
        usage = f"mk8s kind {name} [flags] {command.arguments}".rstrip()
        own = _flag_lines(declared_flags(command.options_type, beyond=commands.KindFlags))
        return f"{command.summary}.\n\nOptions:\n{own}{shared}\nUsage:\n  {usage}\n"
    version = _flag_lines([vars(_AnyCommand)["version"]])
    rows = "".join(f"  {name:<20}{command.summary}\n" for name, command in COMMANDS.items())
    return (
        "This is minik8s, with kind's command line. See docs/user/kind.md.\n\n"
        f"Commands:\n{rows}\nOptions:\n{shared}{version}\nUsage:\n  mk8s kind COMMAND [flags]\n"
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
