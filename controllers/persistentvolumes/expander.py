"""The expand controller: records an ExternalExpanding event on claims that await expansion.

It resizes nothing itself. That is done by the CSI resizer or, for the StorageClass ``standard``, by :mod:`.local`.
"""

from typing import override

from minik8s.api import volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context


class ExpandController(BaseController):
    name = "persistentvolume-expander-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.volumes = self.watch("v1", "persistentvolumes")
        self.events = context.recorder("volume_expand")
        self.claims.on(self._enqueue_claim, self._changed)

    def _enqueue_claim(self, claim: Object) -> None:
        if volumes.needs_expansion(claim):
            self.queue.add(meta.key(claim))

    def _changed(self, old: Object, new: Object) -> None:
        if old["spec"] != new["spec"]:
            self._enqueue_claim(new)

    @override
    async def reconcile(self, key: str) -> None:
        claim = self.claims.get(key)
        volume = self.volumes.get(claim["spec"].get("volumeName") or "") if claim else None
        if claim is None or volume is None or "local" in volume["spec"]:
            return
        message = "waiting for an external controller to expand this PVC"
        self.events.event(claim, "Normal", "ExternalExpanding", message)
