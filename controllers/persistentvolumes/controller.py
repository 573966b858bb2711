"""The PersistentVolume controller: syncs volumes and claims one at a time, applying the steps from :mod:`.plan`."""

from typing import override

from minik8s.api import volumes
from minik8s.api.classes import default_storage_class
from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.persistentvolumes.mutation_cache import MutationCache
from minik8s.controllers.persistentvolumes.plan import (
    Bind,
    ClaimStep,
    Event,
    Finish,
    Mismatch,
    Phase,
    Provision,
    Reclaim,
    Unbind,
    VolumeStep,
    claim_bound,
    claim_status,
    claim_step,
    unbound,
    volume_step,
)
from minik8s.controllers.volumeprotection import index_claims
from minik8s.kubeclient import ApiError, Informer

#: Name the claim's provisioner; many provisioners still read the beta annotation.
PROVISIONER_ANNOTATIONS = (
    "volume.kubernetes.io/storage-provisioner",
    "volume.beta.kubernetes.io/storage-provisioner",
)
#: Resync period of pending claims, as upstream: their class may have been created meanwhile.
_RESYNC_SECONDS = 15.0
#: The queue key that requeues all pending claims, and its delay: volumes arrive in batches.
_ALL_PENDING_KEY = ""
_BATCH_SECONDS = 0.1


def _claim_keys(volume: Object) -> list[str]:
    """Return the key of the claim in a volume's ``claimRef``, if that names one."""
    return [key for key in volumes.claim_index(volume) if key != volumes.UNCLAIMED]


def _volume_keys(claim: Object) -> list[str]:
    name = claim["spec"].get("volumeName")
    return [name] if name else []


class PersistentVolumeController(BaseController):
    """Binds claims to volumes. Queue keys with a slash are claims, the others volumes. A single worker prevents double
    binding.
    """

    name = "persistentvolume-binder-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        claim_informer = self.watch("v1", "persistentvolumeclaims")
        volume_informer = self.watch("v1", "persistentvolumes")
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        index_claims(self.pods)
        self.claims = MutationCache(claim_informer)
        self.volumes = MutationCache(volume_informer)
        self.claims_api = self.client.resource("v1", "persistentvolumeclaims")
        self.volumes_api = self.client.resource("v1", "persistentvolumes")
        self.classes_api = self.client.resource("storage.k8s.io/v1", "storageclasses")
        self.events = context.recorder("persistentvolume-controller")
        claim_informer.add_index("waiting", lambda claim: [] if volumes.is_bound(claim) else [""])
        # Either side of a binding may be missing, so each object also wakes those that refer to it.
        claim_informer.add_index("volume", _volume_keys)
        volume_informer.add_index("claim", volumes.claim_index)
        self._claim_informer = claim_informer
        self._volume_informer = volume_informer
        claim_informer.on_any(self._claim_changed)
        volume_informer.on_any(self._volume_changed)

    def _claim_changed(self, claim: Object) -> None:
        referring = self._volume_informer.by_index("claim", meta.key(claim))
        for key in (meta.key(claim), *_volume_keys(claim), *map(meta.key, referring)):
            self.queue.add(key)

    def _volume_changed(self, volume: Object) -> None:
        referring = self._claim_informer.by_index("volume", meta.key(volume))
        # The claims come first, so that a volume whose claimRef was cleared is bound again before another takes it.
        for key in (*map(meta.key, referring), meta.key(volume), *_claim_keys(volume)):
            self.queue.add(key)
        is_available = (volume.get("status") or {}).get("phase") == "Available"
        if is_available and volume["spec"].get("claimRef") is None:
            self.queue.add_after(_ALL_PENDING_KEY, _BATCH_SECONDS)

    @override
    async def reconcile(self, key: str) -> None:
        if key == _ALL_PENDING_KEY:
            for waiting in self._claim_informer.by_index("waiting", ""):
                self.queue.add(meta.key(waiting))
        elif "/" in key:
            if (claim := self.claims.get(key)) is not None:
                await self._sync_claim(claim)
        elif (volume := self.volumes.get(key)) is not None:
            await self._sync_volume(volume)

    def _record_event(self, obj: Object, event: Event) -> None:
        self.events.event(obj, event.type, event.reason, event.message)

    # --- claims

    async def _sync_claim(self, claim: Object) -> None:
        storage_class = None if volumes.is_bound(claim) else await self._storage_class(claim)
        delayed = (storage_class or {}).get("volumeBindingMode") == volumes.WAIT_FOR_CONSUMER
        users = self.pods.by_index("claim", meta.key(claim)) if delayed else []
        waiting = [meta.name(p) for p in users if not is_terminal(p) and not p["spec"].get("nodeName")]
        reserved_for = [meta.key(claim)] if delayed else [meta.key(claim), volumes.UNCLAIMED]
        candidates = [] if claim["spec"].get("volumeName") else self.volumes.candidates("claim", reserved_for)
        step = claim_step(claim, candidates, self.volumes.get, delayed=delayed, pods=waiting)
        if not isinstance(step, Bind) and await self._assign_default_class(claim):
            return
        await self._apply_claim_step(claim, step, storage_class)

    async def _apply_claim_step(self, claim: Object, step: ClaimStep, storage_class: Object | None) -> None:
        match step:
            case Bind(volume):
                await self._bind(claim, volume)
                return
            case Provision():
                await self._provision(claim, storage_class)
            case Phase(name, event, once):
                old_phase = (claim.get("status") or {}).get("phase")
                await self._set_claim_status(claim, name)
                if event is not None and not (once and old_phase == name):
                    self._record_event(claim, event)
                if name == "Lost":
                    return
        self.queue.add_after(meta.key(claim), _RESYNC_SECONDS)

    async def _storage_class(self, claim: Object) -> Object | None:
        name = volumes.class_of(claim)
        if not name:
            return None
        try:
            return await self.classes_api.get(name)
        except ApiError as error:
            if error.not_found:
                return None
            raise

    async def _assign_default_class(self, claim: Object) -> bool:
        """Assign the default StorageClass retroactively to an unbound claim without one. Return whether it was
        assigned.
        """
        if volumes.has_class(claim) or claim["spec"].get("volumeName"):
            return False
        default_class = default_storage_class((await self.classes_api.list())["items"])
        if default_class is None:
            return False
        spec = {**claim["spec"], "storageClassName": meta.name(default_class)}
        self.claims.put(await self.claims_api.update({**claim, "spec": spec}))
        return True

    async def _set_claim_status(self, claim: Object, phase: str, volume: Object | None = None) -> None:
        status = claim_status(claim, phase, volume)
        if status != (claim.get("status") or {}):
            self.claims.put(await self.claims_api.update_status({**claim, "status": status}))

    async def _bind(self, claim: Object, volume: Object) -> None:
        """Bind the volume to the claim, and then the claim to the volume. The next sync completes a partial binding."""
        bound_volume = volumes.bound(volume, claim)
        if bound_volume is not volume:
            bound_volume = self.volumes.put(await self.volumes_api.update(bound_volume))
        await self._set_volume_phase(bound_volume, "Bound")
        bound_claim = claim_bound(claim, volume)
        if bound_claim is not claim:
            bound_claim = self.claims.put(await self.claims_api.update(bound_claim))
        await self._set_claim_status(bound_claim, "Bound", volume)

    async def _provision(self, claim: Object, storage_class: Object | None) -> None:
        """Annotate the claim with its class's provisioner, which then creates the volume."""
        if storage_class is None:
            name = volumes.class_of(claim)
            self._record_event(
                claim,
                Event("Warning", "ProvisioningFailed", f'storageclass.storage.k8s.io "{name}" not found'),
            )
            return
        provisioner = storage_class["provisioner"]
        if provisioner.startswith("kubernetes.io/"):
            problem = f"no volume plugin matched name: {provisioner}"
            self._record_event(claim, Event("Warning", "ProvisioningFailed", problem))
            return
        annotations = {**meta.annotations(claim), **dict.fromkeys(PROVISIONER_ANNOTATIONS, provisioner)}
        if annotations != meta.annotations(claim):
            metadata = {**claim["metadata"], "annotations": annotations}
            claim = self.claims.put(await self.claims_api.update({**claim, "metadata": metadata}))
        message = (
            f"Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the "
            "system administrator. If volume creation is delayed, please verify that the provisioner is running and "
            "correctly registered."
        )
        self._record_event(claim, Event("Normal", "ExternalProvisioning", message))

    # --- volumes

    async def _sync_volume(self, volume: Object) -> None:
        claim = await self._claim_of(volume)
        await self._apply_volume_step(volume, claim, volume_step(volume, claim))

    async def _apply_volume_step(self, volume: Object, claim: Object | None, step: VolumeStep) -> None:
        match step:
            case Phase(name):
                await self._set_volume_phase(volume, name)
            case Finish():
                assert claim is not None, "Finish is planned only for an existing claim"
                self.queue.add(meta.key(claim))
            case Mismatch(volume_event, claim_event):
                assert claim is not None, "Mismatch is planned only for an existing claim"
                self._record_event(volume, volume_event)
                self._record_event(claim, claim_event)
            case Unbind():
                volume = self.volumes.put(await self.volumes_api.update(unbound(volume)))
                await self._set_volume_phase(volume, "Available")
            case Reclaim():
                await self._reclaim(volume)

    async def _claim_of(self, volume: Object) -> Object | None:
        """Return the claim named in the volume's ``claimRef``. A cache miss is confirmed on the API server before the
        volume is released.
        """
        reference = volume["spec"].get("claimRef") or {}
        keys = _claim_keys(volume)
        if not (keys and reference.get("uid")):
            return None
        claim = self.claims.get(keys[0])
        if claim is not None and meta.uid(claim) == reference["uid"]:
            return claim
        if (volume.get("status") or {}).get("phase") in ("Released", "Failed"):
            return None
        try:
            return await self.claims_api.get(reference["name"], reference["namespace"])
        except ApiError as error:
            if error.not_found:
                return None
            raise

    async def _set_volume_phase(self, volume: Object, phase: str, event: Event | None = None) -> Object:
        status = volume.get("status") or {}
        if status.get("phase") == phase:
            return volume
        new_status = {"phase": phase}
        if event:
            new_status["message"] = event.message
            self._record_event(volume, event)
        return self.volumes.put(await self.volumes_api.update_status({**volume, "status": new_status}))

    async def _reclaim(self, volume: Object) -> None:
        """Mark the volume Released, or Failed if no plugin can carry out its reclaim policy."""
        if (volume.get("status") or {}).get("phase") != "Failed":
            volume = await self._set_volume_phase(volume, "Released")
        policy = volume["spec"].get("persistentVolumeReclaimPolicy")
        if policy == "Recycle":
            event = Event("Warning", "VolumeFailedRecycle", "No recycler plugin found for the volume!")
            await self._set_volume_phase(volume, "Failed", event)
        elif policy == "Delete" and not _has_external_provisioner(volume):
            name = meta.name(volume)
            message = f'error getting deleter volume plugin for volume "{name}": no deletable volume plugin matched'
            await self._set_volume_phase(volume, "Failed", Event("Warning", "VolumeFailedDelete", message))


def _has_external_provisioner(volume: Object) -> bool:
    provisioner = meta.annotations(volume).get(volumes.PROVISIONED_BY, "")
    return bool(provisioner and not provisioner.startswith("kubernetes.io/")) or "csi" in volume["spec"]
