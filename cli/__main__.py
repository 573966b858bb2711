"""The entry point of ``mk8s``: sets up the interpreter, then runs the command. Upstream: ``cmd/kubectl``."""

import gc
import io
import os
import sys
from typing import Any

from minik8s.cli.table import ALIASES, COMMANDS, CONNECTION, Command
from minik8s.cli.util.flags import FlagError, flags_of, parse


def find(arguments: list[str]) -> tuple[str, list[str]]:
    """Split a command line into the command's name and the remaining arguments.

    ``-n shop rollout undo x`` gives ``rollout undo`` and ``-n shop x``. The name is empty if no command is
    recognized; an unknown word stays among the arguments.
    """
    name, others = "", list[str]()
    rest = iter(arguments)
    for word in rest:
        longer = f"{name} {word}".lstrip()
        longer = ALIASES.get(longer, longer)
        if longer in COMMANDS:
            name = longer
        elif word.startswith("-") and word != "--":
            others.append(word)
            if _takes_another(word):
                others += [value for value in [next(rest, None)] if value is not None]
        else:
            return name, [*others, word, *rest]
    return name, others


def _takes_another(word: str) -> bool:
    """Return whether this flag takes the next word as its value. Only global flags may precede the command."""
    return any(word in (f"--{f.name}", f"-{f.short}") and not f.alone for f in flags_of(CONNECTION))


def _use_utf8() -> None:
    """Treat arguments, file names and output as UTF-8 whatever the locale, as kubectl does."""
    if sys.getfilesystemencoding() != "utf-8" and os.environ.get("PYTHONUTF8") != "1":
        # The interpreter chooses how to decode arguments and file names only when it starts.
        command = [sys.executable, "-X", "utf8", *sys.orig_argv[1:]]
        os.execve(sys.executable, command, {**os.environ, "PYTHONUTF8": "1"})
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8", errors="surrogateescape")


def main(argv: list[str] | None = None) -> int:
    if argv is None:
        _use_utf8()
    # Imports dominate a short command, and garbage collection during them costs a tenth of its time.
    gc.disable()
    try:
        code = run(*find(sys.argv[1:] if argv is None else argv))
        sys.stdout.flush()
        return code
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # The reader of our output (head, less) has exited. Keep the interpreter from reporting that at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 1
    finally:
        gc.freeze()  # skip the collection at exit, too
        gc.enable()


def run(name: str, arguments: list[str]) -> int:
    """Parse the arguments of the named command, run it and return its exit code."""
    command = COMMANDS.get(name)
    if command is None and arguments[:1] == ["__complete"]:
        from minik8s.cli.cmd.completion import complete

        return complete(arguments[1:])
    if command is None or not command.function:
        from minik8s.cli.cmd import help

        return help.without_command(name, arguments)
    if command.flags is None:
        return int(load(command)(arguments))
    try:
        options = parse(flags_of(f"{CONNECTION}\n{command.flags}\n-h, --help=false: this text"), arguments)
    except FlagError as error:
        print(f"error: {error}\nSee 'mk8s {name} --help' for usage.", file=sys.stderr)
        return 1
    if options.help:
        from minik8s.cli.cmd import help

        print(help.of(command))
        return 0
    from minik8s.cli.util.session import execute

    options.command = name
    return execute(load(command), options)


def load(command: Command) -> Any:
    """Import the command's module and return its function."""
    from importlib import import_module

    module, _, function = command.function.partition(":")
    return getattr(import_module(f"minik8s.cli.{module}"), function)


if __name__ == "__main__":
    sys.exit(main())
