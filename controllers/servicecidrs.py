"""Marks ServiceCIDRs as ready, and holds their deletion until no Service needs their addresses.

Upstream: ``pkg/controller/servicecidrs``.
"""

from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.finalizers import add_finalizer, remove_finalizer

_FINALIZER = "networking.k8s.io/service-cidr-finalizer"
_ALLOCATED = "ipaddress.kubernetes.io/managed-by=ipallocator.k8s.io"
#: For every API server to see the deletion and stop allocating. Addresses in use are checked again at this interval,
#: which spares every cluster a watch of its IPAddresses.
_GRACE_SECONDS = 10.0
_READY = {"type": "Ready", "status": "True", "reason": "", "message": "Kubernetes Service CIDR is ready"}
_IN_USE = {
    "type": "Ready",
    "status": "False",
    "reason": "Terminating",
    "message": (
        "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR"
    ),
}


class ServiceCIDRController(BaseController):
    name = "service-cidr-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.cidrs = self.watch("networking.k8s.io/v1", "servicecidrs")
        self.api = self.client.resource("networking.k8s.io/v1", "servicecidrs")
        self.addresses = self.client.resource("networking.k8s.io/v1", "ipaddresses")
        self.cidrs.on_any(lambda cidr: self.queue.add(meta.name(cidr)))

    @override
    async def reconcile(self, key: str) -> None:
        cidr = self.cidrs.get(key)
        if cidr is None:
            return
        if meta.is_deleting(cidr):
            await self._finalize(cidr)
        elif meta.has_finalizer(cidr, _FINALIZER):
            await self._report(cidr, _READY)
        else:
            await add_finalizer(self.api, cidr, _FINALIZER)

    async def _finalize(self, cidr: Object) -> None:
        if not meta.has_finalizer(cidr, _FINALIZER):
            return
        remaining = meta.parse_time(cidr["metadata"]["deletionTimestamp"]) + _GRACE_SECONDS - self.clock()
        if await self._is_needed(cidr):
            await self._report(cidr, _IN_USE)
            self.queue.add_after(meta.name(cidr), _GRACE_SECONDS)
        elif remaining > 0:
            self.queue.add_after(meta.name(cidr), remaining)
        else:
            await remove_finalizer(self.api, cidr, _FINALIZER)

    async def _is_needed(self, cidr: Object) -> bool:
        """Return whether a Service has an address in this ServiceCIDR that no remaining one covers."""
        own = _networks([cidr])
        remaining = _networks([other for other in self.cidrs.list() if not meta.is_deleting(other)])
        listed = await self.addresses.list(label_selector=_ALLOCATED)
        addresses = [ip_address(meta.name(item)) for item in listed["items"]]
        inside = [address for address in addresses if any(address in network for network in own)]
        return any(all(address not in network for network in remaining) for address in inside)

    async def _report(self, cidr: Object, condition: Object) -> None:
        status = {"conditions": list((cidr.get("status") or {}).get("conditions") or ())}
        if meta.set_condition(status, condition):
            await self.api.update_status({**cidr, "status": status})


def _networks(cidrs: list[Object]) -> list[IPv4Network | IPv6Network]:
    return [ip_network(text) for cidr in cidrs for text in cidr["spec"]["cidrs"]]
