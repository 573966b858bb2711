"""``mk8s scenario simulate``: replaces this process with ``python -m minik8s.simulation``."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING

from minik8s.cli.util.errors import UsageError
from minik8s.cluster.processes.control import environment

if TYPE_CHECKING:
    from minik8s.cli.options.commands import ScenarioSimulateOptions
    from minik8s.cli.util.session import Session


async def simulate(session: Session, options: ScenarioSimulateOptions) -> int:
    """Start the simulation in a new interpreter, since only that can fix the hashes of strings, and with them the
    order of sets. Does not return.
    """
    if len(options.words) != 1:
        raise UsageError("exactly one scenario FILE is required")
    flags = [f"--seed={options.seed}", f"--seeds={options.seeds}", f"--faults={options.faults}"]
    flags += [f"--etcd={options.etcd}", f"--apiservers={options.apiservers}", f"--start={options.start}"]
    if options.trace:
        flags.append("--trace")
    command = [sys.executable, "-P", "-m", "minik8s.simulation", *flags, "--", options.words[0]]
    os.execve(sys.executable, command, {**environment(), "PYTHONHASHSEED": "0"})
