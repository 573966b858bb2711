"""Renders help from the command table, and handles command lines that name no runnable command."""

import contextlib
import sys
import textwrap

from minik8s.cli.cmd.plugin import exec_plugin
from minik8s.cli.flags import Flag, FlagError, flags_of, parse
from minik8s.cli.table import COMMANDS, CONNECTION, GROUPS, Command, subcommands_of
from minik8s.cli.util.arguments import parser_for
from minik8s.cli.util.errors import program_name

_GLOBAL = 'Run "mk8s options" to see the flags that all API commands share.'
#: What other tools call our commands.
_SYNONYMS = {"list": "get", "ls": "get", "rm": "delete", "remove": "delete", "inspect": "describe"}
_EVERYDAY = ("up", "apply", "get", "describe", "logs", "exec", "why", "dashboard", "delete", "status", "down", "learn")
#: For a group whose name promises everyday commands.
_HEADINGS = {"Reading, editing and deleting objects": "Editing objects"}


def overview() -> str:
    """Render the top-level help, which lists the everyday commands, and then the others by group."""
    lines = ["mk8s: a real multi-process Kubernetes in Python. Start with: mk8s up"]
    lines += ["", "Everyday commands:", *_listed([COMMANDS[name] for name in _EVERYDAY])]
    for group, commands in GROUPS.items():
        others = [command for command in commands if " " not in command.name and command.name not in _EVERYDAY]
        lines += ["", f"{_HEADINGS.get(group, group)}:", *_listed(others)]
    lines += ["", "Usage:", "  mk8s COMMAND [options]", ""]
    return "\n".join([*lines, 'Run "mk8s <command> --help" to see its flags and examples.', _GLOBAL])


def _listed(commands: list[Command]) -> list[str]:
    """Return a line for each command, with the last word of its name and its summary."""
    names = [command.name.rpartition(" ")[2] for command in commands]
    width = max([11, *map(len, names)])
    return [f"  {name:<{width}}   {command.summary}" for name, command in zip(names, commands, strict=True)]


def command_help(command: Command) -> str:
    """Render a command's help: description, examples, subcommands, options and usage."""
    if command.description:
        return parser_for(command.name).format_help().rstrip()
    lines = [f"{command.summary}."]
    if command.examples:
        lines += ["", "Examples:", textwrap.indent(textwrap.dedent(command.examples).strip(), "  ")]
    subcommands = subcommands_of(command.name)
    if subcommands:
        lines += ["", "Subcommands:", *_listed(sorted(subcommands))]
    flags = sorted(flags_of(command.flags or ""))
    if flags:
        lines += ["", "Options:", "\n\n".join(map(_option, flags))]
    usage = command.usage or ("SUBCOMMAND" if subcommands else "")
    lines += ["", "Usage:", f"  mk8s {command.name} {usage} [options]".replace("  [", " ["), ""]
    if subcommands:
        lines.append(f'Run "mk8s {command.name} <command> --help" to see its flags and examples.')
    return "\n".join([*lines, _GLOBAL])


def _option(flag: Flag) -> str:
    short = f"-{flag.short}, " if flag.short else ""
    return f"    {short}--{flag.name}={flag.default.replace('[,]', '[]')}:\n\t{flag.help}"


def options() -> str:
    """Render the help for the global flags."""
    return "\n".join(
        [
            "Every command that calls the API server takes these flags:",
            "",
            *(_option(flag) + "\n" for flag in flags_of(CONNECTION)),
        ]
    )


def without_command(name: str, arguments: list[str]) -> int:
    """Handle a command line that has nothing to run: print help, run a kubectl plugin, or suggest a command.

    ``name`` is a command that only groups subcommands, or empty if the line names no command at all.
    """
    words = [word for word in arguments if not word.startswith("-")]
    if name:
        with contextlib.suppress(FlagError):  # in `-n shop create secret x`, shop is not an argument
            words = parse([*flags_of(CONNECTION), Flag("help", "h", "false", "")], arguments).words
        return _without_subcommand(name, words, arguments)

    if words[:1] == ["help"]:
        topic = " ".join(words[1:])
        if topic in COMMANDS:
            print(command_help(COMMANDS[topic]))
            return 0
        if topic:
            print(f"Unknown help topic [`{'` `'.join(words[1:])}`]", file=sys.stderr)
        words = []
    if arguments and arguments[0][0] == "-" and arguments[0] not in ("-h", "--help"):
        return _unknown_flag(arguments[0])
    if not words:
        print(overview())
        return 0
    if words == ["options"]:
        print(options())
        return 0
    if arguments[0] == words[0]:
        exec_plugin(arguments)
    return _unknown_command(words[0])


def _without_subcommand(name: str, words: list[str], arguments: list[str]) -> int:
    if words:
        print(f"error: unknown command \"{words[0]}\"\nSee 'mk8s {name} -h' for help and examples", file=sys.stderr)
        return 1
    print(command_help(COMMANDS[name]))
    return 0 if {"-h", "--help", "help"} & set(arguments) else 1


def _unknown_flag(argument: str) -> int:
    flag = argument.split("=")[0]
    problem = f"unknown flag: {flag}" if flag.startswith("--") else f"unknown shorthand flag: {flag[1:2]!r} in {flag}"
    print(f"error: {problem}\nSee 'mk8s --help' for usage.", file=sys.stderr)
    return 1


def _unknown_command(word: str) -> int:
    print(f'error: unknown command "{word}" for "{program_name()}"', file=sys.stderr)
    if suggestions := similar(word):
        print("\nDid you mean this?", *(f"\t{name}" for name in suggestions), sep="\n", file=sys.stderr)
    return 1


def similar(word: str) -> list[str]:
    """Return the command that ``word`` means, else those that start with it or are within two edits."""
    if word in _SYNONYMS:
        return [_SYNONYMS[word]]
    names = sorted(name for name in COMMANDS if " " not in name)
    return [name for name in names if name.startswith(word.lower()) or distance(word.lower(), name) <= 2]


def distance(one: str, other: str) -> int:
    """Return the Levenshtein edit distance between two strings."""
    row = list(range(len(other) + 1))
    for i, letter in enumerate(one, 1):
        previous_row = row
        row = [i]
        for j, other_letter in enumerate(other, 1):
            substitution = previous_row[j - 1] + (letter != other_letter)
            row.append(min(previous_row[j] + 1, row[j - 1] + 1, substitution))
    return row[-1]
