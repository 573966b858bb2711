"""``mk8s scenario simulate``: replaces this process with ``python -m minik8s.simulation``."""

import os
import sys
from typing import TYPE_CHECKING

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import UsageError
from minik8s.cluster.processes.control import environment

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session


class ScenarioSimulateOptions(GlobalOptions):
    seed: int = flags.integer("the seed, which decides the faults and every other random choice")
    seeds: int = flags.integer("number of seeds to run, starting at --seed, on all CPUs", default=1)
    trace: bool = flags.boolean("print a line for each write, fault and restart")
    faults: str = flags.string("all, none, or some of crash,pause,partition,delay,reset,disk", default="all")
    etcd: int = flags.integer("number of store members (default: the seed picks 1 or 3)")
    apiservers: int = flags.integer("number of API servers (default: the seed picks 1 or 2)")
    start: str = flags.string("the time at which the cluster's clock starts", default="2030-01-01T00:00:00Z")


@declare(
    "scenario simulate",
    ScenarioSimulateOptions,
    usage="FILE",
    examples="""
    mk8s scenario simulate examples/10-simulation.yaml --seed 7 --trace
    mk8s scenario simulate examples/10-simulation.yaml --seeds 200
    """,
)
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
