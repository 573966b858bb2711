"""Parses the arguments of the local commands, such as ``up``, from their rows in :mod:`cli.table`.

They take no global flags, and follow argparse's rules where the others follow kubectl's: a flag's value is checked as
it is read, and a boolean takes no value.
"""

import argparse
import sys
from collections.abc import Callable, Container
from typing import Any, NoReturn

from minik8s.cli.flags import Flag, flags_of
from minik8s.cli.table import COMMANDS
from minik8s.cli.util.helpparser import HelpParser

#: Converts a flag's value. Raises ``argparse.ArgumentTypeError``.
Reader = Callable[[str], Any]


class Parser(HelpParser):
    """An argument parser that fails like the other commands, with one ``error:`` line and exit code 1."""

    def error(self, message: str) -> NoReturn:
        print(f"error: {message} (see: {self.prog} --help)", file=sys.stderr)
        raise SystemExit(1)


def seconds(text: str) -> float:
    """Parse a flag's value that is a duration or a plain number of seconds."""
    from minik8s.componentbase.flags import duration  # imports dataclasses, which --help does not need

    try:
        return float(text) if text.replace(".", "", 1).isdigit() else duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


_READER_OF_PLACEHOLDER: dict[str, Reader] = {"N": int, "PORT": int, "DURATION": seconds}


def parser_for(
    name: str, readers: dict[str, Reader] | None = None, exclusive: Container[str] = ()
) -> argparse.ArgumentParser:
    """Return the parser of the named command. The other arguments are those of :func:`add_flags`."""
    command = COMMANDS[name]
    readers = readers or {}
    parser_type = Parser if command.flag_error_code == 1 else HelpParser
    usage = f"mk8s {name} {command.usage}" if command.usage else None
    parser = parser_type(f"mk8s {name}", usage, command.description, allow_abbrev=False)
    for argument in flags_of(command.argument and f"--{command.argument}"):
        count: dict[str, Any] = {"None": {"nargs": "?"}, "[]": {"nargs": "+"}}.get(argument.default, {})
        reader = readers.get(argument.name, str)
        parser.add_argument(argument.name, type=reader, metavar=argument.value or None, help=argument.help, **count)
    add_flags(parser, command.flags or "", readers, exclusive)
    return parser


def add_flags(
    parser: argparse.ArgumentParser, lines: str, readers: dict[str, Reader], exclusive: Container[str] = ()
) -> None:
    """Add the flags that ``lines`` declare. ``readers`` is by attribute; ``exclusive`` flags rule each other out."""
    group = parser.add_mutually_exclusive_group() if exclusive else parser
    for flag in flags_of(lines):
        names = [f"-{flag.short}", f"--{flag.name}"] if flag.short else [f"--{flag.name}"]
        is_text = flag.default.startswith("'")
        reader = readers.get(flag.attribute) or (None if is_text else _READER_OF_PLACEHOLDER.get(flag.value))
        settings = {"dest": flag.attribute, "help": flag.help.replace("%", "%%"), **_settings(flag, reader)}
        (group if flag.name in exclusive else parser).add_argument(*names, **settings)


def _settings(flag: Flag, reader: Reader | None) -> dict[str, Any]:
    if flag.default == "false" and flag.name.startswith("no-"):
        return {"action": "store_false", "dest": flag.attribute.removeprefix("no_")}
    if flag.default == "false":
        return {"action": "store_true"}
    if flag.value == "BOOLEAN":
        return {"action": argparse.BooleanOptionalAction}
    if flag.value.islower() and not flag.value.startswith("["):
        return {"choices": flag.value.split("|")}

    settings = {"type": reader, "default": flag.start(), "metavar": flag.value or None}
    if flag.default == "[]":
        return {**settings, "action": "append"}
    if flag.value.endswith(",..."):
        return {**settings, "action": "extend"}
    if flag.value.startswith("["):
        return {**settings, "nargs": "?", "const": True, "metavar": flag.value.strip("[]")}
    return settings
