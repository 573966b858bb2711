"""Builds ``/stats/summary`` (upstream's ``stats.k8s.io/v1alpha1 Summary``) from two usage samples and disk statistics."""

from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from minik8s.apimachinery.meta import Object, format_time
from minik8s.kubelet.container.labels import container_name
from minik8s.kubelet.cri.api import ContainerStats, ContainerStatus
from minik8s.kubelet.stats.sample import Sample
from minik8s.kubelet.thresholds import Observations


class Running(NamedTuple):
    """A pod with its running containers. ``logs`` maps a container ID to its log size in bytes."""

    pod: Object
    containers: list[ContainerStatus]
    logs: dict[str, int]


def summary(
    name: str, boot: int, before: Sample, now: Sample, pods: Iterable[Running], room: Observations | None
) -> Object:
    """Build the ``/stats/summary`` response of the node ``name``.

    CPU rates are computed between the samples ``before`` and ``now``. ``boot`` is the boot time in nanoseconds since
    the epoch. ``room`` holds the node's capacity and available amounts by eviction signal; if it is None, only CPU
    and memory are reported.
    """
    at = _time(now.node.timestamp)
    node = now.node
    usage = rate(before.node.cpu, node.cpu, before.node.timestamp, node.timestamp)
    stats: Object = {
        "nodeName": name,
        "startTime": _time(boot),
        "cpu": _cpu(at, usage, node.cpu),
        "memory": {
            "time": at,
            "availableBytes": node.available,
            "usageBytes": node.usage,
            "workingSetBytes": node.memory,
            "rssBytes": node.anonymous,
        },
    }
    if room is not None:
        capacity = room.capacity
        left = room.available
        stats["fs"] = {"time": at, **_disk(room), "usedBytes": capacity["nodefs.available"] - left["nodefs.available"]}
        processes = capacity["pid.available"] - left["pid.available"]
        stats["rlimit"] = {"time": at, "maxpid": capacity["pid.available"], "curproc": processes}
    return {"node": stats, "pods": [_pod(one, before, now, room) for one in pods]}


def _pod(one: Running, before: Sample, now: Sample, room: Observations | None) -> Object:
    meta = one.pod["metadata"]
    found: Object = {
        "podRef": {field: meta[field] for field in ("name", "namespace", "uid")},
        "startTime": (one.pod.get("status") or {}).get("startTime"),
    }
    seen = [(container, now.containers[container.id]) for container in one.containers if container.id in now.containers]
    parts = [_container(container, stats, before.containers.get(container.id)) for container, stats in seen]
    if room is not None:
        for part, (container, stats) in zip(parts, seen, strict=True):
            part["logs"] = {"time": _time(stats.timestamp), **_disk(room), "usedBytes": one.logs[container.id]}
    if parts:
        at = max(part["cpu"]["time"] for part in parts)
        found["cpu"] = {"time": at, **_sums(parts, "cpu")}
        found["memory"] = {"time": at, **_sums(parts, "memory")}
    return {**found, "containers": parts}


def _container(container: ContainerStatus, stats: ContainerStats, earlier: ContainerStats | None) -> Object:
    """Build one container's stats. Without an earlier sample, its CPU rate is averaged since its start."""
    spent, since = (earlier.cpu_usage_nano_seconds, earlier.timestamp) if earlier else (0, container.started_at)
    at = _time(stats.timestamp)
    total = stats.cpu_usage_nano_seconds
    memory = {"workingSetBytes": stats.memory_working_set_bytes}
    if stats.memory_usage_bytes:
        memory |= {"usageBytes": stats.memory_usage_bytes, "rssBytes": stats.memory_rss_bytes}
    return {
        "name": container_name(container),
        "startTime": _time(container.started_at),
        "cpu": _cpu(at, rate(spent, total, since, stats.timestamp), total),
        "memory": {"time": at, **memory},
    }


def rate(before: int, now: int, since: int, until: int) -> int:
    """Return a counter's increase per second, given times in nanoseconds. A counter that was reset gives 0."""
    return max(0, now - before) * 1_000_000_000 // max(1, until - since)


def _cpu(at: str, usage: int, total: int) -> Object:
    return {"time": at, "usageNanoCores": usage, "usageCoreNanoSeconds": total}


def _disk(room: Observations) -> dict[str, int]:
    """Return the statistics of the node's file system, which holds all logs and volumes."""
    total = room.capacity["nodefs.inodesFree"]
    free = room.available["nodefs.inodesFree"]
    amounts = {"availableBytes": room.available["nodefs.available"], "capacityBytes": room.capacity["nodefs.available"]}
    return {**amounts, "inodes": total, "inodesFree": free}


def _sums(parts: list[Object], what: str) -> dict[str, int]:
    fields = dict.fromkeys(field for part in parts for field in part[what] if field != "time")
    return {field: sum(part[what].get(field, 0) for part in parts) for field in fields}


def _time(nanoseconds: int) -> str:
    return format_time(nanoseconds / 1e9)


def log_bytes(log: Path) -> int:
    """Return the total size of a log file and its rotated files."""
    return sum(_size(path) for path in (log, *log.parent.glob(f"{log.name}.*")))


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:  # removed by a concurrent log rotation
        return 0
