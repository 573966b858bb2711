"""Renders ``/metrics``, ``/metrics/resource`` and ``/metrics/probes``.

Names, labels and stability levels are upstream's. Import this module at the first scrape: it loads prometheus-client.
"""

import itertools
from collections.abc import Iterable, Mapping

from prometheus_client import generate_latest

from minik8s.apimachinery.release import BUILD_INFO
from minik8s.kubelet.container.labels import POD_NAME, POD_NAMESPACE, container_name, pod_uid
from minik8s.kubelet.criapi import ContainerStatus
from minik8s.kubelet.metrics import Operations
from minik8s.kubelet.probes.metrics import BUCKETS, ProbeCounts
from minik8s.kubelet.stats.cadvisor import collect
from minik8s.kubelet.stats.filesystems import FsStats
from minik8s.kubelet.stats.sample import Sample
from minik8s.kubelet.stats.scrape import Family, Scrape
from minik8s.util.histogram import Histogram

_CPU = "Cumulative cpu time consumed by the {} in core-seconds"
_MEMORY = "Current working set of the {} in bytes"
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

_PROBE_TOTAL = Family("prober_probe_total", "counter", "[BETA] Runs of a container's probe, by result.")
_PROBE_DURATION = Family("prober_probe_duration_seconds", "histogram", "[ALPHA] Duration of successful probes.")
_RELIST = Family("kubelet_pleg_relist_duration_seconds", "histogram", "[ALPHA] Duration of the PLEG's relists.")
_POD_SYNC = Family("kubelet_pod_worker_duration_seconds", "histogram", "[ALPHA] Duration of one sync of a pod.")
_EVICTIONS = Family("kubelet_evictions", "counter", "[ALPHA] Evicted pods, by eviction signal.")
_TERMINATIONS = Family("kubelet_terminated_containers_total", "counter", "[ALPHA] Containers that have terminated.")
_USER_NAMESPACED_STARTS = Family(
    "kubelet_started_user_namespaced_pods_total", "counter", "[ALPHA] Attempts to start a pod with a user namespace."
)
_USER_NAMESPACED_ERRORS = Family(
    "kubelet_started_user_namespaced_pods_errors_total", "counter", "[ALPHA] Failed starts of user-namespaced pods."
)
#: A field of FsStats -> its family.
_VOLUME_STATS = {
    field: Family(f"kubelet_volume_stats_{name}", "gauge", f"[ALPHA] {text}")
    for field, name, text in (
        ("capacity", "capacity_bytes", "Size of the volume's file system."),
        ("available", "available_bytes", "Space that can still be written to the volume."),
        ("used", "used_bytes", "Space used by the volume."),
        ("inodes", "inodes", "Inodes of the volume's file system."),
        ("inodes_free", "inodes_free", "Free inodes of the volume's file system."),
        ("inodes_used", "inodes_used", "Inodes used by the volume."),
    )
}


def exposition(reading: Sample, running: Iterable[ContainerStatus]) -> str:
    """Render ``/metrics/resource``, which metrics-server reads."""
    scrape = Scrape("[STABLE] ")
    pods: dict[tuple[str, str], tuple[int, int, int]] = {}  # (namespace, name) -> timestamp, CPU nanoseconds, bytes
    for container in running:
        stats = reading.containers.get(container.id)
        if stats is None:  # it has just started or exited
            continue
        namespace = container.labels.get(POD_NAMESPACE, "")
        pod = container.labels.get(POD_NAME, "")
        labels = {"container": container_name(container), "namespace": namespace, "pod": pod}
        timestamp = stats.timestamp
        cpu = stats.cpu_usage_nano_seconds
        memory = stats.memory_working_set_bytes
        scrape.add(CONTAINER_CPU, labels, cpu / 1e9, timestamp)
        scrape.add(CONTAINER_MEMORY, labels, memory, timestamp)
        scrape.add(CONTAINER_START, labels, container.started_at / 1e9)
        latest, cpu_so_far, memory_so_far = pods.get((namespace, pod), (0, 0, 0))
        pods[namespace, pod] = max(latest, timestamp), cpu_so_far + cpu, memory_so_far + memory
    for (namespace, pod), (timestamp, cpu, memory) in pods.items():
        scrape.add(POD_CPU, {"namespace": namespace, "pod": pod}, cpu / 1e9, timestamp)
        scrape.add(POD_MEMORY, {"namespace": namespace, "pod": pod}, memory, timestamp)
    node = reading.node
    scrape.add(NODE_CPU, {}, node.cpu / 1e9, node.timestamp)
    scrape.add(NODE_MEMORY, {}, node.memory, node.timestamp)
    scrape.add(ERROR, {}, 0)
    return scrape.render()


def cadvisor(reading: Sample, running: Iterable[ContainerStatus]) -> str:
    """Render the part of ``/metrics/cadvisor`` that a runtime's own figures give: CPU time and memory."""
    return collect(reading, running, {}, {}).render()


def failure() -> str:
    """Render the metrics response for when container stats cannot be read from the runtime: only the scrape error
    gauge, set to 1.
    """
    scrape = Scrape("[STABLE] ")
    scrape.add(ERROR, {}, 1)
    return scrape.render()


def kubelet_metrics(node_name: str, running: list[ContainerStatus]) -> str:
    """Render ``/metrics``: the process's own metrics, and the counts of running pods and containers."""
    scrape = Scrape()
    pods = len({pod_uid(container) for container in running})
    scrape.add(Family("kubelet_running_pods", "gauge", "Pods with a running container."), {}, pods)
    containers = Family("kubelet_running_containers", "gauge", "Containers by state.")
    scrape.add(containers, {"container_state": "running"}, len(running))
    scrape.add(Family("kubelet_node_name", "gauge", "Always 1; the label names the node."), {"node": node_name}, 1)
    return generate_latest().decode() + scrape.render() + BUILD_INFO


def operation_metrics(operations: Operations) -> str:
    """Render the durations of the kubelet's relists and pod syncs, and its counters."""
    scrape = Scrape()
    _add_histogram(scrape, _RELIST, {}, operations.relists)
    for update_type, durations in sorted(operations.pod_syncs.items()):
        _add_histogram(scrape, _POD_SYNC, {"operation_type": update_type}, durations)
    for signal, count in sorted(operations.evictions.items()):
        scrape.add(_EVICTIONS, {"eviction_signal": signal}, count)
    for (container_type, code, reason), count in sorted(operations.terminations.items()):
        scrape.add(_TERMINATIONS, {"container_type": container_type, "exit_code": str(code), "reason": reason}, count)
    scrape.add(_USER_NAMESPACED_STARTS, {}, operations.user_namespaced_starts)
    scrape.add(_USER_NAMESPACED_ERRORS, {}, operations.user_namespaced_errors)
    # prometheus-client ends the name of every counter in _total, which upstream's lacks.
    return scrape.render().replace(f" {_EVICTIONS.name}_total ", f" {_EVICTIONS.name} ")


def _add_histogram(scrape: Scrape, family: Family, labels: dict[str, str], histogram: Histogram) -> None:
    for bound, count in histogram.buckets():
        scrape.add(family, {**labels, "le": bound}, count, suffix="_bucket")
    scrape.add(family, labels, histogram.total, suffix="_sum")
    scrape.add(family, labels, sum(histogram.counts), suffix="_count")


def volume_metrics(volumes: Mapping[tuple[str, str], FsStats]) -> str:
    """Render ``kubelet_volume_stats_*`` for mounted volumes, given by the namespace and name of their claims."""
    scrape = Scrape()
    for (namespace, claim), stats in volumes.items():
        for field, family in _VOLUME_STATS.items():
            scrape.add(family, {"namespace": namespace, "persistentvolumeclaim": claim}, getattr(stats, field))
    return scrape.render()


def probe_metrics(probes: Iterable[ProbeCounts]) -> str:
    """Render ``/metrics/probes``. A result that a probe has never had gets no series."""
    scrape = Scrape()
    durations: dict[tuple[str, ...], ProbeCounts] = {}
    for probe in probes:
        for result, count in (("successful", sum(probe.successes)), ("failed", probe.failures)):
            if count:
                scrape.add(_PROBE_TOTAL, {**probe.labels, "pod_uid": probe.pod_uid, "result": result}, count)
        if any(probe.successes):  # without a pod_uid label, a pod's successor of the same name must replace it
            durations[tuple(probe.labels.values())] = probe
    for probe in durations.values():
        bounds = [*(f"{bucket:g}" for bucket in BUCKETS), "+Inf"]
        for bound, count in zip(bounds, itertools.accumulate(probe.successes), strict=True):
            scrape.add(_PROBE_DURATION, {**probe.labels, "le": bound}, count, suffix="_bucket")
        scrape.add(_PROBE_DURATION, probe.labels, probe.seconds, suffix="_sum")
        scrape.add(_PROBE_DURATION, probe.labels, sum(probe.successes), suffix="_count")
    return scrape.render()
