"""The StatefulSet controller: watches StatefulSets, pods and claims, and applies the plan."""

from collections.abc import Iterable
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, OwnerReference
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.statefulset import identity, retention
from minik8s.controllers.statefulset.plan import Plan, reconcile
from minik8s.controllers.util.controller_ref import ControllerRefManager, skip_if_managed_elsewhere
from minik8s.controllers.util.dependents import Dependents, selector_of
from minik8s.controllers.util.history import ControllerHistory, HashCollision, template_of
from minik8s.controllers.util.podcontrol import CallError
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import ApiError, Informer, ResourceClient

#: Ranks how long a claim lives with each kind of owner: a pod is deleted sooner than its StatefulSet.
_LIFETIMES = {"Pod": 0, "StatefulSet": 1}
_RETAINED = 2


class StatefulSetController(BaseController):
    name = "statefulset-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods = self.watch_pods()
        self.sets: Informer[v1.StatefulSet] = self.watch("apps/v1", "statefulsets")
        self.claims = self.watch("v1", "persistentvolumeclaims")
        self.revisions = ControllerHistory(self.client, self.watch("apps/v1", "controllerrevisions"))
        self.api: ResourceClient[v1.StatefulSet] = self.client.resource("apps/v1", "statefulsets")
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.claims_api = self.client.resource("v1", "persistentvolumeclaims")
        self.events = context.recorder("statefulset-controller")
        self.throttle = SyncThrottle(self.queue)
        self.sets.on(
            lambda owner: self.queue.add(meta.key(owner)),
            self._set_updated,
            self._set_deleted,
        )
        dependents = Dependents(self.sets, "StatefulSet", self._enqueue_throttled)
        dependents.watch(self.pods.informer)
        self.pods.informer.on(delete=self._name_freed)
        self.revisions.on_orphan(dependents.offer)
        self.claims.on_any(self._claim_changed)

    def _enqueue_throttled(self, key: str) -> None:
        if (owner := self.sets.get(key)) is not None:
            self.throttle.add(key, self.pods.count_owned_by(owner))

    def _set_updated(self, old: v1.StatefulSet, new: v1.StatefulSet) -> None:
        """Sync at once, unless only the status has changed: most syncs write it, so they would follow each other."""
        is_status_only = old["spec"] == new["spec"] and old.get("status") != new.get("status")
        (self._enqueue_throttled if is_status_only else self.queue.add)(meta.key(new))

    def _claim_changed(self, claim: Object) -> None:
        """Enqueue the StatefulSets that the claim may belong to, judging by its name ``TEMPLATE-SET-ORDINAL``."""
        name = meta.name(claim).rpartition("-")[0]
        while name := name.partition("-")[2]:
            self._enqueue_throttled(f"{meta.namespace(claim)}/{name}")

    def _name_freed(self, pod: v1.Pod) -> None:
        """Enqueue the StatefulSet whose pod name a deleted pod occupied, even if the set did not own it."""
        self._enqueue_throttled(meta.key(pod).rpartition("-")[0])

    def _set_deleted(self, owner: v1.StatefulSet) -> None:
        self.revisions.forget(meta.uid(owner))
        self.throttle.forget(meta.key(owner))

    @override
    async def reconcile(self, key: str) -> None:
        owner = self.sets.get(key)
        if owner is None or skip_if_managed_elsewhere(owner, self.events):
            return
        self.throttle.synced(key)
        set_pods = await self._claim(owner)
        history = await self.revisions.claim(owner, self.api)
        try:
            update = await self.revisions.update_revision(owner, history)
        except HashCollision:
            old_status = owner.get("status") or {}
            new_status: v1.StatefulSetStatus = {
                **old_status,
                "collisionCount": (old_status.get("collisionCount") or 0) + 1,
            }
            await self.api.update_status({**owner, "status": new_status})
            return
        by_name = {meta.name(r): r for r in [*history, update]}
        current = (owner.get("status") or {}).get("currentRevision") or ""
        if current not in by_name:
            current = meta.name(update)
        plan = reconcile(owner, set_pods, current, meta.name(update), self.clock())
        live = {current, meta.name(update)} | {meta.labels(p).get("controller-revision-hash", "") for p in set_pods}
        try:
            if not meta.is_deleting(owner):
                for pod in set_pods:
                    await self._sync_pod(owner, pod, plan.held_from)
            await self._apply(owner, plan, by_name)
        finally:
            # Write the status and prune the history even if a pod could not be created.
            await self._write_status(owner, plan.status)
            await self.revisions.truncate(owner, self.revisions.history(owner), live)
        if plan.recheck_after is not None:
            self.queue.add_after(key, plan.recheck_after)

    async def _claim(self, owner: v1.StatefulSet) -> list[v1.Pod]:
        """Adopt and release pods, and return those that the set owns afterwards."""
        owned = [pod.object for pod in self.pods.owned_by(owner)]
        orphans = [pod.object for pod in self.pods.orphans(meta.namespace(owner))]
        adoptable = [pod for pod in orphans if identity.ordinal_of(owner, pod) is not None]
        manager = ControllerRefManager(owner, self.api, self.pods_api)
        members = []
        for pod in owned:
            if identity.ordinal_of(owner, pod) is not None:
                members.append(pod)
            elif not meta.is_deleting(owner):
                await manager.release(pod)
        return await manager.claim_objects(selector_of(owner), members, adoptable)

    async def _apply(self, owner: v1.StatefulSet, plan: Plan, revisions: dict[str, v1.ControllerRevision]) -> None:
        for ordinal, revision in plan.create:
            if await self._create_claims(owner, ordinal):
                template = template_of(revisions[revision])
                await self._create_pod(owner, identity.make_pod(owner, template, revision, ordinal))
        for pod in plan.delete:
            await self._delete_pod(owner, pod)

    async def _create_claims(self, owner: v1.StatefulSet, ordinal: int) -> bool:
        """Create the missing PersistentVolumeClaims for the pod with this ordinal, and return whether the pod may be
        created.

        Return False while an existing claim is terminating or about to be garbage collected. Its deletion requeues
        the StatefulSet.
        """
        pod = identity.pod_name(owner, ordinal)
        for claim in identity.make_claims(owner, ordinal):
            name = meta.name(claim)
            existing = self.claims.get(meta.key(claim))
            if existing is not None:
                if meta.is_deleting(existing):
                    self._record_event(owner, "create", f"Pod {pod}", ValueError(f"pvc {name} is being deleted"))
                    return False
                if retention.deletes(owner, "whenScaled") and retention.is_stale(existing, pod):
                    return False
                continue
            try:
                self.claims.expect(await self.claims_api.create(claim), self._claim_changed)
            except ApiError as error:
                if not (error.already_exists or error.namespace_terminating):
                    self._record_event(owner, "create", f"Claim {name} for Pod {pod}", error)
                    self._record_event(
                        owner, "create", f"Pod {pod}", ValueError(f"failed to create PVC {name}: {error}")
                    )
                    raise
            else:
                self._record_event(owner, "create", f"Claim {name} Pod {pod}", None)
        return True

    async def _create_pod(self, owner: v1.StatefulSet, pod: v1.Pod) -> None:
        try:
            self.pods.informer.expect(await self.pods_api.create(pod), lambda _: self.queue.add(meta.key(owner)))
        except ApiError as error:
            if error.already_exists or error.namespace_terminating:
                return  # its watch event requeues the set, or the namespace is terminating
            self._record_event(owner, "create", f"Pod {meta.name(pod)}", error)
            raise
        self._record_event(owner, "create", f"Pod {meta.name(pod)}", None)

    async def _delete_pod(self, owner: v1.StatefulSet, pod: v1.Pod) -> None:
        try:
            await self.pods_api.delete(meta.name(pod), meta.namespace(pod), uid=meta.uid(pod))
        except CallError as error:
            if isinstance(error, ApiError) and (error.not_found or error.conflict):
                return
            self._record_event(owner, "delete", f"Pod {meta.name(pod)}", error)
            raise
        self._record_event(owner, "delete", f"Pod {meta.name(pod)}", None)

    def _record_event(self, owner: v1.StatefulSet, verb: str, subject: str, error: Exception | None) -> None:
        """Record an event with upstream's wording, such as ``Create Pod web-0 in StatefulSet web successful``."""
        reason = verb.capitalize()
        action = f"{reason} {subject} in StatefulSet {meta.name(owner)}"
        if error is None:
            outcome = "success" if subject.startswith("Claim") else "successful"
            self.events.event(owner, "Normal", f"Successful{reason}", f"{action} {outcome}")
        else:
            self.events.event(owner, "Warning", f"Failed{reason}", f"{action} failed error: {error}")

    async def _sync_pod(self, owner: v1.StatefulSet, pod: v1.Pod, held_from: int | None) -> None:
        """Restore a pod's identifying labels. Create its missing claims if it is pending, or older than their template.
        Give its claims the owners that the retention policy asks for.

        A pod that is held (see ``Plan.held_from``) gets only those changes of owner that keep a claim for longer.
        """
        ordinal = identity.ordinal_of(owner, pod)
        if ordinal is None:
            return
        is_desired = ordinal in identity.ordinals(owner)
        is_held = held_from is not None and (ordinal >= held_from or not is_desired)
        changed = await self._restore_labels(pod, ordinal)

        lacks_claim = False
        for template in owner["spec"].get("volumeClaimTemplates") or ():
            claim = self.claims.get(f"{meta.namespace(owner)}/{identity.claim_name(owner, template, ordinal)}")
            if claim is None:
                lacks_claim = True
            elif await self._sync_claim_owners(owner, pod, claim, is_held=is_held):
                changed = changed or is_desired

        is_pending = (pod.get("status") or {}).get("phase") == "Pending" and not meta.is_deleting(pod)
        may_start = is_desired and not is_held
        if lacks_claim and may_start and (is_pending or not identity.has_claim_volumes(owner, pod, ordinal)):
            await self._create_claims(owner, ordinal)
        if changed:
            self._record_event(owner, "update", f"Pod {meta.name(pod)}", None)

    async def _restore_labels(self, pod: v1.Pod, ordinal: int) -> bool:
        """Restore the pod's name and index labels. Return whether the pod was patched."""
        if meta.labels(pod).get(identity.NAME_LABEL) == meta.name(pod) or meta.is_deleting(pod):
            return False
        labels = {**meta.labels(pod), identity.NAME_LABEL: meta.name(pod), identity.INDEX_LABEL: str(ordinal)}
        metadata = {"resourceVersion": pod["metadata"]["resourceVersion"], "labels": labels}
        await self.pods_api.patch(meta.name(pod), {"metadata": metadata}, meta.namespace(pod))
        return True

    async def _sync_claim_owners(self, owner: v1.StatefulSet, pod: v1.Pod, claim: Object, *, is_held: bool) -> bool:
        """Give the claim the ownerReferences that the retention policy asks for. Return whether it was updated."""
        deletes = retention.deletes(owner, "whenScaled") or retention.deletes(owner, "whenDeleted")
        if deletes and retention.has_foreign_controller(claim, owner, pod):
            name = meta.name(claim)
            message = f"PersistentVolumeClaim {name} has another controller: the retention policy is ignored for it"
            self.events.event(owner, "Warning", "ConflictingController", message)
        if is_held and meta.is_deleting(pod) and retention.deletes(owner, "whenScaled"):
            return False  # as upstream: scaling up again does not save the claim of a pod that is terminating
        references = retention.desired_owner_references(claim, owner, pod)
        if references is None or (is_held and not _keeps_longer(references, claim)):
            return False
        await self.claims_api.update({**claim, "metadata": {**claim["metadata"], "ownerReferences": references}})
        return True

    async def _write_status(self, owner: v1.StatefulSet, new_status: v1.StatefulSetStatus) -> None:
        old_status = owner.get("status") or {}
        if {k: v for k, v in old_status.items() if k != "conditions"} != new_status:
            conditions = meta.omit_empty(meta.pick(old_status, "conditions"))
            await self.api.update_status({**owner, "status": {**new_status, **conditions}})


def _keeps_longer(references: list[OwnerReference], claim: Object) -> bool:
    """Return whether these ownerReferences would have the claim deleted later than its own, or never."""

    def lifetime(owners: Iterable[OwnerReference]) -> int:
        return min((_LIFETIMES.get(owner["kind"], _RETAINED) for owner in owners), default=_RETAINED)

    return lifetime(references) > lifetime(meta.owner_references(claim))
