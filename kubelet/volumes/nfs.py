"""Mounts NFS volumes, once per pod, with the node's ``mount`` command.

This needs NFS support in the kernel and the mount helper (``nfs-common`` on Debian).
"""

import re
from collections.abc import Sequence
from pathlib import Path

from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.volumes import mounting
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.util.host import programs

#: The mount timeout; the pod's next sync retries.
_SECONDS = 120.0
#: Any pod author can set the server, so it must never parse as an option.
_SERVER = re.compile(r"[A-Za-z0-9][-A-Za-z0-9._]*|\[?[0-9A-Fa-f:.]+(%[A-Za-z0-9]+)?\]?")


def arguments(source: ReadOnlyObject, target: Path, options: Sequence[str]) -> list[str]:
    """Return the arguments of ``mount``. Raises VolumeError for an invalid server or path."""
    server = source["server"]
    path = source["path"]
    if not _SERVER.fullmatch(server) or not path.startswith("/"):
        raise VolumeError(f"{server}:{path} is not a valid NFS export")
    if ":" in server and not server.startswith("["):
        server = f"[{server}]"
    option_flags = ["-o", ",".join(options)] if options else []
    return ["-t", "nfs", *option_flags, f"{server}:{path}", str(target)]


async def set_up(source: ReadOnlyObject, target: Path, options: Sequence[str], *, readonly: bool) -> None:
    """Mount an NFS export unless it is already mounted. Raises VolumeError or OSError."""
    if mounting.is_mounted(target):
        return
    mount_arguments = arguments(source, target, [*options, *(["ro"] if readonly else [])])
    target.mkdir(mode=0o750, parents=True, exist_ok=True)
    result = await programs.run_async(["mount", *mount_arguments], timeout=_SECONDS)
    if result.timed_out:
        raise VolumeError(f"mount of {source['server']}:{source['path']} took longer than {_SECONDS:g} s")
    if result.code:
        raise VolumeError(
            f"mount failed: exit status {result.code}\n"
            "Mounting command: mount\n"
            f"Mounting arguments: {' '.join(mount_arguments)}\n"
            f"Output: {(result.stdout + result.stderr).decode(errors='replace')}"
        )
