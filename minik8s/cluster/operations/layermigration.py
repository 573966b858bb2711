"""Migrates the pulled layers that release 0.5.0 has left, before a cluster uses them."""

import sys

from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.images import imagecache
from minik8s.util.host import programs


def run_if_needed(progress: Progress) -> None:
    """Check and move such layers. Call in the cluster's user namespace. One that cannot be moved stays usable."""
    if not imagecache.needs_migration():
        return
    progress.note(f"checking the pulled layers in {imagecache.location()}")
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", "migrate"]
    result = programs.run(command, env=control.environment(), timeout=None)
    for line in result.errors.splitlines():
        progress.note(line)
    if not imagecache.needs_migration():
        progress.done(f"checked the pulled layers, which are in {imagecache.layer_directory()}")
    elif not result.errors:
        progress.note(f"keep {imagecache.location()}: containers still use layers there; mk8s down and up frees it")
