"""Measures how fast the scheduler's pure core decides, without an API server or sockets.

    python benchmarks/scheduler.py [--nodes 100,1000] [--pods 1000]

Prints the median decisions per CPU second and microseconds per decision: for replicas of one plain workload, for pods
that belong to a Service (default spreading), for pods that all differ, and for hard constraints.
"""

import argparse
import random
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import Object

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from minik8s.apimachinery.selectors import Selector, from_set
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins import default_plugins


def node(number: int) -> Object:
    labels = {"kubernetes.io/hostname": f"node-{number}", "topology.kubernetes.io/zone": f"zone-{number % 3}"}
    allocatable = {"cpu": "16", "memory": "64Gi", "pods": "250", "ephemeral-storage": "100Gi"}
    return {
        "metadata": {"name": f"node-{number}", "labels": labels},
        "spec": {},
        "status": {"allocatable": allocatable},
    }


def pod(number: int, **spec: Any) -> Object:
    resources = {"requests": {"cpu": "50m", "memory": "64Mi"}}
    return {
        "metadata": {"name": f"pod-{number}", "namespace": "default", "uid": f"uid-{number}", "labels": {"app": "web"}},
        "spec": {"containers": [{"name": "c", "image": "web:1", "resources": resources}], **spec},
    }


class OneService:
    """Every pod belongs to the Service that selects app=web."""

    def selector(self, pod: PodInfo) -> Selector | None:
        return from_set({"app": "web"})


def unique_pod(number: int) -> Object:
    return pod(number, tolerations=[{"key": f"k{number}", "operator": "Exists"}])


def zone_spread_pod(number: int) -> Object:
    selector = {"matchLabels": {"app": "web"}}
    constraint = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
    return pod(number, topologySpreadConstraints=[{**constraint, "labelSelector": selector}])


def anti_affinity_pod(number: int) -> Object:
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "none"}}}
    return pod(number, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


WORKLOADS: dict[str, tuple[Callable[[int], Object], Any]] = {
    "replicas": (pod, None),
    "replicas of a Service": (pod, OneService()),
    "all different": (unique_pod, None),
    "zone spread, hard": (zone_spread_pod, None),
    "anti-affinity": (anti_affinity_pod, None),
}


def run(nodes: int, pods: int, make_pod: Callable[[int], Object], selectors: Any) -> float:
    """Return the CPU seconds that it takes to parse and place ``pods`` pods."""
    cache = Cache()
    for number in range(nodes):
        cache.set_node(node(number))
    algorithm = Algorithm(cache, default_plugins(selectors), Nominator(), rng=random.Random(1))
    objects = [make_pod(number) for number in range(pods)]
    start = time.process_time()
    for obj in objects:
        info = PodInfo(obj)
        cache.assume(info, algorithm.decide(info).node.name)
    return time.process_time() - start


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", default="100,1000")
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    for nodes in map(int, options.nodes.split(",")):
        for name, (make_pod, selectors) in WORKLOADS.items():
            seconds = statistics.median(run(nodes, options.pods, make_pod, selectors) for _ in range(options.runs))
            rate = options.pods / seconds
            microseconds = seconds / options.pods * 1e6
            print(f"{nodes:5d} nodes  {name:22s} {rate:8.0f} pods/s  {microseconds:7.0f} us a pod")


if __name__ == "__main__":
    main()
