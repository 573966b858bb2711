#!/usr/bin/env python3
"""Measures federation failover: a hub, two members and ``examples/10-federation.yaml``. Medians over several runs.

    .venv/bin/python benchmarks/federation.py [--runs 3] [--hang]

Each run kills every component of the member ``east``, which has four of the six replicas, and times until ``west``
has six Ready pods. Then it starts ``east`` again, and times from the end of that ``up`` until the members have four
and two pods and no others. With ``--hang``, the components are stopped and continued instead, so that connections
time out rather than being refused. The members are polled every 50 ms.
"""

import argparse
import asyncio
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from minik8s.apimachinery import meta  # noqa: E402
from minik8s.cluster.processes.health import memory  # noqa: E402
from minik8s.cluster.state import pidfile  # noqa: E402
from minik8s.cluster.state.home import Home  # noqa: E402
from minik8s.kubeclient import Client, Config  # noqa: E402

CLUSTERS = ("default", "east", "west")


def mk8s(*arguments: str) -> None:
    """Run a command, and exit with its output if it fails."""
    finished = subprocess.run(
        [sys.executable, "-m", "minik8s", *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    )
    if finished.returncode:
        sys.exit(f"mk8s {' '.join(arguments)} failed:\n{finished.stdout}{finished.stderr}")


def signal_all(home: Home, number: int) -> None:
    """Send a signal to every process of a cluster. The supervisor is stopped first, or it would restart them."""
    records = {name: record for name in home.processes_recorded() if (record := pidfile.load(home.run / f"{name}.pid"))}
    records["supervisor"].kill(signal.SIGSTOP)
    for record in records.values():
        record.kill(number)


async def seconds_until(**pod_counts: int) -> float:
    """Return how long it takes until each named member has exactly that many pods, all of them Ready."""

    async def has_ready_pods(client: Client, count: int) -> bool:
        pods = (await client.resource("v1", "pods").list("default"))["items"]
        return len(pods) == count and all(meta.condition_is_true(pod, "Ready") for pod in pods)

    began = time.monotonic()
    clients = {name: Client(Config.load(str(Home(name).kubeconfig))) for name in pod_counts}
    try:
        async with asyncio.timeout(120):
            while not all(
                await asyncio.gather(*(has_ready_pods(clients[name], count) for name, count in pod_counts.items()))
            ):
                await asyncio.sleep(0.05)
        return time.monotonic() - began
    finally:
        await asyncio.gather(*(client.close() for client in clients.values()))


def report(label: str, failover: float, recovery: float) -> None:
    print(f"{label}: replicas back after {failover:.1f} s, surplus gone after {recovery:.1f} s", flush=True)


def measure(runs: int, hang: bool) -> None:
    """Set up the federation, and print the times of each run and their medians."""
    for name in CLUSTERS:
        mk8s("up", "--name", name)
    for name in CLUSTERS[1:]:
        mk8s("federation", "join", name)
    mk8s("apply", "-f", "examples/10-federation.yaml")
    asyncio.run(seconds_until(east=4, west=2))
    failover_times = []
    recovery_times = []
    for run in range(runs):
        signal_all(Home("east"), signal.SIGSTOP if hang else signal.SIGKILL)
        try:
            failover_times.append(asyncio.run(seconds_until(west=6)))
        finally:
            if hang:
                signal_all(Home("east"), signal.SIGCONT)
            else:
                mk8s("up", "--name", "east")
        recovery_times.append(asyncio.run(seconds_until(east=4, west=2)))
        report(f"run {run + 1}", failover_times[-1], recovery_times[-1])
    report("median", statistics.median(failover_times), statistics.median(recovery_times))
    if record := pidfile.load(Home("default").run / "federation.pid"):
        print(f"memory of the add-on (PSS): {memory(record.pid) / 2**20:.1f} MiB")


def main() -> None:
    """Run the benchmark in a temporary ``MK8S_HOME``."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--hang", action="store_true", help="stop the member's processes instead of killing them")
    options = parser.parse_args()
    os.environ.pop("KUBECONFIG", None)
    folder = tempfile.mkdtemp(prefix="mk8s-federation-")
    os.environ["MK8S_HOME"] = folder
    try:
        measure(options.runs, options.hang)
    finally:
        for name in CLUSTERS:
            if Home(name).exists():
                mk8s("down", "--name", name, "--purge")
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
