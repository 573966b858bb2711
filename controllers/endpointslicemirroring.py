"""Mirrors user-written Endpoints of selectorless Services to EndpointSlices. Upstream:
``pkg/controller/endpointslicemirroring``.

Such Endpoints come from databases that elect their own leader (Patroni), and from Services for backends outside the
cluster.
"""

import ipaddress
from collections.abc import Iterator
from typing import NamedTuple, override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.controllers.endpoints import PortKey
from minik8s.controllers.endpointslice import (
    MANAGED_BY,
    SERVICE_NAME,
    Changes,
    EndpointSliceTracker,
    group_of,
    ports_of,
)
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import Informer

MANAGER = "endpointslicemirroring-controller.k8s.io"
SKIP_MIRROR = "endpointslice.kubernetes.io/skip-mirror"
#: Marks Endpoints that old clients use as a leader election lock.
_LEADER = "control-plane.alpha.kubernetes.io/leader"
_NOT_COPIED = ("endpoints.kubernetes.io/last-change-trigger-time", "kubectl.kubernetes.io/last-applied-configuration")

type Group = tuple[str, PortKey]
#: An IP address, and the uid of its target.
type _AddressKey = tuple[str, str]


class Mirrored(NamedTuple):
    """The result of converting an Endpoints object for mirroring.

    - ``groups``: the EndpointSlice endpoints, by address type and ports.
    - ``invalid``: how many addresses were skipped because they are not valid IPs.
    - ``over_limit``: how many were skipped because they exceed the limit per subset.
    """

    groups: dict[Group, list[v1.Endpoint]]
    invalid: int
    over_limit: int


def wanted(endpoints: v1.Endpoints) -> bool:
    """Return whether the Endpoints object should be mirrored: it has not opted out, and is no election lock."""
    return meta.labels(endpoints).get(SKIP_MIRROR) != "true" and _LEADER not in meta.annotations(endpoints)


def mirrored(endpoints: v1.Endpoints, limit: int) -> Mirrored:
    """Convert an Endpoints object to EndpointSlice endpoints, keeping at most ``limit`` addresses per subset."""
    groups: dict[Group, dict[tuple[str, str, str], v1.Endpoint]] = {}
    invalid = 0
    over_limit = 0
    for ports, ready_addresses, unready_addresses in _repacked(endpoints.get("subsets") or []):
        taken = 0
        for addresses, ready in ((ready_addresses, True), (unready_addresses, False)):
            for address in addresses:
                family = _family(address["ip"])
                members = groups.setdefault((family, ports), {})
                if not family:
                    invalid += 1
                elif taken >= limit or len(members) >= limit:
                    over_limit += 1
                else:
                    taken += 1
                    target = address.get("targetRef") or {}
                    identity = (address["ip"], target.get("namespace", ""), target.get("name", ""))
                    members.setdefault(identity, _endpoint(address, ready=ready))
    return Mirrored(
        {group: list(members.values()) for group, members in groups.items() if members}, invalid, over_limit
    )


def _repacked(
    subsets: list[v1.EndpointSubset],
) -> Iterator[tuple[PortKey, list[v1.EndpointAddress], list[v1.EndpointAddress]]]:
    """Yield the ports that have the same addresses, with the ready and the unready ones. Upstream: ``RepackSubsets``.

    An address that is listed as both is not ready.
    """
    addresses: dict[_AddressKey, v1.EndpointAddress] = {}
    readiness_by_port: dict[PortKey, dict[_AddressKey, bool]] = {}
    for subset in subsets:
        ports: list[PortKey] = [(port,) for port in _port_key(subset)]
        for port in ports or [()]:
            readiness = readiness_by_port.setdefault(port, {})
            for listed, ready in ((subset.get("addresses"), True), (subset.get("notReadyAddresses"), False)):
                for address in listed or ():
                    key = address["ip"], (address.get("targetRef") or {}).get("uid", "")
                    addresses.setdefault(key, address)
                    readiness[key] = ready and readiness.get(key, True)
    packed: dict[frozenset[tuple[_AddressKey, bool]], tuple[PortKey, dict[_AddressKey, bool]]] = {}
    for port, readiness in sorted(readiness_by_port.items(), key=lambda item: item[0]):
        members = frozenset(readiness.items())
        earlier_ports, _ = packed.get(members, ((), readiness))
        packed[members] = earlier_ports + port, readiness
    for all_ports, readiness in packed.values():
        ready_addresses = [addresses[key] for key, ready in readiness.items() if ready]
        yield all_ports, ready_addresses, [addresses[key] for key, ready in readiness.items() if not ready]


def _port_key(subset: v1.EndpointSubset) -> PortKey:
    ports = [
        (p.get("name") or "", p.get("protocol", "TCP"), p["port"], p.get("appProtocol") or "")
        for p in subset.get("ports") or ()
    ]
    return tuple(sorted(ports))


def _family(address: str) -> str:
    try:
        return f"IPv{ipaddress.ip_address(address).version}"
    except ValueError:
        return ""


def _endpoint(address: v1.EndpointAddress, *, ready: bool) -> v1.Endpoint:
    copied: v1.Endpoint = {
        "targetRef": address.get("targetRef", {}),
        "nodeName": address.get("nodeName", ""),
        "hostname": address.get("hostname", ""),
    }
    canonical = str(ipaddress.ip_address(address["ip"]))  # Endpoints accept other notations, but slices do not
    return {"addresses": [canonical], "conditions": {"ready": ready}, **meta.omit_empty(copied)}


def reconcile(
    endpoints: v1.Endpoints, existing: list[v1.EndpointSlice], groups: dict[Group, list[v1.Endpoint]]
) -> Changes:
    """Return the changes that make the ``existing`` EndpointSlices mirror ``groups``, with one slice for each
    combination of address type and ports. A slice that is no longer needed is reused for a new group of the same
    address type.
    """
    changes = Changes()
    labels = {**meta.labels(endpoints), SERVICE_NAME: meta.name(endpoints), MANAGED_BY: MANAGER}
    annotations = {k: v for k, v in meta.annotations(endpoints).items() if k not in _NOT_COPIED}
    unplaced = dict(groups)
    spare: list[v1.EndpointSlice] = []
    for endpoint_slice in existing:
        members = unplaced.pop(group_of(endpoint_slice), None)
        current = (endpoint_slice.get("endpoints"), meta.labels(endpoint_slice), meta.annotations(endpoint_slice))
        if members is None:
            spare.append(endpoint_slice)
        elif current != (members, labels, annotations):
            metadata: v1.ObjectMeta = {**endpoint_slice["metadata"], "labels": labels, "annotations": annotations}
            changes.update.append({**endpoint_slice, "metadata": metadata, "endpoints": members})
    for (family, ports), members in unplaced.items():
        reused = next((s for s in spare if s["addressType"] == family), None)
        if reused is None:
            metadata = {
                "generateName": f"{meta.name(endpoints)}-",
                "namespace": meta.namespace(endpoints),
                "ownerReferences": [meta.controller_reference(endpoints)],
            }
        else:
            spare.remove(reused)
            metadata = reused["metadata"]
        endpoint_slice = {
            "addressType": family,
            "ports": ports_of(ports),
            "endpoints": members,
            "metadata": {**metadata, "labels": labels, "annotations": annotations},
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
        }
        writes = changes.create if reused is None else changes.update
        writes.append(endpoint_slice)
    changes.delete += spare
    return changes


class EndpointSliceMirroringController(BaseController):
    name = "endpointslice-mirroring-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.services: Informer[v1.Service] = self.watch("v1", "services")
        self.endpoints: Informer[v1.Endpoints] = self.watch("v1", "endpoints")
        self.slices = EndpointSliceTracker(self, MANAGER)
        self.events = context.recorder("endpoint-slice-mirroring-controller")
        self.max_per_subset = context.options.mirroring_max_endpoints_per_subset
        self.services.on(self._changed, lambda old, new: self._changed(new), self._changed)
        self.endpoints.on_any(self._changed)

    def _changed(self, obj: ReadOnlyObject) -> None:
        """Enqueue a changed Service or Endpoints object, unless the Service has a selector and no mirrored slices."""
        key = meta.key(obj)
        service = self.services.get(key)
        if service is None or not service["spec"].get("selector") or self.slices.any(key):
            self.queue.add(key)

    @override
    async def reconcile(self, key: str) -> None:
        endpoints = self.endpoints.get(key)
        service = self.services.get(key)
        existing = self.slices.slices_of(key)
        if existing is None:
            return
        if endpoints is None or service is None or service["spec"].get("selector") or not wanted(endpoints):
            await self.slices.apply(key, Changes(delete=existing))
            self.slices.forget(key)
            return
        converted = mirrored(endpoints, self.max_per_subset)
        self._record_event(endpoints, converted)
        await self.slices.apply(key, reconcile(endpoints, existing, converted.groups))

    def _record_event(self, endpoints: v1.Endpoints, converted: Mirrored) -> None:
        if converted.invalid:
            message = f"Skipped {converted.invalid} invalid IP addresses when mirroring to EndpointSlices"
            self.events.event(endpoints, "Warning", "InvalidIPAddress", message)
        if converted.over_limit:
            message = (
                f"A max of {self.max_per_subset} addresses can be mirrored to EndpointSlices per Endpoints subset. "
                f"{converted.over_limit + converted.invalid} addresses were skipped"
            )
            self.events.event(endpoints, "Warning", "TooManyAddressesToMirror", message)
