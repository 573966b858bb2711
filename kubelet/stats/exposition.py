"""Renders ``/metrics``, ``/metrics/resource`` and the most used part of ``/metrics/cadvisor``.

Names, labels and stability levels are upstream's. Import this module at the first scrape: it loads prometheus-client.
"""

from collections.abc import Iterable
from typing import NamedTuple

from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector

from minik8s.kubelet.container.labels import POD_NAME, POD_NAMESPACE, container_name, pod_uid
from minik8s.kubelet.cri.api import ContainerStatus
from minik8s.kubelet.stats.sample import Sample


class Family(NamedTuple):
    name: str
    type: str
    help: str


_CPU, _MEMORY = "Cumulative cpu time consumed by the {} in core-seconds", "Current working set of the {} in bytes"
CONTAINER_CPU = Family("container_cpu_usage_seconds_total", "counter", _CPU.format("container"))
CONTAINER_MEMORY = Family("container_memory_working_set_bytes", "gauge", _MEMORY.format("container"))
CONTAINER_START = Family(
    "container_start_time_seconds", "gauge", "Start time of the container since unix epoch in seconds"
)
NODE_CPU = Family("node_cpu_usage_seconds_total", "counter", _CPU.format("node"))
NODE_MEMORY = Family("node_memory_working_set_bytes", "gauge", _MEMORY.format("node"))
POD_CPU = Family("pod_cpu_usage_seconds_total", "counter", _CPU.format("pod"))
POD_MEMORY = Family("pod_memory_working_set_bytes", "gauge", _MEMORY.format("pod"))
ERROR = Family("resource_scrape_error", "gauge", "1 if there was an error while getting container metrics, 0 otherwise")


_CADVISOR_CPU = Family("container_cpu_usage_seconds_total", "counter", "Cumulative cpu time consumed in seconds.")
_CADVISOR_RSS = Family("container_memory_rss", "gauge", "Size of RSS in bytes.")
_CADVISOR_USAGE = Family("container_memory_usage_bytes", "gauge", "Current memory usage in bytes.")
_CADVISOR_WORKING_SET = Family("container_memory_working_set_bytes", "gauge", "Current working set in bytes.")


class _Scrape(Collector):
    """Collects the samples of one scrape. Families without samples are left out."""

    def __init__(self, stability: str = "[STABLE] ") -> None:
        self._stability = stability
        self._metrics: dict[Family, Metric] = {}

    def add(self, family: Family, labels: dict[str, str], value: float, at: int | None = None) -> None:
        """Add a sample taken at ``at``, in nanoseconds since the epoch."""
        if family not in self._metrics:
            name = family.name.removesuffix("_total")
            self._metrics[family] = Metric(name, self._stability + family.help, family.type)
        # The library truncates to milliseconds; the half keeps float rounding from losing one.
        seconds = None if at is None else (at // 1_000_000 + 0.5) / 1000
        self._metrics[family].add_sample(family.name, labels, value, seconds)

    def collect(self) -> Iterable[Metric]:
        return [self._metrics[family] for family in sorted(self._metrics)]

    def render(self) -> str:
        return generate_latest(self).decode()


def exposition(reading: Sample, running: Iterable[ContainerStatus]) -> str:
    """Render ``/metrics/resource``, which metrics-server reads."""
    scrape = _Scrape()
    pods: dict[tuple[str, str], tuple[int, int, int]] = {}  # (namespace, name) -> timestamp, CPU nanoseconds, bytes
    for container in running:
        stats = reading.containers.get(container.id)
        if stats is None:  # it has just started or exited
            continue
        namespace, pod = container.labels.get(POD_NAMESPACE, ""), container.labels.get(POD_NAME, "")
        labels = {"container": container_name(container), "namespace": namespace, "pod": pod}
        at, cpu, memory = stats.timestamp, stats.cpu_usage_nano_seconds, stats.memory_working_set_bytes
        scrape.add(CONTAINER_CPU, labels, cpu / 1e9, at)
        scrape.add(CONTAINER_MEMORY, labels, memory, at)
        scrape.add(CONTAINER_START, labels, container.started_at / 1e9)
        latest, spent, used = pods.get((namespace, pod), (0, 0, 0))
        pods[namespace, pod] = max(latest, at), spent + cpu, used + memory
    for (namespace, pod), (at, cpu, memory) in pods.items():
        scrape.add(POD_CPU, {"namespace": namespace, "pod": pod}, cpu / 1e9, at)
        scrape.add(POD_MEMORY, {"namespace": namespace, "pod": pod}, memory, at)
    node = reading.node
    scrape.add(NODE_CPU, {}, node.cpu / 1e9, node.timestamp)
    scrape.add(NODE_MEMORY, {}, node.memory, node.timestamp)
    scrape.add(ERROR, {}, 0)
    return scrape.render()


def cadvisor(reading: Sample, running: Iterable[ContainerStatus]) -> str:
    """Render each container's CPU time, RSS, memory usage and working set under cAdvisor's names and labels."""
    scrape = _Scrape(stability="")
    for container in running:
        stats = reading.containers.get(container.id)
        if stats is None:
            continue
        labels = {
            "container": container_name(container),
            "image": container.image,
            "name": container.id,
            "namespace": container.labels.get(POD_NAMESPACE, ""),
            "pod": container.labels.get(POD_NAME, ""),
        }
        scrape.add(_CADVISOR_CPU, {**labels, "cpu": "total"}, stats.cpu_usage_nano_seconds / 1e9, stats.timestamp)
        scrape.add(_CADVISOR_RSS, labels, stats.memory_rss_bytes, stats.timestamp)
        scrape.add(_CADVISOR_USAGE, labels, stats.memory_usage_bytes, stats.timestamp)
        scrape.add(_CADVISOR_WORKING_SET, labels, stats.memory_working_set_bytes, stats.timestamp)
    return scrape.render()


def failure() -> str:
    """Render the metrics response for when container stats cannot be read from the runtime: only the scrape error
    gauge, set to 1.
    """
    scrape = _Scrape()
    scrape.add(ERROR, {}, 1)
    return scrape.render()


def kubelet_metrics(node_name: str, running: list[ContainerStatus]) -> str:
    """Render ``/metrics``: the process's own metrics, and the counts of running pods and containers."""
    scrape = _Scrape(stability="")
    pods = len({pod_uid(container) for container in running})
    scrape.add(Family("kubelet_running_pods", "gauge", "Pods with a running container."), {}, pods)
    containers = Family("kubelet_running_containers", "gauge", "Containers by state.")
    scrape.add(containers, {"container_state": "running"}, len(running))
    scrape.add(Family("kubelet_node_name", "gauge", "Always 1; the label names the node."), {"node": node_name}, 1)
    return generate_latest().decode() + scrape.render()
