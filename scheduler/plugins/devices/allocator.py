"""The device allocator for one node: a backtracking search that gives each request the first available devices.

As upstream, the first solution wins. The search can be exponential, so each step is charged to a budget per pod,
shared by all nodes.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.api.resourceclaims import DeviceId
from minik8s.apimachinery import meta
from minik8s.apimachinery.cel import Budget, OutOfBudget
from minik8s.apimachinery.meta import Object
from minik8s.scheduler.devices import Amounts, Devices
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.plugins.devices import capacity
from minik8s.scheduler.plugins.devices.matching import AllocationError, InvalidPools, SelectorCache
from minik8s.scheduler.plugins.devices.pools import UPDATED, Counters, Device, Pool, gather
from minik8s.scheduler.plugins.devices.requests import Constraint, DeviceRequest, constraints, requests

#: The search budget per pod, about half a second, during which no other pod is scheduled.
LIMIT = 1_000_000
_STEP_COST = 40
_CHECK_COST = 4
_MAX_DEVICES_PER_CLAIM = 32


class _TooManyDevices(Exception):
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
        self._cache = known
        self._selectors = matching
        self._claims = claims
        self._budget = budget
        self._requests = [list(requests(claim, known.classes.get)) for claim in claims]
        self._constraints = [constraints(claim) for claim in claims]
        self._pools: list[Pool] = []
        self._devices: list[Device] = []
        self._allocated: list[list[AllocatedDevice]] = []
        self._tentative: dict[DeviceId, list[tuple[int, Amounts | None]]] = {}

    def run(self, node: NodeInfo) -> list[list[AllocatedDevice]]:
        """Return the devices chosen for each claim on this node, or an empty list if there is no solution.

        Raises AllocationError for claims that cannot be allocated as written, and OutOfBudget if the search takes
        too long.
        """
        self._selectors.renew(self._cache.epoch)
        self._pools = gather(self._cache, node)
        self._devices = [device for pool in self._pools if not pool.problem for device in pool.devices]
        self._constraints = [constraints(claim) for claim in self._claims]
        self._allocated = [[] for _ in self._claims]
        self._tentative = {}
        for claim in range(len(self._claims)):
            self._prepare_claim(claim)
        try:
            solved = self._allocate_from(0, 0)
        except _TooManyDevices:
            solved = False
        except RecursionError:
            raise OutOfBudget("too many devices for one pod") from None
        if not solved and any(pool.problem not in ("", UPDATED) for pool in self._pools):
            raise InvalidPools("invalid resource pools were encountered")
        return self._allocated if solved else []

    def _prepare_claim(self, claim: int) -> None:
        """Find the devices of the claim's requests with allocation mode All, and check the claim's device limit."""
        minimum = 0
        for alternatives in self._requests[claim]:
            for wanted in alternatives:
                if wanted.count is None:
                    wanted.all_devices = self._all_matching(claim, wanted)
            minimum += min(map(_device_count, alternatives))
        if minimum > _MAX_DEVICES_PER_CLAIM:
            text = f"number of requested devices {minimum} exceeds the claim limit of {_MAX_DEVICES_PER_CLAIM}"
            raise AllocationError(f"claim {meta.key(self._claims[claim])}: {text}")

    def _all_matching(self, claim: int, wanted: DeviceRequest) -> list[Device]:
        """Return all devices that match the request. Raises AllocationError if a pool is incomplete or invalid."""
        for pool in self._pools:
            if pool.problem:
                text = f"asks for all devices, but resource pool {pool.name} is {pool.problem}"
                raise AllocationError(f"claim {meta.key(self._claims[claim])}, request {wanted.name}: {text}")
        return [device for device in self._devices if self._matches(claim, wanted, device)]

    # --- the search

    def _allocate_from(self, claim: int, request: int) -> bool:
        """Search for devices for the request at index ``request`` of the claim at index ``claim``, and for all later
        requests and claims. Return whether all could be allocated.
        """
        if claim == len(self._claims):
            return True
        if request == len(self._requests[claim]):
            try:
                return self._allocate_from(claim + 1, 0)
            except _TooManyDevices:
                return False
        too_many = True
        for wanted in self._requests[claim][request]:
            try:
                if self._allocate_request(claim, request, wanted, 0, 0):
                    return True
                too_many = False
            except _TooManyDevices:
                continue
        if too_many:
            raise _TooManyDevices
        return False

    def _allocate_request(self, claim: int, request: int, wanted: DeviceRequest, count: int, start: int) -> bool:
        """Continue the search for ``wanted``, which has been given ``count`` devices so far, then for all later
        requests. Return whether all could be allocated.

        Only devices from index ``start`` on are tried, so that a set of devices is not tried again in another order.
        """
        self._budget.spend(_STEP_COST)
        total = _device_count(wanted)
        if not total:
            return False  # mode All needs at least one device
        if count == total:
            return self._allocate_from(claim, request + 1)
        if len(self._allocated[claim]) + total - count > _MAX_DEVICES_PER_CLAIM:
            raise _TooManyDevices
        if wanted.count is None:
            return self._try_device(claim, request, wanted, count, wanted.all_devices[count], 0)
        return any(
            self._matches(claim, wanted, device)
            and self._try_device(claim, request, wanted, count, device, start + offset + 1)
            for offset, device in enumerate(self._devices[start:])
            if self._is_free(claim, wanted, device)
        )

    def _try_device(
        self, claim: int, request: int, wanted: DeviceRequest, count: int, device: Device, next_start: int
    ) -> bool:
        """Tentatively allocate ``device`` to ``wanted``, and continue the search from device index ``next_start``.

        Return whether the search succeeded. If not, the allocation is undone.
        """
        if not self._allocate_device(claim, wanted, device):
            return False
        try:
            if self._allocate_request(claim, request, wanted, count + 1, next_start):
                return True
        except _TooManyDevices:
            self._deallocate(claim, wanted, device)
            raise
        self._deallocate(claim, wanted, device)
        return False

    def _matches(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        """Return whether the device matches the selectors of the request and of its device class."""
        if device.spec.get("bindingConditions"):
            return False  # binding conditions are not supported
        class_name = meta.name(wanted.device_class)
        class_selectors = (wanted.device_class.get("spec") or {}).get("selectors") or []
        if not self._selectors.all_match(f"class {class_name}", class_selectors, device, self._budget):
            return False
        claim_key = meta.key(self._claims[claim])
        return self._selectors.all_match(f"claim {claim_key}", wanted.selectors, device, self._budget)

    def _is_free(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        """Return whether the device is available to this request. Admin access may use devices allocated to other
        claims.
        """
        self._budget.spend(_CHECK_COST)
        if device.shared and (device.id in self._cache.shares or device.id not in self._cache.in_use):
            return True  # capacity is checked separately
        tentative = self._tentative.get(device.id, ())
        if wanted.admin:
            return all(other != claim for other, _ in tentative)
        return not tentative and device.id not in self._cache.in_use

    def _share(self, wanted: DeviceRequest, device: Device) -> Amounts | None:
        """Return the capacity that the request would consume on the device, or None if too little is left."""
        amounts = capacity.taken(device.spec, wanted.capacity)
        tentative = [share for _, share in self._tentative.get(device.id, ()) if share is not None]
        existing = self._cache.shares.get(device.id, ()) if device.shared else ()
        return amounts if amounts is not None and capacity.fits(device.spec, amounts, *tentative, *existing) else None

    # --- backtracking

    def _allocate_device(self, claim: int, wanted: DeviceRequest, device: Device) -> bool:
        """Allocate the device and return True, unless taints, capacity, counters or constraints forbid it."""
        self._budget.spend(_STEP_COST)
        if not self._is_free(claim, wanted, device) or not wanted.tolerates_taints(device):
            return False
        share = self._share(wanted, device) if device.shared or wanted.capacity else {}
        if share is None:
            return False
        remaining = device.pool.left
        consumes = self._consumes(device)
        if any(remaining[key] < amount for key, amount in consumes.items()):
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
            remaining[key] -= amount
        allocated = AllocatedDevice(wanted, device, share if device.shared else None)
        self._tentative.setdefault(device.id, []).append((claim, allocated.share))
        self._allocated[claim].append(allocated)
        return True

    def _consumes(self, device: Device) -> Counters:
        """Return the shared counters that taking the device consumes. A shared device consumes them only for its first
        allocation.
        """
        is_first = device.id not in self._cache.shares and not self._tentative.get(device.id)
        return device.consumes if is_first or not device.shared else {}

    def _deallocate(self, claim: int, wanted: DeviceRequest, device: Device) -> None:
        for constraint in self._constraints[claim]:
            constraint.remove(wanted.name)
        self._allocated[claim].pop()
        self._tentative[device.id].pop()  # backtracking undoes allocations in reverse order
        for key, amount in self._consumes(device).items():
            device.pool.left[key] += amount


def _device_count(wanted: DeviceRequest) -> int:
    return len(wanted.all_devices) if wanted.count is None else wanted.count
