"""The DaemonSet controller: watches DaemonSets, Nodes and pods, and applies the plan."""

from collections.abc import Mapping
from typing import override

import orjson

from minik8s.api.pod import is_ready
from minik8s.apimachinery import meta, v1
from minik8s.controllers.daemonset.backoff import FailedPodBackoff
from minik8s.controllers.daemonset.placement import (
    GENERATION_ANNOTATION,
    GENERATION_LABEL,
    make_pod,
    should_run,
    target_of,
)
from minik8s.controllers.daemonset.plan import Plan, reconcile
from minik8s.controllers.deployment import template
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.controller_ref import ControllerRefManager, skip_if_managed_elsewhere
from minik8s.controllers.util.dependents import Dependents, selector_of
from minik8s.controllers.util.expectations import ControllerExpectations
from minik8s.controllers.util.history import POD_LABEL, ControllerHistory, HashCollision, hash_of, same, template_of
from minik8s.controllers.util.podcontrol import PodControl, slow_start
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import Informer, ResourceClient

#: The most pods created, and the most deleted, in one sync, as upstream.
_BURST = 250
#: Status fields that are written even when zero.
_REQUIRED_STATUS_FIELDS = frozenset(
    {"currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration"}
)


class DaemonSetController(BaseController):
    name = "daemonset-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods = self.watch_pods()
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.sets: Informer[v1.DaemonSet] = self.watch("apps/v1", "daemonsets")
        self.revisions = ControllerHistory(self.client, self.watch("apps/v1", "controllerrevisions"))
        self.expectations = ControllerExpectations()
        self.throttle = SyncThrottle(self.queue)
        self.backoff = FailedPodBackoff()
        self.events = context.recorder("daemonset-controller")
        self.control = PodControl(self.client, self.events)
        self.api: ResourceClient[v1.DaemonSet] = self.client.resource("apps/v1", "daemonsets")
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.sets.on(
            lambda owner: self.queue.add(meta.key(owner)),
            lambda old, new: self._enqueue_throttled(meta.key(new)),
            self._set_deleted,
        )
        self.nodes.on(lambda node: self._enqueue_all(), self._node_updated, lambda node: self._enqueue_all())
        dependents = Dependents(self.sets, "DaemonSet", self._enqueue_throttled, expectations=self.expectations)
        dependents.watch(self.pods.informer)
        self.control.on_created = lambda pod: self.pods.informer.expect(pod, dependents.missed)
        self.revisions.on_orphan(dependents.offer)
        self.revisions.on_update(lambda revision: self._enqueue_owner(dependents.owner_of(revision)))
        self.revisions.on_delete(lambda revision: self._enqueue_owner(dependents.owner_of(revision)))

    # --- event handlers

    def _set_deleted(self, owner: v1.DaemonSet) -> None:
        self.expectations.forget(meta.key(owner))
        self.throttle.forget(meta.key(owner))
        self.revisions.forget(meta.uid(owner))

    def _enqueue_owner(self, key: str | None) -> None:
        if key is not None:
            self._enqueue_throttled(key)

    def _enqueue_all(self) -> None:
        for owner in self.sets.list():
            self._enqueue_throttled(meta.key(owner))

    def _enqueue_throttled(self, key: str) -> None:
        self.throttle.add(key, self.nodes.count())  # a sync looks at every Node

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        """Enqueue affected DaemonSets when a Node's labels or taints change; ignore heartbeats."""
        old_taints = (old.get("spec") or {}).get("taints")
        new_taints = (new.get("spec") or {}).get("taints")
        if meta.labels(old) == meta.labels(new) and old_taints == new_taints:
            return
        for owner in self.sets.list():
            if should_run(owner, old) != should_run(owner, new):
                self._enqueue_throttled(meta.key(owner))

    # --- sync

    @override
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
            old_status = owner.get("status") or {}
            new_status: v1.DaemonSetStatus = {
                **old_status,
                "collisionCount": (old_status.get("collisionCount") or 0) + 1,
            }
            await self.api.update_status({**owner, "status": new_status})
            return
        # Before the pods are listed: one that arrives during an adoption would be neither expected nor in the list.
        satisfied = self.expectations.satisfied(key)
        daemon_pods = await self._claim(owner)
        current_hash = hash_of(revision)
        planned_pods = _with_current_hash(owner, history, daemon_pods, current_hash)
        plan = reconcile(owner, self.nodes.list(), planned_pods, current_hash, self.clock())
        error = None
        if satisfied:
            error = await self._apply(key, owner, plan, revision)
        await self._write_status(owner, plan.status)
        self._requeue_when_available(key, owner, daemon_pods)
        hashes = {meta.labels(p).get("controller-revision-hash", "") for p in daemon_pods}
        live = {meta.name(r) for r in history if hash_of(r) in hashes or same(r, owner)}
        await self.revisions.truncate(owner, self.revisions.history(owner), live | {meta.name(revision)})
        if error is not None:
            raise error

    def _requeue_when_available(self, key: str, owner: v1.DaemonSet, daemon_pods: list[v1.Pod]) -> None:
        """Requeue the DaemonSet for the time when its next ready pod passes ``minReadySeconds``."""
        min_ready = owner["spec"].get("minReadySeconds") or 0
        delays = [pods.ready_since(p) + min_ready - self.clock() for p in daemon_pods if min_ready and is_ready(p)]
        pending = [delay for delay in delays if delay > 0]
        if pending:
            self.queue.add_after(key, min(pending) + 0.01)

    async def _claim(self, owner: v1.DaemonSet) -> list[v1.Pod]:
        manager = ControllerRefManager(owner, self.api, self.pods_api)
        return await manager.claim_objects(
            selector_of(owner),
            [p.object for p in self.pods.owned_by(owner)],
            [p.object for p in self.pods.orphans(meta.namespace(owner), selector_of(owner))],
        )

    async def _apply(
        self, key: str, owner: v1.DaemonSet, plan: Plan, revision: v1.ControllerRevision
    ) -> Exception | None:
        """Create and delete the planned pods. An error is returned, so that the status is still written."""
        for pod in plan.failed:
            backoff_key = (meta.uid(owner), owner["metadata"].get("generation"), target_of(pod))
            if wait := self.backoff.wait(backoff_key, self._steady_clock()):
                plan.delete.remove(pod)
                self.queue.add_after(key, wait)
                continue
            message = f"Found failed daemon pod {meta.key(pod)} on node {pods.node_name(pod)}, will try to kill it"
            self.events.event(owner, "Warning", "FailedDaemonPod", message)
        for pod in plan.succeeded:
            message = f"Found succeeded daemon pod {meta.key(pod)} on node {pods.node_name(pod)}, will try to delete it"
            self.events.event(owner, "Normal", "SucceededDaemonPod", message)
        del plan.create[_BURST:], plan.delete[_BURST:]
        create_error = None
        delete_error = None
        if plan.create:
            self.expectations.expect_creations(key, len(plan.create))
            targets = iter(plan.create)

            async def create() -> None:
                body = orjson.dumps(make_pod(owner, revision, next(targets)))
                await self.control.create(owner, body)

            created, create_error = await slow_start(len(plan.create), create)
            self.expectations.creation_observed(key, len(plan.create) - created)
            if getattr(create_error, "namespace_terminating", False):
                create_error = None
        if plan.delete:  # also after a failed creation: a full quota may wait for just these deletions
            if not plan.create:
                self.expectations.expect_deletions(key, (meta.uid(p) for p in plan.delete))
            delete_error = await self.control.delete_many(
                owner, plan.delete, lambda pod: self.expectations.deletion_observed(key, meta.uid(pod))
            )
        return create_error or delete_error

    async def _write_status(self, owner: v1.DaemonSet, new_status: v1.DaemonSetStatus) -> None:
        old_status = owner.get("status") or {}
        new_status = {**new_status, **meta.omit_empty(meta.pick(old_status, "conditions"))}  # of other controllers
        significant = meta.omit_empty(old_status, *_REQUIRED_STATUS_FIELDS)
        if significant != new_status:
            await self.api.update_status({**owner, "status": new_status})


def _with_current_hash(
    owner: v1.DaemonSet, history: list[v1.ControllerRevision], daemon_pods: list[v1.Pod], current_hash: str
) -> list[v1.Pod]:
    """Return the pods, relabelled as current if they have the set's template generation, as upstream counts them, or
    if their revision differs only in the notation of an amount.
    """
    wanted = owner["spec"]["template"]
    equivalent = {hash_of(revision) for revision in history if template.equal(template_of(revision), wanted)}
    generation = meta.annotations(owner).get(GENERATION_ANNOTATION)

    def relabelled(pod: v1.Pod) -> v1.Pod:
        return {**pod, "metadata": {**pod["metadata"], "labels": {**meta.labels(pod), POD_LABEL: current_hash}}}

    def is_equivalent(labels: Mapping[str, str]) -> bool:
        has_generation = generation is not None and labels.get(GENERATION_LABEL) == generation
        return labels.get(POD_LABEL) != current_hash and (has_generation or labels.get(POD_LABEL) in equivalent)

    return [relabelled(pod) if is_equivalent(meta.labels(pod)) else pod for pod in daemon_pods]
