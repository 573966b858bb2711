"""Which cgroup hierarchies and controllers this machine offers: shared by the kubelet and the host checks.

Upstream's counterpart is the validation in ``pkg/kubelet/cm/container_manager_linux.go``.
"""

import os
from dataclasses import dataclass, field
from pathlib import Path

from minik8s.util.linux.mounts import MountInfo, read
from minik8s.util.linux.privileges import outer_user

#: The controllers that enforce pods' requests and limits.
CONTROLLERS = ("cpu", "memory", "pids")
#: A systemd unit with this prefix and ``Delegate=yes`` holds a rootless cluster.
UNIT_PREFIX = "mk8s-"
_V1_WANTED = (*CONTROLLERS, "cpuacct", "devices")


@dataclass(slots=True)
class Hierarchies:
    """The mount points of the cgroup controllers: one for each (v1) or one for all (v2)."""

    version: int = 0  # 0: none is usable
    mounts: dict[str, str] = field(default_factory=dict)  # v1: controller -> mount point; v2: "" -> directory
    why_not: str = ""
    others: list[str] = field(default_factory=list)  # hierarchies without limits, where runc creates cgroups too

    def missing(self) -> list[str]:
        """Return the :data:`CONTROLLERS` that are unavailable in these hierarchies."""
        present = list(self.mounts)
        if self.version == 2:
            try:
                present = Path(self.mounts[""], "cgroup.controllers").read_text().split()
            except FileNotFoundError:
                present = []
        return [name for name in CONTROLLERS if name not in present]


def hierarchies_in(table: list[MountInfo]) -> Hierarchies:
    """Find the hierarchies. A cgroup2 mount counts only if v1 has neither ``memory`` nor ``cpu``."""
    v1: dict[str, str] = {}
    v2 = ""
    mount_points = []
    for mount in table:
        mount_point = mount.mount_point
        if mount.filesystem in ("cgroup", "cgroup2"):
            mount_points.append(mount_point)
        if mount.filesystem == "cgroup":
            for option in mount.options:
                if option in _V1_WANTED:
                    v1.setdefault(option, mount_point)
        elif mount.filesystem == "cgroup2":
            v2 = v2 or mount_point
    if "memory" in v1 or "cpu" in v1:
        return Hierarchies(
            1, v1, others=[mount_point for mount_point in mount_points if mount_point not in v1.values()]
        )
    if v2:
        return Hierarchies(2, {"": v2})
    return Hierarchies(0, {}, "no cgroup file system is mounted")


def mounted() -> Hierarchies:
    """Return the host's mounted cgroup hierarchies, writable or not."""
    return hierarchies_in(read())


def writable(hierarchies: Hierarchies) -> Hierarchies:
    """Return ``hierarchies`` if this process can create cgroups in all of them; otherwise none, with the reason."""
    for mount_point in hierarchies.mounts.values():
        if not os.access(mount_point, os.W_OK):
            return Hierarchies(0, {}, f"{mount_point} is not writable")
    return hierarchies


def delegated(hierarchies: Hierarchies, membership: str) -> Hierarchies:
    """Return the cgroup subtree that systemd delegates to a rootless cluster. ``membership`` is the text of
    ``/proc/self/cgroup``.
    """
    if hierarchies.version != 2:
        return Hierarchies(0, {}, "systemd delegates controllers only on cgroup v2")
    own_cgroup = next((line.removeprefix("0::") for line in membership.splitlines() if line.startswith("0::")), "")
    for unit in (Path(own_cgroup), *Path(own_cgroup).parents):
        if unit.name.startswith(UNIT_PREFIX) and unit.suffix in (".scope", ".service"):
            return writable(Hierarchies(2, {"": hierarchies.mounts[""] + str(unit)}))
    return Hierarchies(0, {}, "the cluster does not run in a delegated systemd unit")


def missing_controllers(root: bool) -> list[str]:
    """Return the :data:`CONTROLLERS` that the native container runtime cannot use for pods on this host.

    If ``root`` is true, these are the ones that are not mounted writable. Otherwise they are the ones that systemd
    does not delegate to this user, which is all of them without cgroup v2.
    """
    hierarchies = mounted()
    if root:
        return writable(hierarchies).missing()
    if hierarchies.version != 2:
        return list(CONTROLLERS)
    return of_user_manager(hierarchies).missing()


def of_user_manager(hierarchies: Hierarchies) -> Hierarchies:
    """Return the subtree of a v2 hierarchy that belongs to this user's systemd."""
    uid = outer_user()
    return Hierarchies(2, {"": f"{hierarchies.mounts['']}/user.slice/user-{uid}.slice/user@{uid}.service"})
