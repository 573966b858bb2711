"""Finds the user's directories in the virtual machine of Docker Desktop, which is the engine's host there."""

from pathlib import Path

from minik8s.kubelet.containerized import is_enabled, on_host
from minik8s.kubelet.volumes.hostpath import NodeMount

_SHARES = Path("/host_mnt")
#: Not /tmp and /var, which a node has for itself.
_USER_DIRECTORIES = ("Users", "Volumes", "private", "home")


def shared_directories() -> list[NodeMount]:
    """Map each directory that Docker Desktop shares, such as ``/Users``, to its path on the engine's host."""
    if not is_enabled():
        return []
    with on_host():
        return [NodeMount(f"/{name}", str(_SHARES / name)) for name in _USER_DIRECTORIES if (_SHARES / name).is_dir()]
