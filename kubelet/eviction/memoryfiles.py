"""Measures the files that a pod keeps in memory, in its ``/dev/shm`` and its emptyDirs of the medium Memory."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import PurePath

from minik8s.apimachinery import meta, v1
from minik8s.kubelet.container import spec
from minik8s.kubelet.cri.shim.processes import live_thread
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import mounting

_SHM = "/dev/shm"


def sizes(pod: v1.Pod, layout: Layout, pids: Mapping[str, int]) -> dict[int, int]:
    """Return the bytes in each tmpfs of the pod that is not empty, by its device.

    ``pids`` are the main processes of its running containers, by their names.
    """
    found = {}
    for path in (*_volumes(pod, layout), *_shared_memory(pod, pids)):
        with suppress(OSError):  # the container has ended, or is another user's
            status = os.statvfs(path)
            if used := (status.f_blocks - status.f_bfree) * status.f_frsize:
                found[os.stat(path).st_dev] = used
    if found:
        with suppress(FileNotFoundError):
            found.pop(os.stat(_SHM).st_dev, None)  # a plain process has the machine's
    return found


def _volumes(pod: v1.Pod, layout: Layout) -> Iterator[str]:
    for volume in pod["spec"].get("volumes") or ():
        if (volume.get("emptyDir") or {}).get("medium") == "Memory":
            path = layout.volume(meta.uid(pod), "empty-dir", volume["name"])
            if mounting.is_mount(path):  # a kubelet that may not mount keeps it on the disk
                yield str(path)


def _shared_memory(pod: v1.Pod, pids: Mapping[str, int]) -> list[str]:
    """Return the path of the pod's own ``/dev/shm`` through a container in which no volume covers it, if any."""
    for container in () if pod["spec"].get("hostIPC") else spec.every_container(pod):
        targets = (
            os.path.normpath("/" + each["mountPath"].lstrip("/")) for each in container.get("volumeMounts") or ()
        )
        if (pid := pids.get(container["name"])) and not any(map(PurePath(_SHM).is_relative_to, targets)):
            return [f"/proc/{live_thread(pid)}/root{_SHM}"]
    return []
