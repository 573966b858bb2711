"""Parses a command's arguments and runs it. Only that command's module is imported."""

import sys
from importlib import import_module
from typing import Any

from minik8s.cli.table import COMMANDS, CONNECTION, Command
from minik8s.cli.util.flags import FlagError, flags_of, parse


def run(name: str, arguments: list[str]) -> int:
    """Parse the arguments of the named command, run it and return its exit code."""
    command = COMMANDS.get(name)
    if command is None and arguments[:1] == ["__complete"]:
        from minik8s.cli.cmd.completion import complete

        return complete(arguments[1:])
    if command is None or not command.function:
        from minik8s.cli.cmd import help

        return help.without_command(name, arguments)
    if command.takes_argv:
        return int(load(command)(arguments))
    try:
        options = parse(flags_of(f"{CONNECTION}\n{command.flags}\n-h, --help=false: show this help"), arguments)
    except FlagError as error:
        print(f"error: {error}\nSee 'mk8s {name} --help' for usage.", file=sys.stderr)
        return command.flag_error_code
    if options.help:
        from minik8s.cli.cmd import help

        print(help.command_help(command))
        return 0
    from minik8s.cli.util.session import execute

    options.command = name
    return execute(load(command), options)


def load(command: Command) -> Any:
    """Import the command's module and return its function."""
    module, _, function = command.function.partition(":")
    name = module if module.startswith("minik8s.") else f"minik8s.cli.{module}"
    return getattr(import_module(name), function)
