"""Renders help from the commands' declarations, and handles command lines that name no runnable command."""

import contextlib
import sys
import textwrap
from collections.abc import Sequence

from minik8s.cli.cmd.plugin import exec_plugin
from minik8s.cli.command import Command
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import Argument, Flag, FlagError, declared_arguments, declared_flags, parse
from minik8s.cli.registry import GROUPS, MODULES, SUMMARIES, load, subcommands_of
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
    lines += ["", "Everyday commands:", *_listed(_EVERYDAY)]
    for group, commands in GROUPS.items():
        others = [name for name in commands if " " not in name and name not in _EVERYDAY]
        lines += ["", f"{_HEADINGS.get(group, group)}:", *_listed(others)]
    lines += ["", "Usage:", "  mk8s COMMAND [options]", ""]
    return "\n".join([*lines, 'Run "mk8s <command> --help" to see its flags and examples.', _GLOBAL])


def _listed(commands: Sequence[str]) -> list[str]:
    """Return a line for each command, with the last word of its name and its summary."""
    names = [command.rpartition(" ")[2] for command in commands]
    width = max([11, *map(len, names)])
    return [f"  {name:<{width}}   {SUMMARIES[command]}" for name, command in zip(names, commands, strict=True)]


def command_help(name: str) -> str:
    """Render a command's help: description, examples, subcommands, options and usage."""
    command = load(name) if name in MODULES else None
    if command and command.is_local:
        return _local_help(command)
    lines = [f"{SUMMARIES[name]}."]
    if command and command.examples:
        lines += ["", "Examples:", textwrap.indent(textwrap.dedent(command.examples).strip(), "  ")]
    subcommands = subcommands_of(name)
    if subcommands:
        lines += ["", "Subcommands:", *_listed(sorted(subcommands))]
    if command and (flags := declared_flags(command.options_type, beyond=GlobalOptions)):
        lines += ["", "Options:", "\n\n".join(map(_option, sorted(flags, key=lambda flag: flag.name)))]
    usage = (command and command.usage) or ("SUBCOMMAND" if subcommands else "")
    lines += ["", "Usage:", f"  mk8s {name} {usage} [options]".replace("  [", " ["), ""]
    if subcommands:
        lines.append(f'Run "mk8s {name} <command> --help" to see its flags and examples.')
    return "\n".join([*lines, _GLOBAL])


def _option(flag: Flag) -> str:
    return f"    {flag.spellings}={flag.shown_default}:\n\t{flag.help}"


def _local_help(command: Command) -> str:
    """Render the help of a local command. Its flags keep their order, and show a placeholder instead of a default."""
    arguments = declared_arguments(command.options_type)
    usage = command.usage or " ".join([*map(_argument_usage, arguments), "[options]"])
    sections = {
        "Arguments": [f"    {argument.placeholder}:\n\t{argument.help}" for argument in arguments if argument.help],
        "Options": [f"    {_local_heading(flag)}:\n\t{flag.help}" for flag in declared_flags(command.options_type)],
        "Usage": [f"  mk8s {command.name} {usage}"],
    }
    paragraphs = [f"{title}:\n" + "\n\n".join(entries) for title, entries in sections.items() if entries]
    return "\n\n".join([command.description, *paragraphs])


def _argument_usage(argument: Argument) -> str:
    if argument.repeats:
        return f"{argument.placeholder} [{argument.placeholder} ...]"
    return argument.placeholder if argument.is_required else f"[{argument.placeholder}]"


def _local_heading(flag: Flag) -> str:
    if flag.is_negatable:
        return f"{flag.spellings}, --no-{flag.name}"
    if flag.is_boolean:
        return flag.spellings
    value = flag.placeholder or flag.attribute.upper()
    return f"{flag.spellings}[={value}]" if flag.implied else f"{flag.spellings}={value}"


def options() -> str:
    """Render the help for the global flags."""
    return "\n".join(
        [
            "Every command that calls the API server takes these flags:",
            "",
            *(_option(flag) + "\n" for flag in declared_flags(GlobalOptions)),
        ]
    )


def without_command(name: str, arguments: list[str]) -> int:
    """Handle a command line that has nothing to run: print help, run a kubectl plugin, or suggest a command.

    ``name`` is a command that only groups subcommands, or empty if the line names no command at all.
    """
    words = [word for word in arguments if not word.startswith("-")]
    if name:
        with contextlib.suppress(FlagError):  # in `-n shop create secret x`, shop is not an argument
            words = parse(GlobalOptions, arguments).words
        return _without_subcommand(name, words, arguments)

    if words[:1] == ["help"]:
        topic = " ".join(words[1:])
        if topic in SUMMARIES:
            print(command_help(topic))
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
    print(command_help(name))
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
    names = sorted(name for name in SUMMARIES if " " not in name)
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
