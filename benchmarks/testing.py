"""Measures how long a test cluster takes to start, create a namespace, restore a snapshot and stop.

python benchmarks/testing.py [--rounds 5] [--objects 1000]
"""

import argparse
import statistics
import time
from collections import defaultdict

from minik8s.testing import Cluster


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--objects", type=int, default=1000, help="number of objects in the restored snapshot")
    options = parser.parse_args()
    durations = defaultdict[str, list[float]](list)
    for _ in range(options.rounds):
        measure_round(options.objects, durations)
    for label, seconds in durations.items():
        print(f"{label:24}{statistics.median(seconds) * 1000:8.0f} ms   (slowest {max(seconds) * 1000:.0f})")


def measure_round(count: int, durations: dict[str, list[float]]) -> None:
    """Take one cluster through its life, and add the seconds of each step to ``durations``."""
    began = time.monotonic()

    def lap(label: str) -> None:
        nonlocal began
        durations[label].append(time.monotonic() - began)
        began = time.monotonic()

    cluster = Cluster()
    lap("start")
    for _ in range(10):
        with cluster.fresh_namespace():
            lap("namespace")
    empty = cluster.snapshot()
    objects = [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{n}"}} for n in range(count)]
    cluster.apply(*objects)
    began = time.monotonic()
    full = cluster.snapshot()
    lap("snapshot")
    cluster.restore(empty)
    lap(f"restore, {count} go")
    cluster.restore(full)
    lap(f"restore, {count} come")
    cluster.close()
    lap("end")


if __name__ == "__main__":
    main()
