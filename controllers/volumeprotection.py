"""Finalizers that block the deletion of claims, volumes and VolumeAttributesClasses while they are in use, and a
claim's ``Unused`` condition. Upstream: ``pvcprotection``, ``pvprotection`` and ``vacprotection``.
"""

import logging
from typing import override

from minik8s.api.pod import is_terminal
from minik8s.api.resourcequota import attributes_classes
from minik8s.api.volumes import claims_of
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, has_finalizer
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.finalizers import add_finalizer, remove_finalizer
from minik8s.kubeclient import ApiError, Informer, ResourceClient

log = logging.getLogger(__name__)
CLAIM_FINALIZER = "kubernetes.io/pvc-protection"
VOLUME_FINALIZER = "kubernetes.io/pv-protection"
_CLASS_FINALIZER = "kubernetes.io/vac-protection"
_USED = {"status": "False", "reason": "PodUsingPVC", "message": "A pod is currently referencing this PVC"}
_UNUSED = {"status": "True", "reason": "NoPodsUsingPVC", "message": "No pods are currently referencing this PVC"}


def index_claims(pods: Informer[v1.Pod]) -> None:
    """Add the pod index ``claim``, keyed by the claims that a pod uses, including those of its ephemeral volumes."""
    pods.add_index("claim", lambda pod: [f"{meta.namespace(pod)}/{name}" for name in claims_of(pod).values()])


def uses(pod: v1.Pod, claim: Object) -> bool:
    """Return whether a scheduled pod uses the claim. Unscheduled pods do not count: no kubelet starts a pod with a
    terminating claim.
    """
    return bool(pod["spec"].get("nodeName")) and _references(pod, claim)


def _is_shut_down(pod: v1.Pod) -> bool:
    """Return whether only finalizers keep the pod. A foreground deletion then waits for its ephemeral claims."""
    return meta.is_deleting(pod) and pod["metadata"].get("deletionGracePeriodSeconds") == 0


def _references(pod: v1.Pod, claim: Object) -> bool:
    name = meta.name(claim)
    for volume in pod["spec"].get("volumes") or ():
        if (volume.get("persistentVolumeClaim") or {}).get("claimName") == name:
            return True
        ephemeral = volume.get("ephemeral") is not None and f"{meta.name(pod)}-{volume['name']}" == name
        if ephemeral and not _is_shut_down(pod) and meta.is_controlled_by(claim, pod):
            return True
    return False


class PVCProtectionController(BaseController):
    name = "persistentvolumeclaim-protection-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        index_claims(self.pods)
        self.api = self.client.resource("v1", "persistentvolumeclaims")
        self.pod_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.claims.on(self._enqueue_claim, lambda old, new: self._enqueue_claim(new))
        self.pods.on(self._pod_changed, self._pod_updated, self._pod_changed)

    def _enqueue_claim(self, claim: Object) -> None:
        self.queue.add(meta.key(claim))

    def _pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        if is_terminal(new) != is_terminal(old) or _is_shut_down(new) != _is_shut_down(old):
            self._pod_changed(new)

    def _pod_changed(self, pod: v1.Pod) -> None:
        for name in claims_of(pod).values():
            claim = self.claims.get(f"{meta.namespace(pod)}/{name}")
            if claim is not None:
                self.queue.add(meta.key(claim))

    @override
    async def reconcile(self, key: str) -> None:
        claim = self.claims.get(key)
        if claim is None:
            return
        if meta.is_deleting(claim):
            if has_finalizer(claim, CLAIM_FINALIZER) and not await self._in_use(claim):
                await remove_finalizer(self.api, claim, CLAIM_FINALIZER)
        elif has_finalizer(claim, CLAIM_FINALIZER):
            await self._sync_unused_condition(claim)
        else:
            await add_finalizer(self.api, claim, CLAIM_FINALIZER)

    async def _sync_unused_condition(self, claim: Object) -> None:
        """Record whether an unfinished pod refers to the claim. The transition time says since when none has."""
        candidates = self.pods.by_index("claim", meta.key(claim))
        is_used = any(_references(pod, claim) and not is_terminal(pod) for pod in candidates)
        condition: Object = {"type": "Unused", **(_USED if is_used else _UNUSED)}
        old_status = claim.get("status") or {}
        status = {**old_status, "conditions": list(old_status.get("conditions") or ())}
        if not meta.set_condition(status, condition, meta.format_time(self.clock())):
            return
        try:
            await self.api.update_status({**claim, "status": status})
        except ApiError as error:
            if error.code == 403:  # the roles of upstream's API server allow it only since v1.36
                log.info("%s gets no Unused condition: %s", meta.key(claim), error)
            elif not error.not_found:
                raise

    async def _in_use(self, claim: Object) -> bool:
        """Return whether any pod uses the claim. A negative result from the cache is confirmed on the API server, in
        case a pod was just bound.
        """
        if any(uses(pod, claim) for pod in self.pods.by_index("claim", meta.key(claim))):
            return True
        listed = await self.pod_api.list(meta.namespace(claim))
        return any(uses(pod, claim) for pod in listed["items"])


class PVProtectionController(BaseController):
    name = "persistentvolume-protection-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.volumes = self.watch("v1", "persistentvolumes")
        self.api = self.client.resource("v1", "persistentvolumes")
        self.volumes.on(self._enqueue_volume, lambda old, new: self._enqueue_volume(new))

    def _enqueue_volume(self, volume: Object) -> None:
        if meta.is_deleting(volume) or not has_finalizer(volume, VOLUME_FINALIZER):
            self.queue.add(meta.key(volume))

    @override
    async def reconcile(self, key: str) -> None:
        volume = self.volumes.get(key)
        if volume is None:
            return
        if not meta.is_deleting(volume):
            await add_finalizer(self.api, volume, VOLUME_FINALIZER)
        elif (volume.get("status") or {}).get("phase") != "Bound":
            await remove_finalizer(self.api, volume, VOLUME_FINALIZER)


class VACProtectionController(BaseController):
    name = "volumeattributesclass-protection-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.classes = self.watch("storage.k8s.io/v1", "volumeattributesclasses")
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.volumes = self.watch("v1", "persistentvolumes")
        self.api = self.client.resource("storage.k8s.io/v1", "volumeattributesclasses")
        self.classes.on_any(lambda attributes_class: self.queue.add(meta.key(attributes_class)))
        self.claims.on_any(self._enqueue_terminating)
        self.volumes.on_any(self._enqueue_terminating)

    def _enqueue_terminating(self, _changed: Object) -> None:
        for attributes_class in filter(meta.is_deleting, self.classes.list()):
            self.queue.add(meta.key(attributes_class))

    @override
    async def reconcile(self, key: str) -> None:
        attributes_class = self.classes.get(key)
        if attributes_class is None:
            return
        if not meta.is_deleting(attributes_class):
            await add_finalizer(self.api, attributes_class, _CLASS_FINALIZER)
        elif not any(key in attributes_classes(obj) for obj in (*self.claims.list(), *self.volumes.list())):
            await remove_finalizer(self.api, attributes_class, _CLASS_FINALIZER)
