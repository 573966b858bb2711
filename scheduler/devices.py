"""The scheduler's view of DRA devices and ResourceClaims, and the writes that allocate and reserve claims.

The allocator is :mod:`scheduler.plugins.devices`.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, override

from minik8s.api import resourceclaims
from minik8s.api.resourceclaims import DeviceId
from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import Quantity
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.scheduler.binding import NotBound
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.ondemand import EventHandler, LazyInformers
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

_MAX_ATTEMPTS = 5

#: Amounts of a device's capacities, by name.
type Amounts = dict[str, Quantity]


class Devices(LazyInformers):
    """Caches of DRA resources, started when the first pod with a ResourceClaim appears.

    ``in_use`` counts allocated devices, including allocations not yet written; ``shares`` holds the capacity
    consumed on shared devices.
    """

    def __init__(self, client: Client) -> None:
        super().__init__()
        self.api = client.resource(resourceclaims.API_VERSION, "resourceclaims")
        self._claims = self.informer(ClusterEvent.DEVICE_CLAIM, self.api)

        def dra_informer(event: ClusterEvent, plural: str) -> Informer:
            return self.informer(event, client.resource(resourceclaims.API_VERSION, plural))

        self.classes = dra_informer(ClusterEvent.DEVICE_CLASS, "deviceclasses")
        self.slices = dra_informer(ClusterEvent.DEVICE_SLICE, "resourceslices")
        self.taint_rules = dra_informer(ClusterEvent.DEVICE_TAINT, "devicetaintrules")
        self.slices.add_index("node", lambda slice_: [slice_["spec"].get("nodeName") or ""])
        self.slices.add_index("pool", lambda slice_: [pool_of(slice_)])
        #: Allocations that are being written, by the claim's key.
        self.assumed: dict[str, Object] = {}
        self._written: dict[str, Object] = {}  # our claim updates that the watch has not shown yet
        self._allocated: dict[str, tuple[tuple[DeviceId, Amounts | None], ...]] = {}
        self.in_use: Counter[DeviceId] = Counter()
        self.shares: dict[DeviceId, list[Amounts]] = {}
        #: Incremented on every ResourceSlice change, which invalidates cached selector results.
        self.epoch = 0

    # --- state

    @override
    def needed(self, pod: PodInfo) -> bool:
        return bool(pod.spec.get("resourceClaims"))

    @override
    def holds(self, pod: PodInfo, queue: Callable[[PodInfo], None], news: EventHandler) -> bool:
        """Return whether the pod must be kept out of the scheduling queue until the DRA informers have synced, or until
        its claims have been created from their templates. The arguments are as for `LazyInformers.holds`.
        """
        if not self.needed(pod):
            return False
        try:
            list(resourceclaims.names(pod.pod))
        except resourceclaims.ClaimNotCreated:
            return True
        return super().holds(pod, queue, news)

    def claim(self, key: str) -> Object | None:
        return self._written.get(key) or self._claims.get(key)

    @override
    def seen(self, event: ClusterEvent, old: Object | None, new: Object | None) -> None:
        if event is ClusterEvent.DEVICE_SLICE:
            self.epoch += 1
        changed = new or old
        if event is not ClusterEvent.DEVICE_CLAIM or changed is None:
            return
        key = meta.key(changed)
        written = self._written.get(key)
        if written is not None and (new is None or _revision(new) >= _revision(written)):
            del self._written[key]
        self.count(key)

    def record_write(self, claim: Object) -> None:
        """Cache the result of our own claim update until the watch catches up."""
        key = meta.key(claim)
        cached = self._claims.get(key)
        if cached is not None and _revision(cached) < _revision(claim):
            self._written[key] = claim
        self.count(key)

    def count(self, key: str) -> None:
        """Update ``in_use`` and ``shares`` with the devices now allocated to the claim with this key. Devices allocated
        for admin access are not counted.
        """
        claim = self.claim(key)
        allocation = self.assumed.get(key) or (resourceclaims.allocation(claim) if claim is not None else None)
        for device, share in self._allocated.pop(key, ()):
            self.in_use[device] -= 1
            if not self.in_use[device]:
                del self.in_use[device]
            if share is not None:
                self.shares[device].remove(share)
                if not self.shares[device]:
                    del self.shares[device]
        results = resourceclaims.results(allocation)
        allocated = tuple(
            ((result["driver"], result["pool"], result["device"]), _share(result))
            for result in results
            if not result.get("adminAccess")
        )
        if allocated:
            self._allocated[key] = allocated
            self.in_use.update(device for device, _ in allocated)
            for device, share in allocated:
                if share is not None:
                    self.shares.setdefault(device, []).append(share)


def _share(result: Object) -> Amounts | None:
    """Return the capacity that an allocation result consumes on a shared device, or None if it is exclusive."""
    if not result.get("shareID"):
        return None
    return {name: quantity.parse(str(amount)) for name, amount in (result.get("consumedCapacity") or {}).items()}


def pool_of(slice_: Object) -> str:
    """Return a ResourceSlice's pool key, ``driver/pool``; pool names are unique only per driver."""
    return f"{slice_['spec']['driver']}/{slice_['spec']['pool']['name']}"


class PendingClaim(NamedTuple):
    """A claim to reserve for a pod, with its new ``allocation``, or None if it is already allocated."""

    claim: Object
    allocation: Object | None


class DeviceReservation:
    """The claim allocations and reservations to write before a pod is bound."""

    def __init__(self, devices: Devices, pod: PodInfo, wanted: Sequence[PendingClaim]) -> None:
        self._devices = devices
        self._pod = pod
        self._pending = wanted
        for key, allocation in self._allocations():
            devices.assumed[key] = allocation
            devices.count(key)

    def _allocations(self) -> Iterator[tuple[str, Object]]:
        return (
            (meta.key(pending.claim), pending.allocation) for pending in self._pending if pending.allocation is not None
        )

    async def bind(self) -> None:
        """Write the allocations and reservations. Raises NotBound; completed writes remain and are reused on retry."""
        try:
            for pending in self._pending:
                await self._write(pending)
        except (ApiError, TransportError) as error:
            raise NotBound(error_text(error)) from None
        finally:
            for key, _ in self._allocations():
                self._devices.assumed.pop(key, None)
                self._devices.count(key)

    async def _write(self, pending: PendingClaim) -> None:
        """Update one claim, reading it again after each conflict."""
        claim = pending.claim
        api = self._devices.api
        for attempt in range(_MAX_ATTEMPTS):
            try:
                self._devices.record_write(await self._update_claim(claim, pending.allocation))
                return
            except ApiError as error:
                if not error.conflict or attempt == _MAX_ATTEMPTS - 1:
                    raise
                claim = await api.get(meta.name(claim), meta.namespace(claim))

    async def _update_claim(self, claim: Object, allocation: Object | None) -> Object:
        """Write the allocation, if it is new, and the pod's reservation to the claim. Return the updated claim."""
        if meta.is_deleting(claim):
            raise NotBound(f"claim {meta.key(claim)} got deleted in the meantime")
        status = dict(claim.get("status") or {})
        if allocation is not None:
            if "allocation" in status:
                raise NotBound(f"claim {meta.key(claim)} got allocated elsewhere in the meantime")
            if not meta.has_finalizer(claim, resourceclaims.FINALIZER):
                finalizers = [*meta.finalizers(claim), resourceclaims.FINALIZER]
                metadata = {**claim["metadata"], "finalizers": finalizers}
                claim = await self._devices.api.update({**claim, "metadata": metadata})
            status["allocation"] = {**allocation, "allocationTimestamp": meta.now_rfc3339()}
        if resourceclaims.is_reserved_for(self._pod.pod, claim):
            return claim
        status["reservedFor"] = [*resourceclaims.reserved_for(claim), resourceclaims.consumer(self._pod.pod)]
        return await self._devices.api.update_status({**claim, "status": status})


async def deallocate(devices: Devices, claim: Object) -> None:
    """Clear the allocation of an unused claim, so that it can be allocated on another node."""
    status = {k: v for k, v in claim["status"].items() if k not in ("allocation", "reservedFor", "devices")}
    try:
        devices.record_write(await devices.api.update_status({**claim, "status": status}))
        log.info("deallocated claim %s: it made its pod unschedulable", meta.key(claim))
    except (ApiError, TransportError) as error:
        log.info("failed to deallocate claim %s: %s", meta.key(claim), error_text(error))


def _revision(obj: Object) -> int:
    return int(obj["metadata"]["resourceVersion"])
