"""Places workloads whose replicas have persistent volumes, and so must stay where they are. Pure.

The binding's ``pinned.order`` gives each replica a member, once. Like a StatefulSet's ordinals, scaling down takes
replicas from its end, and scaling up returns them to the members that have their volumes. The policy decides only
where a replica goes that has never existed, and what a rebalance aims for.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import NamedTuple

from minik8s.addons.federation import volumes
from minik8s.addons.federation.kinds import INDIVISIBLE, SCALABLE, Kind, Ref
from minik8s.addons.federation.placement import (
    Candidates,
    Decision,
    Targets,
    bid,
    duplicate,
    hold_surplus,
    is_divided,
    replicas_of,
)
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

#: Runs of replicas in one member. A run of 0 marks a member that has a shared claim, but no replica yet.
type Order = tuple[tuple[str, int], ...]
#: Replicas are handed out singly up to twice this many, and beyond that in runs, which bounds the order's length.
_STEPS = 100
CLAIM_EXISTS = 1
CLAIM_BOUND = 2


class Pins(NamedTuple):
    """The member of each replica, and the ``surplus`` that runs beyond the template's replicas.

    There is a surplus if the workload was pinned in the middle of a move, or has been Duplicated.
    """

    order: Order = ()
    surplus: int = 0

    @classmethod
    def load(cls, stored: Object) -> Pins:
        """Convert a binding's ``pinned`` field."""
        return cls(tuple((run["name"], run["replicas"]) for run in stored["order"]), stored.get("surplus", 0))

    def dump(self) -> Object | None:
        """Return a binding's ``pinned`` field; None if nothing has been placed yet."""
        order = [{"name": name, "replicas": count} for name, count in self.order]
        return {"order": order, "surplus": self.surplus} if order else None

    def total(self, replicas: int) -> int:
        """Return how many replicas run if the template has ``replicas``."""
        return replicas + self.surplus if replicas else 0


class Holding(NamedTuple):
    """What one member has of a workload: the replicas of its copy, and how many replicas have their own claims there.

    ``shared`` is the state there of a claim that all pods mount: 0 for none, CLAIM_EXISTS or CLAIM_BOUND.
    """

    running: int = 0
    claimed: int = 0
    shared: int = 0


def _counts(order: Order) -> Counter[str]:
    counts: Counter[str] = Counter()
    for name, count in order:
        counts[name] += count
    return counts


def _first(order: Order, replicas: int) -> Order:
    """Return the order of the first replicas. The later runs remain, with none."""
    runs = []
    for name, count in order:
        runs.append((name, min(count, replicas)))
        replicas -= runs[-1][1]
    return tuple(runs)


def _extend(order: Order, size: int, weights: Mapping[str, int], seed: str, limits: Mapping[str, int] | None) -> Order:
    """Append replicas by Webster's method until there are ``size``, or every member has reached its limit."""
    runs = list(order)
    counts = _counts(order)
    while (missing := size - counts.total()) > 0:
        room = {name: missing if limits is None else limits[name] - counts[name] for name in weights}
        bids = [bid(name, counts[name], weights[name], seed) for name in weights if room[name] > 0]
        if not bids:
            break
        name = min(bids).member
        step = min(room[name], max(1, missing // _STEPS))
        counts[name] += step
        if runs and runs[-1][0] == name:
            step += runs.pop()[1]
        runs.append((name, step))
    return tuple(runs)


def _seed(template: Object) -> str:
    """Return what breaks ties: a shared claim if there is one, so that the workloads that mount it go to one member."""
    shared = volumes.shared_claims(template)
    return f"{meta.namespace(template)}/{shared[0]}" if shared else str(Ref.from_object(template))


def _size(template: Object) -> int:
    replicas = replicas_of(template)
    return 1 if replicas is None else replicas


def recover(template: Object, holdings: Mapping[str, Holding], members: Candidates, replicas: int) -> Pins:
    """Derive pins from what the members have, for a binding without any.

    ``replicas`` is what the copies add up to if there is no surplus. Running replicas come first, then those of which
    only the claims are left, in members that the policy selects.
    """
    seed = _seed(template)
    running = {name: held.running for name, held in holdings.items() if held.running}
    order = _extend((), sum(running.values()), running, seed, running)
    usable = {name: held for name, held in holdings.items() if held.running or name in members.selected}
    claimed = {name: max(held.running, held.claimed) for name, held in usable.items()}
    weights = {name: _STEPS * members.weights.get(name, 0) or 1 for name in usable}
    order = _extend(order, sum(claimed.values()), weights, seed, claimed)
    if not order and (best := max((held.shared for held in usable.values()), default=0)):
        order = tuple((name, 0) for name in sorted(usable) if usable[name].shared == best)
    return Pins(order, max(0, sum(running.values()) - replicas))


def rebalance(template: Object, members: Candidates, *, divided: bool) -> Pins:
    """Return the pins that the policy would choose for a new workload."""
    order = _extend((), _size(template), members.weights, _seed(template), None) if divided else ()
    return Pins(order or tuple((name, 0) for name in sorted(members.weights)))


def schedule(
    template: Object,
    members: Candidates,
    pins: Pins,
    previous: Targets,
    serving: Mapping[str, int],
    unsettled: Collection[str] = (),
    *,
    divided: bool,
) -> Decision:
    """Place a template by its pins, and pin its new replicas. Other arguments are as for ``placement.schedule``."""
    if divided and Kind.from_object(template) in SCALABLE | INDIVISIBLE:
        pins = _resize(template, members, pins)
        shares = _counts(_first(pins.order, pins.total(_size(template))))
        targets = _divide(template, members, shares, previous, serving, unsettled)
        ideal = _counts(rebalance(template, members, divided=True).order)
        misplaced = sorted(name for name, count in shares.items() if count > ideal[name])
        unplaced = shares.total() < _size(template)
    else:
        pins = _spread(template, members, pins)
        shares = _counts(pins.order)
        targets = duplicate({*shares, *members.selected}, replicas_of(template), serving, unsettled)
        misplaced = sorted(shares.keys() - members.selected)
        unplaced = not shares
    targets = {name: count for name, count in targets.items() if name in members.known}
    command = f"'mk8s federation rebalance {template['kind'].lower()}/{meta.name(template)}'"
    if unjoined := sorted(name for name, count in shares.items() if count and name not in members.known):
        remedy = f"join it again, or run {command} to start them elsewhere on empty volumes"
        message = f"replicas have their volumes in {', '.join(unjoined)}, which is no member any more: {remedy}"
        return Decision(targets, "ClusterUnjoined", message, pins.dump())
    if not members.weights or unplaced:
        return Decision(targets, members.reason, members.message, pins.dump())
    if misplaced:
        message = f"replicas stay with their volumes in {', '.join(misplaced)}; {command} moves them, without the data"
        return Decision(targets, message=message, pinned=pins.dump())
    return Decision(targets, message=members.message, pinned=pins.dump())


def _resize(template: Object, members: Candidates, pins: Pins) -> Pins:
    """Pin the replicas that a Divided template has gained, and forget those whose volumes are deleted with them."""
    total = pins.total(_size(template))
    weights = members.weights
    homes = _counts(pins.order)
    if volumes.shared_claims(template) and homes:  # elsewhere, a new replica would not see what the others wrote
        weights = {name: weight for name, weight in weights.items() if name in homes} or dict.fromkeys(homes, 1)
    elif volumes.deletes_claims(template, "whenScaled"):
        pins = Pins(tuple(run for run in _first(pins.order, total) if run[1]), pins.surplus if total else 0)
    return pins._replace(order=_extend(pins.order, total, weights, _seed(template), None))


def _divide(
    template: Object,
    members: Candidates,
    shares: Counter[str],
    previous: Targets,
    serving: Mapping[str, int],
    unsettled: Collection[str],
) -> Targets:
    """Return the targets for Divided shares. Lost members keep their place, with no replicas."""
    if replicas_of(template) is None:
        return {name: None for name, count in shares.items() if count}
    idle = [name for name in previous if name not in members.ready] + ([] if shares else list(members.weights))
    return {**dict.fromkeys(idle, 0), **hold_surplus(shares, serving, unsettled)}


def _spread(template: Object, members: Candidates, pins: Pins) -> Pins:
    """Pin a whole copy to each member that has volumes of it, or is about to."""
    homes = {name for name, count in _counts(pins.order).items() if count}
    homes |= members.ready.intersection(members.selected)
    per_member = max(1, _size(template))
    return Pins(tuple((name, per_member) for name in sorted(homes)), per_member * max(0, len(homes) - 1))


def scaled_from(old: Object, new: Object, targets: Targets) -> dict[str, int]:
    """Return the replicas from which the user has scaled each member down. Only their claims may be deleted.

    ``old`` and ``new`` are the binding's spec before and after the decision for ``targets``. Once anything moves, the
    result is empty.
    """
    old_targets = old.get("clusters", ())
    before = {target["name"]: target.get("replicas") or 0 for target in old_targets}
    gains = any((count or 0) > before.get(name, 0) for name, count in targets.items())
    if gains or "rescheduleTriggeredAt" in old or old.get("placement") != new.get("placement"):
        return {}

    marks = {target["name"]: target["scaledFrom"] for target in old_targets if "scaledFrom" in target}
    divided = is_divided(new.get("placement"))
    old_replicas = old.get("replicas", 0)
    is_moving = divided and sum(before.values()) > old_replicas + old.get("pinned", {}).get("surplus", 0)
    if new["replicas"] < old_replicas and not is_moving:
        marks = {name: max(count, marks.get(name, 0)) for name, count in before.items()}
    return {name: mark for name, mark in marks.items() if mark and (divided or targets.get(name) == new["replicas"])}
