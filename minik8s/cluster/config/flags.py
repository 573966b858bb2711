"""Validates a configuration's component flags before anything starts, by running each component with ``--help``."""

import re
import subprocess
import sys
from difflib import get_close_matches

from minik8s.cluster import ClusterError
from minik8s.cluster.config.overrides import MODULES
from minik8s.cluster.config.schema import Cluster, Component, Node
from minik8s.cluster.processes import control

_NAME = re.compile(r"^  (?:-\w+(?: \S+)?, )?--([a-z][a-z0-9-]*)", re.MULTILINE)
_UNSUPPORTED = re.compile(r"flags\.(?P<component>\w+): argument --(?P<name>[\w-]+): (?P<why>not supported: .*)")


def check(config: Cluster, notes: list[str], upstream: dict[str, str] | None = None) -> None:
    """Raise ClusterError if the configuration passes a component a flag that it does not have.

    An unknown or unsupported flag that came from a kubeadm patch is instead removed from ``config``, with a message added to
    ``notes``. Upstream's binaries, named in ``config`` or by ``upstream`` (``--upstream``), check their own flags later.
    """
    given = _flags_of_ours(config, upstream or {})
    while True:
        try:
            known = _known(given)
            break
        except ClusterError as error:
            unsupported = _UNSUPPORTED.fullmatch(str(error))
            if unsupported is None or unsupported["name"] not in config.foreign:
                raise
            for flags in (flags for component, flags in given if component == unsupported["component"]):
                flags.pop(unsupported["name"], None)
            notes.append("--{name} of {component} has no effect: {why}".format_map(unsupported.groupdict()))
    for component, flags in given:
        for name in [name for name in flags if name not in known[component]]:
            if name in config.foreign:
                del flags[name]
                notes.append(f"--{name} of {component} has no effect: it has no such flag here")
                continue
            near = get_close_matches(name, known[component], 1, 0.6)
            meant = f"; did you mean {near[0]}?" if near else ""
            raise ClusterError(
                f"flags.{component}: it has no flag --{name}{meant} (python -m {MODULES[component]} --help)"
            )


def _flags_of_ours(config: Cluster, upstream: dict[str, str]) -> list[tuple[Component, dict[str, str]]]:
    """List the configuration's sets of flags, except those that only upstream's binaries get."""

    def is_ours(component: str, node: Node) -> bool:
        chosen = dict[str, str]([*config.upstream.items(), *node.upstream.items(), *upstream.items()])
        return not upstream.get(f"{component}-{node.name}", chosen.get(component))

    nodes = config.nodes or [Node()]
    given = [(name, flags) for name, flags in config.flags.items() if any(is_ours(name, node) for node in nodes)]
    return given + [(name, flags) for node in nodes for name, flags in node.flags.items() if is_ours(name, node)]


def _known(given: list[tuple[Component, dict[str, str]]]) -> dict[str, set[str]]:
    """Return each component's flag names, from running all of them with ``--help`` in parallel. That also validates the
    given values.
    """
    words: dict[str, list[str]] = {}
    for component, flags in given:
        words.setdefault(component, []).extend(f"--{name}={value}" for name, value in flags.items())
    running = {
        component: subprocess.Popen(
            [sys.executable, "-P", "-m", MODULES[component], *flags, "--help"],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=control.environment() | {"COLUMNS": "200"},
        )
        for component, flags in words.items()
        if flags
    }
    found: dict[str, set[str]] = {}
    for name, process in running.items():
        said, complaint = process.communicate()
        if process.returncode:
            raise ClusterError(f"flags.{name}: {complaint.strip().splitlines()[-1].partition('error: ')[2]}")
        found[name] = set(_NAME.findall(said))
    return found
