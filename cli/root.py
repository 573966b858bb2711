"""Parses a command's arguments and runs it. Only that command's module is imported."""

import os
import sys
from typing import Any

from minik8s.cli.command import Command
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import FlagError, Options, bind_arguments, parse
from minik8s.cli.registry import MODULES, find, load
from minik8s.cli.util.errors import CliError


def run(name: str, arguments: list[str], *, uses_kuberc: bool = True) -> int:
    """Parse the arguments of the named command, run it and return its exit code.

    A command that is a step of another passes ``uses_kuberc=False``: a default such as ``dry-run`` would defeat it.
    """
    if not name and arguments[:1] == ["__complete"]:
        from minik8s.cli.cmd.completion import complete  # noqa: PLC0415

        return complete(arguments[1:])
    if name in MODULES and (command := load(name)).is_local:
        return _run_local(command, arguments)
    try:
        # `kuberc set` must work on a file that is missing or wrong.
        preference = _preference(arguments) if uses_kuberc and not name.startswith("kuberc") else {}
        name, arguments, entries = _expand(preference, name, arguments)
        return _run_expanded(name, arguments, preference, entries)
    except CliError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _preference(arguments: list[str]) -> dict[str, Any]:
    """Load the kuberc. Without one, its module is not even imported."""
    path = _flag_value(arguments, "--kuberc")
    if not (path or os.environ.get("KUBERC") or os.path.exists(os.path.expanduser("~/.kube/kuberc"))):
        return {}
    from minik8s.cli.util import kuberc  # noqa: PLC0415

    verbosity = _flag_value(arguments, "-v", "--v")
    return kuberc.load(path, int(verbosity) if verbosity.isdecimal() else 0)


def _flag_value(arguments: list[str], *spellings: str) -> str:
    """Find a global flag's value before the command, and with it the other flags, is known."""
    for word, following in zip(arguments, [*arguments[1:], ""], strict=False):
        flag, equals, value = word.partition("=")
        if flag in spellings:
            return value if equals else following
        if word == "--":
            break
    return ""


def _expand(preference: dict[str, Any], name: str, arguments: list[str]) -> tuple[str, list[str], list[Any]]:
    """Resolve an alias. Return the command, its arguments, and the kuberc entries that hold its default flags."""
    if name:
        defaults = preference.get("defaults") or preference.get("overrides") or ()
        return name, arguments, [entry for entry in defaults if find((entry.get("command") or "").split())[0] == name]
    aliases = {alias["name"]: alias for alias in preference.get("aliases") or ()}
    for position, word in enumerate(arguments):
        before = arguments[:position]
        if word in aliases and find([*before, "get"])[0]:  # it stands where a command would
            alias = aliases[word]
            start = [*before, *(alias.get("command") or "").split(), *(alias.get("prependArgs") or ())]
            name, rest = find([*start, *arguments[position + 1 :], *(alias.get("appendArgs") or ())])
            if not name or (name in MODULES and load(name).is_local):
                raise CliError(f'kuberc: the alias "{word}" must stand for one of the commands of kubectl')
            return name, rest, [alias]
    return name, arguments, []


def _run_expanded(name: str, arguments: list[str], preference: dict[str, Any], entries: list[Any]) -> int:
    if name not in MODULES:
        from minik8s.cli.cmd import help  # noqa: PLC0415

        return help.without_command(name, arguments)
    if name == "create" and arguments and not arguments[0].startswith("-"):
        from minik8s.cli.cmd.plugin import exec_plugin  # noqa: PLC0415

        exec_plugin(arguments, "kubectl-create")
    command = load(name)
    try:
        options = _parse(command, arguments)
        for entry in entries:
            from minik8s.cli.util import kuberc  # noqa: PLC0415

            kuberc.set_defaults(entry, options)
    except FlagError as error:
        return _report(command, error)
    if options.help:
        return _print_help(name)
    from minik8s.cli.util.session import execute  # noqa: PLC0415

    assert isinstance(options, GlobalOptions)
    options.preference = preference
    return execute(command.function, options)


def _run_local(command: Command, arguments: list[str]) -> int:
    if not command.parses_flags:
        options = command.options_type()
        options.argv = arguments
        return int(command.function(options))
    try:
        options = _parse(command, arguments)
        if options.help:
            return _print_help(command.name)
        if not command.keeps_unknown_flags:
            bind_arguments(options)
        return int(command.function(options))
    except FlagError as error:
        return _report(command, error)


def _parse(command: Command, arguments: list[str]) -> Options:
    options = parse(command.options_type, arguments, keeps_unknown_flags=command.keeps_unknown_flags)
    options.command = command.name
    return options


def _report(command: Command, error: FlagError) -> int:
    print(f"error: {error}\nSee 'mk8s {command.name} --help' for usage.", file=sys.stderr)
    return command.flag_error_code


def _print_help(name: str) -> int:
    from minik8s.cli.cmd import help  # noqa: PLC0415

    print(help.command_help(name))
    return 0
