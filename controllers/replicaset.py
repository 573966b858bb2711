"""The ReplicaSet and ReplicationController controllers, which keep the desired number of pods.

:func:`surplus` and :func:`status` decide, the controller writes. Pods are created or deleted only after all earlier
writes have been observed (:mod:`controllers.util.expectations`). Upstream: ``pkg/controller/replicaset``.

A ``Pod`` wraps a cached pod (``object``) with precomputed flags. It is *active* unless it has ended or is terminating.
"""

from collections.abc import Sequence
from typing import ClassVar, override

from minik8s.apimachinery import meta, selectors, v1
from minik8s.apimachinery.selectors import Selector
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import controller_ref
from minik8s.controllers.util.controller_ref import Claims, ControllerRefManager
from minik8s.controllers.util.dependents import Dependents, selector_of
from minik8s.controllers.util.expectations import ControllerExpectations
from minik8s.controllers.util.podcontrol import PodControl
from minik8s.controllers.util.podindex import Pod
from minik8s.controllers.util.pods import deletion_order
from minik8s.controllers.util.rejected import replacement_delay
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import Informer, ResourceClient

#: The most pods created or deleted in one sync, so that one set does not starve the others.
BURST = 500


def wanted_replicas(owner: v1.ReplicaSet) -> int:
    replicas = owner["spec"].get("replicas")
    return 1 if replicas is None else replicas


def surplus(owner: v1.ReplicaSet, active: int) -> int:
    """Return the number of excess pods (negative if pods are missing), capped at ``BURST``."""
    return max(-BURST, min(BURST, active - wanted_replicas(owner)))


def status(
    owner: v1.ReplicaSet, active: Sequence[Pod], failure: tuple[str, str] | None, now: float
) -> v1.ReplicaSetStatus:
    """Compute the ReplicaSet's status. ``failure`` is the reason and message of a failed pod creation or deletion."""
    template_labels = (owner["spec"]["template"].get("metadata") or {}).get("labels") or {}
    min_ready = owner["spec"].get("minReadySeconds") or 0
    label_pairs = template_labels.items()
    counts: v1.ReplicaSetStatus = {
        "fullyLabeledReplicas": sum(label_pairs <= pod.labels.items() for pod in active),
        "readyReplicas": sum(pod.ready for pod in active),
        "availableReplicas": sum(pod.available(min_ready, now) for pod in active),
    }
    new_status: v1.ReplicaSetStatus = {"replicas": len(active), **meta.omit_empty(counts)}
    if generation := owner["metadata"].get("generation"):
        new_status["observedGeneration"] = generation
    conditions = [c.copy() for c in (owner.get("status") or {}).get("conditions") or ()]
    had_failure = any(c["type"] == "ReplicaFailure" for c in conditions)
    if failure and not had_failure:
        reason, message = failure
        timestamp = meta.format_time(now)
        conditions.append(
            {
                "type": "ReplicaFailure",
                "status": "True",
                "lastTransitionTime": timestamp,
                "reason": reason,
                "message": message,
            }
        )
    elif not failure:
        conditions = [c for c in conditions if c["type"] != "ReplicaFailure"]
    if conditions:
        new_status["conditions"] = conditions
    return new_status


def next_available(owner: v1.ReplicaSet, active: Sequence[Pod], now: float) -> float | None:
    """Return the seconds until the next ready pod passes ``minReadySeconds``, or None if none is waiting."""
    min_ready = owner["spec"].get("minReadySeconds") or 0
    if not min_ready:
        return None
    # A pod whose Ready condition has no time never becomes available.
    waiting = [pod for pod in active if pod.ready_since and not pod.available(min_ready, now)]
    delays = [pod.ready_since + min_ready - now for pod in waiting]
    return max(min(delays), 0.01) if delays else None


class ReplicaSetController(BaseController):
    name = "replicaset-controller"
    shares_cache = True  # it never modifies a cached object
    component: ClassVar[str] = "replicaset-controller"
    api_version: ClassVar[str] = "apps/v1"
    kind: ClassVar[str] = "ReplicaSet"
    plural: ClassVar[str] = "replicasets"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods = self.watch_pods()
        self.sets: Informer[v1.ReplicaSet] = self.watch(self.api_version, self.plural)
        if self.kind == "ReplicaSet":
            self.sets.add_index("controller", controller_ref.controller_index)
        self.expectations = ControllerExpectations()
        self.throttle = SyncThrottle(self.queue)  # delays the syncs of a set in proportion to its size
        # Creates and deletes pods, with events.
        self.control = PodControl(self.client, context.recorder(self.component))
        self.api: ResourceClient[v1.ReplicaSet] = self.client.resource(self.api_version, self.plural)
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.sets.on(self._set_changed, lambda old, new: self._set_changed(new), self._set_deleted)
        dependents = Dependents(
            self.sets, self.kind, self._enqueue_throttled, expectations=self.expectations, selector=self.selector
        )
        dependents.watch(self.pods.informer)
        self.control.on_created = lambda pod: self.pods.informer.expect(pod, dependents.missed)

    # --- event handlers

    def _set_changed(self, owner: v1.ReplicaSet) -> None:
        self.queue.add(meta.key(owner))

    def _set_deleted(self, owner: v1.ReplicaSet) -> None:
        key = meta.key(owner)
        self.expectations.forget(key)
        self.queue.add(key)

    def _enqueue_throttled(self, key: str) -> None:
        owner = self.sets.get(key)
        size = 0 if owner is None else self.pods.count_owned_by(owner)
        if owner is None or not self.expectations.satisfied(key):
            # The expected events will requeue the key; until then a sync could only update the status.
            size = max(size, 1000)
        self.throttle.add(key, size)

    # --- sync

    def selector(self, owner: v1.ReplicaSet) -> Selector:
        return selector_of(owner)

    @override
    async def reconcile(self, key: str) -> None:
        owner = self.sets.get(key)
        if owner is None:
            self.expectations.forget(key)
            self.throttle.forget(key)
            return
        self.throttle.synced(key)
        await self._sync(key, owner)

    async def _sync(self, key: str, owner: v1.ReplicaSet) -> None:
        """Create or delete pods until the set has as many as it wants, and report its status. Raise to be retried."""
        # Before the pods are listed: one that arrives during an adoption would be neither expected nor in the list.
        satisfied = self.expectations.satisfied(key)
        active = await self._claim(owner)
        failure: tuple[str, str] | None = None
        error: Exception | None = None
        if satisfied and not meta.is_deleting(owner):
            excess = surplus(owner, len(active))
            if excess < 0 and (delay := self._replacement_delay(owner)):
                self.queue.add_after(key, delay)
            elif excess < 0:
                error = await self._create(key, owner, -excess)
                failure = ("FailedCreate", str(error)) if error else None
            elif excess > 0:
                error = await self._delete(key, owner, active, excess)
                failure = ("FailedDelete", str(error)) if error else None
        await self._update_status(key, owner, active, failure)
        if error is not None:
            raise error

    def _replacement_delay(self, owner: v1.ReplicaSet) -> float:
        now = self.clock()
        ended = (pod.object for pod in self.pods.owned_by(owner) if not pod.active)
        return max((replacement_delay(pod, now) for pod in ended), default=0.0)

    async def _update_status(
        self, key: str, owner: v1.ReplicaSet, active: Sequence[Pod], failure: tuple[str, str] | None
    ) -> None:
        """Write the status if it has changed, and queue the set for the moment when its next pod becomes available."""
        new_status = status(owner, active, failure, self.clock())
        if self.kind == "ReplicaSet":
            selector = self.selector(owner)
            owned = self.pods.owned_by(owner)
            new_status["terminatingReplicas"] = sum(pod.terminating and selector.matches(pod.labels) for pod in owned)
        await self._write_status(owner, new_status)
        delay = next_available(owner, active, self.clock())
        if delay is not None:
            self.queue.add_after(key, delay)

    async def _claim(self, owner: v1.ReplicaSet) -> list[Pod]:
        """Adopt and release pods, and return the active pods that the set owns afterwards."""
        selector = self.selector(owner)
        claims: Claims[Pod] = controller_ref.claim(
            selector,
            (pod for pod in self.pods.owned_by(owner) if pod.active),
            (pod for pod in self.pods.orphans(meta.namespace(owner), selector) if pod.active),
            owner_deleting=meta.is_deleting(owner),
            labels=lambda pod: pod.labels,
            deleting=lambda pod: not pod.active,
        )
        manager = ControllerRefManager(owner, self.api, self.pods_api)
        return await manager.apply(claims, object_of=lambda pod: pod.object, wrap=Pod)

    async def _create(self, key: str, owner: v1.ReplicaSet, count: int) -> Exception | None:
        """Create ``count`` pods, and expect them in the cache. Return the first error."""
        self.expectations.expect_creations(key, count)
        created, error = await self.control.create_many(owner, owner["spec"]["template"], count)
        if created < count:
            self.expectations.creation_observed(key, count - created)
        if getattr(error, "namespace_terminating", False):
            return None
        return error

    async def _delete(self, key: str, owner: v1.ReplicaSet, active: Sequence[Pod], count: int) -> Exception | None:
        """Delete the ``count`` least useful pods, and expect them to leave the cache. Return the first error."""
        candidates = [pod.object for pod in active]
        if count < len(candidates):
            candidates = deletion_order(candidates, self._related_pods(owner), self.clock())[:count]
        self.expectations.expect_deletions(key, (meta.uid(pod) for pod in candidates))
        return await self.control.delete_many(
            owner, candidates, lambda pod: self.expectations.deletion_observed(key, meta.uid(pod))
        )

    def _related_pods(self, owner: v1.ReplicaSet) -> list[v1.Pod]:
        """Return the pods of this ReplicaSet and of all others in the same Deployment.

        Scale-down deletes first from the nodes that run the most of them. As upstream, a set without a controller has
        no related pods.
        """
        if meta.controller_of(owner) is None:
            return []
        siblings = [owner]
        if self.kind == "ReplicaSet":
            (deployment,) = controller_ref.controller_index(owner)
            siblings = self.sets.by_index("controller", deployment)
        return [pod.object for sibling in siblings for pod in self.pods.owned_by(sibling)]

    async def _write_status(self, owner: v1.ReplicaSet, new_status: v1.ReplicaSetStatus) -> None:
        old = meta.omit_empty(owner.get("status") or {}, "replicas", "terminatingReplicas")
        if old != new_status:
            await self.api.update_status({**owner, "status": new_status})


class ReplicationManager(ReplicaSetController):
    """Handles a ReplicationController as a ReplicaSet, from which only its selector differs."""

    name = "replicationcontroller-controller"
    component = "replication-controller"
    api_version = "v1"
    kind = "ReplicationController"
    plural = "replicationcontrollers"

    @override
    def selector(self, owner: v1.ReplicaSet) -> Selector:
        """Return the ReplicationController's equality selector; an empty one matches nothing."""
        match_labels = owner["spec"].get("selector")
        return selectors.from_label_selector({"matchLabels": match_labels} if match_labels else None)
