"""The DaemonSet controller: watches DaemonSets, Nodes and pods, and applies the plan."""

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers import pods
from minik8s.controllers.controller_ref import ControllerRefManager, skip_if_managed_elsewhere
from minik8s.controllers.daemonset.backoff import FailedPodBackoff
from minik8s.controllers.daemonset.placement import make_pod, should_run, target_of
from minik8s.controllers.daemonset.plan import Plan, reconcile
from minik8s.controllers.dependents import Dependents, selector_of
from minik8s.controllers.expectations import ControllerExpectations
from minik8s.controllers.history import ControllerHistory, HashCollision, hash_of, same
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.podcontrol import PodControl, slow_start
from minik8s.controllers.throttle import SyncThrottle
from minik8s.kubeclient.informer import key_of

#: The most pods created, and the most deleted, in one sync, as upstream.
_BURST = 250


class DaemonSetController(BaseController):
    name = "daemonset-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods = self.watch_pods()
        self.nodes = self.watch("v1", "nodes")
        self.sets = self.watch("apps/v1", "daemonsets")
        self.revisions = ControllerHistory(self.client, self.watch("apps/v1", "controllerrevisions"))
        self.expectations = ControllerExpectations()
        self.throttle = SyncThrottle(self.queue)
        self.backoff = FailedPodBackoff()
        self.events = context.recorder("daemonset-controller")
        self.control = PodControl(self.client, self.events)
        self.api = self.client.resource("apps/v1", "daemonsets")
        self.pods_api = self.client.resource("v1", "pods")
        self.sets.on(
            lambda owner: self.queue.add(key_of(owner)),
            lambda old, new: self._enqueue_throttled(key_of(new)),
            self._set_deleted,
        )
        self.nodes.on(lambda node: self._enqueue_all(), self._node_updated, lambda node: self._enqueue_all())
        dependents = Dependents(self.sets, "DaemonSet", self._enqueue_throttled, expectations=self.expectations)
        dependents.watch(self.pods.informer)
        self.revisions.on_orphan(dependents.offer)

    # --- event handlers

    def _set_deleted(self, owner: Object) -> None:
        self.expectations.forget(key_of(owner))
        self.throttle.forget(key_of(owner))
        self.revisions.forget(meta.uid(owner))

    def _enqueue_all(self) -> None:
        for owner in self.sets.list():
            self._enqueue_throttled(key_of(owner))

    def _enqueue_throttled(self, key: str) -> None:
        self.throttle.add(key, self.nodes.count())  # a sync looks at every Node

    def _node_updated(self, old: Object, new: Object) -> None:
        """Enqueue affected DaemonSets when a Node's labels or taints change; ignore heartbeats."""
        taints = [(n.get("spec") or {}).get("taints") for n in (old, new)]
        if meta.labels(old) == meta.labels(new) and taints[0] == taints[1]:
            return
        for owner in self.sets.list():
            if should_run(owner, old) != should_run(owner, new):
                self._enqueue_throttled(key_of(owner))

    # --- sync

    async def reconcile(self, key: str) -> None:
        owner = self.sets.get(key)
        if owner is None or skip_if_managed_elsewhere(owner, self.events) or meta.is_deleting(owner):
            return
        self.throttle.synced(key)
        if not selector_of(owner).requirements:
            message = "This daemon set is selecting all pods. A non-empty selector is required."
            self.events.event(owner, "Warning", "SelectingAll", message)
            return
        history = await self.revisions.claim(owner, self.api)
        try:
            revision = await self.revisions.update_revision(owner, history)
        except HashCollision:
            state = owner.get("status") or {}
            bumped = {**state, "collisionCount": (state.get("collisionCount") or 0) + 1}
            await self.api.update_status({**owner, "status": bumped})
            return
        # Before the pods are listed: one that arrives during an adoption would be neither expected nor in the list.
        satisfied = self.expectations.satisfied(key)
        own = await self._claim(owner)
        current = hash_of(revision)
        plan = reconcile(owner, self.nodes.list(), own, current, self.clock())
        error = None
        if satisfied:
            error = await self._apply(key, owner, plan, revision)
        await self._write_status(owner, plan.status)
        self._requeue_when_available(key, owner, own)
        hashes = {meta.labels(p).get("controller-revision-hash", "") for p in own}
        live = {meta.name(r) for r in history if hash_of(r) in hashes or same(r, owner)}
        await self.revisions.truncate(owner, self.revisions.history(owner), live | {meta.name(revision)})
        if error is not None:
            raise error

    def _requeue_when_available(self, key: str, owner: Object, own: list[Object]) -> None:
        min_ready = owner["spec"].get("minReadySeconds") or 0
        waits = [pods.ready_since(p) + min_ready - self.clock() for p in own if min_ready and pods.is_ready(p)]
        later = [w for w in waits if w > 0]
        if later:
            self.queue.add_after(key, min(later) + 0.01)

    async def _claim(self, owner: Object) -> list[Object]:
        manager = ControllerRefManager(owner, self.api, self.pods_api)
        return await manager.claim_objects(
            selector_of(owner),
            [p.object for p in self.pods.owned_by(owner)],
            [p.object for p in self.pods.orphans(meta.namespace(owner), selector_of(owner))],
        )

    async def _apply(self, key: str, owner: Object, plan: Plan, revision: Object) -> Exception | None:
        for pod in plan.failed:
            if wait := self.backoff.wait(
                (meta.uid(owner), owner["metadata"].get("generation"), target_of(pod)), self.clock()
            ):
                plan.delete.remove(pod)
                self.queue.add_after(key, wait)
                continue
            message = f"Found failed daemon pod {meta.key(pod)} on node {pods.node_name(pod)}, will try to kill it"
            self.events.event(owner, "Warning", "FailedDaemonPod", message)
        for pod in plan.succeeded:
            message = f"Found succeeded daemon pod {meta.key(pod)} on node {pods.node_name(pod)}, will try to delete it"
            self.events.event(owner, "Normal", "SucceededDaemonPod", message)
        del plan.create[_BURST:], plan.delete[_BURST:]
        if plan.create:
            self.expectations.expect_creations(key, len(plan.create))
            targets = iter(plan.create)

            async def create() -> None:
                body = orjson.dumps(make_pod(owner, revision, next(targets)))
                await self.control.create(owner, body)

            created, error = await slow_start(len(plan.create), create)
            self.expectations.creation_observed(key, len(plan.create) - created)
            if error is not None:
                return None if getattr(error, "namespace_terminating", False) else error
        if plan.delete:
            if not plan.create:
                self.expectations.expect_deletions(key, (meta.uid(p) for p in plan.delete))
            return await self.control.delete_many(
                owner, plan.delete, lambda pod: self.expectations.deletion_observed(key, meta.uid(pod))
            )
        return None

    async def _write_status(self, owner: Object, fresh: Object) -> None:
        before = owner.get("status") or {}
        known = {k: v for k, v in before.items() if v or k in _ALWAYS}
        if known != fresh:
            await self.api.update_status({**owner, "status": fresh})


_ALWAYS = frozenset(
    {"currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration"}
)
