"""Preemption: chooses a node and lower-priority victims to evict so that a pod fits. Upstream: ``DefaultPreemption``.

Pure: the scheduling loop does the evicting. It spares pods protected by PodDisruptionBudgets where it can, and
evicts as few as possible.
"""

import random
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from minik8s.apimachinery import v1
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.diagnosis import FitError, availability
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_NO_VICTIMS = "No preemption victims found for incoming pod"
_NOT_HELPFUL = "Preemption is not helpful for scheduling"
# Dry runs are expensive: stop after this percentage of nodes are candidates, but not below the minimum count.
_CANDIDATE_PERCENT = 10
_MIN_CANDIDATES = 100


@dataclass(frozen=True, slots=True)
class Candidate:
    """A preemption candidate: evicting ``victims`` (most important first) makes room on ``node_name``."""

    node_name: str
    victims: list[PodInfo]
    violations: int


class NotPreempting(Exception):
    """Preemption cannot help the pod. ``clear`` means that its earlier nomination must be removed too."""

    def __init__(self, message: str, *, clear: bool) -> None:
        super().__init__(message)
        self.clear = clear


def preempt(
    pod: PodInfo, failure: FitError, algorithm: Algorithm, budgets: Sequence[v1.PodDisruptionBudget], rng: random.Random
) -> Candidate:
    """Return the best node and victims to preempt for the pod. Raises :class:`NotPreempting` if there are none."""
    _check_eligible(pod, failure, algorithm)
    resolvable = [
        node
        for name, rejection in failure.rejections.items()
        if rejection.resolvable and (node := algorithm.cluster.get(name)) is not None
    ]
    counts: Counter[str] = Counter()
    candidates = _dry_run(pod, resolvable, algorithm, budgets, counts, rng)
    if not candidates:
        counts[_NOT_HELPFUL] = failure.total - sum(counts.values())
        raise NotPreempting(availability(failure.total, counts), clear=True)
    return min(candidates, key=_cost)


def _check_eligible(pod: PodInfo, failure: FitError, algorithm: Algorithm) -> None:
    """Raise :class:`NotPreempting` if the pod's policy forbids preemption, or its victims are still terminating."""
    if pod.spec.get("preemptionPolicy") == "Never":
        raise NotPreempting("not eligible due to preemptionPolicy=Never.", clear=False)
    name = algorithm.nominator.node_of(pod.uid) or pod.nominated_node
    node = algorithm.cluster.get(name) if name else None
    if node is None:
        return
    rejection = failure.rejections.get(name)
    if rejection is not None and not rejection.resolvable:
        return  # the nominated node can no longer fit the pod, so it may preempt elsewhere
    if any(p.deleting and p.priority < pod.priority and _evicted_by_preemption(p) for p in node.pods.values()):
        raise NotPreempting("not eligible due to a terminating pod on the nominated node.", clear=False)


def _evicted_by_preemption(pod: PodInfo) -> bool:
    conditions = (pod.pod.get("status") or {}).get("conditions") or ()
    return any(
        c["type"] == "DisruptionTarget" and c["status"] == "True" and c.get("reason") == "PreemptionByScheduler"
        for c in conditions
    )


def _dry_run(
    pod: PodInfo,
    nodes: Sequence[NodeInfo],
    algorithm: Algorithm,
    budgets: Sequence[v1.PodDisruptionBudget],
    counts: Counter[str],
    rng: random.Random,
) -> list[Candidate]:
    """Simulate preemption on nodes from a random offset, until there are enough candidates and one violates no
    PodDisruptionBudget.
    """
    enough = max(len(nodes) * _CANDIDATE_PERCENT // 100, _MIN_CANDIDATES)
    start = rng.randrange(len(nodes)) if nodes else 0
    candidates: list[Candidate] = []
    non_violating = 0
    for node in [*nodes[start:], *nodes[:start]]:
        candidate = select_victims(pod, node, algorithm, budgets, counts)
        if candidate is None:
            continue
        candidates.append(candidate)
        non_violating += not candidate.violations
        if non_violating and len(candidates) >= enough:
            break
    return candidates


def _importance(pod: PodInfo) -> tuple[int, float]:
    """Return a sort key that puts the most important pod first: higher priority, then longer running."""
    return -pod.priority, pod.start_time


def select_victims(
    pod: PodInfo, node: NodeInfo, algorithm: Algorithm, budgets: Sequence[v1.PodDisruptionBudget], counts: Counter[str]
) -> Candidate | None:
    """Choose the lower-priority pods to evict so that the pod fits on this node, sparing as many as possible.

    Return them as a Candidate. If evicting them all would not help, increment the reasons in ``counts`` and return
    None.
    """
    trial = node.copy()
    lower_priority = sorted((p for p in node.pods.values() if p.priority < pod.priority), key=_importance)
    if not lower_priority:
        counts[_NO_VICTIMS] += 1
        return None
    for victim in lower_priority:
        trial.remove(victim.uid)
    rejection = algorithm.reject_changed(pod, trial)
    if rejection is not None:
        counts.update(rejection.reasons)
        return None
    # The pod fits with all lower-priority pods removed: reprieve as many as possible, the protected ones first.
    # On a full node, let the pod need 2 CPUs, and A, B and C hold 1, 2 and 1, in order of importance. A goes back,
    # which leaves 3. B would leave 1, so it is a victim. C goes back too, although it matters less than B.
    protected = protected_by_budgets(lower_priority, budgets)
    victims: list[PodInfo] = []
    violations = 0
    for victim in sorted(lower_priority, key=lambda p: p.uid not in protected):
        trial.add(victim)
        if algorithm.reject_changed(pod, trial) is not None:
            trial.remove(victim.uid)
            victims.append(victim)
            violations += victim.uid in protected
    return Candidate(node.name, sorted(victims, key=_importance), violations)


def protected_by_budgets(pods: Iterable[PodInfo], budgets: Sequence[v1.PodDisruptionBudget]) -> set[str]:
    """Return the uids of the pods whose eviction, in this order, would violate a PodDisruptionBudget."""
    pods = list(pods)
    protected: set[str] = set()
    for budget in budgets:
        selector = from_label_selector((budget.get("spec") or {}).get("selector"))
        if selector.empty:
            continue
        status = budget.get("status") or {}
        allowed = status.get("disruptionsAllowed") or 0
        already_disrupted = status.get("disruptedPods") or {}
        for pod in pods:
            is_selected = pod.namespace == budget["metadata"]["namespace"] and selector.matches(pod.labels)
            if is_selected and pod.labels and pod.name not in already_disrupted:
                allowed -= 1
                if allowed < 0:
                    protected.add(pod.uid)
    return protected


def _cost(candidate: Candidate) -> tuple[float, ...]:
    """Return a sort key that puts the best preemption candidate first. It prefers, in this order:

    1. Fewer PodDisruptionBudget violations.
    2. A lower priority of the highest-priority victim.
    3. A lower sum of the victims' priorities.
    4. Fewer victims.
    5. A later start of the oldest highest-priority victim.
    """
    victims = candidate.victims
    if not victims:
        return (candidate.violations, float("-inf"), 0, 0, 0)
    highest = victims[0].priority
    earliest = min(v.start_time for v in victims if v.priority == highest)
    # Shifted, so that many victims of negative priority do not look better than few.
    total = sum(v.priority + 2**31 for v in victims)
    return (candidate.violations, highest, total, len(victims), -earliest)
