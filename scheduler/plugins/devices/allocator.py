"""The device allocator for one node: a backtracking search that gives each request the first available devices.

As upstream, the first solution wins. The search can be exponential, so each step is charged to a budget per pod,
shared by all nodes.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.apimachinery import meta
from minik8s.apimachinery.cel import Budget, OutOfBudget
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resourceclaims import DeviceId
from minik8s.scheduler.devices import Amounts, Devices
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.plugins.devices import capacity
from minik8s.scheduler.plugins.devices.matching import AllocationError, SelectorCache
from minik8s.scheduler.plugins.devices.pools import UPDATED, Counters, Device, Pool, gather
from minik8s.scheduler.plugins.devices.requests import Constraint, DeviceRequest, constraints, requests

#: The search budget per pod, about half a second, during which no other pod is scheduled.
LIMIT = 1_000_000
_STEP = 40
_LOOK = 4
_MOST = 32  # devices that a claim can have


class _TooMany(Exception):
    """The claim would exceed its device limit; another alternative may need fewer."""


@dataclass(frozen=True, slots=True)
class AllocatedDevice:
    """A device allocated to a request. ``share`` is the capacity consumed, if the device is shared."""

    wanted: DeviceRequest
    device: Device
    share: Amounts | None = None


class Allocator:
    """Allocates devices on a node for unallocated ``claims``: for all of them, or for none."""

    def __init__(self, known: Devices, matching: SelectorCache, claims: Sequence[Object], budget: Budget) -> None:
        """Parse the claims' requests and constraints. Raises AllocationError if they are invalid."""
        self._known = known
        self._matching = matching
        self._claims = claims
        self._budget = budget
        self._requests = [list(requests(claim, known.classes.get)) for claim in claims]
        self._constraints = [constraints(claim) for claim in claims]
        self._pools: list[Pool] = []
        self._devices: list[Device] = []
        self._taken: list[list[AllocatedDevice]] = []
        self._new: dict[DeviceId, list[tuple[int, Amounts | None]]] = {}

    def run(self, node: NodeInfo) -> list[list[AllocatedDevice]]:
        """Return the devices chosen for each claim on this node, or an empty list if there is no solution.

        Raises AllocationError for claims that cannot be allocated as written, and OutOfBudget if the search takes
        too long.
        """
        self._matching.renew(self._known.epoch)
        self._pools = gather(self._known, node)
        self._devices = [device for pool in self._pools if not pool.problem for device in pool.devices]
        self._constraints = [constraints(claim) for claim in self._claims]
        self._taken = [[] for _ in self._claims]
        self._new = {}
        for claim, asked in enumerate(self._requests):
            for wanted in (one for alternatives in asked for one in alternatives if one.count is None):
                wanted.everything = self._all(claim, wanted)
            least = sum(min(_count(one) for one in alternatives) for alternatives in asked)
            if least > _MOST:
                text = f"number of requested devices {least} exceeds the claim limit of {_MOST}"
                raise AllocationError(f"claim {meta.key(self._claims[claim])}: {text}")
        try:
            found = self._next(0, 0)
        except _TooMany:
            found = False
        except RecursionError:
            raise OutOfBudget("too many devices for one pod") from None
        if not found and any(pool.problem not in ("", UPDATED) for pool in self._pools):
            raise AllocationError("invalid resource pools were encountered")
        return self._taken if found else []

    def _all(self, claim: int, wanted: DeviceRequest) -> list[Device]:
        for pool in self._pools:
            if pool.problem:
                text = f"asks for all devices, but resource pool {pool.name} is {pool.problem}"
                raise AllocationError(f"claim {meta.key(self._claims[claim])}, request {wanted.name}: {text}")
        return [device for device in self._devices if self._matches(claim, wanted, device)]

    # --- the search ---------------------------------------------------------------------------------------------

    def _next(self, claim: int, request: int) -> bool:
        """Search for devices for the request at index ``request`` of the claim at index ``claim``, and for all later
        requests and claims. Return whether all could be allocated.
        """
        if claim == len(self._claims):
            return True
        if request == len(self._requests[claim]):
            try:
                return self._next(claim + 1, 0)
            except _TooMany:
                return False
        too_many = True
        for wanted in self._requests[claim][request]:
            try:
                if self._fill(claim, request, wanted, 0, 0):
                    return True
                too_many = False
            except _TooMany:
                continue
        if too_many:
            raise _TooMany
        return False

    def _fill(self, claim: int, request: int, wanted: DeviceRequest, count: int, start: int) -> bool:
        """Continue the search for ``wanted``, which has been given ``count`` devices so far, then for all later
        requests. Return whether all could be allocated.

        Only devices from index ``start`` on are tried, so that a set of devices is not tried again in another order.
        """
        self._budget.spend(_STEP)
        total = _count(wanted)
        if not total:
            return False  # mode All needs at least one device
        if count == total:
            return self._next(claim, request + 1)
        if len(self._taken[claim]) + total - count > _MOST:
            raise _TooMany
        if wanted.count is None:
            return self._with(claim, request, wanted, count, wanted.everything[count], 0)
        return any(
            self._matches(claim, wanted, device)
            and self._with(claim, request, wanted, count, device, start + place + 1)
            for place, device in enumerate(self._devices[start:])
            if self._is_free(claim, wanted, device)
        )

    def _with(self, claim: int, request: int, wanted: DeviceRequest, count: int, device: Device, then: int) -> bool:
        """Tentatively allocate ``device`` to ``wanted``, and continue the search from device index ``then``. Return
        whether the search succeeded; if not, the allocation is undone.
        """
        if not self._take(claim, wanted, device):
            return False
        try:
            if self._fill(claim, request, wanted, count + 1, then):
                return True
        except _TooMany:
            self._deallocate(claim, wanted, device)
            raise
        self._deallocate(claim, wanted, device)
        return False

    def _matches(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        if device.spec.get("bindingConditions"):
            return False  # binding conditions are not supported
        name = meta.name(wanted.device_class)
        key = meta.key(self._claims[claim])
        of_class = (wanted.device_class.get("spec") or {}).get("selectors") or []
        return self._matching.all_match(f"class {name}", of_class, device, self._budget) and self._matching.all_match(
            f"claim {key}", wanted.selectors, device, self._budget
        )

    def _is_free(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        """Return whether the device is available to this request. Admin access may use devices allocated to other
        claims.
        """
        self._budget.spend(_LOOK)
        if device.shared and (device.id in self._known.shares or device.id not in self._known.in_use):
            return True  # capacity is checked separately
        mine = self._new.get(device.id, ())
        if wanted.admin:
            return all(other != claim for other, _ in mine)
        return not mine and device.id not in self._known.in_use

    def _share(self, wanted: DeviceRequest, device: Device) -> Amounts | None:
        """Return the capacity that the request would consume on the device, or None if too little is left."""
        amounts = capacity.taken(device.spec, wanted.capacity)
        mine = [share for _, share in self._new.get(device.id, ()) if share is not None]
        there = self._known.shares.get(device.id, ()) if device.shared else ()
        return amounts if amounts is not None and capacity.fits(device.spec, amounts, *mine, *there) else None

    # --- backtracking

    def _take(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        self._budget.spend(_STEP)
        if not self._is_free(claim, wanted, device) or not wanted.bears(device):
            return False
        share = self._share(wanted, device) if device.shared or wanted.capacity else {}
        if share is None:
            return False
        left = device.pool.left
        consumes = self._consumes(device)
        if any(left[key] < amount for key, amount in consumes.items()):
            return False
        added: list[Constraint] = []
        for constraint in self._constraints[claim]:
            if not constraint.add(wanted.name, device):
                for earlier in added:
                    earlier.remove(wanted.name)
                if wanted.count is None:
                    text = f"cannot add device {'/'.join(device.id)} because a claim constraint would not be satisfied"
                    raise AllocationError(f"claim {meta.key(self._claims[claim])}, request {wanted.name}: {text}")
                return False
            added.append(constraint)
        for key, amount in consumes.items():
            left[key] -= amount
        one = AllocatedDevice(wanted, device, share if device.shared else None)
        self._new.setdefault(device.id, []).append((claim, one.share))
        self._taken[claim].append(one)
        return True

    def _consumes(self, device: Device) -> Counters:
        """Return the shared counters that taking the device consumes. A shared device consumes them only for its first
        allocation.
        """
        first = device.id not in self._known.shares and not self._new.get(device.id)
        return device.consumes if first or not device.shared else {}

    def _deallocate(self, claim: int, wanted: DeviceRequest, device: Device) -> None:
        for constraint in self._constraints[claim]:
            constraint.remove(wanted.name)
        self._taken[claim].pop()
        self._new[device.id].pop()  # the last to come is the first to go
        for key, amount in self._consumes(device).items():
            device.pool.left[key] += amount


def _count(wanted: DeviceRequest) -> int:
    return len(wanted.everything) if wanted.count is None else wanted.count
