"""Finds and runs kubectl's plugins: ``mk8s foo bar`` runs ``kubectl-foo-bar``. Upstream: ``kubectl/pkg/cmd/plugin``."""

import contextlib
import os
import shutil
import sys
from collections.abc import Iterator
from itertools import takewhile
from typing import TYPE_CHECKING

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.registry import find
from minik8s.cli.util.errors import CliError, print_error, program_name

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session


def exec_plugin(arguments: list[str], prefix: str = "kubectl") -> None:
    """Replace this process by the plugin whose name has the most leading arguments. Return only if there is none."""
    words = list(takewhile(lambda word: not word.startswith("-") and "/" not in word, arguments))
    for length in range(len(words), 0, -1):
        if plugin := shutil.which("-".join([prefix, *(word.replace("-", "_") for word in words[:length])])):
            from minik8s.cli.util.environment import environment  # noqa: PLC0415

            sys.stdout.flush()
            os.execve(plugin, [plugin, *arguments[length:]], environment(GlobalOptions()))


class PluginListOptions(GlobalOptions):
    name_only: bool = flags.boolean("print file names without their directories")


@declare("plugin list", PluginListOptions)
async def plugins(session: Session, options: PluginListOptions) -> int:
    """List the ``kubectl-*`` files on the PATH, and fail if one of them can never run."""
    paths: list[str] = []
    folders: dict[str, str] = {}
    for folder in os.get_exec_path():
        folders.setdefault(os.path.realpath(folder), folder)  # /bin is often a link to /usr/bin
    for folder in folders.values():
        with contextlib.suppress(OSError), os.scandir(folder or ".") as entries:
            paths += sorted(entry.path for entry in entries if entry.name.startswith("kubectl-") and entry.is_file())
    if not paths:
        raise CliError("unable to find any kubectl plugins in your PATH")
    print("The following compatible plugins are available:\n")
    warnings = 0
    for path in paths:
        print(os.path.basename(path) if options.name_only else path)
        for problem in _problems(path, paths):
            print_error(f"  - warning: {problem}")
            warnings += 1
    if warnings:
        raise CliError("one plugin warning was found" if warnings == 1 else f"{warnings} plugin warnings were found")
    return 0


def _problems(path: str, paths: list[str]) -> Iterator[str]:
    name = os.path.basename(path)
    if not os.access(path, os.X_OK):
        yield f"{path} is not executable"
    first = next(other for other in paths if os.path.basename(other) == name)
    if first != path:
        yield f"{path} is overshadowed by a similarly named plugin: {first}"
    command, rest = find(name.split("-")[1:])
    if command and not (command == "create" and rest):
        yield f'{name} overwrites existing command: "{program_name()} {command}"'
