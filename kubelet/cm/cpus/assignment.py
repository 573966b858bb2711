"""Chooses exclusive CPUs for a pod's containers. Pure except for :func:`cores`."""

import os
from collections.abc import Mapping
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.kubelet.cm.cpus.cpuset import CpuSet
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import exclusive_cpu_count

#: CPU -> (socket, core within that socket).
type Cores = Mapping[int, tuple[int, int]]


class NotEnoughCPUs(Exception):
    """Too few CPUs are free. The message is upstream's."""


def cores() -> Cores:
    """Return the socket and core of each CPU that this process may use."""
    return {
        cpu: (_read_topology(cpu, "physical_package_id", 0), _read_topology(cpu, "core_id", cpu))
        for cpu in os.sched_getaffinity(0)
    }


def _read_topology(cpu: int, name: str, default: int) -> int:
    try:
        return int(Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/{name}").read_text())
    except OSError, ValueError:
        return default


def assign(pod: v1.Pod, free: CpuSet, topology: Cores) -> dict[str, CpuSet]:
    """Choose exclusive CPUs from ``free`` for the pod's containers, and return them by container name.

    Later containers reuse the CPUs of init containers other than sidecars. Raises NotEnoughCPUs.
    """
    assigned: dict[str, CpuSet] = {}
    reusable: CpuSet = frozenset()
    for container in (*spec.init_containers(pod), *spec.containers(pod)):
        count = exclusive_cpu_count(pod, container)
        if count:
            taken = take(reusable, free, count, topology)
            assigned[container["name"]] = taken
            free -= taken
            runs_to_completion = container in spec.init_containers(pod) and not spec.is_sidecar(container)
            reusable = reusable | taken if runs_to_completion else reusable - taken
    return assigned


def take(preferred: CpuSet, free: CpuSet, count: int, topology: Cores) -> CpuSet:
    """Return ``count`` CPUs, from ``preferred`` as far as possible and then from ``free``. Raises NotEnoughCPUs."""
    others = free - preferred
    if count > len(preferred) + len(others):
        available = len(preferred) + len(others)
        raise NotEnoughCPUs(f"not enough cpus available to satisfy request: requested={count}, available={available}")
    from_first = min(count, len(preferred))
    return _take_by_topology(preferred, from_first, topology) | _take_by_topology(others, count - from_first, topology)


def _take_by_topology(free: CpuSet, count: int, topology: Cores) -> CpuSet:
    """Pick whole sockets first, then whole cores, then the free threads of partly used cores."""
    taken: set[int] = set()
    for depth in (1, 2):  # group by socket, then by socket and core
        groups: dict[tuple[int, ...], set[int]] = {}
        for cpu, location in topology.items():
            groups.setdefault(location[:depth], set()).add(cpu)
        for _location, group in sorted(groups.items()):
            if group <= free - taken and len(group) <= count - len(taken):
                taken |= group
    remaining = free - taken

    def free_threads_on_core(cpu: int) -> int:
        return sum(topology[other] == topology[cpu] for other in remaining)

    threads = sorted(remaining, key=lambda cpu: (free_threads_on_core(cpu), cpu))
    return frozenset(taken) | frozenset(threads[: count - len(taken)])
