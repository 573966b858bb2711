"""Times the start of a cluster, alone or in turns with another checkout's.

    .venv/bin/python -m benchmarks.startup_pairs [BASELINE] [--pairs 9]

Both checkouts need a ``.venv`` of the same Python, and should have started a cluster before, which compiles their code.
``up -f examples/01-hello.yaml`` returns once the page answers. CPU time is the whole machine's, so keep it quiet.
Memory is the PSS of the supervised processes, 3 s after each of the first three starts. kind's control plane runs in
pods, so there every new process counts. A ratio is the median of the pairs' ratios.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks import tables
from benchmarks.startup import ROOT, processes
from minik8s.cluster.processes.health import memory
from minik8s.cluster.state.home import Home
from minik8s.util.host.system import TICKS

_NAME = "pairs"
_MEMORY_PAIRS = 3
_SETTLE_SECONDS = 3
_UP = "first page"
_KIND = "kind create cluster"
#: The column of each start in the published table.
_COLUMNS = {_UP: "`mk8s up`", _KIND: "`mk8s kind create cluster`"}


def busy_seconds() -> float:
    user, nice, system, _, _, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + hard + soft) / TICKS


def _pids() -> set[int]:
    return {int(folder.name) for folder in Path("/proc").glob("[0-9]*")}


def _timed(checkout: Path, folder: str, row: str, arguments: str) -> dict[str, float]:
    environment = os.environ | {"MK8S_HOME": folder, "KUBECONFIG": f"{folder}/kubeconfig"}
    command = [str(checkout / "mk8s"), *arguments.split(), "--name", _NAME]
    busy = busy_seconds()
    began = time.monotonic()
    result = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)
    if result.returncode:
        raise SystemExit(f"{' '.join(command)} failed:\n{result.stdout}{result.stderr}")
    return {f"{row}, s": time.monotonic() - began, f"{row}, CPU s": busy_seconds() - busy}


def _measure(checkout: Path, *, with_memory: bool) -> dict[str, float]:
    rows: dict[str, float] = {}
    with tempfile.TemporaryDirectory(prefix="mk8s-startup-") as folder:
        try:
            rows |= _timed(checkout, folder, _UP, "up -f examples/01-hello.yaml")
            if with_memory:
                time.sleep(_SETTLE_SECONDS)
                rows[f"{_UP}, idle memory, MB"] = sum(map(memory, processes(Home(_NAME, Path(folder))).values())) / 1e6
        finally:
            rows |= _timed(checkout, folder, "down --purge", "down --purge")
        try:
            others = _pids()
            rows |= _timed(checkout, folder, _KIND, "kind create cluster")
            if with_memory:
                time.sleep(_SETTLE_SECONDS)
                rows[f"{_KIND}, idle memory, MB"] = sum(map(memory, _pids() - others)) / 1e6
        finally:
            rows |= _timed(checkout, folder, "kind delete cluster", "kind delete cluster")
    return rows


def _samples(runs: list[dict[str, float]]) -> tables.Samples:
    samples = tables.new_samples()
    for start, column in _COLUMNS.items():
        for row, key in (("time, s", "s"), ("CPU time, s", "CPU s")):
            samples[row][column] = [run[f"{start}, {key}"] for run in runs if f"{start}, {key}" in run]
    return samples


def _compare(before: list[dict[str, float]], after: list[dict[str, float]]) -> None:
    print(f"{'medians':<38} {'baseline':>8} {'this':>8}  ratio (range)")
    for row in before[0]:
        old, new = ([run[row] for run in runs if row in run] for runs in (before, after))
        ratios = [ours / theirs for theirs, ours in zip(old, new, strict=True)]
        medians = f"{statistics.median(old):8.2f} {statistics.median(new):8.2f} {statistics.median(ratios):6.2f}"
        print(f"{row:<38} {medians} ({min(ratios):.2f} to {max(ratios):.2f})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("baseline", nargs="?", type=Path, help="another installed checkout")
    parser.add_argument("--pairs", type=int, default=9)
    tables.add_samples_option(parser)
    options = parser.parse_args()
    before: list[dict[str, float]] = []
    after: list[dict[str, float]] = []
    sides = [(options.baseline.resolve(), before), (ROOT, after)] if options.baseline else [(ROOT, after)]
    for number in range(options.pairs):
        for checkout, runs in sides:
            runs.append(_measure(checkout, with_memory=number < _MEMORY_PAIRS))
            print(f"pair {number + 1}, {checkout}:", *(f"{value:.2f}" for value in runs[-1].values()), file=sys.stderr)
        sides.reverse()
    if before:
        _compare(before, after)
    else:
        print(tables.table(_samples(after)))
    tables.save(_samples(after), options.samples)


if __name__ == "__main__":
    main()
