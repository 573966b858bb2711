"""Docker's snap, whose commands have a ``/tmp`` of their own, and read only the visible part of the home directory."""

import os
import pwd
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost


def require_readable(directory: Path) -> None:
    """Raise ClusterError if ``docker`` could not read a Compose project below ``directory``."""
    if not dockerhost.is_snap():
        return
    home = Path(pwd.getpwuid(os.getuid()).pw_dir).resolve()
    path = directory.resolve()
    if not path.is_relative_to(home) or str(path.relative_to(home) / "project").startswith("."):
        raise ClusterError(
            f"Docker's snap cannot read {directory}: run export MK8S_HOME={home}/mk8s-clusters and try again, "
            "or install Docker from a package"
        )
