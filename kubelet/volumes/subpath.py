"""Resolves a mount's ``subPath`` without letting it escape the volume.

A writer can swap a directory for a symlink at any time, even after our checks. So the result is only a name, which
the runtime reopens beneath the volume without following symlinks.
"""

import logging
import os
import stat
from collections.abc import Mapping

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.expansion import expand, referenced
from minik8s.kubelet.container.failures import config_error
from minik8s.kubelet.cri.shim import paths
from minik8s.kubelet.volumes.hostpath import HostPaths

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


def _names_sub_path(mount: v1.VolumeMount) -> bool:
    return bool(mount.get("subPath") or mount.get("subPathExpr"))


def is_used(pod: v1.Pod, volume: str) -> bool:
    """Return whether a container of the pod mounts a subPath of this volume."""
    mounts = (mount for container in spec.every_container(pod) for mount in container.get("volumeMounts") or ())
    return any(mount["name"] == volume and _names_sub_path(mount) for mount in mounts)


def of_mount(mount: v1.VolumeMount, environment: dict[str, str]) -> str:
    """Return a mount's subPath.

    Raises ContainerFailure if its expression names an unset or empty variable, which would give the container a
    directory that is not its own.
    """
    expression = mount.get("subPathExpr") or ""
    if missing := sorted(name for name in referenced(expression) if not environment.get(name)):
        raise config_error(f"missing value for {', '.join(missing)}")
    return mount.get("subPath") or expand(expression, environment)


def require_host_paths(host: HostPaths, container: v1.Container, volumes: Mapping[str, ReadOnlyObject]) -> None:
    """Raise ContainerFailure for a subPath of a missing hostPath that has no type. Upstream does not create it."""
    for mount in filter(_names_sub_path, container.get("volumeMounts") or ()):
        source = volumes.get(mount["name"], {}).get("hostPath")
        if source and not source.get("type") and not os.path.lexists(host.find(source["path"])):
            raise config_error(
                f"stat {source['path']}: no such file or directory: a subPath needs its hostPath to exist: "
                f'create it, or give the volume "{mount["name"]}" the type DirectoryOrCreate'
            )
