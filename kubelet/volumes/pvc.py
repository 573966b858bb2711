"""Resolves a pod's PersistentVolumeClaims to PersistentVolumes, and those to paths on this node.

Inline CSI and NFS volumes, which have no claim, are mounted here too.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from minik8s.api import localvolumes, volumes
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubelet.container import spec as podspec
from minik8s.kubelet.container.security import fs_group
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import hostpath, mounting, mountoptions, nfs, ownership, secrets
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.kubelet.volumes.local import LocalVolumes
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.kubelet.volumes.volumestate import held_by_sandbox
from minik8s.util.errors import error_text
from minik8s.util.strconv import parse_int64

_PROTECTION = "kubernetes.io/pvc-protection"
_GID = "pv.beta.kubernetes.io/gid"


class ClaimError(Exception):
    """The claim is unbound, or bound to a volume that the pod may not use. The message is upstream's."""


class NodeAffinityError(VolumeError):
    """The volume is another node's. Only a pod that has bypassed the scheduler can meet this."""


@dataclass(frozen=True, slots=True)
class Source:
    """Where a volume is on the node, and whether containers must mount it read-only.

    ``group`` is the one that the PersistentVolume's annotation gives to the pod's containers. If ``path`` is a bind
    mount, ``origin`` is the volume's own directory.
    """

    path: Path
    readonly: bool
    group: int | None = None
    origin: Path | None = None


class VolumePlugin(Protocol):
    """Mounts the volumes of external drivers. :class:`kubelet.volumes.csi.plugin.CSIPlugin` documents the methods."""

    async def set_up(
        self,
        pod: v1.Pod,
        volume: ReadOnlyObject,
        persistent_volume: Object | None = None,
        *,
        claim: str = "",
        readonly: bool = False,
    ) -> Path: ...

    async def refresh(self, pod: v1.Pod, volume: ReadOnlyObject) -> None: ...

    def next_refresh_in(self, uid: str) -> float | None: ...

    async def tear_down(self, uid: str) -> None: ...

    async def unstage(self) -> bool: ...

    async def close(self) -> None: ...


class ClaimVolumes:
    """Sets up claim-backed volumes.

    Each claim of a pod is resolved once, and the result is kept for the pod's lifetime. ``node()`` returns this Node,
    which a PersistentVolume's node affinity must admit. ``node_roots`` holds the root directories of the nodes that
    share their volumes with this one. ``runtime`` is the container runtime's endpoint.
    """

    def __init__(
        self,
        client: Client,
        layout: Layout,
        csi: VolumePlugin,
        host: HostPaths | None = None,
        record_event: RecordEvent | None = None,
        *,
        node: Callable[[], v1.Node] | None = None,
        node_roots: Path | None = None,
        runtime: str = "native://",
    ) -> None:
        self._node_roots = node_roots
        self._runtime = runtime
        self._node = node
        self._record_event = record_event
        self.host = host or HostPaths()
        self.csi = csi
        self._layout = layout
        self._claims = client.resource("v1", "persistentvolumeclaims")
        self._volumes = client.resource("v1", "persistentvolumes")
        self._sources: dict[tuple[str, str], Source] = {}
        self._sole_users: dict[str, str] = {}  # the pod UID by the name of a ReadWriteOncePod volume

    def source(self, pod: v1.Pod, volume: ReadOnlyObject) -> Source:
        """Return a volume's path and read-only flag. Call after ``set_up``."""
        return self._sources[pod["metadata"]["uid"], volume["name"]]

    def groups(self, uid: str) -> set[int]:
        """Return the groups that the volumes of a pod, once they are set up, give to its containers."""
        return {source.group for key, source in self._sources.items() if key[0] == uid and source.group is not None}

    def uses(self, path: Path) -> bool:
        """Return whether any pod on this node has a volume set up at ``path``.

        That includes a force-deleted pod whose containers are still running.
        """
        return any(path in (source.path, source.origin) for source in self._sources.values())

    async def tear_down(self, uid: str) -> None:
        """Unmount and forget a pod's volumes. Raises VolumeError or OSError if a CSI volume is still mounted."""
        await self.csi.tear_down(uid)
        for key in [key for key in self._sources if key[0] == uid]:
            del self._sources[key]
        for name in [name for name, user in self._sole_users.items() if user == uid]:
            del self._sole_users[name]

    async def set_up(self, pod: v1.Pod, volume: ReadOnlyObject) -> None:
        """Resolve and mount a volume. Raises ClaimError, VolumeError or OSError."""
        key = pod["metadata"]["uid"], volume["name"]
        if "nfs" in volume:
            self._sources[key] = await self._set_up_nfs(pod, volume["name"], volume["nfs"])
        elif "csi" in volume:
            path = await self.csi.set_up(pod, volume)
            self._sources[key] = Source(path, bool(volume["csi"].get("readOnly")))
        else:
            name = volumes.claims_of({**pod, "spec": {"volumes": [volume]}})[volume["name"]]
            self._sources[key] = await self._set_up_claim(pod, volume, name)

    async def _set_up_claim(self, pod: v1.Pod, volume: ReadOnlyObject, claim: str) -> Source:
        """Resolve a claim to its PersistentVolume, and set that up."""
        claim_key = f"{pod['metadata']['namespace']}/{claim}"
        try:
            persistent_volume = await self._volume_of(pod, volume, claim)
        except ClaimError as error:
            raise ClaimError(f"error processing PVC {claim_key}: {error}") from None
        self._admit(pod, persistent_volume, is_held=volume["name"] in held_by_sandbox(pod))
        source = await self._set_up_persistent(pod, volume, claim, persistent_volume)
        group = parse_int64(meta.annotations(persistent_volume).get(_GID, ""))
        return source if group is None else replace(source, group=group)

    def _admit(self, pod: v1.Pod, volume: Object, *, is_held: bool) -> None:
        """Raise VolumeError if a PersistentVolume is another node's, or only another pod may use it.

        A pod whose sandbox holds the volume already keeps it.
        """
        if not is_held and self._node and not volumes.reachable_from(volume, meta.labels(self._node())):
            raise NodeAffinityError("no matching NodeSelectorTerms")
        if volume["spec"].get("accessModes") == ["ReadWriteOncePod"]:
            if not is_held and self._sole_users.get(meta.name(volume)) not in (None, meta.uid(pod)):
                raise VolumeError("volume uses the ReadWriteOncePod access mode and is already in use by another pod")
            self._sole_users[meta.name(volume)] = meta.uid(pod)

    async def _set_up_persistent(
        self, pod: v1.Pod, volume: ReadOnlyObject, claim: str, persistent_volume: Object
    ) -> Source:
        """Set up a CSI, NFS, local or hostPath PersistentVolume."""
        spec = persistent_volume["spec"]
        readonly = bool((volume.get("persistentVolumeClaim") or {}).get("readOnly"))
        _check_use(pod, volume["name"], spec.get("volumeMode") or "Filesystem")
        if "csi" in spec:
            return Source(
                await self.csi.set_up(pod, volume, persistent_volume, claim=claim, readonly=readonly), readonly
            )
        if "nfs" in spec:
            source = {**spec["nfs"], "readOnly": readonly or spec["nfs"].get("readOnly")}
            return await self._set_up_nfs(pod, meta.name(persistent_volume), source, spec.get("mountOptions") or [])
        is_held = volume["name"] in held_by_sandbox(pod)  # an earlier kubelet has prepared it
        if _is_provisioned_locally(persistent_volume):
            path = self._local_directory(pod, persistent_volume)
        else:
            node_path = (spec.get("hostPath") or spec.get("local") or {}).get("path", "")
            kind = (spec["hostPath"].get("type") or "") if "hostPath" in spec else "Directory"
            with on_host():
                path = self.host.place(node_path, kind)
            readonly = readonly or self.host.readonly(node_path)
        restrictions = mountoptions.restrictions(spec.get("mountOptions") or ())
        readonly = readonly or "ro" in restrictions
        if "hostPath" in spec and set(spec.get("mountOptions") or ()) - {"ro"} and not is_held:
            raise VolumeError("mount options are not supported for this volume type; use a local volume")
        is_block = spec.get("volumeMode") == "Block"
        if is_block or not is_held:
            path = _prepare(persistent_volume, path)
        if "local" in spec and not (is_block or is_held or readonly):
            await self._apply_fs_group(pod, meta.name(persistent_volume), path)
        if "local" in spec and not is_block and restrictions - {"ro"}:
            target = self._layout.volume(meta.uid(pod), "local-volume", meta.name(persistent_volume))
            if not (is_held or mounting.is_mounted(target)) and (needed := mountoptions.to_apply(path, restrictions)):
                self._bind(path, target, needed)
            if mounting.is_mounted(target):  # stored by <= 0.7.0: its running pods keep what they have
                return Source(target, readonly, origin=path)
        return Source(path, readonly)

    def _bind(self, path: Path, target: Path, restrictions: set[str]) -> None:
        refusal = f"the mountOptions {','.join(sorted(restrictions))} cannot be applied"
        remedy = "remove them, or run the cluster as root"
        if not secrets.runtime_sees_mounts(self._runtime):
            raise VolumeError(f"{refusal}: the runtime does not see the kubelet's mounts; {remedy}")
        try:
            mountoptions.bind(path, target, restrictions)
        except OSError as error:
            raise VolumeError(f"{refusal}: {error.strerror}; {remedy}") from None

    async def _apply_fs_group(self, pod: v1.Pod, name: str, path: Path) -> None:
        """Give a local volume the pod's fsGroup, unless that would change the files under another pod."""
        group = ownership.volume_group(pod)
        if group is None:
            return
        if not self.uses(path):
            await ownership.set_volume_ownership(pod, path)
            return
        with on_host():
            current = path.stat().st_gid
        could_apply = ownership.may_assign(group, "gid") and not ownership.has_one_id()
        if current != group and could_apply and self._record_event:
            message = f"The requested fsGroup is {fs_group(pod)}, but the volume {name} has GID {current}."
            self._record_event(pod, "Warning", "AlreadyMountedVolume", f"{message} The volume may not be shareable.")

    def _local_directory(self, pod: v1.Pod, volume: Object) -> Path:
        """Return the directory of a provisioned volume. Raises VolumeError if its data is missing.

        A volume that was deleted with its claim, and that a snapshot of the objects has brought back, starts empty.
        """
        name = meta.name(volume)
        local = LocalVolumes(self._layout.root)
        if self._node_roots and volumes.is_for_many_nodes(volume):
            with on_host():
                if node := localvolumes.node_of(volume, [root.name for root in self._node_roots.iterdir()]):
                    local = LocalVolumes((self._node_roots / node).resolve())
        path = local.path(name)
        if path.exists():
            return path
        if not local.was_deleted(name):
            raise VolumeError(
                f'path "{path}" does not exist: mount the disk that holds the volume, restore a backup, '
                "or create that directory with mode 777 to start empty"
            )
        local.make(name)
        if self._record_event:
            message = f"the directory of volume {name} was gone, so the volume starts empty: {path}"
            self._record_event(pod, "Warning", "VolumeRecreated", message)
        return path

    async def _set_up_nfs(self, pod: v1.Pod, name: str, source: ReadOnlyObject, options: Sequence[str] = ()) -> Source:
        path = self._layout.volume(meta.uid(pod), "nfs", name)
        readonly = bool(source.get("readOnly"))
        await nfs.set_up(source, path, options, readonly=readonly)
        return Source(path, readonly)

    async def _volume_of(self, pod: v1.Pod, volume: ReadOnlyObject, name: str) -> Object:
        """Return the claim's PersistentVolume. Raises ClaimError unless the two are bound to each other."""
        claim = await _fetch("PVC", self._claims.get(name, pod["metadata"]["namespace"]))
        if "ephemeral" in volume and (problem := volumes.not_for_pod(pod, claim)):
            raise ClaimError(problem)
        if meta.is_deleting(claim) and not meta.has_finalizer(claim, _PROTECTION):
            raise ClaimError("PVC is being deleted")
        if (claim.get("status") or {}).get("phase") != "Bound":
            raise ClaimError("PVC is not bound")
        bound_to = claim["spec"].get("volumeName")
        if not bound_to:
            raise ClaimError("PVC has empty pvc.Spec.VolumeName")
        persistent_volume = await _fetch(f"PV {bound_to}", self._volumes.get(bound_to))
        reference = persistent_volume["spec"].get("claimRef")
        if not reference:
            raise ClaimError(
                f"found PV object {bound_to} but it has a nil pv.Spec.ClaimRef "
                "indicating it is not yet bound to the claim"
            )
        if reference.get("uid") != meta.uid(claim):
            raise ClaimError(
                f"found PV object {bound_to} but its pv.Spec.ClaimRef.UID {reference.get('uid', '')} does not point to "
                f"claim.UID {meta.uid(claim)}"
            )
        return persistent_volume


async def _fetch(what: str, request: Awaitable[Object]) -> Object:
    try:
        return await request
    except (ApiError, TransportError) as error:
        raise ClaimError(f"failed to fetch {what} from API server: {error_text(error)}") from None


def _is_provisioned_locally(volume: ReadOnlyObject) -> bool:
    path = (volume["spec"].get("local") or {}).get("path", "")
    is_ours = meta.annotations(volume).get(volumes.PROVISIONED_BY) == localvolumes.PROVISIONER
    return is_ours and path.endswith(f"/{localvolumes.FOLDER}/{meta.name(volume)}")


def _check_use(pod: v1.Pod, volume: str, mode: str) -> None:
    """Raise ClaimError if a Filesystem volume is listed in volumeDevices, or a Block volume in volumeMounts."""
    forbidden_field = "volumeDevices" if mode == "Filesystem" else "volumeMounts"
    containers: list[ReadOnlyObject] = [*podspec.every_container(pod)]
    if any(use["name"] == volume for container in containers for use in container.get(forbidden_field) or ()):
        raise ClaimError(f"volume {volume} has volumeMode {mode}, but is specified in {forbidden_field}")


def _prepare(volume: ReadOnlyObject, path: Path) -> Path:
    """Check and prepare a hostPath or local PersistentVolume, and return the path to mount.

    Any path is allowed, since only administrators can create PersistentVolumes.
    """
    spec = volume["spec"]
    with on_host():
        if "hostPath" in spec:
            hostpath.prepare(path, spec["hostPath"].get("type") or "")
            return path
        if "local" not in spec:
            raise VolumeError("no volume plugin matched")
        if spec.get("volumeMode") == "Block":
            return hostpath.block_device(path)
        if path.is_block_device():
            raise VolumeError(f"{path} is a block device: mount its file system, and name that directory instead")
        if not path.exists():
            raise VolumeError(f'path "{path}" does not exist')
        if not path.is_dir():
            raise VolumeError("only directory and block device are supported")
    return path
