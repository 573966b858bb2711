"""Inject faults for some minutes, then check the guarantees: ``python -m tests.chaos [--minutes N] [--seed N] [--fault
NAME ...]``.

Needs root. Exits with 1 and prints each violated guarantee; the hosts' homes and logs are then kept.
"""

import argparse
import json
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from minik8s.cli.local.joined_node import has_joined
from tests.chaos import faults, guarantees, load
from tests.chaos.machines import ChaosHost, join, three
from tests.cluster.machines.lan import Lan
from tests.e2e.running import eventually

#: Seconds allowed for recovery after the last fault. A node whose disk was full refuses pods for five more minutes.
RECOVERY_TIMEOUT = 390
#: The longest fault (some outlast a node's lease) and the longest pause after one, in seconds.
LASTS, CALM = 80, 10


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


def inject_faults(lan: Lan, machines: list[ChaosHost], flags: argparse.Namespace) -> int:
    """Inject faults into one host at a time, so that the store keeps its quorum. Return the number of accepted Jobs."""
    chance, end, jobs = random.Random(flags.seed), time.monotonic() + 60 * flags.minutes, 0
    chosen = [fault for fault in faults.ALL if not flags.fault or fault.__name__ in flags.fault]
    while time.monotonic() < end:
        fault = chance.choice(chosen)
        machine = machines[-1] if fault is faults.full else chance.choice(machines)
        whole = next(other for other in machines if other is not machine)
        lasts, calm = 3 + LASTS * chance.random() ** 2, CALM * chance.random()
        with fault(lan, machine, chance) as what:
            say(f"{machine.name}: {what}, for {lasts:.0f} s")
            began = time.monotonic()
            accept = whole.kubectl_run("apply", "-f", "-", stdin=json.dumps(load.job(jobs)), check=False)
            jobs += accept.returncode == 0
            time.sleep(max(0.0, lasts - (time.monotonic() - began)))
        time.sleep(calm)
    return jobs


def settled(judge: Callable[[], list[str]]) -> list[str]:
    """Wait for recovery, and return the guarantees that are still violated."""
    broken: list[str] = []

    def whole() -> bool:
        broken[:] = ["The API server answers once its machine is mended, but it does not."]
        broken[:] = judge()
        return not broken

    try:
        eventually(whole, "everything is as asked for", RECOVERY_TIMEOUT, interval=2)
    except AssertionError:
        return broken
    return []


def down(machine: ChaosHost) -> Iterator[str]:
    flags = ["--leave"] if has_joined(machine.home) else []
    said = machine.mk8s("down", "--name", machine.name, *flags, check=False)
    if said.returncode or said.stderr:
        yield f"A whole machine leaves without trouble, but {machine.name} said {said.stderr.strip()!r}."


def run(folder: Path, flags: argparse.Namespace) -> list[str]:
    with three(folder) as (lan, machines):
        before = guarantees.traces(machines)
        try:
            join(machines)
            machines[0].apply(*load.objects())
            broken = settled(lambda: guarantees.unsettled(machines, 0))
            if broken:
                return ["Nothing had happened yet.", *broken]
            say("all is well: the misfortunes begin")
            writers = [load.Writer(machine, lan.namespace(machine.name)) for machine in machines]
            for writer in writers:
                writer.start()
            jobs = inject_faults(lan, machines, flags)
            mended = time.monotonic()
            for writer in writers:
                writer.stop()
            broken = settled(lambda: guarantees.unsettled(machines, jobs))
            acknowledged = [name for writer in writers for name in writer.acknowledged]
            say(f"{time.monotonic() - mended:.0f} s after the last: {jobs} Jobs, {len(acknowledged)} writes")
            broken += guarantees.lost(machines, acknowledged)
        finally:
            troubles = [trouble for machine in reversed(machines) for trouble in down(machine)]
        return broken + troubles + list(guarantees.left_behind(before, guarantees.traces(machines)))


def main() -> int:
    parser = argparse.ArgumentParser(prog="chaos", description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--fault", action="append", choices=[fault.__name__ for fault in faults.ALL], help="only these")
    flags = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="chaos-"))
    broken = run(folder, flags)
    if broken:
        print(f"seed {flags.seed}; the machines' homes: {folder}", *broken, sep="\n")
        return 1
    shutil.rmtree(folder)
    say("every guarantee held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
