"""What each component does with upstream's flags and configuration fields.

``COMPONENT.txt`` lists them all, and is read only for a configuration file or a flag that the component does not
declare. A table has sections, each headed ``[STATUS] REASON``:

- ``implemented``: the component declares the flag.
- ``fixed``: accepted with the listed values, which describe what the component does anyway. Others are refused.
- ``guarded``: like ``fixed``, but it can restrict access, so a refused value is never dropped.
- ``ignored``: accepted with a warning, because it changes no result.
- ``unapplied``: it would change a result, so ``up`` refuses it. A component only warns, as it may have it from an
  earlier release. Nothing that restricts access belongs here.

An entry is ``FLAG:FIELD=VALUE|VALUE``; each part is optional, and the value ``*`` stands for any. As upstream, a field
that is zero has its default, unless it is a pointer, written ``*FIELD``. ``include NAME`` adds a shared table.

``gates.txt`` lists feature gates in the same format, as ``on``, ``off``, ``internal``, ``partial`` or ``missing``.
``node_gates.txt`` lists those that upstream's nodes read.
"""

import sys
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from minik8s.util.formats.duration import parse_nanoseconds

_BOOLEANS = {"true": ("t", "1"), "false": ("f", "0")}


class Unsupported(ValueError):
    """A setting asks for something that the component does not do."""


def warn(message: str) -> None:
    """Print a warning. Flags are read before logging is set up."""
    print(f"warning: {message}", file=sys.stderr)


class Setting(NamedTuple):
    """One entry of a table. ``flag`` or ``field`` is empty if the setting has no such form."""

    flag: str
    field: str
    is_pointer: bool
    values: tuple[str, ...]
    status: str
    reason: str

    def check(self, name: str, value: str, report: Callable[[str], None] = warn) -> None:
        """Raise Unsupported if ``value`` is refused, and ``report`` it if it is ignored. Messages call it ``name``."""
        if self.flag == "feature-gates" and self.status != "implemented":
            value = ",".join(_unmatched_gates(value, report))
        if self.status == "implemented" or not value or any(_matches(value, accepted) for accepted in self.values):
            return
        if self.status in ("ignored", "unapplied"):
            report(f"{name} has no effect: {self.reason}")
            return
        remedy = f"use {' or '.join(self.values)}" if self.values else "leave it out"
        raise Unsupported(f"not supported: {value}; {self.reason}; {remedy}")


def settings(component: str) -> Iterator[Setting]:
    """Yield the entries of a component's table; none if it has no table."""
    path = Path(__file__).with_name(f"{component}.txt")
    status = ""
    reason = ""
    for line in path.read_text().splitlines() if path.exists() else ():
        if line.startswith("include "):
            yield from settings(line.removeprefix("include "))
        elif line.startswith("["):
            status, _, reason = line[1:].partition("]")
        elif not line.startswith("#"):
            for entry in line.split():
                names, _, values = entry.partition("=")
                flag, _, field = names.partition(":")
                accepted = tuple(filter(None, values.split("|")))
                yield Setting(flag, field.removeprefix("*"), field.startswith("*"), accepted, status, reason.strip())


def unimplemented_flags(component: str) -> dict[str, Setting]:
    """Return the flags that only upstream's component declares, by name."""
    return {entry.flag: entry for entry in settings(component) if entry.flag and entry.status != "implemented"}


def is_listed(table: str, name: str) -> bool:
    return any(entry.flag == name for entry in settings(table))


def gate_matches(name: str, enabled: bool) -> bool:
    """Return whether a feature gate's feature is always on, or with ``enabled`` false, always off.

    A gate that changes no API matches both.
    """
    statuses = ("on", "partial") if enabled else ("off", "missing")
    return any(gate.flag == name and gate.status in (*statuses, "internal") for gate in settings("gates"))


@cache
def _limits() -> dict[str, Setting]:
    return {gate.flag: gate for gate in settings("gates") if gate.status in ("partial", "missing")}


def limit(gate: str) -> str:
    """Return the message for a use of a feature gate's missing part, or "" if it has none."""
    row = _limits().get(gate)
    return f"the feature {gate} is {row.status} in minik8s: {row.reason}" if row else ""


def limit_at(path: str) -> str:
    """Return the limit that explains why a URL's path is not served, or ""."""
    segment = path.removeprefix("/").partition("/")[0]
    return next((limit(name) for name, gate in _limits().items() if segment in gate.values), "")


def check_gate(name: str, enabled: bool, report: Callable[[str], None] = warn) -> bool:
    """Return :func:`gate_matches`. Switching on a missing gate raises Unsupported, and a partial one is reported."""
    matches = gate_matches(name, enabled)
    if enabled and limit(name):
        if not matches:
            raise Unsupported(f"not supported: {name}=true; {limit(name)}")
        report(limit(name))
    return matches


def _unmatched_gates(text: str, report: Callable[[str], None]) -> Iterator[str]:
    for switch in filter(None, text.replace(" ", "").split(",")):
        name, _, value = switch.partition("=")
        if not any(_matches(value, state) and check_gate(name, state == "true", report) for state in _BOOLEANS):
            yield switch


def _matches(value: str, accepted: str) -> bool:
    if accepted == "*" or value.lower() in (accepted.lower(), *_BOOLEANS.get(accepted, ())):
        return True
    nanoseconds = parse_nanoseconds(value)
    return nanoseconds is not None and nanoseconds == parse_nanoseconds(accepted)
