"""One look at what the node and its containers use."""

import os
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from minik8s.kubelet.cri.api import ContainerStats
from minik8s.kubelet.node import machine


class _StatsService(Protocol):
    async def list_container_stats(self) -> list[ContainerStats]: ...


class _HasRuntime(Protocol):
    @property
    def runtime(self) -> _StatsService: ...


@dataclass(frozen=True, slots=True)
class NodeUsage:
    """Of the machine: a node is one, or shares it. ``timestamp`` and ``cpu`` (without idle time) in nanoseconds, memory in bytes."""

    timestamp: int
    cpu: int
    memory: int  # in use, without what the kernel would give back
    available: int
    usage: int  # with it
    anonymous: int  # the part of it that no file stands behind


@dataclass(frozen=True, slots=True)
class Sample:
    node: NodeUsage
    containers: dict[str, ContainerStats]  # by id


def _cpu(stat: str, ticks: int) -> int:
    """Nanoseconds from the first line of ``/proc/stat``: user to steal, without idle and iowait."""
    spent = [int(word) for word in stat.split("\n", 1)[0].split()[1:9]]
    return (sum(spent) - spent[3] - spent[4]) * 1_000_000_000 // ticks


def node_usage() -> NodeUsage:
    memory = machine.meminfo()
    cpu = _cpu(Path("/proc/stat").read_text(), os.sysconf("SC_CLK_TCK"))
    total, available = memory["MemTotal"], memory["MemAvailable"]
    return NodeUsage(time.time_ns(), cpu, total - available, available, total - memory["MemFree"], memory["AnonPages"])


def boot_time() -> int:
    """Nanoseconds since the epoch."""
    lines = Path("/proc/stat").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("btime ")) * 1_000_000_000


async def read(kubelet: _HasRuntime) -> Sample:
    containers = await kubelet.runtime.list_container_stats()
    return Sample(node_usage(), {stats.id: stats for stats in containers})
