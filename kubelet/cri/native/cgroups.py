"""Creates, limits, kills and removes cgroups, v1 and v2.

Each node has one root, ``/mk8s/<key>`` in every hierarchy. The key derives from the node's state directory, so
leftovers can always be found. Below it are ``<pod's cgroup_parent>/<container id>``. A rootless cluster's hierarchy
starts at its delegated systemd unit. Limits of missing controllers are skipped.
"""

import errno
import logging
import math
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native import cpusets, devices, hugetlb
from minik8s.kubelet.cri.shim.processes import kill_listed
from minik8s.kubelet.cri.shim.specs import CgroupMount
from minik8s.kubelet.criapi import LinuxResources, PodSandboxConfig
from minik8s.util.linux.cgroups import CONTROLLERS, Hierarchies, delegated, mounted, writable

logger = logging.getLogger(__name__)

_LEAF = "daemons"  # for the cluster's own processes, beside mk8s/
_MOVE_ATTEMPTS = 20
#: By cgroup version, the CPU shares of all pods together for each CPU. On v2 that is upstream's value. On v1 the pods
#: may compete with every single process of the machine, each of which has 1024.
_ROOT_SHARES = {1: 4096, 2: 1024}
_DEFAULT_CPU_WEIGHT = 100
_DEFAULT_CPU_PERIOD = 100_000  # microseconds
POD_LIMITS = ("cpu", "memory", "pids")
_LOSSES = {"cpu": "CPU requests and limits", "memory": "memory limits on short peaks", "pids": "process limits"}


def detect() -> Hierarchies:
    """Return the mounted cgroup hierarchies that root can write to.

    If there are none, the result's ``why_not`` gives the reason.
    """
    return writable(mounted())


def detect_delegated() -> Hierarchies:
    """Return the cgroup subtree that is delegated to a rootless cluster's user.

    If there is none, the result's ``why_not`` gives the reason.
    """
    return delegated(mounted(), Path("/proc/self/cgroup").read_text(encoding="utf-8", errors="surrogateescape"))


def describe_missing(controllers: Sequence[str]) -> str:
    """Return a warning that names the resource limits that are not enforced because these cgroup controllers are
    missing.
    """
    return "; ".join(f"no {name} cgroup controller: {_LOSSES[name]} are not enforced" for name in controllers)


def cpu_weight(shares: int) -> int:
    """Convert v1's ``cpu.shares`` (2 to 262144) to v2's ``cpu.weight`` (1 to 10000), as the kubelet does for a pod."""
    return 1 + (max(2, min(shares, 262144)) - 2) * 9999 // 262142


def _container_cpu_weight(shares: int) -> int:
    """Convert as runc does: along a parabola in the logarithms, through both ends and the defaults, 1024 and 100."""
    bits = math.log2(max(2, min(shares, 262144)))
    return math.ceil(10 ** ((bits - 1) * (bits + 126) / 612))


def settings(resources: LinuxResources, version: int, *, is_container: bool = False) -> list[tuple[str, str, str]]:
    """Return the ``(controller, file, value)`` writes that apply ``resources``. As in CRI, 0 means unset."""
    return _v1_settings(resources) if version == 1 else _v2_settings(resources, is_container)


def _v1_settings(resources: LinuxResources) -> list[tuple[str, str, str]]:
    writes = []
    if resources.memory_limit_in_bytes > 0:
        writes.append(("memory", "memory.limit_in_bytes", str(resources.memory_limit_in_bytes)))
        writes.append(("memory", "memory.memsw.limit_in_bytes", str(resources.memory_limit_in_bytes)))
    if resources.cpu_shares > 0:
        writes.append(("cpu", "cpu.shares", str(resources.cpu_shares)))
    if resources.cpu_period > 0:
        writes.append(("cpu", "cpu.cfs_period_us", str(resources.cpu_period)))
    if resources.cpu_quota != 0:
        writes.append(("cpu", "cpu.cfs_quota_us", str(resources.cpu_quota)))
    if resources.pids_limit > 0:
        writes.append(("pids", "pids.max", str(resources.pids_limit)))
    return writes


def _v2_settings(resources: LinuxResources, is_container: bool) -> list[tuple[str, str, str]]:
    """The controller of each write is "", since v2 has a single hierarchy."""
    files = {}
    if resources.memory_limit_in_bytes > 0:
        files["memory.max"] = str(resources.memory_limit_in_bytes)
        files["memory.swap.max"] = "0"
        files["memory.oom.group"] = "1"
    if resources.cpu_shares > 0:
        convert = _container_cpu_weight if is_container else cpu_weight
        files["cpu.weight"] = str(convert(resources.cpu_shares))
    if resources.cpu_quota != 0:
        quota = "max" if resources.cpu_quota < 0 else str(resources.cpu_quota)
        files["cpu.max"] = f"{quota} {resources.cpu_period or _DEFAULT_CPU_PERIOD}"
    if resources.pids_limit > 0:
        files["pids.max"] = str(resources.pids_limit)
    if resources.cpuset_cpus:
        files["cpuset.cpus"] = resources.cpuset_cpus
    return [("", name, value) for name, value in files.items()]


class Cgroups:
    """The cgroups of one node."""

    def __init__(self, hierarchies: Hierarchies, key: str) -> None:
        self.hierarchies = hierarchies
        self.root = f"mk8s/{key}"
        self._device_program = -1  # v2; loaded once
        self._warned: set[str] = set()

    @property
    def available(self) -> bool:
        return self.hierarchies.version > 0

    def unenforced_limits(self) -> tuple[str, ...]:
        """Return those of ``cpu`` and ``memory`` whose controller is not available."""
        return tuple(name for name in ("cpu", "memory") if not self.available or name in self.hierarchies.missing())

    def unenforced_pod_limits(self) -> tuple[str, ...]:
        """Return those of :data:`POD_LIMITS` whose controller is not available."""
        return tuple(self.hierarchies.missing()) if self.available else POD_LIMITS

    def directories(self, path: str) -> list[str]:
        """Return the directory of the cgroup ``path`` (relative to the node's root cgroup) in each hierarchy.

        The memory controller's comes first.
        """
        mounts = list(dict.fromkeys(self.hierarchies.mounts.values()))
        memory = self.hierarchies.mounts.get("memory")
        mounts.sort(key=lambda mount: mount != memory)
        return [f"{mount}/{self.root}/{path}".rstrip("/") for mount in mounts]

    def view(self) -> list[CgroupMount]:
        """Return the mounts that a container gets below ``/sys/fs/cgroup``."""
        if self.hierarchies.version == 2:
            return [CgroupMount(name="", type="cgroup2", options="")]
        controllers_by_mount: dict[str, list[str]] = {}
        for controller, mount in self.hierarchies.mounts.items():
            controllers_by_mount.setdefault(mount, []).append(controller)
        options = [",".join(names) for names in controllers_by_mount.values()]
        options += self._unlimited().values()
        return [CgroupMount(name=each.removeprefix("name="), type="cgroup", options=each) for each in options]

    def _unlimited(self) -> dict[str, str]:
        """Return the mount options of the writable v1 hierarchies in which no limit is set, by mount point.

        As under runc, a container has a cgroup in these too. A JVM that misses ``cpuset`` ignores all its limits.
        """
        if not self.hierarchies.others:
            return {}
        membership = Path("/proc/self/cgroup").read_text(encoding="utf-8", errors="surrogateescape")
        options = [line.split(":")[1] for line in membership.splitlines()]
        by_names = {frozenset(each.removeprefix("name=").split(",")): each for each in options}
        found = {}
        for mount in self.hierarchies.others:
            names = frozenset(os.path.basename(mount).split(","))
            if names in by_names and os.access(mount, os.W_OK):
                found[mount] = by_names.pop(names)
        return found

    def limit_devices(self, path: str, extra_rules: Sequence[devices.Rule] = ()) -> bool:
        """Restrict an empty cgroup to the default devices plus ``extra_rules``.

        Return False if the kernel offers no device control.
        """
        if self.hierarchies.version == 2:
            try:
                cgroup = f"{self.hierarchies.mounts['']}/{self.root}/{path}"
                if extra_rules:
                    program = devices.load(extra_rules)
                    devices.attach(program, cgroup)
                    os.close(program)
                    return True
                if self._device_program < 0:
                    self._device_program = devices.load()
                devices.attach(self._device_program, cgroup)
            except OSError as error:
                logger.warning(
                    "containers have no CAP_MKNOD, because their devices cannot be limited: %s", error.strerror
                )
                return False
            return True
        if "devices" not in self.hierarchies.mounts:
            return False
        directory = f"{self.hierarchies.mounts['devices']}/{self.root}/{path}"
        _write(f"{directory}/devices.deny", "a")
        for line in devices.lines(extra_rules):
            _write(f"{directory}/devices.allow", line)
        return True

    def create(self, path: str, resources: LinuxResources, *, is_container: bool = False) -> list[str]:
        """Create a cgroup with its limits, and return the directories that the container's first process must join."""
        directories = self.directories(path)
        unlimited = self._unlimited()
        directories += [f"{mount}/{self.root}/{path}" for mount in unlimited]
        try:
            for directory in directories:
                try:
                    os.makedirs(directory, exist_ok=True)
                except FileNotFoundError:  # another node's purge has just removed mk8s/
                    os.makedirs(directory, exist_ok=True)
            if self.hierarchies.version == 2:
                self._delegate(path)
            if cpuset_mount := cpusets.mounted(unlimited):
                cpusets.create(cpuset_mount, f"{self.root}/{path}")
            directories += self.update(path, resources, is_container=is_container)
        except OSError as error:
            raise RuntimeServiceError(f"cgroup {path}: {error.strerror} ({error.filename})") from error
        return list(dict.fromkeys(directories))

    def create_for_pod(self, path: str, config: PodSandboxConfig) -> None:
        """Create the cgroup above a pod's containers, with the limits that they share."""
        resources = LinuxResources(
            cpu_shares=config.cpu_shares,
            cpu_quota=config.cpu_quota,
            memory_limit_in_bytes=config.memory_limit_in_bytes,
            pids_limit=config.pids_limit,
        )
        self.create(path, resources)
        self._weigh_root()
        if self.hierarchies.version == 2 and config.memory_limit_in_bytes:
            with suppress(FileNotFoundError):  # no memory controller
                _write(f"{self.directories(path)[0]}/memory.oom.group", "0")  # an OOM kill ends one container, not all

    def _weigh_root(self) -> None:
        """Give the cgroup above all nodes a CPU weight that grows with the machine, so that pods do not starve."""
        if not self.available or "cpu" in self.hierarchies.missing():
            return
        top = Path(self.root).parts[0]
        shares = _ROOT_SHARES[self.hierarchies.version] * (os.cpu_count() or 1)
        try:
            if self.hierarchies.version == 1:
                _write(f"{self.hierarchies.mounts['cpu']}/{top}/cpu.shares", str(shares))
            elif cpu_weight(shares) > _DEFAULT_CPU_WEIGHT:
                _write(f"{self.hierarchies.mounts['']}/{top}/cpu.weight", str(cpu_weight(shares)))
        except OSError as error:
            logger.warning("cannot set the CPU weight of the cgroup %s: %s", top, error.strerror)

    def group_oom_kills(self, path: str) -> None:
        """On cgroup v2, make an OOM kill terminate all processes of the cgroup ``path`` (``memory.oom.group``), whether
        or not it has a memory limit, as upstream's kubelet does.
        """
        if self.hierarchies.version == 2:
            with suppress(FileNotFoundError):  # no memory controller
                _write(f"{self.directories(path)[0]}/memory.oom.group", "1")

    def update(self, path: str, resources: LinuxResources, *, is_container: bool = False) -> list[str]:
        """Apply ``resources`` to the cgroup ``path``.

        Return the additional cgroup directories (cpuset, hugetlb) that the container's process must join for those
        limits to apply.
        """
        missing = self.hierarchies.missing()
        if self.hierarchies.version == 2 and resources.cpuset_cpus:
            self._delegate(path, ("cpuset",))
        for controller, name, value in settings(resources, self.hierarchies.version, is_container=is_container):
            required = name.partition(".")[0]
            if required in missing:
                if required not in self._warned:
                    self._warned.add(required)
                    logger.warning("%s", describe_missing([required]))
                continue
            _write_limit(f"{self.hierarchies.mounts[controller]}/{self.root}/{path}", name, value)

        extra_directories: list[str] = []
        if resources.hugepage_limits:
            mounts = [*self.hierarchies.mounts.values(), *self.hierarchies.others]
            extra_directories += hugetlb.limit(mounts, f"{self.root}/{path}", resources.hugepage_limits)
        if self.hierarchies.version == 1 and resources.cpuset_cpus:
            cpuset_mount = cpusets.mounted(self.hierarchies.others)
            if not cpuset_mount:
                raise RuntimeServiceError("this machine has no cgroup controller 'cpuset'")
            extra_directories.append(
                cpusets.limit(cpuset_mount, f"{self.root}/{path}", resources.cpuset_cpus, self.processes(path))
            )
        return extra_directories

    def _delegate(self, path: str, controllers: Sequence[str] = ()) -> None:
        """v2: enable the controllers (by default all that exist) in every directory above ``path``."""
        top = Path(self.hierarchies.mounts[""])
        missing = self.hierarchies.missing()
        names = [name for name in controllers or CONTROLLERS if name not in missing]
        if names and not controllers and "io" in (top / "cgroup.controllers").read_text().split():
            names.append("io")  # limits nothing, but counts disk I/O for the metrics
        enable = " ".join(f"+{name}" for name in names)
        if not enable:
            return
        _enable_at_top(top, enable)
        for parent in reversed(Path(self.root, path).parents[:-1]):
            _write(str(top / parent / "cgroup.subtree_control"), enable)

    def processes(self, path: str = "") -> set[int]:
        """Return the pids in the cgroup ``path`` and below it."""
        pids: set[int] = set()
        for directory in self.directories(path):
            for base, _names, _files in os.walk(directory):
                try:
                    pids |= {int(line) for line in Path(base, "cgroup.procs").read_text().split()}
                except OSError as error:
                    if error.errno not in (errno.ENOENT, errno.ENODEV):  # removed before or after it was opened
                        raise
        return pids - {0}

    def kill(self, path: str = "", seconds: float = 2.0) -> None:
        """SIGKILL all processes in the cgroup ``path`` and below, and wait up to ``seconds`` for them to exit."""
        kill_listed(lambda: self.processes(path), seconds)

    def remove(self, path: str = "") -> None:
        """Remove the cgroup ``path`` and its descendants. Raises OSError for one that still has a process."""
        others = [f"{mount}/{self.root}/{path}".rstrip("/") for mount in self.hierarchies.others]
        for directory in [*self.directories(path), *others]:
            for base, names, _files in os.walk(directory, topdown=False):
                for child in [*(os.path.join(base, name) for name in names), base]:
                    try:
                        os.rmdir(child)
                    except FileNotFoundError:
                        pass
        if not path:
            for directory in [*self.directories(""), *others]:
                try:
                    os.rmdir(os.path.dirname(directory))  # mk8s itself, when ours was the last node
                except OSError:
                    pass


def _write(path: str, value: str) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(fd, value.encode())
    except OSError as error:
        raise type(error)(error.errno, f"{error.strerror} (writing {value!r})", path) from None
    finally:
        os.close(fd)


def _write_limit(directory: str, name: str, value: str) -> None:
    """Write one limit file of a cgroup, allowing for the quirks of the memory controller."""
    try:
        _write(f"{directory}/{name}", value)
    except FileNotFoundError:
        if "swap" not in name and "memsw" not in name:  # absent when the kernel does not account swap
            raise
    except OSError:
        # v1 requires memsw >= memory at every moment, so a higher limit is written to memsw first.
        if name != "memory.limit_in_bytes":
            raise
        _write(f"{directory}/memory.memsw.limit_in_bytes", value)
        _write(f"{directory}/{name}", value)


def _enable_at_top(top: Path, controllers: str) -> None:
    """Enable ``controllers`` (such as ``+cpu +memory``) for the children of ``top``, the top of our v2 hierarchy.

    Only the machine's root cgroup may both contain processes and enable controllers for its children. So if
    ``top`` is a delegated systemd unit or the root of a cgroup namespace, its processes are first moved to a child
    cgroup. A process that forks meanwhile causes EBUSY, and the move is retried.
    """
    for attempts_left in reversed(range(_MOVE_ATTEMPTS)):
        if (top / "cgroup.type").exists():  # the root cgroup has no such file
            for pid in {*(top / "cgroup.procs").read_text().split()} - {"0"}:
                (top / _LEAF).mkdir(exist_ok=True)
                with suppress(ProcessLookupError):
                    _write(str(top / _LEAF / "cgroup.procs"), pid)
        try:
            _write(str(top / "cgroup.subtree_control"), controllers)
            return
        except OSError as error:
            if error.errno != errno.EBUSY or not attempts_left:
                raise
