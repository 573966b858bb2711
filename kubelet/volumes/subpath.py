"""``subPath``: the part of a volume that a container mounts, and that never leads out of it.

The volume's writers can put a link where a directory was at any moment, also after every check that we make. So what is
found here is only a name for the runtime, which opens it anew below the volume, and no link on the way.
"""

import logging
import os
import stat

from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.cri.shim import paths

log = logging.getLogger(__name__)


def prepare(volume: str, sub: str, mount: str, container: str) -> tuple[str, str]:
    """``(the volume, the path in it)`` without links, for :class:`kubelet.cri.api.Mount`; missing directories are made.

    Raises ContainerFailure; upstream's texts tell nothing about what the host has.
    """
    if sub.startswith("/"):
        raise config_error(f"error SubPath `{sub}` must not be an absolute path")
    if ".." in sub.split("/"):
        raise config_error(f"unable to provision SubPath `{sub}`: must not contain '..'")
    root = os.path.realpath(volume)
    path = os.path.realpath(os.path.join(root, sub))
    failure = config_error(f'failed to prepare subPath for volumeMount "{mount}" of container "{container}"')
    if os.path.commonpath((root, path)) != root:
        log.warning("subPath %s of volume %s leads to %s", sub, root, path)
        raise failure
    try:
        mode = stat.S_IMODE(os.stat(root).st_mode)
        # With the volume's set-group-ID bit each directory has its group, and so has what is made in it.
        os.close(paths.beneath(root, path[len(root) :], make=mode & 0o3777))
    except OSError as error:
        log.warning("subPath %s of volume %s: %s", sub, root, error)
        raise failure from None
    return root, path
