"""Keeps secret, projected and downward API volumes in memory, as upstream does, where containers can see the mount."""

import logging
import os
import re
import socket
import struct
from pathlib import Path

from minik8s.apimachinery import v1
from minik8s.kubelet import containerized
from minik8s.kubelet.cri import is_docker
from minik8s.kubelet.volumes import mounting
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.linux.privileges import has_root

log = logging.getLogger(__name__)

_IDMAPPED_TMPFS = (6, 3)  # the first Linux that can mount a tmpfs into a pod with its own user namespace
_UCRED = struct.Struct("3i")


def runtime_sees_mounts(endpoint: str) -> bool:
    """Return whether the running container runtime at ``endpoint`` sees the mounts below the root directory.

    Otherwise it might give containers the empty directory below a mount.
    """
    if endpoint.startswith("native") or containerized.is_enabled():
        return True
    if is_docker(endpoint) and has_root():  # the adapter carries them over if need be
        return True
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(1.0)
            connection.connect(endpoint.partition("unix://")[2])
            pid, _, _ = _UCRED.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))
        return os.readlink(f"/proc/{pid}/ns/mnt") == os.readlink("/proc/self/ns/mnt")
    except OSError:
        return False


def mount(path: Path, pod: v1.Pod, size: int) -> None:
    """Mount a tmpfs on a volume's directory if it is new. Without the right to, the volume stays on the disk.

    A directory with files stays too: running containers have it mounted, and would no longer see updates. Raises
    VolumeError if the pod could not use a tmpfs.
    """
    if mounting.is_mount(path) or any(path.iterdir()):
        return
    kernel = tuple(map(int, re.findall(r"\d{1,4}", os.uname().release)[:2]))
    if pod["spec"].get("hostUsers") is False and kernel < _IDMAPPED_TMPFS:
        raise VolumeError(
            "with hostUsers: false, Secret, downward API and projected volumes, such as the service account's token, "
            "need Linux 6.3 to stay off the disk: use a newer kernel, or leave out hostUsers"
        )
    try:
        mounting.mount_tmpfs(path, size)
    except PermissionError as error:
        log.warning("%s stays on the disk: cannot mount a tmpfs: %s", path, error.strerror)
