"""What a release offers to programs, as lines of text, and whether the current code still offers such a line.

    cd RELEASE_CHECKOUT && python PATH/TO/surface.py > tests/compat/releases/VERSION.txt

It leaves out the lines that the other files there have. A line is one of::

    [cluster.up]                  a module, to which the next lines belong
    up(wish, progress)            a function or class with its parameters; ``=`` marks an optional one
    Home.locked(waiting)          a method; without parentheses an attribute, a property or an exported constant
    flag cluster-cidr             a component's flag, defined in this module
    command get --output -o       a command of mk8s and its flags
"""

import contextlib
import dataclasses
import importlib
import inspect
import io
import re
import subprocess
import sys
from pathlib import Path

_KEYWORD_ONLY, _VARIADIC = (
    inspect.Parameter.KEYWORD_ONLY,
    (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD),
)


def parameters(function) -> list[str] | None:
    """``name``, ``name=`` if optional, with ``*`` before it if keyword-only. Variadic ones are ``*`` and ``**``."""
    if isinstance(function, type) and hasattr(function, "model_rebuild"):
        function.model_rebuild()  # a model with defer_build has no signature until its first use
    try:
        found = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        return None
    return [
        "*" * (1 + _VARIADIC.index(p.kind))
        if p.kind in _VARIADIC
        else f"{'*' * (p.kind is _KEYWORD_ONLY)}{p.name}{'=' * (p.default is not p.empty)}"
        for p in found
    ]


def component_flags(module) -> set[str]:
    classes = [value for value in vars(module).values() if isinstance(value, type) and dataclasses.is_dataclass(value)]
    fields = [field for cls in classes for field in dataclasses.fields(cls) if "help" in field.metadata]
    return {field.metadata["name"] or field.name.replace("_", "-") for field in fields}


def command_flags(command: str) -> set[str]:
    """The flags in the command's help, and those of the connection if it takes them."""
    from minik8s.cli.__main__ import run
    from minik8s.cli.table import COMMANDS, CONNECTION

    def shown_by(flag: str) -> str:
        with contextlib.redirect_stdout(io.StringIO()) as shown, contextlib.suppress(SystemExit):
            run(command, [flag])
        return shown.getvalue()

    text = shown_by("--help")
    help_flags = {"--help", "-h"} if text and shown_by("-h") == text else set()  # help does not list them
    text += CONNECTION if command == "get" else ""
    assert command in COMMANDS
    return help_flags | {
        flag
        for line in re.findall(r"(?m)^\s+(-\S.*?)(?:  |[=:]|$)", text)
        for flag in re.findall(r"(?<!\S)--?[\w-]+", line)
    }


def describe(module):
    def line(name, value):
        found = parameters(value) if callable(value) else None
        return name if found is None else f"{name}({', '.join(found)})"

    for name, value in sorted(vars(module).items()):
        is_own = getattr(value, "__module__", "") == module.__name__ and callable(value)
        if name.startswith("_") or not is_own:
            continue
        is_plain = (
            not isinstance(value, type)
            or "__init__" in vars(value)
            or hasattr(value, "model_fields")
            or issubclass(value, tuple)
        )
        yield line(name, value) if is_plain and not getattr(value, "_is_protocol", False) else name
        if isinstance(value, type):
            for member in sorted(vars(value)):
                if not member.startswith(("_", "model_")) and not inspect.ismemberdescriptor(vars(value)[member]):
                    found = getattr(value, member, None)
                    if inspect.isroutine(found) or isinstance(found, property):
                        yield line(f"{name}.{member}", found)
    yield from (name for name in sorted(getattr(module, "__all__", ())))
    yield from (f"flag {name}" for name in sorted(component_flags(module)) if module.__name__.endswith("options"))


def recorded():
    """Yield (module, line) for every line of every release."""
    for release in sorted(Path(__file__).with_name("releases").glob("*.txt")):
        module = ""
        for line in release.read_text().splitlines():
            module = line.strip("[]") if line.startswith("[") else module
            yield module, line


def main() -> None:
    sys.path.insert(0, "")
    known = set(recorded())
    files = subprocess.run(["git", "ls-files", "*.py"], capture_output=True, text=True, check=True).stdout.split()
    names = {
        ".".join(Path(file).with_suffix("").parts).removeprefix("minik8s.").removesuffix(".__init__") for file in files
    }
    for name in sorted(names):
        is_private = re.search(r"(^|\.)_[a-z]", name)
        if not is_private and not re.match(r"(tests|docs|examples|benchmarks|setup|__\w+__|compat)\b|.*_pb2$", name):
            lines = dict.fromkeys(describe(importlib.import_module(f"minik8s.{name}")))
            new = [line for line in lines if (name, line) not in known]
            if new or (name, f"[{name}]") not in known:
                print(f"[{name}]", *new, sep="\n")
    known_lines = {line for _, line in known}
    for command in importlib.import_module("minik8s.cli.table").COMMANDS:
        line = " ".join(["command", command, *sorted(command_flags(command))])
        if line not in known_lines:
            print(line)


if __name__ == "__main__":
    main()
