"""Keeps secret, projected and downward API volumes in memory, as upstream does.

Each is a tmpfs. Where the kubelet may not mount one, or the runtime would not see it, it lies in ``/dev/shm``.
"""

import contextlib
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
from minik8s.util.linux import sharedmemory
from minik8s.util.linux.privileges import has_root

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
        return os.readlink(f"/proc/{_runtime_pid(endpoint)}/ns/mnt") == os.readlink("/proc/self/ns/mnt")
    except OSError:
        return False


def _runtime_pid(endpoint: str) -> int:
    """Return the process that listens at ``endpoint``; 0 if it is in another PID namespace. Raises OSError."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(1.0)
        connection.connect(endpoint.partition("unix://")[2])
        pid, _, _ = _UCRED.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))
    return pid


class SecretMemory:
    """Creates the directories of volumes in memory, for the container runtime at ``endpoint``."""

    def __init__(self, endpoint: str) -> None:
        self._endpoint = endpoint

    def create(self, path: Path, pod: v1.Pod, size: int) -> Path:
        """Return the directory for the volume at ``path``. Raises VolumeError if it cannot be in memory.

        A directory with files stays as it is: running containers have it mounted, and would no longer see updates.
        """
        if (directory := sharedmemory.follow(path)) != path:
            return directory
        sharedmemory.remove(path)  # the link from before a reboot
        path.mkdir(parents=True, exist_ok=True)
        if mounting.is_mount(path) or any(path.iterdir()):  # stored by <= 0.7.0
            return path
        _require_idmapped_tmpfs(pod)
        with contextlib.suppress(PermissionError):
            mounting.mount_tmpfs(path, size)
            if self._runtime_sees(path):
                return path
            mounting.unmount(path)
        if not (sharedmemory.is_available() and self._runtime_sees(sharedmemory.ROOT)):
            raise VolumeError(
                "cannot keep this volume off the disk: the container runtime sees neither a tmpfs of the kubelet nor "
                "its /dev/shm: run the kubelet as root, in the runtime's mount and PID namespaces"
            )
        path.rmdir()
        return sharedmemory.create(path)

    def _runtime_sees(self, path: Path) -> bool:
        if runtime_sees_mounts(self._endpoint):
            return True
        try:
            return path.samefile(f"/proc/{_runtime_pid(self._endpoint)}/root{path}")
        except OSError:
            return False


def _require_idmapped_tmpfs(pod: v1.Pod) -> None:
    kernel = tuple(map(int, re.findall(r"\d{1,4}", os.uname().release)[:2]))
    if pod["spec"].get("hostUsers") is False and kernel < _IDMAPPED_TMPFS:
        raise VolumeError(
            "with hostUsers: false, Secret, downward API and projected volumes, such as the service account's token, "
            "need Linux 6.3 to stay off the disk: use a newer kernel, or leave out hostUsers"
        )
