"""Computes a DaemonSet's next actions as a pure function of the Nodes and its pods."""

from dataclasses import dataclass, field

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers import pods
from minik8s.controllers.daemonset.placement import should_run, target_of
from minik8s.controllers.history import POD_LABEL
from minik8s.controllers.intorstr import scaled


@dataclass
class Plan:
    """The writes of one DaemonSet sync.

    - ``create``: names of the Nodes that get a new pod.
    - ``delete``: the pods to delete.
    - ``failed``, ``succeeded``: the pods in ``delete`` that are in the Failed or Succeeded phase.
    - ``status``: the DaemonSet's new status.
    """

    create: list[str] = field(default_factory=list)
    delete: list[Object] = field(default_factory=list)
    failed: list[Object] = field(default_factory=list)
    status: Object = field(default_factory=dict)
    succeeded: list[Object] = field(default_factory=list)


@dataclass
class _NodeState:
    """A Node and the DaemonSet's ``pods`` on it, by seniority. ``start`` says whether a new daemon pod may be started
    there, ``stay`` whether a running one may remain.
    """

    node: Object
    start: bool
    stay: bool
    pods: list[Object] = field(default_factory=list)


def reconcile(owner: Object, nodes: list[Object], own: list[Object], current: str, now: float) -> Plan:
    """Return the pod creations, pod deletions and status for one sync of the DaemonSet ``owner``.

    ``own`` are its pods, and ``current`` is the revision hash of its current template.
    """
    plan = Plan()
    places = {meta.name(n): _NodeState(n, *should_run(owner, n)) for n in nodes}
    lost: list[Object] = []
    for pod in sorted(own, key=_seniority):
        if pods.is_terminal(pod) and meta.is_deleting(pod):
            continue  # only a finalizer keeps it
        place = places.get(target_of(pod))
        (place.pods if place else lost).append(pod)
    plan.status = _status(owner, list(places.values()), current, now)
    if meta.is_deleting(owner):
        return plan
    # A pod pending for a missing Node will never run; one already bound to it is left to the pod garbage collector.
    plan.delete += [p for p in lost if not p["spec"].get("nodeName") and not meta.is_deleting(p)]
    for name, place in places.items():
        _fill(plan, name, place, current if _surges(owner) else None)
    if not (plan.create or plan.delete):
        _roll(plan, owner, list(places.values()), current, now)
    return plan


def _seniority(pod: Object) -> tuple[bool, str]:
    """Return a sort key that puts scheduled pods first, then the oldest. Pods of the same second keep their order."""
    return not pods.node_name(pod), pod["metadata"].get("creationTimestamp") or ""


def _surges(owner: Object) -> bool:
    strategy = owner["spec"].get("updateStrategy") or {}
    rolling = strategy.get("rollingUpdate") or {}
    return strategy.get("type") != "OnDelete" and rolling.get("maxSurge") not in (None, 0, "0%")


def _fill(plan: Plan, name: str, place: _NodeState, surging: str | None) -> None:
    """Add to ``plan`` the creations and deletions that leave one pod (the oldest) on the Node if it is eligible, and
    none otherwise.

    ``surging`` is the current revision hash if the DaemonSet uses ``maxSurge``, else None. A pod of that revision
    may run beside an old one until it is available.
    """
    living = [p for p in place.pods if not meta.is_deleting(p)]
    if not place.stay:
        plan.delete += living
        return
    ended = [p for p in living if pods.is_terminal(p)]
    plan.delete += ended
    plan.failed += [p for p in ended if p["status"]["phase"] == "Failed"]
    plan.succeeded += [p for p in ended if p["status"]["phase"] == "Succeeded"]
    running = [p for p in living if not pods.is_terminal(p)]
    # Only a set that surges may have a new pod beside one that is still terminating.
    if place.start and not (place.pods if surging is None else running):
        plan.create.append(name)
    running.sort(key=lambda pod: (_seniority(pod), meta.name(pod)))
    if surging is None:
        plan.delete += running[1:]
    else:
        plan.delete += [p for p in running if _is_current(p, surging)][1:]
        plan.delete += [p for p in running if not _is_current(p, surging)][1:]


def _is_current(pod: Object, current: str) -> bool:
    return meta.labels(pod).get(POD_LABEL) == current


def _roll(plan: Plan, owner: Object, places: list[_NodeState], current: str, now: float) -> None:
    """Plan a rolling update: delete old pods within ``maxUnavailable``, already unavailable ones first.

    That includes the pods that stay on a Node with a NoSchedule taint, although nothing replaces them.
    """
    strategy = owner["spec"].get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return
    rolling = strategy.get("rollingUpdate") or {}
    involved = [p for p in places if p.start or p.pods]
    desired = sum(p.start for p in places)
    surge = scaled(rolling.get("maxSurge"), desired, round_up=True)
    most = scaled(rolling.get("maxUnavailable"), desired, round_up=True, default=1)
    min_ready = owner["spec"].get("minReadySeconds") or 0
    if surge > 0:
        _roll_with_surge(plan, involved, current, surge, min_ready, now)
        return
    unavailable = 0
    old_available = []
    for place in involved:
        living = [p for p in place.pods if not meta.is_deleting(p)]
        if not living:
            unavailable += 1
        for pod in living:
            available = pods.is_available(pod, min_ready, now)
            unavailable += not available
            if not _is_current(pod, current):
                if available:
                    old_available.append(pod)
                else:
                    plan.delete.append(pod)
    plan.delete += old_available[: max(0, most - unavailable)]


def _roll_with_surge(
    plan: Plan, places: list[_NodeState], current: str, surge: int, min_ready: int, now: float
) -> None:
    """Plan a surge update: create new pods beside old ones, and delete an old pod once its replacement is available.

    Unavailable old pods are replaced at once. An available one on a Node where no pod may start is deleted only while
    more pods are available than desired.
    """
    surging = 0
    spare = -sum(place.start for place in places)
    waiting: list[str] = []
    misscheduled: list[Object] = []
    for place in places:
        living = [p for p in place.pods if not meta.is_deleting(p)]
        old = next((p for p in living if not _is_current(p, current)), None)
        new = next((p for p in living if _is_current(p, current)), None)
        new_is_available = new is not None and pods.is_available(new, min_ready, now)
        if old is None:
            spare += new_is_available
            continue
        old_is_available = pods.is_available(old, min_ready, now)
        spare += old_is_available
        if new is not None:
            if new_is_available or not pods.is_ready(old):
                plan.delete.append(old)
            else:
                surging += 1
        elif place.start:
            (waiting if old_is_available else plan.create).append(meta.name(place.node))
        else:
            (misscheduled if old_is_available else plan.delete).append(old)
    plan.create += waiting[: max(0, surge - surging)]
    plan.delete += misscheduled[: max(0, spare)]


def _status(owner: Object, places: list[_NodeState], current: str, now: float) -> Object:
    min_ready = owner["spec"].get("minReadySeconds") or 0
    desired = 0
    scheduled = 0
    misscheduled = 0
    ready = 0
    available = 0
    updated = 0
    for place in places:
        if place.start:
            desired += 1
            if place.pods:
                scheduled += 1
                oldest = place.pods[0]
                if pods.is_ready(oldest):
                    ready += 1
                    available += pods.is_available(oldest, min_ready, now)
                updated += _is_current(oldest, current)
        elif place.pods:
            misscheduled += 1
    found = {
        "currentNumberScheduled": scheduled,
        "numberMisscheduled": misscheduled,
        "desiredNumberScheduled": desired,
        "numberReady": ready,
        "observedGeneration": owner["metadata"].get("generation", 0),
    }
    optional = {
        "updatedNumberScheduled": updated,
        "numberAvailable": available,
        "numberUnavailable": desired - available,
        "collisionCount": (owner.get("status") or {}).get("collisionCount") or 0,
    }
    return {**found, **{k: v for k, v in optional.items() if v}}
