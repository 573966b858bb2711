"""Pure functions that derive the arguments of CSI calls from a volume, its pod and the CSIDriver object."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubelet.volumes.csi.attachments import name_of
from minik8s.kubelet.volumes.csi.mountpoints import VolumeData
from minik8s.kubelet.volumes.payload import VolumeError

_CONTEXT_PREFIX = "csi.storage.k8s.io/"
TOKENS = f"{_CONTEXT_PREFIX}serviceAccount.tokens"


@dataclass(frozen=True)
class VolumeSpec:
    """The parameters for mounting one CSI volume.

    ``name`` is the name of the PersistentVolume or inline volume. Each ``*_secret`` is the ``(namespace, name)`` of
    the Secret to pass to that CSI call, or None.
    """

    record: VolumeData
    name: str
    ephemeral: bool
    readonly: bool
    access_mode: str = "ReadWriteOnce"
    block: bool = False
    fs_type: str = ""
    mount_options: list[str] = field(default_factory=list)
    context: dict[str, str] = field(default_factory=dict)
    stage_secret: tuple[str, str] | None = None
    publish_secret: tuple[str, str] | None = None
    expand_secret: tuple[str, str] | None = None
    other_access_modes: tuple[str, ...] = ()


def persistent(volume: ReadOnlyObject, csi_driver: Object | None, node: str, *, readonly: bool) -> VolumeSpec:
    """Build the VolumeSpec for mounting a PersistentVolume on the node named ``node``.

    Without a CSIDriver object, the volume is assumed to need attaching.
    """
    spec = volume["spec"]
    source = spec["csi"]
    driver = source["driver"]
    handle = source["volumeHandle"]
    needs_attach = (csi_driver or {"spec": {}})["spec"].get("attachRequired", True)
    return VolumeSpec(
        VolumeData(driver, handle, name_of(driver, handle, node) if needs_attach else ""),
        meta.name(volume),
        ephemeral=False,
        readonly=readonly,
        access_mode=(spec.get("accessModes") or ["ReadWriteOnce"])[0],
        block=spec.get("volumeMode") == "Block",
        fs_type=source.get("fsType") or "",
        mount_options=spec.get("mountOptions") or [],
        context=source.get("volumeAttributes") or {},
        stage_secret=_secret(source.get("nodeStageSecretRef")),
        publish_secret=_secret(source.get("nodePublishSecretRef")),
        expand_secret=_secret(source.get("nodeExpandSecretRef")),
        other_access_modes=tuple(spec.get("accessModes") or ())[1:],
    )


def inline(pod: v1.Pod, volume: ReadOnlyObject, csi_driver: Object | None) -> VolumeSpec:
    """Build the spec of an inline ephemeral volume. Raises VolumeError if the driver does not support that mode."""
    source = volume["csi"]
    driver = source["driver"]
    modes = ((csi_driver or {}).get("spec") or {}).get("volumeLifecycleModes") or ["Persistent"]
    if csi_driver is None:
        raise VolumeError(f'volume mode "Ephemeral" not supported by driver {driver} (no CSIDriver object)')
    if "Ephemeral" not in modes:
        raise VolumeError(
            f'volume mode "Ephemeral" not supported by driver {driver} (only supports {json.dumps(modes)})'
        )
    handle = hashlib.sha256(f"{meta.uid(pod)}{volume['name']}".encode()).hexdigest()
    secret = source.get("nodePublishSecretRef")
    return VolumeSpec(
        VolumeData(driver, f"csi-{handle}"),
        volume["name"],
        ephemeral=True,
        readonly=bool(source.get("readOnly")),
        fs_type=source.get("fsType") or "",
        context=source.get("volumeAttributes") or {},
        publish_secret=(meta.namespace(pod), secret["name"]) if secret else None,
    )


def _secret(reference: ReadOnlyObject | None) -> tuple[str, str] | None:
    return (reference["namespace"], reference["name"]) if reference else None


def capability(spec: VolumeSpec, mode: str, group: int | None = None) -> dict[str, Any]:
    """Return the fields of a VolumeCapability.

    ``mode`` is CSI's access mode; ``group`` is the fsGroup for the driver to apply.
    """
    if spec.block:
        return {"block": {}, "access_mode": {"mode": mode}}
    mount: dict[str, Any] = {"fs_type": spec.fs_type, "mount_flags": spec.mount_options}
    if group is not None:
        mount["volume_mount_group"] = str(group)
    return {"mount": mount, "access_mode": {"mode": mode}}


def pod_context(
    pod: v1.Pod, spec: VolumeSpec, csi_driver: Object | None, tokens: Mapping[str, Object]
) -> dict[str, str]:
    """Return the volume context, with pod information and tokens added for drivers that request them."""
    context = dict(spec.context)
    if csi_driver is not None and csi_driver["spec"].get("podInfoOnMount"):
        account = pod["spec"].get("serviceAccountName") or ""
        context |= {
            f"{_CONTEXT_PREFIX}pod.name": meta.name(pod),
            f"{_CONTEXT_PREFIX}pod.namespace": meta.namespace(pod),
            f"{_CONTEXT_PREFIX}pod.uid": meta.uid(pod),
            f"{_CONTEXT_PREFIX}serviceAccount.name": account,
            f"{_CONTEXT_PREFIX}ephemeral": "true" if spec.ephemeral else "false",
        }
    if tokens:
        context[TOKENS] = json.dumps(tokens, separators=(",", ":"))
    return context


def group_owns_files(spec: VolumeSpec, csi_driver: Object | None) -> bool:
    """Return whether the driver's ``fsGroupPolicy`` lets the kubelet apply the pod's ``fsGroup``."""
    policy = (csi_driver or {"spec": {}})["spec"].get("fsGroupPolicy") or "ReadWriteOnceWithFSType"
    if spec.readonly or spec.block or policy == "None":
        return False
    has_one_writer = not {"ReadWriteOnce", "ReadWriteOncePod"}.isdisjoint((spec.access_mode, *spec.other_access_modes))
    return policy == "File" or (bool(spec.fs_type) and has_one_writer)
