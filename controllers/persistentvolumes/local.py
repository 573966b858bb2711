"""The provisioner of the class ``standard``: a volume is a directory on the node selected for its first pod.

The node's kubelet creates and removes the directory, called through the API server's proxy: ``PUT`` and ``DELETE
/local-volumes/NAME``. The kubelet chooses and returns the path. Both calls are idempotent, so the next sync recovers
from a crash at any point. Upstream's kubelet has no such calls: for ``--local-volume-nodes``, the provisioner does the
same itself. A hollow node has no disk, so its volumes have no directory.

The nodes of one machine can mount each other's directories. So a volume for many nodes has a second term in its node
affinity, which admits them. The first term always names the node that has the directory.
"""

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from typing import Any, override

from minik8s.api import hollow, localvolumes, volumes
from minik8s.api.localvolumes import PROVISIONER
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.persistentvolumes.controller import PROVISIONER_ANNOTATIONS
from minik8s.controllers.util.finalizers import remove_finalizer
from minik8s.kubeclient import ApiError, Informer, TransportError
from minik8s.util.errors import error_text
from minik8s.util.host import trees

#: Keeps a deleted volume until its data is removed; upstream's provisioners use the same name.
FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"
_HOSTNAME = "kubernetes.io/hostname"
#: Timeout in seconds for a kubelet that removes a large directory.
_REMOVAL_SECONDS = 600.0


class CannotProvision(Exception):
    """No volume can be provisioned until the claim is changed."""


class LocalProvisioner(BaseController):
    """Provisions, expands and deletes local volumes. Queue keys with a slash are claims, the others are volumes."""

    name = "local-volume-provisioner"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._options = context.options
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.volumes = self.watch("v1", "persistentvolumes")
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.claims_api = self.client.resource("v1", "persistentvolumeclaims")
        self.volumes_api = self.client.resource("v1", "persistentvolumes")
        self.classes_api = self.client.resource("storage.k8s.io/v1", "storageclasses")
        self.events = context.recorder(self.name)
        self.claims.on(self._enqueue_claim, lambda old, new: self._enqueue_claim(new))
        self.volumes.on(self._enqueue_volume, lambda old, new: self._enqueue_volume(new))
        self.nodes.on(None, self._node_updated, self._enqueue_claims)

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        if _sharing_label(old) != _sharing_label(new):
            self._enqueue_claims(new)

    def _enqueue_claims(self, node: v1.Node) -> None:
        """Try the claims again that this node may have kept from a volume for many nodes."""
        if hollow.LABEL not in meta.labels(node):
            for claim in filter(volumes.is_for_many_nodes, self.claims.list()):
                self._enqueue_claim(claim)

    def _enqueue_claim(self, claim: Object) -> None:
        if _needs_provisioning(claim) or volumes.needs_expansion(claim):
            self.queue.add(meta.key(claim))

    def _enqueue_volume(self, volume: Object) -> None:
        if meta.annotations(volume).get(volumes.PROVISIONED_BY) == PROVISIONER:
            self.queue.add(meta.key(volume))

    @override
    async def reconcile(self, key: str) -> None:
        if "/" in key:
            claim = self.claims.get(key)
            if claim is not None and _needs_provisioning(claim):
                await self._provision(claim)
            elif claim is not None and volumes.needs_expansion(claim):
                await self._expand(claim)
        elif (volume := self.volumes.get(key)) is not None:
            await self._clean_up(volume)

    # --- provisioning

    async def _provision(self, claim: Object) -> None:
        """Create the claim's directory on the selected node, and then the PersistentVolume for it."""
        name = f"pvc-{meta.uid(claim)}"  # never the claim's own name: two claims may share that
        if self.volumes.get(name) is not None:
            return
        storage_class = await self.classes_api.get(volumes.class_of(claim))
        if storage_class["provisioner"] != PROVISIONER:
            return  # the claim's author set our annotation, but the class is not ours
        message = f'External provisioner is provisioning volume for claim "{meta.key(claim)}"'
        self.events.event(claim, "Normal", "Provisioning", message)
        try:
            if storage_class.get("parameters"):
                raise CannotProvision("this provisioner has no parameters; create the class without them")
            node = self._node_for(claim)
            path = validate_volume_path((await self._call_kubelet(node, "PUT", name))["path"], name)
        except (ApiError, TransportError, OSError, CannotProvision) as error:
            text = error_text(error)
            message = f'failed to provision volume with StorageClass "{meta.name(storage_class)}": {text}'
            self.events.event(claim, "Warning", "ProvisioningFailed", message)
            if not isinstance(error, CannotProvision):
                await self._reschedule_claim(claim)
            return
        try:
            await self.volumes_api.create(volume_for(claim, name, storage_class, node, path))
        except ApiError as error:
            if error.already_exists:
                return
            raise
        self.events.event(claim, "Normal", "ProvisioningSucceeded", f"Successfully provisioned volume {name}")

    def _node_for(self, claim: Object) -> v1.Node:
        """Return the node selected for the claim. Raises ``CannotProvision`` if the claim uses unsupported features."""
        if (claim["spec"].get("volumeMode") or "Filesystem") != "Filesystem":
            raise CannotProvision("only volumeMode Filesystem is supported")
        if claim["spec"].get("dataSource") or claim["spec"].get("dataSourceRef"):
            raise CannotProvision("a dataSource is not supported")
        if claim["spec"].get("volumeAttributesClassName"):
            raise CannotProvision("a volumeAttributesClassName needs a CSI driver; remove it or use another class")
        name = meta.annotations(claim).get(volumes.SELECTED_NODE)
        if not name:
            raise CannotProvision("no node was specified: the class needs volumeBindingMode WaitForFirstConsumer")
        node = self.nodes.get(name)
        if node is None:
            raise ApiError(404, {"reason": "NotFound", "message": f'nodes "{name}" not found'})
        if volumes.is_for_many_nodes(claim) and hollow.LABEL not in meta.labels(node):
            self._check_shared(node)
        return node

    def _check_shared(self, node: v1.Node) -> None:
        """Raise CannotProvision unless every real node could mount a directory of ``node``."""
        reaching = (hollow.LABEL, volumes.SHARES_VOLUMES) if _sharing_label(node) else (hollow.LABEL,)
        others = [each for each in self.nodes.list() if each is not node and _sharing_label(each) not in reaching]
        if others:
            raise CannotProvision(
                f"ReadWriteMany and ReadOnlyMany need nodes that share one machine's files, and {meta.name(others[0])} "
                f"cannot mount a directory of {meta.name(node)}: use ReadWriteOnce, or a volume of NFS or a CSI driver"
            )

    async def _reschedule_claim(self, claim: Object) -> None:
        """Remove the selected-node annotation, so that the scheduler replaces a node that is gone or unreachable."""
        annotations = {k: v for k, v in meta.annotations(claim).items() if k != volumes.SELECTED_NODE}
        await self.claims_api.update({**claim, "metadata": {**claim["metadata"], "annotations": annotations}})

    async def _call_kubelet(self, node: v1.Node, method: str, name: str) -> Any:
        """Call the kubelet's ``/local-volumes/NAME`` endpoint through the API server's node proxy."""
        if hollow.LABEL in meta.labels(node):
            return {"path": f"/var/lib/kubelet/local-volumes/{name}"}
        if meta.name(node) in self._options.local_volume_nodes:
            directory = localvolumes.directory(Path(self._options.local_volume_root, meta.name(node)), name)
            await asyncio.to_thread(_make_directory if method == "PUT" else _remove_directory, directory)
            return {"path": str(directory)}
        path = self.client.resource("v1", "nodes").path(name=meta.name(node), subresource="proxy")
        return await self.client.json(method, f"{path}/local-volumes/{name}", timeout=_REMOVAL_SECONDS)

    async def _expand(self, claim: Object) -> None:
        """Expand the volume and then the claim, so that a crash in between leaves a claim that is retried."""
        volume = self.volumes.get(claim["spec"].get("volumeName") or "")
        if volume is None or meta.annotations(volume).get(volumes.PROVISIONED_BY) != PROVISIONER:
            return
        size = claim["spec"]["resources"]["requests"]["storage"]
        if volumes.size_of(volume["spec"]) < volumes.size_of(claim["spec"]):
            await self.volumes_api.update({**volume, "spec": {**volume["spec"], "capacity": {"storage": size}}})
        await self.claims_api.update_status({**claim, "status": volumes.resized_status(claim, size)})
        message = f"ExpandVolume succeeded for volume {meta.key(claim)}"
        self.events.event(claim, "Normal", "VolumeResizeSuccessful", message)

    # --- deleting

    async def _clean_up(self, volume: Object) -> None:
        """Delete a released volume and its directory, if its reclaim policy is Delete."""
        if volume["spec"].get("persistentVolumeReclaimPolicy") != "Delete":
            await remove_finalizer(self.volumes_api, volume, FINALIZER)  # the data is retained, so nothing to wait for
            return
        if (volume.get("status") or {}).get("phase") != "Released":
            return
        if meta.is_deleting(volume) and not meta.has_finalizer(volume, FINALIZER):
            return
        node = self._node_of(volume)
        if node is not None:  # otherwise the data disappeared with the node
            try:
                await self._call_kubelet(node, "DELETE", meta.name(volume))
            except (ApiError, TransportError, OSError) as error:
                text = error_text(error)
                self.events.event(volume, "Warning", "VolumeFailedDelete", text)
                raise
        if not meta.is_deleting(volume):
            await self.volumes_api.delete(meta.name(volume), uid=meta.uid(volume))
        live = await self.volumes_api.get(meta.name(volume))
        if meta.uid(live) == meta.uid(volume):
            await remove_finalizer(self.volumes_api, live, FINALIZER)

    def _node_of(self, volume: Object) -> v1.Node | None:
        """Return the node that has the volume's directory."""
        nodes = {meta.name(node): node for node in self.nodes.list()}
        nodes |= {meta.labels(node).get(_HOSTNAME) or name: node for name, node in nodes.items()}
        return nodes.get(localvolumes.node_of(volume, nodes))


def _sharing_label(node: v1.Node) -> str:
    """Return the label of the nodes that can mount this one's volumes, or nothing if no other can."""
    return next((label for label in (hollow.LABEL, volumes.SHARES_VOLUMES) if label in meta.labels(node)), "")


def _make_directory(path: Path) -> None:
    path.parent.mkdir(mode=0o750, exist_ok=True)
    with suppress(FileExistsError):
        path.mkdir()
        path.chmod(0o777)  # the uid of the pod that will use it is not known yet


def _remove_directory(path: Path) -> None:
    if os.path.lexists(path):
        trees.remove(path)


def _needs_provisioning(claim: Object) -> bool:
    if claim["spec"].get("volumeName") or meta.is_deleting(claim):
        return False
    # Upstream's controller manager before 1.23 writes only the beta annotation.
    return any(meta.annotations(claim).get(name) == PROVISIONER for name in PROVISIONER_ANNOTATIONS)


def validate_volume_path(path: str, name: str) -> str:
    """Validate and return the path that a kubelet reported for a volume. Raises CannotProvision.

    The path must end in the volume's name. A node chooses its own hostname label, so it could otherwise expose any
    path on another node.
    """
    if not path.startswith("/") or not path.endswith(f"/{localvolumes.FOLDER}/{name}") or ".." in path.split("/"):
        raise CannotProvision(f"the node returned the invalid path {path!r} for volume {name}")
    return path


def volume_for(claim: Object, name: str, storage_class: Object, node: v1.Node, path: str) -> Object:
    """Build a ``local`` PersistentVolume for the claim, whose directory is on ``node``."""
    policy = storage_class.get("reclaimPolicy") or "Delete"
    host = meta.labels(node).get(_HOSTNAME) or meta.name(node)
    terms = [{"matchExpressions": [{"key": _HOSTNAME, "operator": "In", "values": [host]}]}]
    if volumes.is_for_many_nodes(claim) and (label := _sharing_label(node)):
        terms.append({"matchExpressions": [{"key": label, "operator": "Exists"}]})
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": name,
            "annotations": {volumes.PROVISIONED_BY: PROVISIONER},
            "finalizers": [FINALIZER] if policy == "Delete" else [],
        },
        "spec": {
            "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
            "accessModes": claim["spec"]["accessModes"],
            "claimRef": volumes.claim_reference(claim),
            "persistentVolumeReclaimPolicy": policy,
            "storageClassName": meta.name(storage_class),
            "volumeMode": "Filesystem",
            "local": {"path": path},
            **({"mountOptions": storage_class["mountOptions"]} if storage_class.get("mountOptions") else {}),
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        },
    }
