"""Reads a container's counters from the kernel: its cgroup (v1 or v2), its network namespace and its processes.

Upstream: cAdvisor's ``container/libcontainer`` handler. Only a process of the container is needed, so this works for
every runtime. A value that the kernel does not offer is left out, never reported as 0.
"""

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from minik8s.util.linux import mounts
from minik8s.util.linux.cgroups import Hierarchies

#: (metric name, the value of its own label such as ``device``, or "") -> value.
type Values = dict[tuple[str, str], float]
#: ``cpu``, ``memory`` or ``io`` -> ``some`` or ``full`` -> ``total`` in microseconds, and averages in percent.
type Pressure = dict[str, dict[str, dict[str, float]]]

#: The machine's files, for a kubelet in a container that shares the machine's processes, as under Compose.
HOST_ROOT = "/proc/1/root"
#: A limit from here on is how cgroup v1 writes "unlimited".
_UNLIMITED = 1 << 62
_TICKS = os.sysconf("SC_CLK_TCK")
_DEFAULT_CPU_WEIGHT = 100

#: Metric -> (file, field or "" for the whole file, units of the file in one unit of the metric), by cgroup version.
_FIELDS: dict[int, dict[str, tuple[str, str, float]]] = {
    1: {
        "container_cpu_usage_seconds_total": ("cpuacct.usage", "", 1e9),
        "container_cpu_user_seconds_total": ("cpuacct.stat", "user", _TICKS),
        "container_cpu_system_seconds_total": ("cpuacct.stat", "system", _TICKS),
        "container_cpu_cfs_periods_total": ("cpu.stat", "nr_periods", 1),
        "container_cpu_cfs_throttled_periods_total": ("cpu.stat", "nr_throttled", 1),
        "container_cpu_cfs_throttled_seconds_total": ("cpu.stat", "throttled_time", 1e9),
        "container_memory_usage_bytes": ("memory.usage_in_bytes", "", 1),
        "container_memory_max_usage_bytes": ("memory.max_usage_in_bytes", "", 1),
        "container_memory_total_inactive_file_bytes": ("memory.stat", "total_inactive_file", 1),
        "container_memory_rss": ("memory.stat", "total_rss", 1),
        "container_memory_cache": ("memory.stat", "total_cache", 1),
        "container_memory_mapped_file": ("memory.stat", "total_mapped_file", 1),
        "container_memory_swap": ("memory.stat", "total_swap", 1),
        "container_oom_events_total": ("memory.oom_control", "oom_kill", 1),
        "container_spec_memory_limit_bytes": ("memory.limit_in_bytes", "", 1),
        "container_spec_cpu_quota": ("cpu.cfs_quota_us", "", 1),
        "container_spec_cpu_period": ("cpu.cfs_period_us", "", 1),
        "container_spec_cpu_shares": ("cpu.shares", "", 1),
        "container_threads": ("pids.current", "", 1),
    },
    2: {
        "container_cpu_usage_seconds_total": ("cpu.stat", "usage_usec", 1e6),
        "container_cpu_user_seconds_total": ("cpu.stat", "user_usec", 1e6),
        "container_cpu_system_seconds_total": ("cpu.stat", "system_usec", 1e6),
        "container_cpu_cfs_periods_total": ("cpu.stat", "nr_periods", 1),
        "container_cpu_cfs_throttled_periods_total": ("cpu.stat", "nr_throttled", 1),
        "container_cpu_cfs_throttled_seconds_total": ("cpu.stat", "throttled_usec", 1e6),
        "container_memory_usage_bytes": ("memory.current", "", 1),
        "container_memory_max_usage_bytes": ("memory.peak", "", 1),
        "container_memory_total_inactive_file_bytes": ("memory.stat", "inactive_file", 1),
        "container_memory_rss": ("memory.stat", "anon", 1),
        "container_memory_cache": ("memory.stat", "file", 1),
        "container_memory_mapped_file": ("memory.stat", "file_mapped", 1),
        "container_memory_swap": ("memory.swap.current", "", 1),
        "container_oom_events_total": ("memory.events", "oom_kill", 1),
        "container_spec_memory_limit_bytes": ("memory.max", "", 1),
        "container_spec_cpu_quota": ("cpu.max", "", 1),
        "container_spec_cpu_shares": ("cpu.weight", "", 1),
        "container_threads": ("pids.current", "", 1),
    },
}
#: A field of ``io.stat``, or a file and operation of the blkio controller -> metric.
_IO = {
    "rbytes": "container_fs_reads_bytes_total",
    "wbytes": "container_fs_writes_bytes_total",
    "rios": "container_fs_reads_total",
    "wios": "container_fs_writes_total",
    "io_service_bytes Read": "container_fs_reads_bytes_total",
    "io_service_bytes Write": "container_fs_writes_bytes_total",
    "io_serviced Read": "container_fs_reads_total",
    "io_serviced Write": "container_fs_writes_total",
}
#: The first four columns of each direction in ``/proc/net/dev``.
_NETWORK = ("bytes", "packets", "errors", "packets_dropped")


@dataclass(frozen=True)
class Cgroup:
    """A cgroup: its path as the kernel names it, and its directory for each controller (v2: one, under "")."""

    name: str
    directories: dict[str, Path]

    @property
    def parent(self) -> Cgroup:
        """The cgroup above this one."""
        return Cgroup(os.path.dirname(self.name), {key: path.parent for key, path in self.directories.items()})

    def text(self, file: str) -> str:
        """Return the content of one of the cgroup's files; empty if the controller or the cgroup is missing."""
        directory = self.directories.get("") or self.directories.get(file.partition(".")[0])
        return _text(directory / file) if directory else ""


def _text(path: Path | str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""


def locate(membership: str, container_id: str, hierarchies: Hierarchies) -> Cgroup | None:
    """Find a container's cgroup from the text of its process's ``/proc/PID/cgroup``; None if it has none of its own.

    Every runtime names the cgroup after the container. That rules out a recycled pid, and a cgroup that the container
    merely shares with the kubelet.
    """
    mounts = {os.path.basename(mount): mount for mount in hierarchies.others} | hierarchies.mounts
    name = ""
    directories = {}
    for line in membership.splitlines():
        _, controllers, path = line.split(":", 2)
        parts = [part for part in PurePosixPath(path).parts[1:] if part != ".."]
        depth = next((number for number, part in enumerate(parts, 1) if container_id in part), 0)
        for controller in controllers.split(",") if depth else ():
            if controller in mounts and (directory := _directory(mounts[controller], parts[:depth])):
                name = "/" + "/".join(parts[:depth])
                directories[controller] = directory
    return Cgroup(name, directories) if directories else None


def _directory(mount: str, parts: list[str]) -> Path | None:
    """Find a cgroup below a mount point. In a container, the mount or the path may start below the machine's root."""
    for root in (mount, HOST_ROOT + mount):
        for start in range(len(parts)):
            if os.path.isdir(directory := Path(root, *parts[start:])):
                return directory
    try:
        return next(Path(HOST_ROOT + mount).glob("/".join(["*", *parts])), None)
    except OSError:
        return None


def of_cgroup(cgroup: Cgroup) -> Values:
    """Return the CPU, throttling, memory, disk I/O and limit metrics of a cgroup."""
    version = 2 if "" in cgroup.directories else 1
    metrics = _read_fields(cgroup, _FIELDS[version])
    if version == 2 and (cpu_max := cgroup.text("cpu.max").split()):
        metrics["container_spec_cpu_period"] = int(cpu_max[1])
        weight = metrics.get("container_spec_cpu_shares", _DEFAULT_CPU_WEIGHT)
        metrics["container_spec_cpu_shares"] = 2 + (weight - 1) * 262142 // 9999  # as in cAdvisor
    if not metrics.get("container_spec_cpu_quota"):  # as in cAdvisor, only a CPU limit brings these series
        metrics.pop("container_spec_cpu_quota", None)
        metrics = {name: value for name, value in metrics.items() if "_cfs_" not in name}
    if (usage := metrics.get("container_memory_usage_bytes")) is not None:
        inactive = metrics.get("container_memory_total_inactive_file_bytes", 0)
        metrics["container_memory_working_set_bytes"] = max(0, usage - inactive)
    return {(name, ""): value for name, value in metrics.items()} | dict(_block_io(cgroup))


def pressure(text_of: Callable[[str], str]) -> Pressure:
    """Return the pressure stall information (PSI). ``text_of(resource)`` reads a pressure file, or returns ""."""
    stalls: Pressure = {}
    for resource in ("cpu", "memory", "io"):
        for kind, *fields in map(str.split, text_of(resource).splitlines()):
            pairs = (field.split("=") for field in fields)
            stalls.setdefault(resource, {})[kind] = {k: int(v) if k == "total" else float(v) for k, v in pairs}
    return stalls


def cgroup_pressure(cgroup: Cgroup) -> Pressure:
    """Return a cgroup's PSI, which only cgroup v2 has."""
    return pressure(lambda resource: cgroup.text(f"{resource}.pressure"))


def machine_pressure() -> Pressure:
    """Return the machine's PSI. As upstream, a machine with cgroup v1 reports none."""
    is_unified = os.path.exists("/sys/fs/cgroup/cgroup.controllers")
    return pressure(lambda resource: _text(f"/proc/pressure/{resource}")) if is_unified else {}


def of_pressure(stalls: Pressure) -> Values:
    """Return the time for which some tasks have waited for each resource, and for which all have stalled."""
    return {
        (f"container_pressure_{resource}_{'waiting' if kind == 'some' else 'stalled'}_seconds_total", ""): (
            fields["total"] / 1e6
        )
        for resource, kinds in stalls.items()
        for kind, fields in kinds.items()
    }


def page_faults(statistics: str) -> dict[str, int]:
    """Return the page faults in the text of ``memory.stat`` or ``/proc/vmstat``, under the summary API's names."""
    words = statistics.split()
    counters = dict(zip(words[::2], words[1::2], strict=False))
    names = {"pgfault": "pageFaults", "pgmajfault": "majorPageFaults"}
    return {name: int(counters[key]) for key, name in names.items() if key in counters}


def machine_page_faults() -> dict[str, int]:
    return page_faults(_text("/proc/vmstat"))


def _read_fields(cgroup: Cgroup, fields: dict[str, tuple[str, str, float]]) -> dict[str, float]:
    """Read the metrics of one version's ``_FIELDS``. A value that means "unlimited" becomes 0."""
    words_by_file = {file: cgroup.text(file).split() for file, _, _ in fields.values()}
    metrics: dict[str, float] = {}
    for metric, (file, field, units) in fields.items():
        words = words_by_file[file]
        if field:
            word = dict(zip(words[::2], words[1::2], strict=False)).get(field)
        else:
            word = next(iter(words), None)
        if word is not None:
            metrics[metric] = int(word) / units if word.isdigit() and int(word) < _UNLIMITED else 0
    return metrics


def _block_io(cgroup: Cgroup) -> Iterator[tuple[tuple[str, str], float]]:
    for line in cgroup.text("io.stat").splitlines():
        device, *fields = line.split()
        for field, _, value in (pair.partition("=") for pair in fields):
            if field in _IO:
                yield (_IO[field], device_name(device)), int(value)
    for file in ("io_service_bytes", "io_serviced"):
        for words in map(str.split, cgroup.text(f"blkio.throttle.{file}_recursive").splitlines()):
            if len(words) == 3 and (metric := _IO.get(f"{file} {words[1]}")):
                yield (metric, device_name(words[0])), int(words[2])


def device_name(numbers: str) -> str:
    """Return the path of the block device ``MAJOR:MINOR``, such as ``/dev/sda``; the numbers if it is none."""
    link = f"/sys/dev/block/{numbers}"
    return f"/dev/{os.path.basename(os.path.realpath(link))}" if os.path.exists(link) else numbers


def of_network(table: str) -> Values:
    """Return the traffic of each interface in the text of ``/proc/PID/net/dev``, without loopback and veth ends."""
    values: Values = {}
    for line in table.splitlines()[2:]:
        interface, _, numbers = line.strip().rpartition(":")
        if not interface.startswith(("lo", "veth", "docker", "pod")):
            columns = numbers.split()
            for direction, first in (("receive", 0), ("transmit", 8)):
                for offset, counter in enumerate(_NETWORK):
                    values[f"container_network_{direction}_{counter}_total", interface] = int(columns[first + offset])
    return values


def of_processes(pid: int, device: str) -> Values:
    """Return the bytes that a process and its descendants have read from and written to disks, all under ``device``.

    This stands in where the cgroup counts no I/O. The kernel keeps no count of operations for a process.
    """
    values: Values = {}
    pids = [str(pid)]
    for process in pids:
        counters = dict(line.split(": ") for line in _text(f"/proc/{process}/io").splitlines())
        for field, metric in (("read_bytes", _IO["rbytes"]), ("write_bytes", _IO["wbytes"])):
            if field in counters:
                values[metric, device] = values.get((metric, device), 0) + int(counters[field])
        try:
            pids += [
                child
                for task in os.listdir(f"/proc/{process}/task")
                for child in _text(f"/proc/{process}/task/{task}/children").split()
            ]
        except OSError:  # it has just exited
            continue
    return values


def process_file(pid: int, name: str) -> str:
    """Return the text of ``/proc/PID/NAME``; empty if the process has exited."""
    return _text(f"/proc/{pid}/{name}")


def writable_layer(pid: int) -> Path | None:
    """Return the upper directory of a process's root file system, or None if that is no overlay that we can see."""
    for mount in mounts.parse(process_file(pid, "mountinfo")):
        if mount.mount_point == "/" and mount.filesystem == "overlay":
            upper = next((o.removeprefix("upperdir=") for o in mount.options if o.startswith("upperdir=")), "")
            return next((Path(p) for p in (upper, HOST_ROOT + upper) if upper[:1] == "/" and os.path.isdir(p)), None)
    return None
