"""What a driver is asked for one volume of a pod: made of the volume, the pod and what the driver's CSIDriver says. Pure functions."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.csi.attachments import name_of
from minik8s.kubelet.csi.mountpoints import VolumeData
from minik8s.kubelet.volumes.payload import VolumeError

_CONTEXT_PREFIX = "csi.storage.k8s.io/"
TOKENS = f"{_CONTEXT_PREFIX}serviceAccount.tokens"


@dataclass(frozen=True)
class VolumeSpec:
    """``name`` is that of the PersistentVolume, or of the pod's own volume. Secrets are (namespace, name)."""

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


def persistent(volume: Object, about: Object | None, node: str, *, readonly: bool) -> VolumeSpec:
    """A PersistentVolume. ``about`` is the CSIDriver; without one the volume has to be attached."""
    spec = volume["spec"]
    source = spec["csi"]
    driver, handle = source["driver"], source["volumeHandle"]
    attached = (about or {"spec": {}})["spec"].get("attachRequired", True)
    return VolumeSpec(
        VolumeData(driver, handle, name_of(driver, handle, node) if attached else ""),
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
    )


def inline(pod: Object, volume: Object, about: Object | None) -> VolumeSpec:
    """A volume that the pod itself describes, and that lives and ends with it. Raises VolumeError when the driver makes none."""
    source = volume["csi"]
    driver, modes = source["driver"], ((about or {}).get("spec") or {}).get("volumeLifecycleModes") or ["Persistent"]
    if about is None:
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


def _secret(reference: Object | None) -> tuple[str, str] | None:
    return (reference["namespace"], reference["name"]) if reference else None


def capability(wanted: VolumeSpec, mode: str, group: int | None = None) -> dict[str, Any]:
    """``mode`` is the driver's name for the access mode; ``group`` owns the files, where the driver sees to that."""
    if wanted.block:
        return {"block": {}, "access_mode": {"mode": mode}}
    mount: dict[str, Any] = {"fs_type": wanted.fs_type, "mount_flags": wanted.mount_options}
    if group is not None:
        mount["volume_mount_group"] = str(group)
    return {"mount": mount, "access_mode": {"mode": mode}}


def pod_context(pod: Object, wanted: VolumeSpec, about: Object | None, tokens: Mapping[str, Object]) -> dict[str, str]:
    """What the volume's context says besides, for drivers that want to know whose the volume is."""
    found = dict(wanted.context)
    if about is not None and about["spec"].get("podInfoOnMount"):
        account = pod["spec"].get("serviceAccountName") or ""
        found |= {
            f"{_CONTEXT_PREFIX}pod.name": meta.name(pod),
            f"{_CONTEXT_PREFIX}pod.namespace": meta.namespace(pod),
            f"{_CONTEXT_PREFIX}pod.uid": meta.uid(pod),
            f"{_CONTEXT_PREFIX}serviceAccount.name": account,
            f"{_CONTEXT_PREFIX}ephemeral": "true" if wanted.ephemeral else "false",
        }
    if tokens:
        found[TOKENS] = json.dumps(tokens, separators=(",", ":"))
    return found


def group_owns_files(wanted: VolumeSpec, about: Object | None) -> bool:
    """Whether the kubelet gives the files to the pod's ``fsGroup``, by the driver's ``fsGroupPolicy``."""
    policy = (about or {"spec": {}})["spec"].get("fsGroupPolicy") or "ReadWriteOnceWithFSType"
    if wanted.readonly or wanted.block or policy == "None":
        return False
    return policy == "File" or (bool(wanted.fs_type) and wanted.access_mode == "ReadWriteOnce")
