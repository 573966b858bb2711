"""0.5.0 kept the pulled layers, which all clusters of a user share, in a cache that the user may clean."""

import sys

from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.images import imagecache
from minik8s.util.host import programs


def is_needed(home: Home, stored: Spec | None) -> bool:
    return imagecache.needs_migration()


def run(home: Home, stored: Spec | None, progress: Progress) -> None:
    """Check and move the layers. One that cannot be moved stays usable."""
    progress.note(f"checking the pulled layers in {imagecache.location()}")
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", "migrate"]
    result = programs.run(command, env=control.environment(), timeout=None)
    for line in result.errors.splitlines():
        progress.note(line)
    if not imagecache.needs_migration():
        progress.done(f"checked the pulled layers, which are in {imagecache.layer_directory()}")
    elif not result.errors:
        progress.note(f"keep {imagecache.location()}: containers still use layers there; mk8s down and up frees it")
