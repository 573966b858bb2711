#!/usr/bin/env python3
"""Measures the README's first command in a fresh clone with empty caches, beside ``pip install`` of another clone.

    python3 benchmarks/first_command.py [--runs 3] [--revision HEAD] [--no-pip]

The first time runs from the start of ``./mk8s up -f examples/01-hello.yaml`` until it has ended and the page has been
read. The second is ``pip install`` alone, into an environment that exists already. CPU seconds are those of the command
and the processes that it waited for, so not the cluster's. Both depend on the package index. This script needs only the
standard library.
"""

import argparse
import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
type Times = tuple[float, float]


def _timed(action: Callable[[], object]) -> Times:
    """Return the wall-clock and CPU seconds that ``action`` and its processes took."""
    began = time.monotonic()
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    action()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.monotonic() - began, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def first_command(clone: Path, environment: dict[str, str]) -> Times:
    def up() -> None:
        command = ["./mk8s", "up", "-f", "examples/01-hello.yaml"]
        output = subprocess.run(
            command, cwd=clone, env=environment, stdout=subprocess.PIPE, text=True, check=True
        ).stdout
        url = re.search(r"service hello answers.*?(http://[\w.:]+)", output)
        assert url, output
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url[1], timeout=30) as response:
            assert b"Hello from" in response.read()

    try:
        return _timed(up)
    finally:
        subprocess.run(
            ["./mk8s", "down", "--purge"], cwd=clone, env=environment, stdout=subprocess.DEVNULL, check=False
        )


def pip_install(clone: Path, environment: dict[str, str]) -> Times:
    venv = clone.with_name("venv")
    subprocess.run([sys.executable, "-m", "venv", venv], check=True)
    command = [venv / "bin/pip", "install", "--quiet", clone]
    return _timed(lambda: subprocess.run(command, env=environment, capture_output=True, check=True))


def in_fresh_clone(measure: Callable[[Path, dict[str, str]], Times], revision: str) -> Times:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        clone = Path(directory, "clone")
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], check=True)
        subprocess.run(["git", "-C", clone, "checkout", "--quiet", revision], check=True)
        empty = {
            name: f"{directory}/{name}"
            for name in ("XDG_CACHE_HOME", "XDG_DATA_HOME", "PIP_CACHE_DIR", "UV_CACHE_DIR", "MK8S_HOME")
        }
        return measure(clone, {**os.environ, **empty})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--revision", default="HEAD", help="the commit to measure")
    parser.add_argument("--no-pip", action="store_true", help="measure the first command only")
    options = parser.parse_args()
    revision = subprocess.check_output(["git", "-C", ROOT, "rev-parse", options.revision], text=True).strip()
    medians = []
    for measure in [first_command] if options.no_pip else [first_command, pip_install]:
        walls, cpus = zip(*(in_fresh_clone(measure, revision) for _ in range(options.runs)), strict=True)
        medians.append(statistics.median(walls))
        spread = f"{min(walls):.1f} to {max(walls):.1f}"
        print(
            f"{measure.__name__:<14} {medians[-1]:5.1f} s ({spread}), {statistics.median(cpus):.1f} CPU seconds",
            flush=True,
        )
    if not options.no_pip:
        print(f"ratio          {medians[0] / medians[1]:5.2f}")


if __name__ == "__main__":
    main()
