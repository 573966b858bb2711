"""Creates a pod-owned PersistentVolumeClaim for each generic ephemeral volume. Upstream:
``pkg/controller/volume/ephemeral``.
"""

from typing import override

from minik8s.api import volumes
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.volumeprotection import index_claims
from minik8s.kubeclient import ApiError, Informer
from minik8s.util.errors import error_text


class ForeignClaim(Exception):
    """A claim with the required name exists, but the pod does not own it."""


def claim_for(pod: v1.Pod, volume: v1.Volume) -> Object:
    template = volume["ephemeral"]["volumeClaimTemplate"]
    template_metadata = template.get("metadata") or {}
    metadata = {
        "name": volumes.ephemeral_claim(pod, volume),
        "namespace": meta.namespace(pod),
        "ownerReferences": [meta.controller_reference(pod)],
        **{field: template_metadata[field] for field in ("annotations", "labels") if template_metadata.get(field)},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": template["spec"]}


class EphemeralVolumeController(BaseController):
    name = "ephemeral-volume-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        self.claims = self.watch("v1", "persistentvolumeclaims")
        index_claims(self.pods)
        self.api = self.client.resource("v1", "persistentvolumeclaims")
        self.events = context.recorder("ephemeral_volume")
        self.pods.on(self._enqueue_pod)
        self.claims.on(delete=self._claim_deleted)

    def _enqueue_pod(self, pod: v1.Pod) -> None:
        if any("ephemeral" in volume for volume in pod["spec"].get("volumes") or ()):
            self.queue.add(meta.key(pod))

    def _claim_deleted(self, claim: Object) -> None:
        for pod in self.pods.by_index("claim", meta.key(claim)):
            self._enqueue_pod(pod)

    @override
    async def reconcile(self, key: str) -> None:
        pod = self.pods.get(key)
        if pod is None or meta.is_deleting(pod):
            return
        for volume in pod["spec"].get("volumes") or ():
            if "ephemeral" in volume:
                try:
                    await self._ensure_claim(pod, volume)
                except Exception as error:
                    message = f"ephemeral volume {volume['name']}: {error_text(error)}"
                    self.events.event(pod, "Warning", "FailedBinding", message)
                    raise

    async def _ensure_claim(self, pod: v1.Pod, volume: v1.Volume) -> None:
        """Create the volume's claim if it is missing. Raises ``ForeignClaim`` if the pod does not own it."""
        wanted = claim_for(pod, volume)
        existing = self.claims.get(meta.key(wanted))
        if existing is None:
            try:
                self.claims.expect(await self.api.create(wanted), self._claim_deleted)
                return
            except ApiError as error:
                if not error.already_exists:
                    raise
            existing = await self.api.get(meta.name(wanted), meta.namespace(wanted))  # the cache is behind
        if reason := volumes.not_for_pod(pod, existing):
            raise ForeignClaim(reason)
