"""Resolves a mount's ``subPath`` without letting it escape the volume.

A writer can swap a directory for a symlink at any time, even after our checks. So the result is only a name, which
the runtime reopens beneath the volume without following symlinks.
"""

import logging
import os
import stat

from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.cri.shim import paths

log = logging.getLogger(__name__)


def prepare(volume: str, sub: str, mount: str, container: str) -> tuple[str, str]:
    """Resolve the subPath ``sub`` within the directory ``volume``, creating missing directories.

    Return ``(volume directory, subPath's absolute path)``, both free of symlinks, for a :class:`kubelet.criapi.Mount`.

    Raises ContainerFailure with upstream's messages, which name the ``mount`` and ``container`` but reveal nothing
    about the host.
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
        # Keeping the volume's setgid bit makes new directories, and their files, inherit its group.
        os.close(paths.beneath(root, path[len(root) :], make=mode & 0o3777))
    except OSError as error:
        log.warning("subPath %s of volume %s: %s", sub, root, error)
        raise failure from None
    return root, path
