"""Sets up a pod's volumes before its containers start, refreshes them while they run, and tears them down.

A volume in use is set up once, and the pod waits for that. :mod:`..volumestate` records it. From then on its contents
are only refreshed, and if that fails, the volume keeps its files and the pod runs on.
"""

import asyncio
import logging
import os
import posixpath
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubeclient import ApiError, TransportError
from minik8s.kubelet.container import spec
from minik8s.kubelet.container.failures import ContainerFailure, config_error
from minik8s.kubelet.container.mounts import is_recursive_read_only, propagation
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.cri import is_docker
from minik8s.kubelet.criapi import Device, Mount
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.references import ReferenceManager
from minik8s.kubelet.volumes import (
    atomic,
    emptydir,
    envfile,
    hostpath,
    memory,
    mounting,
    nested,
    payload,
    secrets,
    subpath,
)
from minik8s.kubelet.volumes.nested import Backing, Planned
from minik8s.kubelet.volumes.ownership import has_one_id, may_assign, volume_group, write_payload
from minik8s.kubelet.volumes.payload import DEFAULT_MODE, AttachLimitError, VolumeError
from minik8s.kubelet.volumes.pvc import ClaimError, ClaimVolumes, NodeAffinityError
from minik8s.kubelet.volumes.tokens import TokenManager
from minik8s.kubelet.volumes.volumestate import MountedVolume, held_by_sandbox
from minik8s.kubelet.volumes.volumeusage import volumes_in_use
from minik8s.util.errors import error_text
from minik8s.util.linux import sharedmemory

if TYPE_CHECKING:
    from minik8s.kubelet.volumes.certificates import CertificateProjections

log = logging.getLogger(__name__)

_PAYLOAD_PLUGINS = {
    "configMap": "configmap",
    "secret": "secret",
    "downwardAPI": "downward-api",
    "projected": "projected",
}


class VolumeFailure(Exception):
    """A volume could not be set up. The message is upstream's for FailedMount."""

    #: The failures of the pod's other volumes in the same attempt.
    others: Sequence[VolumeFailure] = ()

    def __init__(self, volume: str, reason: str, operation: str = "SetUp") -> None:
        super().__init__(f'MountVolume.{operation} failed for volume "{volume}" : {reason}')
        self.volume = volume


class TearDownFailure(VolumeFailure):
    """A volume could not be torn down because a driver still has it mounted."""

    def __init__(self, reason: str) -> None:
        Exception.__init__(self, f"UnmountVolume.TearDown failed: {reason}")


class ClaimFailure(VolumeFailure):
    """A volume's claim cannot be used by the pod yet."""

    def __init__(self, volume: str, reason: str) -> None:
        missing = f"unmounted volumes=[{volume}], unattached volumes=[], failed to process volumes=[{volume}]"
        Exception.__init__(self, f"Unable to attach or mount volumes: {missing}: {reason}")
        self.volume = volume


class AttachLimitFailure(VolumeFailure):
    """The node has no room to attach a volume. Unlike the other failures, it ends the pod."""


class VolumeManager:
    """Sets up, refreshes and tears down pods' volumes.

    ``root`` says whether the kubelet may mount file systems. ``new_certificates`` is called once, for the first pod
    that projects a trust bundle or a certificate.
    """

    def __init__(
        self,
        layout: Layout,
        references: ReferenceManager,
        tokens: TokenManager,
        claims: ClaimVolumes,
        allocatable: dict[str, str],
        *,
        root: bool,
        new_certificates: Callable[[], CertificateProjections] | None = None,
    ) -> None:
        self.claims = claims
        self._layout = layout
        self._references = references
        self._tokens = tokens
        self._allocatable = allocatable
        self._root = root
        self._mounted: dict[str, dict[str, MountedVolume]] = {}  # by pod UID and volume name
        self._new_certificates = new_certificates
        self._certificates: CertificateProjections | None = None
        self._may_mount = root
        self._secret_memory: secrets.SecretMemory | None = None
        self._withholds_secrets = False

    def keep_secrets_in_memory(self, runtime_endpoint: str, *, may_mount: bool = True) -> None:
        """Keep new secret, projected and downward API volumes off the disk. Call once the runtime runs.

        Only a plain user's Docker, which the user has to choose, has them on the disk: it may be in a virtual machine.
        """
        shares_mounts = may_mount and secrets.runtime_sees_mounts(runtime_endpoint)
        self._may_mount = self._root or shares_mounts
        if shares_mounts or not is_docker(runtime_endpoint):
            self._secret_memory = secrets.SecretMemory(runtime_endpoint)
        else:
            log.warning("secret volumes stay on the disk: Docker does not see this kubelet's mounts")

    def withhold_secrets(self) -> None:
        """Leave secret, projected and downward API volumes empty, because the runtime mounts no volume."""
        self._withholds_secrets = True

    async def close(self) -> None:
        """Stop the watches. Volumes stay as they are."""
        await self.claims.csi.close()
        if self._certificates is not None:
            await self._certificates.close()

    # --- setting up ---------------------------------------------------------------------------------------------

    async def set_up(self, pod: v1.Pod) -> list[VolumeFailure]:
        """Set up those volumes in use that are not set up yet, and refresh the others. No failure stops another volume.

        Raises VolumeFailure if a volume is still not set up. Otherwise returns the failed refreshes that are due an
        event. Cheap when nothing has changed.
        """
        uid = pod["metadata"]["uid"]
        if uid not in self._mounted:
            self._mounted[uid] = self._reconstruct(pod)
        mounted = self._mounted[uid]
        failed_set_ups = []
        failed_refreshes = []
        for volume in sorted(volumes_in_use(pod), key=_is_external):  # drivers and servers can take minutes
            name = volume["name"]
            try:
                with _as_failure_of(name):
                    if name in mounted:
                        await self._refresh(pod, volume, mounted[name])
                    else:
                        mounted[name] = await self._set_up(pod, volume)
            except VolumeFailure as failure:
                if name not in mounted:
                    failed_set_ups.append(failure)
                elif mounted[name].note_failure(str(failure)):
                    failed_refreshes.append(failure)
        if failed_set_ups:
            first, *others = failed_set_ups
            first.others = [*others, *failed_refreshes]
            raise first
        return failed_refreshes

    def _reconstruct(self, pod: v1.Pod) -> dict[str, MountedVolume]:
        """Return the volumes that an earlier kubelet has set up for the pod, and that need nothing more.

        A claim must be resolved again, which changes nothing in a volume that the sandbox holds.
        """
        held = held_by_sandbox(pod)
        candidates = (volume for volume in volumes_in_use(pod) if volume["name"] in held)
        return {volume["name"]: MountedVolume() for volume in candidates if self._is_in_place(pod, volume)}

    def _is_in_place(self, pod: v1.Pod, volume: ReadOnlyObject) -> bool:
        if _payload_plugin(volume):
            path = self.path(pod, volume)
            return not path.is_symlink() and atomic.is_written(path)
        if "emptyDir" in volume:
            return self.path(pod, volume).exists()
        return "hostPath" in volume

    async def _set_up(self, pod: v1.Pod, volume: ReadOnlyObject) -> MountedVolume:
        """Set up one volume according to its type."""
        mounted = MountedVolume()
        if "hostPath" in volume:
            kind = volume["hostPath"].get("type") or ""
            with on_host():
                path = self.claims.host.place(volume["hostPath"]["path"], kind)
                if kind or not subpath.is_used(
                    pod, volume["name"]
                ):  # else a container that mounts all of it creates it
                    hostpath.prepare(path, kind)
        elif "emptyDir" in volume:
            source = volume["emptyDir"] or {}
            emptydir.set_up(self.path(pod, volume), pod, source, self._allocatable, may_mount=self._may_mount)
        elif _is_external(volume):
            await self.claims.set_up(pod, volume)
        elif "image" in volume:
            pass  # the container starter pulls it, and the runtime mounts it
        elif _payload_plugin(volume):
            mounted.files = await self._payload(pod, volume)
            self._create_payload_directory(pod, volume)
            self._write(pod, volume, mounted.files)
        else:
            kinds = [key for key in volume if key != "name"]
            raise VolumeError(f"no volume plugin matched: {', '.join(kinds) or 'nothing given'}")
        return mounted

    async def _refresh(self, pod: v1.Pod, volume: ReadOnlyObject, mounted: MountedVolume) -> None:
        """Bring the contents of a volume that is set up in line with their source."""
        if _is_external(volume):
            await self.claims.csi.refresh(pod, volume)
        elif _payload_plugin(volume):
            files = await self._payload(pod, volume)
            if files != mounted.files:
                self._write(pod, volume, files)
                mounted.files = files
                mounted.failure = ""

    def _write(self, pod: v1.Pod, volume: ReadOnlyObject, files: dict[str, atomic.File]) -> None:
        if "configMap" in volume or not self._withholds_secrets:
            write_payload(self.path(pod, volume), files, pod, volume["name"])

    def path(self, pod: v1.Pod, volume: ReadOnlyObject) -> Path:
        uid = pod["metadata"]["uid"]
        name = volume["name"]
        if "hostPath" in volume:
            return self.claims.host.find(volume["hostPath"]["path"])
        if _is_external(volume):
            return self.claims.source(pod, volume).path
        if "emptyDir" in volume:
            return self._layout.volume(uid, "empty-dir", name)
        return sharedmemory.follow(self._layout.volume(uid, _payload_plugin(volume), name))

    def _create_payload_directory(self, pod: v1.Pod, volume: ReadOnlyObject) -> None:
        """Create the directory of a ConfigMap, Secret, downward API or projected volume."""
        path = self._layout.volume(pod["metadata"]["uid"], _payload_plugin(volume), volume["name"])
        if self._secret_memory is not None and "configMap" not in volume:
            path = self._secret_memory.create(path, pod, memory.tmpfs_size(pod, {}, self._allocatable))
        else:
            path.mkdir(parents=True, exist_ok=True)
        # The modes of upstream's emptyDir and tmpfs. Containers mount it read-only.
        path.chmod(0o777 if "configMap" in volume else 0o1777)
        group = volume_group(pod)
        if group is not None and not has_one_id() and may_assign(group, "gid"):
            os.chown(path, -1, group)
            path.chmod(path.stat().st_mode | stat.S_ISGID)

    async def _payload(self, pod: v1.Pod, volume: ReadOnlyObject) -> dict[str, atomic.File]:
        """Compute the files of a ConfigMap, Secret, downward API or projected volume by relative path."""
        namespace = pod["metadata"]["namespace"]

        def lookup(kind: str, name: str) -> Object | None:
            return self._references.get(kind, namespace, name)

        if "configMap" in volume:
            source = volume["configMap"]
            name = source["name"]
            mode = source.get("defaultMode", DEFAULT_MODE)
            return payload.config_map(lookup("ConfigMap", name), source, name, mode)
        if "secret" in volume:
            source = volume["secret"]
            name = source["secretName"]
            mode = source.get("defaultMode", DEFAULT_MODE)
            return payload.secret(lookup("Secret", name), source, name, mode)
        if "downwardAPI" in volume:
            source = volume["downwardAPI"]
            return payload.downward_api(pod, source, source.get("defaultMode", DEFAULT_MODE), self._allocatable)
        source = volume["projected"]
        for part in source.get("sources") or []:
            if "serviceAccountToken" in part:
                await self._ensure_token(pod, part["serviceAccountToken"])
        certificates = await self._certificate_contents(pod, volume)
        token = partial(self._tokens.get, pod)
        return payload.projected(pod, source, lookup, token, self._allocatable, certificates)

    async def _certificate_contents(self, pod: v1.Pod, volume: ReadOnlyObject) -> dict[int, dict[str, bytes]]:
        sources = volume["projected"].get("sources") or []
        has_certificates = any("clusterTrustBundle" in source or "podCertificate" in source for source in sources)
        if not has_certificates or self._new_certificates is None:
            return {}
        self._certificates = self._certificates or self._new_certificates()
        return await self._certificates.contents(pod, volume)

    async def _ensure_token(self, pod: v1.Pod, source: ReadOnlyObject) -> None:
        try:
            await self._tokens.ensure(pod, source)
        except ApiError as error:
            raise VolumeError(f"failed to fetch token: {error}") from None
        except TransportError as error:
            raise VolumeError(f"failed to fetch token: {error_text(error)}") from None

    # --- for containers -----------------------------------------------------------------------------------------

    @on_host()
    def mounts(
        self, pod: v1.Pod, container: v1.Container, environment: dict[str, str], *, recursive_supported: bool = False
    ) -> list[Mount]:
        """Return a container's mounts, and create the mount points of those that are nested.

        Raises ContainerFailure for a subPath that escapes its volume.
        """
        volumes = {v["name"]: v for v in pod["spec"].get("volumes") or []}
        subpath.require_host_paths(self.claims.host, container, volumes)
        planned = []
        implicit = []
        for mount in container.get("volumeMounts") or []:
            volume = volumes.get(mount["name"])
            if volume is None:
                raise config_error(
                    f'cannot find volume "{mount["name"]}" to mount into container "{container["name"]}"'
                )
            sub_path = subpath.of_mount(mount, environment)
            recursive = is_recursive_read_only(mount, supported=recursive_supported)
            resolved = self._mount(pod, container, volume, mount, sub_path, recursive=recursive)
            planned.append(
                Planned(resolved, self._host_backing(resolved) if "hostPath" in volume else _backing(volume))
            )
            # A mount inside a bidirectional one would propagate, and cover the machine's own directory.
            if "hostPath" in volume and resolved.propagation != "BIDIRECTIONAL":
                implicit += self._node_directories(posixpath.join(volume["hostPath"]["path"], sub_path), planned[-1])
        planned += [inner for outer, inner in implicit if not _is_covered(inner, outer, planned)]
        covers = self._layout.pod(pod["metadata"]["uid"]) / "covers" / container["name"]
        files = [spec.termination_message_path(container)]
        try:
            return nested.prepare(planned, files, lambda target: covers / quote(str(target), safe=""))
        except OSError as error:
            raise config_error(f'cannot create a mount point for container "{container["name"]}": {error}') from None

    def _mount(
        self,
        pod: v1.Pod,
        container: v1.Container,
        volume: ReadOnlyObject,
        mount: v1.VolumeMount,
        sub_path: str,
        *,
        recursive: bool,
    ) -> Mount:
        """Resolve one ``volumeMounts`` entry to its host path, read-only flag and propagation."""
        target = mount["mountPath"]
        target = target if target.startswith("/") else f"/{target}"
        if "image" in volume:
            if not (reference := volume["image"].get("reference")):
                raise config_error(f'image volume "{volume["name"]}" has no reference')
            return Mount(target, "", True, image=reference, image_sub_path=sub_path)
        if "hostPath" in volume:
            self._restore_host_path(volume["hostPath"])
        source = str(self.path(pod, volume))
        within = ""
        is_payload = _backing(volume) is Backing.PAYLOAD
        readonly = bool(mount.get("readOnly")) or is_payload
        readonly = readonly or (_is_external(volume) and self.claims.source(pod, volume).readonly)
        if "hostPath" in volume:
            readonly = readonly or self.claims.host.readonly(volume["hostPath"]["path"])
            for below in self.claims.host.below(volume["hostPath"]["path"]):
                if Path(sub_path).is_relative_to(below.inside):
                    source = below.outside
                    sub_path = str(Path(sub_path).relative_to(below.inside))
                    readonly = readonly or below.readonly
                    break
        if sub_path:
            sub_path = atomic.sub_path(Path(source), sub_path) if is_payload else sub_path
            within, source = subpath.prepare(source, sub_path, mount["name"], container["name"])
        if self._root and propagation(mount) != "PRIVATE" and Path(source).is_relative_to(self._layout.root):
            mounting.share(Path(source))  # a driver in a pod mounts volumes for other pods
        return Mount(target, source, readonly, propagation(mount), within, recursive_read_only=recursive)

    def _restore_host_path(self, source: ReadOnlyObject) -> None:
        """Create a hostPath again that was removed under the running pod, as containerd does for a new container."""
        kind = source.get("type") or ""
        can_be_created = kind in ("", "Directory", "DirectoryOrCreate", "FileOrCreate")
        if can_be_created and not os.path.lexists(self.claims.host.find(source["path"])):
            try:
                kind = "" if kind == "Directory" else kind
                hostpath.prepare(self.claims.host.place(source["path"], kind), kind)
            except (VolumeError, OSError) as error:
                raise config_error(f"cannot create hostPath {source['path']} again: {error}") from None

    def _host_backing(self, mount: Mount) -> Backing:
        in_root_dir = Path(mount.host_path).is_relative_to(self._layout.root) and not mount.volume
        return Backing.KUBELET if in_root_dir else Backing.MACHINE

    def _node_directories(self, path: str, outer: Planned) -> list[tuple[Planned, Planned]]:
        """Return ``(outer, mount)`` for each directory of the node, such as /var/log, below the hostPath ``path``."""
        directories = []
        for below in self.claims.host.below(path):
            mount = replace(
                outer.mount,
                container_path=str(outer.target / below.inside),
                host_path=below.outside,
                readonly=outer.mount.readonly or below.readonly,
                volume="",
            )
            directories.append((outer, Planned(mount, self._host_backing(mount), implicit=True)))
        return directories

    def devices(self, pod: v1.Pod, container: v1.Container) -> list[Device]:
        """Return the raw block devices for a container's ``volumeDevices``."""
        volumes = {v["name"]: v for v in pod["spec"].get("volumes") or []}
        devices = []
        for device in container.get("volumeDevices") or []:
            source = self.claims.source(pod, volumes[device["name"]])
            devices.append(Device(device["devicePath"], str(source.path), "r" if source.readonly else "rwm"))
        return devices

    def supplemental_groups(self, uid: str) -> set[int]:
        """Return the groups that a pod's volumes give its containers. Call after :meth:`set_up`."""
        return self.claims.groups(uid)

    def variable(self, pod: v1.Pod, reference: ReadOnlyObject) -> str | None:
        """Resolve a ``fileKeyRef``; return None if its key is missing. Raises ContainerFailure."""
        named = (v for v in pod["spec"].get("volumes") or [] if v["name"] == reference["volumeName"])
        volume: ReadOnlyObject | None = next(named, None)
        if volume is None or "emptyDir" not in volume:
            raise config_error(f"no emptyDir volume is named {reference['volumeName']!r}")
        return envfile.variable(str(self.path(pod, volume)), reference["path"], reference["key"])

    # --- tearing down

    async def tear_down(self, uid: str) -> None:
        """Unmount and remove a pod's volumes. Raises TearDownFailure while a driver still has one mounted."""
        try:
            await self.claims.tear_down(uid)
        except (VolumeError, OSError) as error:
            raise TearDownFailure(str(error)) from None
        self._mounted.pop(uid, None)
        self._tokens.forget(uid)
        if self._certificates is not None:
            self._certificates.forget(uid)
        path = self._layout.volumes(uid)
        if path.exists():
            for plugin in _PAYLOAD_PLUGINS.values():
                for volume in self._layout.volume(uid, plugin, "").glob("*"):
                    sharedmemory.remove(volume)
            await mounting.remove_tree(path)

    async def remove_pod_directory(self, uid: str) -> None:
        path = self._layout.pod(uid)
        if path.exists():
            await mounting.remove_tree(path)

    def renewal_in(self, uid: str) -> float | None:
        """Return the seconds until the pod's next renewal of a token or certificate, or volume expansion check."""
        due = [self._tokens.renewal_in(uid), self.claims.csi.next_refresh_in(uid)]
        if self._certificates is not None:
            due.append(self._certificates.renewal_in(uid))
        return min((seconds for seconds in due if seconds is not None), default=None)


@contextmanager
def _as_failure_of(volume: str) -> Iterator[None]:
    """Turn the errors of the volume plugins into the VolumeFailure of the volume with this name."""
    try:
        yield
    except ClaimError as error:
        raise ClaimFailure(volume, str(error)) from None
    except AttachLimitError as error:
        raise AttachLimitFailure(volume, str(error), "WaitForAttach") from None
    except NodeAffinityError as error:
        raise VolumeFailure(volume, str(error), "NodeAffinity check") from None
    except (VolumeError, ContainerFailure) as error:
        raise VolumeFailure(volume, str(error)) from None
    except OSError as error:
        raise VolumeFailure(volume, ": ".join(map(str, filter(None, (error.strerror, error.filename))))) from None


def _payload_plugin(volume: ReadOnlyObject) -> str:
    """Return the plugin name of a volume whose files the kubelet writes, or "" for any other volume."""
    return next((plugin for field, plugin in _PAYLOAD_PLUGINS.items() if field in volume), "")


def _backing(volume: ReadOnlyObject) -> Backing:
    return Backing.PAYLOAD if _payload_plugin(volume) else Backing.OTHER


def _is_covered(inner: Planned, outer: Planned, mounts: list[Planned]) -> bool:
    """Return whether one of the pod's own ``mounts`` lies inside ``outer`` and hides the path of ``inner``."""
    return any(outer.target in mount.target.parents and inner.target.is_relative_to(mount.target) for mount in mounts)


def _is_external(volume: ReadOnlyObject) -> bool:
    """Return whether a volume is backed by a claim, a CSI driver or NFS."""
    return any(kind in volume for kind in ("persistentVolumeClaim", "ephemeral", "csi", "nfs"))


async def wait_for_references(references: ReferenceManager, pod: v1.Pod, timeout: float = 30.0) -> None:
    try:
        async with asyncio.timeout(timeout):
            await references.wait_synced(pod)
    except TimeoutError:
        raise VolumeFailure(
            "", "failed to sync configmap or secret cache: timed out waiting for the condition"
        ) from None
