"""A complete third-party-style CSI driver for tests: a node plugin per node, plus the work of the sidecar controllers.

``python -m tests.e2e.csi_driver KUBECONFIG DISKS KUBELET_ROOT...`` runs until it is killed.
"""

import asyncio
import contextlib
import shutil
import sys
from pathlib import Path
from typing import Any

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config
from tests.kubelet.volumes.csi.driver import NAME, NodeDriver


class Controller:
    """Polls claims, volumes and attachments, and provisions, resizes, deletes and attaches volumes."""

    def __init__(self, client: Client, disks: Path) -> None:
        self.disks = disks
        self.claims = client.resource("v1", "persistentvolumeclaims")
        self.volumes = client.resource("v1", "persistentvolumes")
        self.classes = client.resource("storage.k8s.io/v1", "storageclasses")
        self.attachments = client.resource("storage.k8s.io/v1", "volumeattachments")

    async def run(self) -> None:
        steps: list[tuple[Any, Any]] = [
            (self.claims, self.provision), (self.claims, self.resize), (self.volumes, self.delete),
            (self.attachments, self.attach),
        ]  # fmt: skip
        while True:
            for resource, step in steps:
                for found in (await resource.list())["items"]:
                    with contextlib.suppress(ApiError):  # modified concurrently
                        await step(found)
            await asyncio.sleep(0.1)

    async def provision(self, claim: Object) -> None:
        maker = meta.annotations(claim).get("volume.kubernetes.io/storage-provisioner")
        if maker != NAME or claim["spec"].get("volumeName") or meta.is_deleting(claim):
            return
        storage_class = await self.classes.get(claim["spec"]["storageClassName"])
        delayed = storage_class["volumeBindingMode"] == volumes.WAIT_FOR_CONSUMER
        if delayed and volumes.SELECTED_NODE not in meta.annotations(claim):
            return
        await self.volumes.create(
            {
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": f"pvc-{meta.uid(claim)}", "annotations": {volumes.PROVISIONED_BY: NAME}},
                "spec": {
                    "capacity": claim["spec"]["resources"]["requests"],
                    "accessModes": claim["spec"]["accessModes"],
                    "claimRef": volumes.claim_reference(claim),
                    "persistentVolumeReclaimPolicy": "Delete",
                    "storageClassName": claim["spec"]["storageClassName"],
                    "csi": {"driver": NAME, "volumeHandle": meta.uid(claim), "fsType": "ext4"},
                },
            }
        )

    async def resize(self, claim: Object) -> None:
        if not volumes.needs_expansion(claim):
            return
        volume = await self.volumes.get(claim["spec"]["volumeName"])
        if "csi" in volume["spec"] and volumes.size_of(volume["spec"]) < volumes.size_of(claim["spec"]):
            pending = {"type": "FileSystemResizePending", "status": "True"}
            await self.claims.update_status({**claim, "status": {**claim["status"], "conditions": [pending]}})
            capacity = claim["spec"]["resources"]["requests"]
            await self.volumes.update({**volume, "spec": {**volume["spec"], "capacity": capacity}})

    async def delete(self, volume: Object) -> None:
        made = meta.annotations(volume).get(volumes.PROVISIONED_BY) == NAME
        if made and volume["status"]["phase"] == "Released":
            shutil.rmtree(self.disks / volume["spec"]["csi"]["volumeHandle"], ignore_errors=True)
            await self.volumes.delete(meta.name(volume))

    async def attach(self, attachment: Object) -> None:
        if attachment["spec"]["attacher"] == NAME and not (attachment.get("status") or {}).get("attached"):
            await self.attachments.update_status({**attachment, "status": {"attached": True}})


async def main(kubeconfig: str, disks: str, *roots: str) -> None:
    for root in map(Path, roots):
        await NodeDriver(Path(disks), root, node_id=root.name).start()
    async with Client(Config.load(kubeconfig)) as client:
        await Controller(client, Path(disks)).run()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
