"""Decides which members get a template, and how many replicas each. Pure. Upstream: Karmada's ``pkg/scheduler/core``.

Replicas are divided by Webster's method, which hands them out one at a time in an order that depends only on the
weights. So scaling up never takes a replica from a member, and losing a member never takes one from the others.
"""

import hashlib
import heapq
import math
from collections.abc import Collection, Mapping, Sequence
from fractions import Fraction
from typing import NamedTuple

from minik8s.addons.federation.kinds import INDIVISIBLE, SCALABLE, Kind, Ref, is_finished
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.federation import selects_cluster

#: Member -> replicas; None for kinds that have none.
type Targets = dict[str, int | None]


class Decision(NamedTuple):
    """The result of scheduling, with the ``reason`` and ``message`` of the binding's Scheduled condition.

    ``pinned`` is the binding's field of that name. While the decision is ``deferred``, nothing is submitted to members.
    """

    targets: Targets
    reason: str = "Success"
    message: str = ""
    pinned: Object | None = None
    deferred: bool = False


class Candidates(NamedTuple):
    """The members as a placement sees them: all that are ``known``, those ``selected``, and all that are ``ready``.

    ``weights`` has those that can take new replicas. If it is empty, ``reason`` and ``message`` say why.
    """

    known: set[str]
    selected: list[str]
    ready: set[str]
    weights: dict[str, int]
    reason: str = "Success"
    message: str = ""


def draw(seed: str, member: str) -> float:
    """Return a number in (0, 1) that is fixed for a template and a member."""
    digest = hashlib.sha256(f"{seed}/{member}".encode()).digest()
    return (int.from_bytes(digest[:6]) + 0.5) / (1 << 48)


class Bid(NamedTuple):
    """A member's rank for the next replica under Webster's method. The lowest gets it."""

    quotient: Fraction
    tie_breaker: float
    member: str


def bid(member: str, replicas: int, weight: int, seed: str) -> Bid:
    """Return the bid of a member that already has this many replicas."""
    return Bid(Fraction(2 * replicas + 1, weight), draw(seed, member), member)


def divide(replicas: int, weights: Mapping[str, int], seed: str) -> dict[str, int]:
    """Divide replicas among members with positive weights.

    ``seed`` breaks ties, so that the odd replicas of different workloads do not all go to one member.
    """
    total = sum(weights.values())
    # No member ends with less than this, so the loop's length depends on the number of members, not of replicas.
    shares = {name: max(0, replicas - len(weights)) * weight // total for name, weight in weights.items()}

    bids = sorted(bid(name, shares[name], weight, seed) for name, weight in weights.items())
    for _ in range(replicas - sum(shares.values())):
        name = bids[0].member
        shares[name] += 1
        heapq.heapreplace(bids, bid(name, shares[name], weights[name], seed))
    return shares


def choose(weights: Mapping[str, int], seed: str) -> str:
    """Choose one member by weighted rendezvous hashing: over many seeds, in proportion to the weights."""
    return min(weights, key=lambda name: -math.log(draw(seed, name)) / weights[name])


def hold_surplus(
    shares: Mapping[str, int], serving: Mapping[str, int], unsettled: Collection[str] = ()
) -> dict[str, int]:
    """Return ``shares``, plus the surplus replicas to keep until their replacements in other members are ready.

    ``serving`` is the number of ready replicas in each reachable member. In the ``unsettled`` ones that number may be
    out of date, so they replace nothing. Nothing is started for this purpose, and the ready replicas that remain never
    exceed the sum of the shares.
    """
    reliable = {name: count for name, count in serving.items() if name not in unsettled}
    missing = sum(max(0, share - reliable.get(name, 0)) for name, share in shares.items())
    held = dict(shares)
    for name in sorted(serving):
        if (surplus := min(missing, serving[name] - shares.get(name, 0))) > 0:
            held[name] = shares.get(name, 0) + surplus
            missing -= surplus
    return held


def duplicate(
    names: Collection[str], replicas: int | None, serving: Mapping[str, int], unsettled: Collection[str] = ()
) -> Targets:
    """Give each of ``names`` a whole copy, and keep the ready replicas of other members until one has as many."""
    targets: Targets = dict.fromkeys(names, replicas)
    replaced = max((serving.get(name, 0) for name in names if name not in unsettled), default=0)
    for name, count in serving.items():
        kept = count if replicas is None else min(count, replicas)
        if name not in names and kept > replaced:
            targets[name] = None if replicas is None else kept
    return targets


def replicas_of(template: Object) -> int | None:
    """Return the replicas of a template, or None if its kind has none."""
    return template["spec"].get("replicas", 1) if Kind.from_object(template) in SCALABLE else None


def is_divided(placement: Object | None) -> bool:
    """Return whether a placement divides replicas, rather than running all of them in every member."""
    strategy = (placement or {}).get("replicaScheduling")
    return strategy is not None and strategy.get("replicaSchedulingType") != "Duplicated"


def _weight_list(placement: Object) -> list[Object]:
    return placement["replicaScheduling"].get("weightPreference", {}).get("staticWeightList", [])


def _weights(placement: Object, clusters: Sequence[Object]) -> dict[str, int]:
    """Return the static weight of each cluster that has one. If several entries select it, the highest counts."""
    weights = {}
    for cluster in clusters:
        matching = [entry for entry in _weight_list(placement) if selects_cluster(entry["targetCluster"], cluster)]
        if weight := max((entry["weight"] for entry in matching), default=0):
            weights[meta.name(cluster)] = weight
    return weights


def candidates(placement: Object, clusters: Sequence[Object]) -> Candidates:
    """Evaluate a placement against all Cluster objects. One that is being unjoined is known, but never selected."""
    known = set(map(meta.name, clusters))
    ready = {meta.name(cluster) for cluster in clusters if meta.condition_is_true(cluster, "Ready")}
    staying = [cluster for cluster in clusters if not meta.is_deleting(cluster)]
    selected = [cluster for cluster in staying if selects_cluster(placement.get("clusterAffinity"), cluster)]
    names = sorted(map(meta.name, selected))
    if not selected:
        members = ", ".join(sorted(map(meta.name, staying))) or "none"
        return Candidates(
            known, [], ready, {}, "NoClusterFit", f"clusterAffinity selects no member (members: {members})"
        )
    equal = {name: 1 for name in names if name in ready}
    if not equal:
        message = f"none of the selected members is ready: {', '.join(names)}"
        return Candidates(known, names, ready, {}, "NoClusterReady", message)
    if not is_divided(placement) or not _weight_list(placement):
        return Candidates(known, names, ready, equal)
    if weights := {name: weight for name, weight in _weights(placement, selected).items() if name in ready}:
        return Candidates(known, names, ready, weights)
    message = "no member in staticWeightList is ready, so the other selected members have equal weights"
    return Candidates(known, names, ready, equal, message=message)


def _lost_shares(members: Candidates, previous: Targets, limit: int) -> dict[str, int]:
    """Return the replicas that stay in members that are not ready, up to ``limit`` in all.

    Such a member keeps its place even with no replicas, so that its Services and ConfigMaps survive the outage.
    """
    shares = {}
    for name in members.selected:
        if name in previous and name not in members.ready:
            shares[name] = min(previous[name] or 0, limit)
            limit -= shares[name]
    return shares


def schedule(
    template: Object,
    placement: Object,
    clusters: Sequence[Object],
    previous: Targets,
    serving: Mapping[str, int],
    unsettled: Collection[str] = (),
    *,
    failover: bool = True,
) -> Decision:
    """Place a template whose replicas may move.

    ``previous`` is the last decision, and ``serving`` and ``unsettled`` are as for :func:`hold_surplus`. Without
    ``failover``, a member that is not ready keeps what it has. If no member can take the template, it stays where it
    is: neither an outage nor a mistyped name deletes anything.
    """
    ref = Ref.from_object(template)
    members = candidates(placement, clusters)
    replicas = replicas_of(template)
    unchanged = {name: count for name, count in previous.items() if name in members.known}
    if is_finished(template):
        return Decision(unchanged)
    if not members.weights:
        for name, count in serving.items():  # one that returns with ready pods may have the only ones
            if count > (unchanged.get(name) or 0):
                unchanged[name] = None if replicas is None else count
        return Decision(unchanged, members.reason, members.message)
    if not is_divided(placement) or ref.kind not in SCALABLE | INDIVISIBLE:
        return Decision(duplicate(members.selected, replicas, serving, unsettled))
    if replicas is None:
        usable = (name for name in members.selected if name in members.ready or not failover)
        current = next((name for name in usable if name in previous), None)
        return Decision({current or choose(members.weights, str(ref)): None}, message=members.message)
    lost = _lost_shares(members, previous, 0 if failover else replicas)
    shares = lost | divide(replicas - sum(lost.values()), members.weights, str(ref))
    return Decision({**hold_surplus(shares, serving, unsettled)}, message=members.message)
