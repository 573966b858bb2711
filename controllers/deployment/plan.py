"""Computes a Deployment's next actions as a pure function of the observed state.

    plan = reconcile(deployment, replica_sets, old_pods_running=..., now=...)

A plan is one step of a rollout. It creates the new ReplicaSet, scales some, deletes the oldest, and sets the status;
the resulting watch events trigger the next step.

The modules beside this one do the arithmetic. ``strategy`` computes sizes from ``maxSurge`` and ``maxUnavailable``, and
its ``counted`` sums one status field over ReplicaSets. ``revision`` reads and writes the annotations, ``template``
compares pod templates and builds a new ReplicaSet, and ``status`` computes the Deployment's status.
"""

from dataclasses import dataclass, field

from minik8s.apimachinery import meta, v1
from minik8s.controllers.deployment import revision, status, strategy, template
from minik8s.controllers.deployment.matching import creation_order, find_new_set
from minik8s.controllers.deployment.strategy import replicas_of


@dataclass
class Plan:
    """The actions of one Deployment sync. The first four are written in the order listed.

    - ``create``: the new ReplicaSet, if one is needed.
    - ``update``: the changed ReplicaSets, by name.
    - ``delete``: old ReplicaSets to delete.
    - ``deployment``: the Deployment with its new status and revision; written only if it changed.
    - ``events``: ``(type, reason, message)`` by ReplicaSet name, recorded after that write succeeds.
    - ``recheck_after``: seconds until the progress deadline must be checked, or None.
    """

    deployment: v1.Deployment
    create: v1.ReplicaSet | None = None
    update: dict[str, v1.ReplicaSet] = field(default_factory=dict)
    delete: list[v1.ReplicaSet] = field(default_factory=list)
    events: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    recheck_after: float | None = None


def reconcile(
    deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet], *, old_pods_running: bool, now: float
) -> Plan:
    """Plan one sync of a Deployment from the ReplicaSets that it owns.

    ``old_pods_running`` says that a pod of an old ReplicaSet has not terminated; only the Recreate strategy waits
    for that.
    """
    rollout = _Rollout(deployment, replica_sets, now)
    if meta.is_deleting(deployment):
        rollout.new = rollout.current()
        return rollout.finish(check_progress=False)
    status.check_paused(deployment, rollout.status, now)
    if deployment["spec"].get("paused") or rollout.was_scaled():
        rollout.select_new_set(create=False)
        if deployment["spec"].get("paused") and revision.ROLLBACK_TO not in meta.annotations(deployment):
            rollout.clean_up()  # first: as upstream, an empty set beyond the limit goes, even if it is the last one
        rollout.scale()
        return rollout.finish(check_progress=False)
    if strategy.is_rolling(deployment):
        rollout.roll()
    else:
        rollout.recreate(old_pods_running)
    return rollout.finish(check_progress=True)


class _Rollout:
    """Builds the plan for one rollout step. ``sets`` holds the ReplicaSets after it, by name and oldest first."""

    def __init__(self, deployment: v1.Deployment, replica_sets: list[v1.ReplicaSet], now: float) -> None:
        self.now = now
        self.deployment = deployment
        self.status: v1.DeploymentStatus = {**(deployment.get("status") or {})}
        self.status["conditions"] = list(self.status.get("conditions") or ())
        self.plan = Plan(deployment)
        self.revision: int | None = None
        self.sets = {meta.name(rs): rs for rs in sorted(replica_sets, key=creation_order)}
        self.initial_sizes = {name: replicas_of(rs) for name, rs in self.sets.items()}
        self.new: v1.ReplicaSet | None = None

    # --- the ReplicaSets

    def all_sets(self) -> list[v1.ReplicaSet]:
        return list(self.sets.values())

    def old(self) -> list[v1.ReplicaSet]:
        return [rs for rs in self.all_sets() if self.new is None or meta.name(rs) != meta.name(self.new)]

    def current(self) -> v1.ReplicaSet | None:
        """Return the ReplicaSet whose template equals the Deployment's, if any."""
        return find_new_set(self.deployment, self.all_sets())

    def select_new_set(self, *, create: bool) -> None:
        """Set ``self.new`` to the ReplicaSet with the Deployment's current template, and update its revision.

        If there is none and ``create`` is set, plan its creation.
        """
        self.new = self.current()
        next_revision = max((revision.number_of(rs) for rs in self.old()), default=0) + 1
        if self.new is not None:
            unreported = status.progressing(self.status) is None or self._creation_is_unreported(self.new)
            annotations = revision.inherited(self.deployment, self.new, next_revision)
            min_ready = self.deployment["spec"].get("minReadySeconds") or 0
            if annotations != meta.annotations(self.new):
                self._update_set(_annotated(self.new, annotations))
            if (self.new["spec"].get("minReadySeconds") or 0) != min_ready:
                self._update_set({**self.new, "spec": {**self.new["spec"], "minReadySeconds": min_ready}})
            self.revision = revision.number_of(self.new)
            if status.has_deadline(self.deployment) and unreported:
                self._set_progressing(status.FOUND, f'Found new replica set "{meta.name(self.new)}"')
        elif create:
            new_set = template.replica_set(self.deployment)
            self.new = new_set
            size = strategy.new_size(self.deployment, new_set, [*self.all_sets(), new_set])
            surge = strategy.max_surge(self.deployment)
            new_set["metadata"]["annotations"] = {
                **revision.inherited(self.deployment, new_set, next_revision),
                **revision.size_annotations(replicas_of(self.deployment), surge),
            }
            new_set["spec"]["replicas"] = size
            self.sets[meta.name(new_set)] = new_set
            self.plan.create = new_set
            self.revision = revision.number_of(new_set)
            if status.has_deadline(self.deployment):
                self._set_progressing(status.CREATED, f'Created new replica set "{meta.name(new_set)}"')

    def _creation_is_unreported(self, rs: v1.ReplicaSet) -> bool:
        """Return whether the status write that follows the creation of ``rs`` was lost, as it is in a conflict.

        That write carries the revision too. Without it the status says that the previous rollout has completed, and
        the progress deadline never starts.
        """
        completed = (status.progressing(self.status) or {}).get("reason") == status.AVAILABLE
        rolled_back = revision.HISTORY in meta.annotations(rs)
        return completed and not rolled_back and 0 < revision.number_of(self.deployment) < revision.number_of(rs)

    def _set_progressing(self, reason: str, message: str) -> None:
        status.put(self.status, status.condition("Progressing", "True", reason, message, self.now))

    def _update_set(self, changed: v1.ReplicaSet) -> None:
        name = meta.name(changed)
        self.sets[name] = changed
        if self.new is not None and meta.name(self.new) == name:
            self.new = changed
        self.plan.update[name] = changed

    def _resize(self, rs: v1.ReplicaSet, size: int) -> bool:
        """Scale a ReplicaSet and update its desired-replicas annotations. Return whether its replica count changes."""
        old_size = replicas_of(rs)
        surge = strategy.max_surge(self.deployment)
        annotations = {**meta.annotations(rs), **revision.size_annotations(replicas_of(self.deployment), surge)}
        if size == old_size and annotations == meta.annotations(rs):
            return False
        self._update_set({**_annotated(rs, annotations), "spec": {**rs["spec"], "replicas": size}})
        return size != old_size

    # --- scaling

    def was_scaled(self) -> bool:
        """Return whether ``spec.replicas`` has changed since the ReplicaSets were last scaled."""
        desired = replicas_of(self.deployment)
        return any(
            replicas_of(rs) > 0 and revision.desired_replicas(rs) not in (None, desired) for rs in self.all_sets()
        )

    def scale(self) -> None:
        """Scale the only active (or the latest) ReplicaSet; in mid-rollout, scale all active ones proportionally."""
        active = [rs for rs in self.all_sets() if replicas_of(rs) > 0]
        if len(active) <= 1:
            latest = self.all_sets()[-1] if self.sets else None
            target = active[0] if active else self.new or latest
            if target is not None and replicas_of(target) != replicas_of(self.deployment):
                self._resize(target, replicas_of(self.deployment))
            return
        if self._is_saturated():
            for rs in self.old():
                if replicas_of(rs) > 0:
                    self._resize(rs, 0)
        elif strategy.is_rolling(self.deployment):
            sizes = strategy.proportional_sizes(self.deployment, active)
            for rs in active:
                self._resize(rs, sizes[meta.name(rs)])

    def _is_saturated(self) -> bool:
        if self.new is None:
            return False
        desired = replicas_of(self.deployment)
        available = strategy.counted([self.new], "availableReplicas")
        return replicas_of(self.new) == desired == revision.desired_replicas(self.new) and available == desired

    # --- rolling

    def roll(self) -> None:
        self.select_new_set(create=True)
        if self._scale_up_new() or self._scale_down_old():
            return
        if status.is_complete(self.deployment, self.deployment.get("status") or {}):
            self.clean_up()

    def _scale_up_new(self) -> bool:
        assert self.new is not None
        desired = replicas_of(self.deployment)
        size = replicas_of(self.new)
        if self.plan.create is not None or size == desired:
            return self.plan.create is not None and size > 0
        if size > desired:
            return self._resize(self.new, desired)
        allowed = strategy.new_size(self.deployment, self.new, self.all_sets())
        return allowed != size and self._resize(self.new, allowed)

    def _scale_down_old(self) -> bool:
        """Scale down old ReplicaSets as far as ``maxUnavailable`` allows, removing unavailable pods first."""
        old = [rs for rs in self.old() if replicas_of(rs) > 0]
        # A set that has just been scaled down still reports the pods that it is about to delete as available.
        if not old or any(strategy.counted([rs], "availableReplicas") > replicas_of(rs) for rs in old):
            return False
        assert self.new is not None
        min_available = replicas_of(self.deployment) - strategy.max_unavailable(self.deployment)
        new_unavailable = replicas_of(self.new) - strategy.counted([self.new], "availableReplicas")
        max_scale_down = strategy.total(self.all_sets()) - min_available - new_unavailable
        if max_scale_down <= 0:
            return False
        unhealthy = self._scale_down_unhealthy(old, max_scale_down)
        healthy = self._scale_down_healthy(min_available)
        return unhealthy + healthy > 0

    def _scale_down_unhealthy(self, old: list[v1.ReplicaSet], max_scale_down: int) -> int:
        removed = 0
        for rs in old:
            available = strategy.counted([rs], "availableReplicas")
            count = min(max_scale_down - removed, replicas_of(rs) - available)
            if count > 0:
                self._resize(rs, replicas_of(rs) - count)
                removed += count
        return removed

    def _scale_down_healthy(self, min_available: int) -> int:
        # Uses the last reported availability, which removing unhealthy pods does not change.
        max_scale_down = strategy.counted(self.all_sets(), "availableReplicas") - min_available
        removed = 0
        for rs in self.old():
            count = min(replicas_of(rs), max_scale_down - removed)
            if count > 0:
                self._resize(rs, replicas_of(rs) - count)
                removed += count
        return removed

    # --- recreating

    def recreate(self, old_pods_running: bool) -> None:
        self.select_new_set(create=False)
        active = [rs for rs in self.old() if replicas_of(rs) > 0]
        if active:
            for rs in active:
                self._resize(rs, 0)
            return
        if old_pods_running or strategy.counted(self.old(), "replicas"):
            return
        if self.new is None:
            self.select_new_set(create=True)
        assert self.new is not None
        if self.plan.create is None and replicas_of(self.new) != replicas_of(self.deployment):
            self._resize(self.new, replicas_of(self.deployment))
        if status.is_complete(self.deployment, self.deployment.get("status") or {}):
            self.clean_up()

    # --- cleanup and status

    def clean_up(self) -> None:
        """Plan the deletion of the oldest empty ReplicaSets beyond ``revisionHistoryLimit``."""
        limit = self.deployment["spec"].get("revisionHistoryLimit")
        if limit is None or limit == 2**31 - 1:
            return
        old = [rs for rs in self.old() if not meta.is_deleting(rs)]
        excess = len(old) - limit
        if excess <= 0:
            return
        for rs in sorted(old, key=lambda rs: (revision.number_of(rs), creation_order(rs)))[:excess]:
            observed = (rs.get("status") or {}).get("observedGeneration") or 0
            idle = replicas_of(rs) == 0 and strategy.counted([rs], "replicas") == 0
            if idle and rs["metadata"].get("generation", 0) <= observed:
                self.plan.delete.append(rs)
                self.plan.update.pop(meta.name(rs), None)
                del self.sets[meta.name(rs)]

    def finish(self, *, check_progress: bool) -> Plan:
        old_status = self.deployment.get("status") or {}
        new_status = status.counts(self.deployment, self.status, self.new, self.all_sets(), self.now)
        if check_progress:
            status.sync_progressing_condition(self.deployment, old_status, new_status, self.new, self.now)
            status.copy_failure(new_status, self.new, self.all_sets())
        self.plan.recheck_after = status.recheck_after(self.deployment, new_status, self.now)
        deployment = self.deployment
        significant = meta.omit_empty(old_status, "collisionCount", "terminatingReplicas")
        if new_status != significant:
            deployment = {**deployment, "status": new_status}
        if self.revision and revision.number_of(self.deployment) != self.revision:
            annotations = {**meta.annotations(self.deployment), revision.REVISION: str(self.revision)}
            deployment = {**deployment, "metadata": {**deployment["metadata"], "annotations": annotations}}
        self.plan.deployment = deployment
        self._record_scaling_events()
        return self.plan

    def _record_scaling_events(self) -> None:
        for name, rs in self.sets.items():
            before = self.initial_sizes.get(name, 0)
            after = replicas_of(rs)
            if before != after:
                direction = "up" if after > before else "down"
                message = f"Scaled {direction} replica set {name} from {before} to {after}"
                self.plan.events[name] = ("Normal", "ScalingReplicaSet", message)


def _annotated(rs: v1.ReplicaSet, annotations: dict[str, str]) -> v1.ReplicaSet:
    return {**rs, "metadata": {**rs["metadata"], "annotations": annotations}}
