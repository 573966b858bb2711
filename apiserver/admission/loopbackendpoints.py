"""Refuses loopback addresses in Endpoints and EndpointSlices, as upstream's validation does.

An endpoint whose node is itself on loopback may have one: that node shares the machine's network, or is hollow, and
its pods have such addresses. The API server writes the endpoints of the Service ``kubernetes`` without admission.
"""

import ipaddress
from collections.abc import Iterator
from typing import override

from minik8s.apimachinery import errors, v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

_REFUSAL = "may not be in the loopback range (127.0.0.0/8, ::1/128)"
_HINT = ": for this machine, see host.minik8s.internal"


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


class RefuseLoopbackEndpoints(Plugin):
    """An object may keep the addresses with which it is stored."""

    handles = frozenset({"CREATE", "UPDATE"})
    resources = frozenset({"endpoints", "endpointslices"})

    def __init__(self, nodes: Lister[v1.Node], advertise_address: str) -> None:
        self._nodes = nodes
        # A cluster whose API server is on loopback has no DNS, and so no such name.
        self._refusal = _REFUSAL if is_loopback(advertise_address) else _REFUSAL + _HINT

    @override
    async def validate(self, attributes: Attributes[v1.Endpoints | v1.EndpointSlice]) -> None:
        if attributes.resource.group not in ("", "discovery.k8s.io"):
            return
        stored = {address for _, address, _ in _loopback_addresses(attributes.old)}
        field_errors = [
            errors.invalid_value(path, address, self._refusal)
            for path, address, node in _loopback_addresses(attributes.obj)
            if address not in stored and not self._is_on_loopback(node)
        ]
        if field_errors:
            raise errors.invalid(attributes.resource, attributes.name, field_errors)

    def _is_on_loopback(self, node: str) -> bool:
        status = (self._nodes.get(node) or {}).get("status") or {}
        return any(is_loopback(entry.get("address", "")) for entry in status.get("addresses") or ())


def _loopback_addresses(obj: v1.Endpoints | v1.EndpointSlice | None) -> Iterator[tuple[str, str, str]]:
    """Yield the field path, the address and the node's name for each."""
    if obj is None:
        return
    for i, subset in enumerate(obj.get("subsets") or ()):
        for field in ("addresses", "notReadyAddresses"):
            for j, entry in enumerate(subset.get(field) or ()):
                if _may_be_loopback(address := entry.get("ip", "")) and is_loopback(address):
                    yield f"subsets[{i}].{field}[{j}].ip", address, entry.get("nodeName", "")
    for i, endpoint in enumerate(obj.get("endpoints") or () if obj.get("addressType") != "FQDN" else ()):
        for j, address in enumerate(endpoint.get("addresses") or ()):
            if _may_be_loopback(address) and is_loopback(address):
                yield f"endpoints[{i}].addresses[{j}]", address, endpoint.get("nodeName", "")


def _may_be_loopback(address: str) -> bool:
    """Rule out most of a large Service's addresses without parsing them."""
    return address.startswith(("127.", "0", ":"))
