"""The Deployment controller: watches Deployments, their ReplicaSets and pods, and applies the plan."""

from typing import override

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.deployment import status, template
from minik8s.controllers.deployment.matching import find_new_set
from minik8s.controllers.deployment.plan import Plan, reconcile
from minik8s.controllers.deployment.rollback import requested_rollback
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.migrations import find_set_to_alias
from minik8s.controllers.util import controller_ref
from minik8s.controllers.util.controller_ref import ControllerRefManager, skip_if_managed_elsewhere
from minik8s.controllers.util.dependents import Dependents, selector_of
from minik8s.kubeclient import ApiError, Informer, ResourceClient

#: The delay of a sync that found the ReplicaSet cache stale, unless a watch event comes first.
_STALE_RETRY_SECONDS = 1.0


def _hash_index(rs: v1.ReplicaSet) -> list[str]:
    return [f"{meta.namespace(rs)}/{meta.labels(rs).get(template.HASH_LABEL, '')}"]


class DeploymentController(BaseController):
    name = "deployment-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.deployments: Informer[v1.Deployment] = self.watch("apps/v1", "deployments")
        self.sets: Informer[v1.ReplicaSet] = self.watch("apps/v1", "replicasets")
        self.pods = self.watch_pods()
        self.sets.add_index("controller", controller_ref.controller_index)
        self.sets.add_index("hash", _hash_index)
        self.api: ResourceClient[v1.Deployment] = self.client.resource("apps/v1", "deployments")
        self.sets_api: ResourceClient[v1.ReplicaSet] = self.client.resource("apps/v1", "replicasets")
        self.events = context.recorder("deployment-controller")
        self.deployments.on_any(lambda d: self.queue.add(meta.key(d)))
        self.dependents = Dependents(self.deployments, "Deployment", self.queue.add)
        self.dependents.watch(self.sets)
        self.pods.informer.on(delete=self._pod_deleted)

    def _pod_deleted(self, pod: v1.Pod) -> None:
        """Enqueue the pod's Deployment if it uses the Recreate strategy, which waits for the last old pod to be
        deleted.
        """
        reference = meta.controller_of(pod)
        if reference is None or reference["kind"] != "ReplicaSet":
            return
        rs = self.sets.get(f"{meta.namespace(pod)}/{reference['name']}")
        key = self.dependents.owner_of(rs) if rs is not None else None
        deployment = self.deployments.get(key) if key else None
        if key and deployment and (deployment["spec"].get("strategy") or {}).get("type") == "Recreate":
            self.queue.add(key)

    @override
    async def reconcile(self, key: str) -> None:
        deployment = self.deployments.get(key)
        if deployment is None or skip_if_managed_elsewhere(deployment, self.events):
            return
        if not selector_of(deployment).requirements:
            message = "This deployment is selecting all pods. A non-empty selector is required."
            self.events.event(deployment, "Warning", "SelectingAll", message)
            return
        sets = await self._claim(deployment)
        if unaliased := find_set_to_alias(deployment, sets):
            await self.sets_api.update(template.with_alias(unaliased, deployment["spec"]["template"]))
            return  # its watch event requeues the Deployment
        if rollback := requested_rollback(deployment, sets):
            await self.api.update(rollback.deployment)
            self.events.event(deployment, *rollback.event)
            return
        plan = reconcile(deployment, sets, old_pods_running=self._old_pods_running(deployment, sets), now=self.clock())
        if plan.create is not None and await self._has_unseen_orphan(plan.create):
            self.queue.add_after(key, _STALE_RETRY_SECONDS)
            return
        await self._apply(deployment, plan)
        if plan.recheck_after is not None:
            self.queue.add_after(key, plan.recheck_after)

    async def _claim(self, deployment: v1.Deployment) -> list[v1.ReplicaSet]:
        manager = ControllerRefManager(deployment, self.api, self.sets_api)
        return await manager.claim_objects(
            selector_of(deployment),
            self.sets.by_index("controller", controller_ref.owned_index(deployment)),
            self.sets.by_index("controller", f"{meta.namespace(deployment)}/"),
        )

    async def _has_unseen_orphan(self, wanted: v1.ReplicaSet) -> bool:
        """Return whether a deleted Deployment has orphaned a ReplicaSet like ``wanted``, unknown to the cache.

        Each kind has its own watch, so a new Deployment can arrive first. It must adopt that set, not create a second.
        """
        for rs in self.sets.by_index("hash", _hash_index(wanted)[0]):
            reference = meta.controller_of(rs)
            owner = self.deployments.get(self.dependents.owner_of(rs) or "")
            if reference is None or (owner is not None and not meta.is_deleting(owner)):
                continue
            try:
                live = await self.sets_api.get(meta.name(rs), meta.namespace(rs))
            except ApiError as error:
                if error.not_found:
                    continue
                raise
            if meta.controller_of(live) != reference:
                return True
        return False

    def _old_pods_running(self, deployment: v1.Deployment, sets: list[v1.ReplicaSet]) -> bool:
        new = find_new_set(deployment, sets)
        return any(not is_terminal(pod.object) for rs in sets if rs is not new for pod in self.pods.owned_by(rs))

    async def _apply(self, deployment: v1.Deployment, plan: Plan) -> None:
        if plan.create is not None and not await self._create(deployment, plan):
            return
        for name, rs in plan.update.items():
            await self.sets_api.update(rs)
            self._record_event(deployment, plan, name)
        for rs in plan.delete:
            await self._delete_replica_set(rs)
        # The status subresource takes annotations along with the status, as upstream's does: one write for both.
        if plan.deployment is not deployment:
            await self.api.update_status(plan.deployment)

    def _record_event(self, deployment: v1.Deployment, plan: Plan, name: str) -> None:
        if name in plan.events:
            self.events.event(deployment, *plan.events[name])

    async def _create(self, deployment: v1.Deployment, plan: Plan) -> bool:
        """Create the new ReplicaSet and return whether it exists. A failure is recorded in the Deployment's status."""
        assert plan.create is not None
        try:
            self.sets.expect(await self.sets_api.create(plan.create), self.dependents.missed)
        except ApiError as error:
            if error.already_exists:
                return await self._handle_name_conflict(deployment, plan.create)
            if error.namespace_terminating:
                return False
            latest = self.deployments.get(meta.key(deployment)) or deployment
            message = f'Failed to create new replica set "{meta.name(plan.create)}": {error}'
            if status.has_deadline(latest):
                new_status: v1.DeploymentStatus = {**(latest.get("status") or {})}
                failure = status.condition("Progressing", "False", status.CREATE_ERROR, message, self.clock())
                status.put(new_status, failure)
                await self.api.update_status({**latest, "status": new_status})
            self.events.event(latest, "Warning", status.CREATE_ERROR, message)
            raise
        self._record_event(deployment, plan, meta.name(plan.create))
        return True

    async def _handle_name_conflict(self, deployment: v1.Deployment, wanted: v1.ReplicaSet) -> bool:
        """Handle an AlreadyExists error from creating the ReplicaSet ``wanted``.

        Return True if the existing ReplicaSet belongs to this Deployment and has the same template, meaning that the
        cache was behind. Otherwise increment ``status.collisionCount``, which gives the next attempt another name,
        and return False.
        """
        existing = await self.sets_api.get(meta.name(wanted), meta.namespace(wanted))
        is_owned = meta.is_controlled_by(existing, deployment)
        if is_owned and template.equal(existing["spec"]["template"], deployment["spec"]["template"]):
            return True
        # Update the version that the name was derived from: if the count has been raised since, this conflicts.
        new_status: v1.DeploymentStatus = {**(deployment.get("status") or {})}
        new_status["collisionCount"] = (new_status.get("collisionCount") or 0) + 1
        await self.api.update_status({**deployment, "status": new_status})
        return False

    async def _delete_replica_set(self, rs: v1.ReplicaSet) -> None:
        try:
            await self.sets_api.delete(meta.name(rs), meta.namespace(rs), uid=meta.uid(rs))
        except ApiError as error:
            if not error.not_found:
                raise
