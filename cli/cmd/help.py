"""Renders help from the command table, and handles command lines that name no runnable command."""

import contextlib
import os
import shutil
import sys
import textwrap

from minik8s.cli.table import COMMANDS, CONNECTION, GROUPS, Command, subcommands_of
from minik8s.cli.util.flags import Flag, FlagError, flags_of, parse

_GLOBAL = 'Run "mk8s options" to see the flags that all API commands share.'


def overview() -> str:
    lines = ["mk8s: a real multi-process Kubernetes in Python. Start with: mk8s up"]
    for group, commands in GROUPS.items():
        lines += ["", f"{group}:", *_listed([c for c in commands if " " not in c.name])]
    lines += ["", "Usage:", "  mk8s [flags] [options]", ""]
    return "\n".join([*lines, 'Run "mk8s <command> --help" to see its flags and examples.', _GLOBAL])


def _listed(commands: list[Command]) -> list[str]:
    width = max([11, *(len(c.name.rpartition(" ")[2]) for c in commands)])
    return [f"  {c.name.rpartition(' ')[2]:<{width}}   {c.summary}" for c in commands]


def command_help(command: Command) -> str:
    """Render a command's help: description, examples, subcommands, options and usage."""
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
    return "\n".join(
        [
            "Every command that calls the API server takes these flags:",
            "",
            *(_option(f) + "\n" for f in flags_of(CONNECTION)),
        ]
    )


def without_command(name: str, arguments: list[str]) -> int:
    """Handle a command line without a runnable command: print help, run a kubectl plugin, or suggest a similar command."""
    words = [word for word in arguments if not word.startswith("-")]
    if name:
        with contextlib.suppress(FlagError):  # in `-n shop create secret x`, shop is not an argument
            words = parse([*flags_of(CONNECTION), Flag("help", "h", "false", "")], arguments).words
    if not name and words[:1] == ["help"]:
        name = " ".join(words[1:])
        if name and name not in COMMANDS:
            print(f"Unknown help topic [`{'` `'.join(words[1:])}`]", file=sys.stderr)
            name = ""
        words = []
    if not name and arguments and arguments[0][0] == "-" and arguments[0] not in ("-h", "--help"):
        flag = arguments[0].split("=")[0]
        shorthand = f"unknown shorthand flag: {flag[1:2]!r} in {flag}"
        print(
            f"error: {f'unknown flag: {flag}' if flag[:2] == '--' else shorthand}\nSee 'mk8s --help' for usage.",
            file=sys.stderr,
        )
        return 1
    if words == ["options"] and not name:
        print(options())
        return 0
    if not words:
        print(command_help(COMMANDS[name]) if name else overview())
        return 0 if not name or {"-h", "--help"} & {*arguments} or "help" in arguments else 1
    if name:
        print(f"error: unknown command \"{words[0]}\"\nSee 'mk8s {name} -h' for help and examples", file=sys.stderr)
        return 1
    plugin = shutil.which(f"kubectl-{words[0].replace('-', '_')}") if arguments[0] == words[0] else None
    if plugin:
        from minik8s.cli.util.environment import environment

        sys.stdout.flush()
        os.execve(plugin, [plugin, *arguments[1:]], environment(parse(flags_of(CONNECTION), [])))
    print(f'error: unknown command "{words[0]}" for "mk8s"', file=sys.stderr)
    meant = similar(words[0])
    if meant:
        print("\nDid you mean this?", *(f"\t{other}" for other in meant), sep="\n", file=sys.stderr)
    return 1


def similar(word: str) -> list[str]:
    """Return the commands that start with ``word`` or are within an edit distance of two."""
    names = sorted(name for name in COMMANDS if " " not in name)
    return [name for name in names if name.startswith(word.lower()) or distance(word.lower(), name) <= 2]


def distance(one: str, other: str) -> int:
    """Return the Levenshtein edit distance between two strings."""
    row = list(range(len(other) + 1))
    for i, letter in enumerate(one, 1):
        before = row[0]
        row[0] = i
        for j, wanted in enumerate(other, 1):
            before, row[j] = row[j], min(row[j] + 1, row[j - 1] + 1, before + (letter != wanted))
    return row[-1]
