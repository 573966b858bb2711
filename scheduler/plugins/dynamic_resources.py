"""The DynamicResources plugin: filters nodes by the devices that a pod's claims need, and reserves them.

It prefers the nodes that can give a request with ``firstAvailable`` one of its earlier alternatives.
"""

from collections.abc import Container, Coroutine, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, override

from minik8s.api import resourceclaims
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.scheduler.devices import DeviceReservation, Devices, PendingClaim, deallocate
from minik8s.scheduler.diagnosis import FitError
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView, NodeFilter, NodeScore, Plugin, Rejection, proportional
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.plugins.node_affinity import node_selector_matcher

if TYPE_CHECKING:  # imported at run time only for pods with claims
    from minik8s.scheduler.plugins.devices.allocator import Allocator
    from minik8s.scheduler.plugins.devices.matching import SelectorCache

_NAME = "DynamicResources"
_CANNOT_ALLOCATE = Rejection(_NAME, "cannot allocate all claims", resolvable=False)
_NOT_AVAILABLE = Rejection(_NAME, "resourceclaim not available on the node", resolvable=False)
_TIMED_OUT = Rejection(_NAME, "timed out trying to allocate devices", resolvable=False)
#: The most alternatives that a request may have, and the score of its first.
_MAX_ALTERNATIVES = 8


class DynamicResources(Plugin):
    name = _NAME
    weight = 2
    normalize = staticmethod(proportional)
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.DEVICE_CLAIM
        | ClusterEvent.DEVICE_CLASS
        | ClusterEvent.DEVICE_SLICE
        | ClusterEvent.DEVICE_TAINT
    )

    def __init__(self, devices: Devices) -> None:
        self._devices = devices
        self._budget: Any = None  # search budget of the pod being scheduled

    @override
    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        """Return whether to retry the pod. A claim event counts only if the claim is the pod's or was deallocated."""
        if not event & ClusterEvent.DEVICE_CLAIM:
            return True
        freed = old is not None and resourceclaims.allocation(old) and not resourceclaims.allocation(new)
        is_own = meta.namespace(new) == pod.namespace and meta.name(new) in resourceclaims.known_names(pod.pod)
        return bool(freed) or is_own

    @cached_property
    def _selector_cache(self) -> SelectorCache:
        from minik8s.scheduler.plugins.devices.matching import SelectorCache  # noqa: PLC0415

        return SelectorCache()

    def _renew_budget(self) -> None:
        from minik8s.apimachinery.cel import Budget  # noqa: PLC0415
        from minik8s.scheduler.plugins.devices.allocator import LIMIT  # noqa: PLC0415

        self._budget = Budget(LIMIT)

    # --- pre-filter

    @override
    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        if not pod.spec.get("resourceClaims"):
            return None
        self._renew_budget()
        problem = self._problem(pod)
        return Rejection(_NAME, problem, resolvable=False) if problem else None

    def _problem(self, pod: PodInfo) -> str:
        """Return why the pod's claims cannot be allocated on any node, or an empty string."""
        try:
            claim_names = list(resourceclaims.names(pod.pod))
        except resourceclaims.ClaimNotCreated as error:
            return str(error)
        for _, name, is_generated in claim_names:
            key = f"{pod.namespace}/{name}"
            claim = self._devices.claim(key)
            if claim is None:
                return f'could not find ResourceClaim "{key}"'
            if meta.is_deleting(claim):
                return f'resourceclaim "{name}" is being deleted'
            if is_generated and (reason := resourceclaims.not_for_pod(pod.pod, claim)):
                return reason
            if key in self._devices.assumed:
                return f"resource claim {key} is in the process of being allocated"
        return self._parse_error(pod)

    def _parse_error(self, pod: PodInfo) -> str:
        from minik8s.scheduler.plugins.devices.matching import AllocationError  # noqa: PLC0415

        try:
            self._allocator(pod)
        except AllocationError as error:
            return str(error)
        return ""

    # --- filter

    def _claims(self, pod: PodInfo) -> list[Object]:
        keys = dict.fromkeys(f"{pod.namespace}/{name}" for _, name, _ in resourceclaims.names(pod.pod))
        return [claim for key in keys if (claim := self._devices.claim(key)) is not None]

    def _allocator(self, pod: PodInfo) -> Allocator | None:
        """Return an allocator for the pod's unallocated claims, or None if there are none. Raises AllocationError for
        an invalid claim.
        """
        from minik8s.scheduler.plugins.devices.allocator import Allocator  # noqa: PLC0415

        unallocated = [claim for claim in self._claims(pod) if resourceclaims.allocation(claim) is None]
        return Allocator(self._devices, self._selector_cache, unallocated, self._budget) if unallocated else None

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        if not pod.spec.get("resourceClaims"):
            return None
        from minik8s.apimachinery.cel import OutOfBudget  # noqa: PLC0415
        from minik8s.scheduler.plugins.devices.matching import AllocationError, InvalidPools  # noqa: PLC0415

        allocator = self._allocator(pod)
        selectors = [
            node_selector_matcher(allocation["nodeSelector"])
            for claim in self._claims(pod)
            if (allocation := resourceclaims.allocation(claim)) and "nodeSelector" in allocation
        ]

        def check(node: NodeInfo) -> Rejection | None:
            if not all(matches(node) for matches in selectors):
                return _NOT_AVAILABLE
            try:
                return None if allocator is None or allocator.run(node) else _CANNOT_ALLOCATE
            except AllocationError as error:
                return Rejection(_NAME, str(error), resolvable=False, fatal=not isinstance(error, InvalidPools))
            except OutOfBudget:
                return _TIMED_OUT

        return check

    # --- score

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        if not pod.spec.get("resourceClaims"):
            return None
        if self.narrow(pod) is not None:  # renews the budget; it rejects only if a profile has disabled the filter
            return None
        unallocated = [claim for claim in self._claims(pod) if resourceclaims.allocation(claim) is None]
        if not any(request.get("firstAvailable") for claim in unallocated for request in _requests(claim)):
            return None
        from minik8s.apimachinery.cel import OutOfBudget  # noqa: PLC0415
        from minik8s.scheduler.plugins.devices.matching import AllocationError  # noqa: PLC0415

        allocator = self._allocator(pod)
        assert allocator is not None, "a claim is unallocated"

        def preference(node: NodeInfo) -> float:
            try:
                devices_by_claim = allocator.run(node)
            except AllocationError, OutOfBudget:
                return 0  # only the filter rejects nodes
            return sum(
                _rate_alternatives(claim, {allocated.wanted.name for allocated in devices})
                for claim, devices in zip(unallocated, devices_by_claim, strict=False)  # empty without a solution
            )

        return preference

    # --- reserve and post-filter

    def reserve(self, pod: PodInfo, node: NodeInfo) -> DeviceReservation | None:
        """Allocate the pod's claims on the chosen node, repeating the filter's search, and return the reservation to
        write.
        """
        if not pod.spec.get("resourceClaims"):
            return None
        from minik8s.scheduler.plugins.devices.results import allocation  # noqa: PLC0415

        self._renew_budget()
        allocator = self._allocator(pod)
        devices_by_claim = iter(allocator.run(node) if allocator is not None else ())
        pending = [
            PendingClaim(claim, None if resourceclaims.allocation(claim) else allocation(claim, next(devices_by_claim)))
            for claim in self._claims(pod)
        ]
        return DeviceReservation(self._devices, pod, pending)

    def release(self, pod: PodInfo, failure: FitError) -> Coroutine[Any, Any, None] | None:
        """Return a coroutine that deallocates a claim whose devices tie the pod to unsuitable nodes, if no other pod
        uses it.
        """
        if all(rejection is not _NOT_AVAILABLE for rejection in failure.rejections.values()):
            return None
        for claim in self._claims(pod):
            users = {consumer["uid"] for consumer in resourceclaims.reserved_for(claim)}
            allocation = resourceclaims.allocation(claim)
            if allocation is not None and "nodeSelector" in allocation and users <= {pod.uid}:
                return deallocate(self._devices, claim)
        return None


def _requests(claim: Object) -> list[Object]:
    return (claim["spec"].get("devices") or {}).get("requests") or []


def _rate_alternatives(claim: Object, chosen: Container[str]) -> int:
    """Rate the ``chosen`` alternatives of a claim, named ``request/alternative``: the earlier, the higher."""
    return sum(
        _MAX_ALTERNATIVES - index
        for request in _requests(claim)
        for index, alternative in enumerate(request.get("firstAvailable") or ())
        if f"{request['name']}/{alternative['name']}" in chosen
    )
