"""Resolves the ``recursiveReadOnly`` and ``mountPropagation`` modes of volume mounts, and builds the ``volumeMounts``
of a container's status (upstream's ``kubelet_pods.go``).
"""

from minik8s.apimachinery import v1
from minik8s.kubelet.container.failures import config_error

_PROPAGATION = {"HostToContainer": "HOST_TO_CONTAINER", "Bidirectional": "BIDIRECTIONAL"}


def is_recursive_read_only(mount: v1.VolumeMount, *, supported: bool) -> bool:
    """Return whether a volume mount is to be made recursively read-only: it asks for ``Enabled`` or ``IfPossible``, and
    ``supported`` says that the runtime can do it. Raises ContainerFailure for ``Enabled`` without that support.
    """
    if mount.get("recursiveReadOnly") == "Enabled" and not supported:
        raise config_error(
            f'failed to resolve recursive read-only mode: volume "{mount["name"]}" requested recursive read-only mode, '
            "but it is not supported by the runtime"
        )
    return supported and _wants_recursive(mount)


def mount_statuses(container: v1.Container, *, recursive_supported: bool) -> list[v1.VolumeMountStatus]:
    """Return ``volumeMounts`` for the container's status.

    ``recursiveReadOnly: IfPossible`` is reported as ``Enabled`` if the runtime supports it (``recursive_supported``),
    otherwise as ``Disabled``.
    """
    statuses = []
    for mount in container.get("volumeMounts") or ():
        entry: v1.VolumeMountStatus = {"name": mount["name"], "mountPath": mount["mountPath"]}
        if mount.get("readOnly"):
            mode = "Enabled" if recursive_supported and _wants_recursive(mount) else "Disabled"
            entry.update({"readOnly": True, "recursiveReadOnly": mode})
        statuses.append(entry)
    return statuses


def _wants_recursive(mount: v1.VolumeMount) -> bool:
    return mount.get("recursiveReadOnly") in ("Enabled", "IfPossible")


def propagation(mount: v1.VolumeMount) -> str:
    return _PROPAGATION.get(mount.get("mountPropagation") or "", "PRIVATE")
