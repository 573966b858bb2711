"""Chooses exclusive CPUs for a pod's containers. Pure except for :func:`cores`."""

import os
from collections.abc import Mapping
from pathlib import Path

from minik8s.apimachinery import quantity
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.resources import qos_class, requests
from minik8s.kubelet.cpus.cpuset import CpuSet

#: CPU -> (socket, core within that socket).
Cores = Mapping[int, tuple[int, int]]


class NotEnoughCPUs(Exception):
    """Too few CPUs are free. The message is upstream's."""


def cores() -> Cores:
    """Return the socket and core of each CPU that this process may use."""
    return {cpu: (_read(cpu, "physical_package_id", 0), _read(cpu, "core_id", cpu)) for cpu in os.sched_getaffinity(0)}


def _read(cpu: int, name: str, otherwise: int) -> int:
    try:
        return int(Path(f"/sys/devices/system/cpu/cpu{cpu}/topology/{name}").read_text())
    except (OSError, ValueError):
        return otherwise


def exclusive_cpu_count(pod: Object, container: Object) -> int:
    """Return the number of exclusive CPUs that a container is entitled to."""
    if pod["spec"].get("resources") or qos_class(pod) != "Guaranteed":
        return 0  # pod-level resources never give exclusive CPUs
    wanted = quantity.milli(requests(container).get("cpu", "0"))
    return 0 if wanted % 1000 else wanted // 1000


def assign(pod: Object, free: CpuSet, where: Cores) -> dict[str, CpuSet]:
    """Choose exclusive CPUs from ``free`` for the pod's containers, and return them by container name.

    ``where`` maps each CPU to its socket and core. Later containers reuse the CPUs of init containers other than
    sidecars. Raises NotEnoughCPUs.
    """
    found: dict[str, CpuSet] = {}
    again: CpuSet = frozenset()
    for container in (*spec.init_containers(pod), *spec.containers(pod)):
        count = exclusive_cpu_count(pod, container)
        if count:
            taken = take(again, free, count, where)
            found[container["name"]] = taken
            free -= taken
            ends = container in spec.init_containers(pod) and not spec.is_sidecar(container)
            again = again | taken if ends else again - taken
    return found


def take(first: CpuSet, free: CpuSet, count: int, where: Cores) -> CpuSet:
    """Return ``count`` CPUs, taken from ``first`` as far as possible and then from ``free``. ``where`` maps each CPU to
    its socket and core. Raises NotEnoughCPUs.
    """
    others = free - first
    if count > len(first) + len(others):
        available = len(first) + len(others)
        raise NotEnoughCPUs(f"not enough cpus available to satisfy request: requested={count}, available={available}")
    again = min(count, len(first))
    return _take_by_topology(first, again, where) | _take_by_topology(others, count - again, where)


def _take_by_topology(free: CpuSet, count: int, where: Cores) -> CpuSet:
    """Pick whole sockets first, then whole cores, then the free threads of partly used cores."""
    taken: set[int] = set()
    for depth in (1, 2):
        groups: dict[tuple[int, ...], set[int]] = {}
        for cpu, place in where.items():
            groups.setdefault(place[:depth], set()).add(cpu)
        for _place, group in sorted(groups.items()):
            if group <= free - taken and len(group) <= count - len(taken):
                taken |= group
    left = free - taken
    rest = sorted(left, key=lambda cpu: (sum(where[other] == where[cpu] for other in left), cpu))
    return frozenset(taken) | frozenset(rest[: count - len(taken)])
