"""Finds mounts that cover the machine's standard devices. Pods of releases up to 0.6.0 could leave them there."""

from typing import NamedTuple

_NAMES = ("null", "zero", "full", "random", "urandom", "tty")


class _Mount(NamedTuple):
    parent: str
    root: str
    mount_point: str
    filesystem: str


def stray_mounts(mountinfo: str) -> list[str]:
    """Return a device's path once for each mount that covers it, given the text of ``/proc/self/mountinfo``."""
    mounts = {}
    for line in mountinfo.splitlines():
        words = line.split(" ")
        mount_id, parent, _device, root, mount_point = words[:5]
        mounts[mount_id] = _Mount(parent, root, mount_point, words[words.index("-", 6) + 1])
    devices = {f"/dev/{name}" for name in _NAMES}
    on_devices = [mount for mount in mounts.values() if mount.mount_point in devices]
    return sorted(mount.mount_point for mount in on_devices if not _is_the_engines(mount, mounts.get(mount.parent)))


def _is_the_engines(mount: _Mount, parent: _Mount | None) -> bool:
    """Return whether ``mount`` is how a container got this device: bound onto a file in a ``/dev`` made for it."""
    is_device = mount.root.removeprefix("/dev").removeprefix("/") in _NAMES
    covers_device = parent is not None and (parent.filesystem == "devtmpfs" or parent.mount_point == mount.mount_point)
    return is_device and not covers_device
