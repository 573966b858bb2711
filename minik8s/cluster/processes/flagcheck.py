"""Validates flags before a component gets them, by running it with them and ``--help``, or its ``validate``."""

import re
import subprocess
import sys
from difflib import get_close_matches

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.processes import control
from minik8s.cluster.unsupported import Unapplied, note_effect
from minik8s.componentbase.upstream import Setting, Unsupported, unimplemented_flags
from minik8s.util.host import programs

_NAME = re.compile(r"^  (?:-\w+(?: \S+)?, )?--([a-z][a-z0-9-]*)", re.MULTILINE)
#: What a component prints for one of upstream's flags that it knows but does not implement.
_UNSUPPORTED = re.compile(r"argument --(?P<name>[\w-]+): (?P<why>not supported: .*)")

#: The flags of a component, for the whole cluster or for one node.
type FlagSets = list[tuple[str, dict[str, str]]]


class _InvalidFlags(ClusterError):
    """A component refused its flags. ``reason`` is the error that it printed."""

    def __init__(self, component: str, reason: str) -> None:
        super().__init__(f"flags.{component}: {reason}")
        self.component = component
        self.reason = reason


def check(flag_sets: FlagSets, droppable: set[str], notes: list[str]) -> None:
    """Raise ClusterError for a flag that its component refuses. Remove a ``droppable`` one instead, as unapplied."""
    known = _drop_unsupported(flag_sets, droppable, notes)
    for component, flags in flag_sets:
        unknown = [name for name in flags if name not in known[component]]
        table = unimplemented_flags(component) if unknown else {}
        for name in unknown:
            if name in table:
                _check_unimplemented(component, table[name], flags, droppable, notes)
                continue
            if name not in droppable:
                raise _unknown_flag(component, name, known[component])
            del flags[name]
            notes.append(Unapplied(f"--{name} of {component} cannot be applied: it has no such flag; leave it out"))


def validate(process: Process) -> None:
    """Raise ClusterError if one of our components could not start with its planned flags and the files they name."""
    command = [sys.executable, "-P", "-m", f"{process.module}.validate", *process.flags]
    result = programs.run(command, env=control.environment(), timeout=None)
    if result.code:
        reason = result.last_error.rpartition(": error: ")[2]
        raise ClusterError(f"{process.name} could not start with these settings, so nothing was changed: {reason}")


def _check_unimplemented(
    component: str, setting: Setting, flags: dict[str, str], droppable: set[str], notes: list[str]
) -> None:
    """Check one of ``flags`` against the table of upstream's, and remove it if it is ``droppable``."""
    name = f"--{setting.flag} of {component}"
    if setting.flag in droppable:
        from minik8s.cluster.planning.config import componentpatches  # noqa: PLC0415 - too large for the host agent

        componentpatches.check_droppable(setting, name, flags.pop(setting.flag), notes)
        return
    try:
        note_effect(setting, name, flags[setting.flag], notes)
    except Unsupported as error:
        raise _InvalidFlags(component, f"argument --{setting.flag}: {error}") from None


def _unknown_flag(component: str, name: str, known: set[str]) -> ClusterError:
    similar = get_close_matches(name, known, n=1)
    hint = f"; did you mean {similar[0]}?" if similar else ""
    return ClusterError(f"flags.{component}: it has no flag --{name}{hint} (python -m {MODULES[component]} --help)")


def _drop_unsupported(flag_sets: FlagSets, droppable: set[str], notes: list[str]) -> dict[str, set[str]]:
    """Remove the ``droppable`` flags that a component refuses as unsupported. Return each component's flag names."""
    while True:
        try:
            return _known_flags(flag_sets)
        except _InvalidFlags as error:
            unsupported = _UNSUPPORTED.fullmatch(error.reason)
            if unsupported is None or unsupported["name"] not in droppable:
                raise
            for component, flags in flag_sets:
                if component == error.component:
                    flags.pop(unsupported["name"], None)
            notes.append(Unapplied(f"--{unsupported['name']} of {error.component} is {unsupported['why']}"))


def _known_flags(flag_sets: FlagSets) -> dict[str, set[str]]:
    """Return each component's flag names, from running all of them with their flags and ``--help`` in parallel.

    Raises _InvalidFlags if one refuses a value.
    """
    arguments: dict[str, list[str]] = {}
    for component, flags in flag_sets:
        arguments.setdefault(component, []).extend(f"--{name}={value}" for name, value in flags.items())
    processes = {name: _start_help(name, words) for name, words in arguments.items() if words}

    known = {}
    for name, process in processes.items():
        help_text, errors = process.communicate()
        if process.returncode:
            last_line = errors.strip().splitlines()[-1]
            raise _InvalidFlags(name, last_line.partition("error: ")[2])
        known[name] = set(_NAME.findall(help_text))
    return known


def _start_help(component: str, arguments: list[str]) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-P", "-m", MODULES[component], *arguments, "--help"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=control.environment() | {"COLUMNS": "200"},
    )
