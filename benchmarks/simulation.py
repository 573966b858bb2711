#!/usr/bin/env python3
"""Measures the simulation: a cluster's start, a virtual hour of 3 nodes and 50 pods, and one seed of the example.

    .venv/bin/python benchmarks/simulation.py [--runs 3]

It prints medians of wall-clock and CPU time. The first cluster of a process also pays for imports, so it has a row of
its own. The hour begins when the pods run.
"""

import argparse
import contextlib
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

PODS = 50
DEPLOYMENT = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  replicas: {PODS}
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec: {{containers: [{{name: main, image: web}}]}}
"""
times: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)


@contextlib.contextmanager
def timed(label: str) -> Iterator[None]:
    """Record the wall-clock and CPU seconds of the block."""
    wall = time.perf_counter()
    cpu = time.process_time()
    yield
    times[label].append((time.perf_counter() - wall, time.process_time() - cpu))


def main() -> None:
    """Run the measurements and print them."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=3)
    runs = parser.parse_args().runs
    with timed("first cluster, with imports"):
        from minik8s.simulation import SimulatedCluster

        SimulatedCluster().close()
    from minik8s.scenario import loader
    from minik8s.simulation.scenarios import simulate

    for seed in range(runs):
        with timed("cluster of 3 nodes ready"):
            cluster = SimulatedCluster(seed=seed)
        with cluster:
            with timed(f"{PODS} pods started"):
                cluster.apply(DEPLOYMENT)
                cluster.wait_for("deployment/web", f"jsonpath={{.status.readyReplicas}}={PODS}")
            with timed("one virtual hour"):
                cluster.sleep(3600)
        with timed("one seed of the example"):
            simulate(loader.load(ROOT / "examples/10-simulation.yaml"), seed)
    for label, samples in times.items():
        wall, cpu = (statistics.median(column) for column in zip(*samples, strict=True))
        print(f"{label:30} {wall:6.2f} s wall {cpu:6.2f} s CPU")


if __name__ == "__main__":
    main()
