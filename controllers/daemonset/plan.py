"""Computes a DaemonSet's next actions as a pure function of the Nodes and its pods."""

from dataclasses import dataclass, field

from minik8s.api.pod import is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.daemonset.placement import should_run, target_of
from minik8s.controllers.util import pods
from minik8s.controllers.util.history import POD_LABEL
from minik8s.controllers.util.intorstr import scaled


@dataclass
class Plan:
    """The writes of one DaemonSet sync.

    - ``create``: names of the Nodes that get a new pod.
    - ``delete``: the pods to delete.
    - ``failed``, ``succeeded``: the pods in ``delete`` that are in the Failed or Succeeded phase.
    - ``status``: the DaemonSet's new status.
    """

    create: list[str] = field(default_factory=list)
    delete: list[v1.Pod] = field(default_factory=list)
    failed: list[v1.Pod] = field(default_factory=list)
    status: v1.DaemonSetStatus = field(default_factory=v1.DaemonSetStatus)
    succeeded: list[v1.Pod] = field(default_factory=list)


@dataclass
class _NodeState:
    """A Node and the DaemonSet's ``pods`` on it, by seniority. ``start`` says whether a new daemon pod may be started
    there, ``stay`` whether a running one may remain.
    """

    node: v1.Node
    start: bool
    stay: bool
    pods: list[v1.Pod] = field(default_factory=list)

    def live_pods(self) -> list[v1.Pod]:
        """Return the pods that are not being deleted."""
        return [pod for pod in self.pods if not meta.is_deleting(pod)]


def reconcile(
    owner: v1.DaemonSet, nodes: list[v1.Node], daemon_pods: list[v1.Pod], current_hash: str, now: float
) -> Plan:
    """Return the pod creations, pod deletions and status for one sync of the DaemonSet ``owner``.

    ``daemon_pods`` are its pods, and ``current_hash`` is the revision hash of its current template.
    """
    plan = Plan()
    states = {meta.name(n): _NodeState(n, *should_run(owner, n)) for n in nodes}
    nodeless: list[v1.Pod] = []
    for pod in sorted(daemon_pods, key=_seniority):
        if is_terminal(pod) and meta.is_deleting(pod):
            continue  # only a finalizer keeps it
        target = target_of(pod)
        if target in states:
            states[target].pods.append(pod)
        elif target:
            nodeless.append(pod)
    plan.status = _status(owner, list(states.values()), current_hash, now)
    if meta.is_deleting(owner):
        return plan
    # A pod pending for a missing Node will never run; one already bound to it is left to the pod garbage collector.
    plan.delete += [p for p in nodeless if not p["spec"].get("nodeName") and not meta.is_deleting(p)]
    for name, state in states.items():
        _sync_node(plan, name, state, current_hash if _surges(owner) else None)
    # The update does not wait for failed pods, whose deletion can be in back-off for many minutes.
    if not plan.create and len(plan.delete) == len(plan.failed):
        _rolling_update(plan, owner, list(states.values()), current_hash, now)
        plan.delete = list({meta.name(pod): pod for pod in plan.delete}.values())
    return plan


def _seniority(pod: v1.Pod) -> tuple[bool, str]:
    """Return a sort key that puts scheduled pods first, then the oldest. Pods of the same second keep their order."""
    return not pods.node_name(pod), pod["metadata"].get("creationTimestamp") or ""


def _surges(owner: v1.DaemonSet) -> bool:
    strategy = owner["spec"].get("updateStrategy") or {}
    rolling = strategy.get("rollingUpdate") or {}
    return strategy.get("type") != "OnDelete" and rolling.get("maxSurge") not in (None, 0, "0%")


def _sync_node(plan: Plan, name: str, state: _NodeState, surge_hash: str | None) -> None:
    """Add to ``plan`` the creations and deletions that leave one pod (the oldest) on the Node if it is eligible, and
    none otherwise.

    ``surge_hash`` is the current revision hash if the DaemonSet uses ``maxSurge``, else None. A pod of that revision
    may run beside an old one until it is available.
    """
    live = state.live_pods()
    if not state.stay:
        plan.delete += live
        return
    terminal = [p for p in live if is_terminal(p)]
    plan.delete += terminal
    plan.failed += [p for p in terminal if p["status"]["phase"] == "Failed"]
    plan.succeeded += [p for p in terminal if p["status"]["phase"] == "Succeeded"]
    running = [p for p in live if not is_terminal(p)]
    # Only a set that surges may have a new pod beside one that is still terminating.
    blocking = state.pods if surge_hash is None else running
    if state.start and not blocking:
        plan.create.append(name)
    running.sort(key=lambda pod: (_seniority(pod), meta.name(pod)))
    if surge_hash is None:
        plan.delete += running[1:]
    else:
        plan.delete += [p for p in running if _is_current(p, surge_hash)][1:]
        plan.delete += [p for p in running if not _is_current(p, surge_hash)][1:]


def _is_current(pod: v1.Pod, current_hash: str) -> bool:
    return meta.labels(pod).get(POD_LABEL) == current_hash


def _rolling_update(plan: Plan, owner: v1.DaemonSet, states: list[_NodeState], current_hash: str, now: float) -> None:
    """Plan a rolling update: delete old pods within ``maxUnavailable``, already unavailable ones first.

    That includes the pods that stay on a Node with a NoSchedule taint, although nothing replaces them.
    """
    strategy = owner["spec"].get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return
    rolling = strategy.get("rollingUpdate") or {}
    involved = [state for state in states if state.start or state.pods]
    desired = sum(state.start for state in states)
    surge = scaled(rolling.get("maxSurge"), desired, round_up=True)
    max_unavailable = scaled(rolling.get("maxUnavailable"), desired, round_up=True, default=1)
    min_ready = owner["spec"].get("minReadySeconds") or 0
    if surge > 0:
        _surge_update(plan, involved, current_hash, surge, min_ready, now)
        return
    unavailable = 0
    old_available = []
    for state in involved:
        live = state.live_pods()
        if not live:
            unavailable += 1
        for pod in live:
            available = pods.is_available(pod, min_ready, now)
            unavailable += not available
            if not _is_current(pod, current_hash):
                if available:
                    old_available.append(pod)
                else:
                    plan.delete.append(pod)
    plan.delete += old_available[: max(0, max_unavailable - unavailable)]


def _surge_update(
    plan: Plan, states: list[_NodeState], current_hash: str, surge: int, min_ready: int, now: float
) -> None:
    """Plan a surge update: create new pods beside old ones, and delete an old pod once its replacement is available.

    Unavailable old pods are replaced at once. An available one on a Node where no pod may start is deleted only while
    more pods are available than desired.
    """
    surging = 0
    excess_available = -sum(state.start for state in states)
    waiting: list[str] = []
    misscheduled: list[v1.Pod] = []
    for state in states:
        live = state.live_pods()
        old = next((p for p in live if not _is_current(p, current_hash)), None)
        new = next((p for p in live if _is_current(p, current_hash)), None)
        new_is_available = new is not None and pods.is_available(new, min_ready, now)
        if old is None:
            excess_available += new_is_available
            continue
        old_is_available = pods.is_available(old, min_ready, now)
        excess_available += old_is_available
        if new is not None:
            if new_is_available or not is_ready(old):
                plan.delete.append(old)
            else:
                surging += 1
        elif state.start and old_is_available:
            waiting.append(meta.name(state.node))
        elif state.start:
            plan.create.append(meta.name(state.node))
        elif old_is_available:
            misscheduled.append(old)
        else:
            plan.delete.append(old)
    plan.create += waiting[: max(0, surge - surging)]
    plan.delete += misscheduled[: max(0, excess_available)]


def _status(owner: v1.DaemonSet, states: list[_NodeState], current_hash: str, now: float) -> v1.DaemonSetStatus:
    """Compute the DaemonSet's status. Of several pods on a Node, only the oldest counts."""
    min_ready = owner["spec"].get("minReadySeconds") or 0
    desired = 0
    scheduled = 0
    misscheduled = 0
    ready = 0
    available = 0
    updated = 0
    for state in states:
        if state.start:
            desired += 1
            if state.pods:
                scheduled += 1
                oldest = state.pods[0]
                if is_ready(oldest):
                    ready += 1
                    available += pods.is_available(oldest, min_ready, now)
                updated += _is_current(oldest, current_hash)
        elif state.pods:
            misscheduled += 1
    required: v1.DaemonSetStatus = {
        "currentNumberScheduled": scheduled,
        "numberMisscheduled": misscheduled,
        "desiredNumberScheduled": desired,
        "numberReady": ready,
        "observedGeneration": owner["metadata"].get("generation", 0),
    }
    optional: v1.DaemonSetStatus = {
        "updatedNumberScheduled": updated,
        "numberAvailable": available,
        "numberUnavailable": desired - available,
        "collisionCount": (owner.get("status") or {}).get("collisionCount") or 0,
    }
    return {**required, **meta.omit_empty(optional)}
