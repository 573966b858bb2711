"""Pod cgroups as transient systemd slices, for an engine whose cgroup driver is ``systemd``.

Calls go over the system bus, and block. They raise OSError.
"""

import contextlib
from pathlib import Path
from typing import Any

from jeepney import DBusAddress, DBusErrorResponse, new_method_call
from jeepney.io.blocking import open_dbus_connection
from jeepney.wrappers import unwrap_msg

from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri.native.cgroups import cpu_weight
from minik8s.kubelet.cri.native.places import cgroup_key
from minik8s.kubelet.criapi import PodSandboxConfig

_MANAGER = DBusAddress("/org/freedesktop/systemd1", "org.freedesktop.systemd1", "org.freedesktop.systemd1.Manager")
_SECONDS = 30.0
_CPU_PERIODS_PER_SECOND = 10


class Slices:
    """The slices of one node."""

    def __init__(self, root_dir: str) -> None:
        self._key = cgroup_key(root_dir)

    def name(self, uid: str) -> str:
        """Return the name of a pod's slice. It has no dash, which would make systemd create a parent slice."""
        return f"mk8s_{self._key}_pod{uid.replace('-', '_')}.slice"

    def loaded(self, uid: str = "*") -> list[str]:
        """Return the names of the slices that systemd has for this pod, or by default for any."""
        (units,) = _call("ListUnitsByPatterns", "asas", [], [self.name(uid)])
        return [name for name, *_ in units]

    def create(self, config: PodSandboxConfig) -> None:
        """Start a pod's slice with its limits, or update the slice of its earlier sandbox."""
        limits = {
            "MemoryMax": config.memory_limit_in_bytes,
            "CPUQuotaPerSecUSec": config.cpu_quota * _CPU_PERIODS_PER_SECOND,
            "CPUWeight": cpu_weight(config.cpu_shares) if config.cpu_shares else 0,
            "TasksMax": config.pids_limit,
        }
        properties = [(name, ("t", value)) for name, value in limits.items() if value > 0]
        if config.memory_limit_in_bytes:
            properties.append(("MemorySwapMax", ("t", 0)))
        uid = config.metadata.uid
        if self.loaded(uid):
            _call("SetUnitProperties", "sba(sv)", self.name(uid), True, properties)
        else:
            _call("StartTransientUnit", "ssa(sv)a(sa(sv))", self.name(uid), "replace", properties, [])

    def remove(self, uid: str = "*") -> None:
        """Stop the slice of this pod, or by default of all."""
        for name in self.loaded(uid):
            _call("StopUnit", "ss", name, "replace")
            with on_host():  # on cgroup v1, runc also uses hierarchies that systemd does not clean up
                for directory in Path("/sys/fs/cgroup").glob(f"*/{name}"):
                    with contextlib.suppress(OSError):  # systemd was quicker
                        directory.rmdir()


def _call(method: str, signature: str, *arguments: Any) -> Any:
    message = new_method_call(_MANAGER, method, signature, arguments)
    try:
        with on_host():
            bus = open_dbus_connection("SYSTEM", auth_timeout=_SECONDS)
        with bus:
            return unwrap_msg(bus.send_and_get_reply(message, timeout=_SECONDS))
    except (DBusErrorResponse, ValueError) as error:  # the latter if the bus refuses us
        raise OSError(f"systemd: {error}") from error
