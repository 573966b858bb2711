"""Finds mounts that cover the machine's standard devices. Pods of releases up to 0.6.0 could leave them there."""

from minik8s.util.linux.mounts import MountInfo

_NAMES = ("null", "zero", "full", "random", "urandom", "tty")


def stray_mounts(table: list[MountInfo]) -> list[str]:
    """Return a device's path once for each mount that covers it."""
    mounts = {mount.id: mount for mount in table}
    devices = {f"/dev/{name}" for name in _NAMES}
    on_devices = [mount for mount in mounts.values() if mount.mount_point in devices]
    return sorted(mount.mount_point for mount in on_devices if not _is_the_engines(mount, mounts.get(mount.parent)))


def _is_the_engines(mount: MountInfo, parent: MountInfo | None) -> bool:
    """Return whether ``mount`` is how a container got this device: bound onto a file in a ``/dev`` made for it."""
    is_device = mount.root.removeprefix("/dev").removeprefix("/") in _NAMES
    covers_device = parent is not None and (parent.filesystem == "devtmpfs" or parent.mount_point == mount.mount_point)
    return is_device and not covers_device
