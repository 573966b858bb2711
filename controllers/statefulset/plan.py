"""Computes a StatefulSet's next actions as a pure function of the observed state.

With OrderedReady a plan holds at most one change, and each pod must be available before the next. Parallel changes
everything at once, except for updates, which take ``maxUnavailable`` pods at a time.
"""

from dataclasses import dataclass, field

from minik8s.api.pod import is_active, is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.statefulset.identity import ordinal_of, ordinals
from minik8s.controllers.util import pods
from minik8s.controllers.util.history import POD_LABEL
from minik8s.controllers.util.intorstr import scaled
from minik8s.controllers.util.rejected import replacement_delay

#: The most pods created per sync, since ``replicas`` can be two billion. Their events trigger the next sync.
_BURST = 500


@dataclass
class Plan:
    """The actions of one StatefulSet sync.

    - ``create``: the pods to create, as ``(ordinal, revision name)``.
    - ``delete``: the pods to delete.
    - ``condemned``: those pods in ``delete`` that are removed by scaling down.
    - ``status``: the StatefulSet's new status.
    - ``recheck_after``: seconds until a ready pod becomes available or a rejected one may be replaced, or None.
    - ``held_from``: the first ordinal that waits for an unavailable pod under OrderedReady, or None. The pods outside
      the desired ordinals wait too.
    """

    create: list[tuple[int, str]] = field(default_factory=list)
    delete: list[v1.Pod] = field(default_factory=list)
    condemned: list[v1.Pod] = field(default_factory=list)
    status: v1.StatefulSetStatus = field(default_factory=v1.StatefulSetStatus)
    recheck_after: float | None = None
    held_from: int | None = None


def _is_parallel(owner: v1.StatefulSet) -> bool:
    return owner["spec"].get("podManagementPolicy") == "Parallel"


def _revision(pod: v1.Pod) -> str:
    return meta.labels(pod).get(POD_LABEL, "")


def _is_running_and_ready(pod: v1.Pod) -> bool:
    return (pod.get("status") or {}).get("phase") == "Running" and is_ready(pod)


def _is_pending(pod: v1.Pod) -> bool:
    return (pod.get("status") or {}).get("phase") == "Pending"


def partition_of(owner: v1.StatefulSet) -> int:
    rolling = (owner["spec"].get("updateStrategy") or {}).get("rollingUpdate") or {}
    return rolling.get("partition") or 0


def _is_rolling(owner: v1.StatefulSet) -> bool:
    return (owner["spec"].get("updateStrategy") or {}).get("type", "RollingUpdate") == "RollingUpdate"


def status(
    owner: v1.StatefulSet, set_pods: list[v1.Pod], current: str, update: str, now: float
) -> v1.StatefulSetStatus:
    """Compute the StatefulSet's status from its pods. ``current`` and ``update`` are its revision names."""
    min_ready = owner["spec"].get("minReadySeconds") or 0
    live = [p for p in set_pods if not meta.is_deleting(p)]
    counts: v1.StatefulSetStatus = {
        "readyReplicas": sum(_is_running_and_ready(p) for p in set_pods),
        "currentReplicas": sum(_revision(p) == current for p in live),
        "updatedReplicas": sum(_revision(p) == update for p in live),
    }
    available = sum(_is_running_and_ready(p) and pods.is_available(p, min_ready, now) for p in set_pods)
    all_updated_and_ready = counts["updatedReplicas"] == counts["readyReplicas"] == len(set_pods)
    if _is_rolling(owner) and all_updated_and_ready and len(set_pods) == len(ordinals(owner)):
        counts["currentReplicas"] = counts["updatedReplicas"]
        current = update
    return {
        "observedGeneration": owner["metadata"].get("generation", 0),
        "replicas": len(set_pods),
        **meta.omit_empty(counts),
        "availableReplicas": available,
        "currentRevision": current,
        "updateRevision": update,
        # The API shows a collision count of zero as well.
        "collisionCount": (owner.get("status") or {}).get("collisionCount") or 0,
    }


def _next_available(owner: v1.StatefulSet, set_pods: list[v1.Pod], now: float) -> float | None:
    """Return the seconds until the next ready pod passes ``minReadySeconds``, or None if none is waiting."""
    min_ready = owner["spec"].get("minReadySeconds") or 0
    if not min_ready:
        return None
    delays = [pods.ready_since(pod) + min_ready - now for pod in set_pods if _is_running_and_ready(pod)]
    return min((delay for delay in delays if delay > 0), default=None)


def reconcile(owner: v1.StatefulSet, set_pods: list[v1.Pod], current: str, update: str, now: float) -> Plan:
    """Plan one sync of a StatefulSet. ``current`` and ``update`` are the names of its revisions."""
    plan = Plan(status=status(owner, set_pods, current, update, now))
    plan.recheck_after = _next_available(owner, set_pods, now)
    if meta.is_deleting(owner):
        return plan
    _StatefulSetSync(owner, set_pods, current, update, now, plan).run()
    return plan


class _StatefulSetSync:
    """The state of one sync, from which :meth:`run` fills the plan."""

    def __init__(
        self, owner: v1.StatefulSet, set_pods: list[v1.Pod], current: str, update: str, now: float, plan: Plan
    ) -> None:
        self.owner = owner
        self.current = current
        self.update = update
        self.now = now
        self.plan = plan
        self.min_ready = owner["spec"].get("minReadySeconds") or 0
        self.monotonic = not _is_parallel(owner)
        self.ordinals = ordinals(owner)
        self.wanted: dict[int, v1.Pod] = {}
        condemned: dict[int, v1.Pod] = {}
        for pod in set_pods:
            ordinal = ordinal_of(owner, pod)
            if ordinal is None:
                continue
            if ordinal in self.ordinals:
                self.wanted[ordinal] = pod
            else:
                condemned[ordinal] = pod
        self.condemned = [condemned[ordinal] for ordinal in sorted(condemned, reverse=True)]
        by_ordinal = [self.wanted[ordinal] for ordinal in sorted(self.wanted)] + self.condemned[::-1]
        self.first_unavailable = next((p for p in by_ordinal if not self._available(p)), None)

    def _available(self, pod: v1.Pod) -> bool:
        is_serving = _is_running_and_ready(pod) and not meta.is_deleting(pod)
        return is_serving and pods.is_available(pod, self.min_ready, self.now)

    def run(self) -> None:
        if self._scale_up() or self._scale_down():
            return
        if not _is_rolling(self.owner):
            return
        rolling = (self.owner["spec"].get("updateStrategy") or {}).get("rollingUpdate") or {}
        max_unavailable = scaled(rolling.get("maxUnavailable"), len(self.ordinals), round_up=False, default=1)
        self._rolling_update(max(max_unavailable, 1))

    def _rolling_update(self, max_unavailable: int) -> None:
        """Delete outdated pods from the highest ordinal down to the partition, within ``max_unavailable``.

        An unavailable one is always deleted: that costs no availability, and it must not block the update that would
        repair it. With OrderedReady there is none by now.
        """
        available = {ordinal for ordinal, pod in self.wanted.items() if self._available(pod)}
        lowest = self.ordinals.start + partition_of(self.owner)
        outdated = [
            ordinal
            for ordinal, pod in self.wanted.items()
            if ordinal >= lowest and _revision(pod) != self.update and is_active(pod)
        ]
        budget = max_unavailable - (len(self.ordinals) - len(available))
        for ordinal in sorted(outdated, reverse=True):
            if ordinal not in available or budget > 0:
                self.plan.delete.append(self.wanted[ordinal])
                budget -= ordinal in available

    def _scale_up(self) -> bool:
        """Plan the creation of missing pods and the deletion of terminated ones.

        Return True if nothing more may be planned in this sync: the OrderedReady policy must wait for a pod, or the
        limit on creations is reached.
        """
        for ordinal in self.ordinals:
            pod = self.wanted.get(ordinal)
            if self.monotonic:
                self.plan.held_from = ordinal + 1 if pod is not None and _is_pending(pod) else ordinal
            if pod is None:
                self.plan.create.append((ordinal, self._revision_for(ordinal)))
                if self.monotonic or len(self.plan.create) == _BURST:
                    return True
            elif is_terminal(pod):
                self._replace(pod)
                if self.monotonic:
                    return True
            elif self.monotonic and not self._available(pod):
                return True
        self.plan.held_from = None
        return False

    def _replace(self, pod: v1.Pod) -> None:
        """Plan the deletion of a terminated pod. Its successor is created when the name is free."""
        if delay := replacement_delay(pod, self.now):
            self.plan.recheck_after = min(delay, self.plan.recheck_after or delay)
        elif not meta.is_deleting(pod):
            self.plan.delete.append(pod)

    def _revision_for(self, ordinal: int) -> str:
        """Return the revision for a new pod: the current one below the partition, otherwise the update revision.

        If the strategy has no ``rollingUpdate``, the number of pods that are still current serves as the partition.
        Not under the Parallel policy: its update would delete such a pod at once, again and again.
        """
        if "rollingUpdate" in (self.owner["spec"].get("updateStrategy") or {}) or not self.monotonic:
            partition = partition_of(self.owner)
        else:
            partition = self.plan.status.get("currentReplicas", 0)
        held = _is_rolling(self.owner) and ordinal < self.ordinals.start + partition
        return self.current if held else self.update

    def _scale_down(self) -> bool:
        """Plan the deletion of pods outside the desired ordinals, highest first.

        Return True if the OrderedReady policy must wait for such a pod before anything more is planned. An
        unavailable pod is deleted only if it is the first such pod, so that it cannot block its own deletion.
        """
        for pod in self.condemned:
            if meta.is_deleting(pod):
                if self.monotonic:
                    return True
                continue
            if self.monotonic and pod is not self.first_unavailable and not self._available(pod):
                return True
            self.plan.delete.append(pod)
            self.plan.condemned.append(pod)
            if self.monotonic:
                return True
        return False
