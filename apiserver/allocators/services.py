"""Allocates and releases a Service's ClusterIPs, NodePorts and health check port when it is written."""

from collections.abc import Iterator
from typing import cast

import orjson

from minik8s.api.storekeys import NODE_PORTS
from minik8s.api.validation.service_rules import (
    has_cluster_ip,
    wants_cluster_ip,
    wants_health_check_port,
    wants_node_ports,
)
from minik8s.apimachinery import errors, meta, v1
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.allocators.addresses import AddressRange, NotInRange, canonical, ranges
from minik8s.apiserver.cacher import ResourceCache
from minik8s.apiserver.storage import Codec, Store
from minik8s.apiserver.storage.store import ExtraKeys
from minik8s.util.world import current_world

_RANDOM_ATTEMPTS = 64
#: The name of the default ServiceCIDR, and of the API server's own Service.
_DEFAULT = "kubernetes"


class ServiceAllocator:
    """Allocates ClusterIPs and NodePorts. The Service endpoint calls ``allocate`` and ``release`` around its writes.

    Addresses come from ``cidrs`` and, when those are full or a Service asks for it, from the other ``service_cidrs``.
    """

    def __init__(
        self,
        service: Resource,
        cidrs: str,
        ports: tuple[int, int],
        addresses: ResourceCache,
        store: Store,
        service_cidrs: ResourceCache,
    ) -> None:
        self._service_cidrs = service_cidrs
        self._service = service
        self._ranges = ranges(cidrs)
        self._ports = ports
        self._addresses = addresses
        self._store = store

    @property
    def families(self) -> tuple[str, ...]:
        return tuple(self._ranges)

    async def allocate(self, new: Object, old: Object | None) -> ExtraKeys:
        """Fill in the Service's unset addresses and ports, and return the keys to create and delete with the write.
        Raise 422.
        """
        old_addresses = _addresses_of(old["spec"]) if old is not None else []
        old_ports = _ports_of(old["spec"]) if old is not None else set()
        field_errors: list[FieldError] = []
        extra_keys = ExtraKeys()
        await self._allocate_addresses(new, old_addresses, extra_keys, field_errors)
        if not field_errors:
            await self._allocate_ports(new, old_ports, extra_keys, field_errors, is_new=old is None)
        if field_errors:
            raise errors.invalid(self._service, new["metadata"]["name"], field_errors)
        new_addresses = _addresses_of(new["spec"])
        new_ports = _ports_of(new["spec"])
        extra_keys.free += [self._address_key(a) for a in old_addresses if a not in new_addresses]
        extra_keys.free += [f"{NODE_PORTS}{p}" for p in sorted(old_ports - new_ports)]
        return extra_keys

    def release(self, obj: Object) -> list[str]:
        """Return the allocation keys to delete together with the Service."""
        spec = obj["spec"]
        return [self._address_key(a) for a in _addresses_of(spec)] + [
            f"{NODE_PORTS}{p}" for p in sorted(_ports_of(spec))
        ]

    # --- addresses

    def _address_key(self, address: str) -> str:
        return self._addresses.prefix + canonical(address)

    async def _allocate_addresses(
        self, new: Object, held: list[str], extra_keys: ExtraKeys, field_errors: list[FieldError]
    ) -> None:
        """Validate the requested ClusterIPs and choose the rest. ``held`` are those of the old Service."""
        spec = new["spec"]
        metadata = new["metadata"]
        if not wants_cluster_ip(spec):
            if spec.get("clusterIP") == "None":
                spec["clusterIPs"] = ["None"]
            return
        cluster_ips = list(spec.get("clusterIPs") or ())
        is_own = (metadata["namespace"], metadata["name"]) == ("default", _DEFAULT)
        for family, address in zip(spec["ipFamilies"], cluster_ips, strict=False):
            problem = None if address in held else await self._address_problem(family, address, is_own=is_own)
            if problem:
                detail = f"failed to allocate IP {address}: {problem}"
                field_errors.append(errors.invalid_value("spec.clusterIPs", cluster_ips, detail))
        for family in spec["ipFamilies"][len(cluster_ips) :]:
            choices = (each.choose(lambda a: self._addresses.get(a) is not None) for each in self._ranges_of(family))
            chosen = next(filter(None, choices), None)
            if chosen is None:
                raise errors.internal("failed to allocate a serviceIP: range is full")
            cluster_ips.append(chosen)
        spec["clusterIP"] = cluster_ips[0]
        spec["clusterIPs"] = cluster_ips
        codec = Codec(self._addresses.resource)
        for family, address in zip(spec["ipFamilies"], cluster_ips, strict=True):
            if address not in held:
                record = self._ranges[family].record(canonical(address), metadata["namespace"], metadata["name"])
                extra_keys.take[self._address_key(address)] = codec.encode(record)

    async def _address_problem(self, family: str, address: str, *, is_own: bool) -> str | None:
        """Return why a requested ClusterIP cannot be allocated, or None if it can."""
        refusals = []
        for address_range in self._ranges_of(family, is_own=is_own):
            try:
                address_range.check(address)
            except NotInRange as error:
                refusals.append(str(error))
                continue
            is_taken = await self._store.get(self._address_key(address)) is not None
            return "provided IP is already allocated" if is_taken else None
        return refusals[0] if refusals else "the provided network does not match the current range"

    def _ranges_of(self, family: str, *, is_own: bool = False) -> Iterator[AddressRange]:
        """Yield the default range of an IP family, then those of the other ServiceCIDRs, but none that is terminating.

        The API server's own Service can always have the default range, because the server does not start without it.
        """
        cache = self._service_cidrs
        default = cache.get(_DEFAULT)
        if is_own or default is None or not meta.is_deleting(cache.codec.decode_body(default.body)):
            yield self._ranges[family]
        for entry in cache.entries():
            cidr = cache.codec.decode_body(entry.body)
            if meta.name(cidr) == _DEFAULT or meta.is_deleting(cidr):
                continue
            for text in cidr["spec"]["cidrs"]:
                try:
                    address_range = AddressRange(text)
                except ValueError:  # valid, but too small to have an address
                    continue
                if address_range.family == family:
                    yield address_range

    # --- ports

    async def _allocate_ports(
        self, new: Object, held: set[int], extra_keys: ExtraKeys, field_errors: list[FieldError], *, is_new: bool
    ) -> None:
        """Validate the requested ports and choose the rest. ``held`` are those of the old Service."""
        spec = new["spec"]
        metadata = new["metadata"]
        owner = orjson.dumps({"namespace": metadata["namespace"], "name": metadata["name"]})
        requested = _ports_of(spec)
        needs_health_check_port = wants_health_check_port(spec) and not spec.get("healthCheckNodePort")
        needs_node_ports = wants_node_ports(spec) and not all(p.get("nodePort") for p in spec.get("ports") or ())
        if requested <= held and not needs_health_check_port and not needs_node_ports:
            return
        page = await self._store.range(NODE_PORTS)
        extra_keys.checked = (NODE_PORTS, page.revision)
        taken = {int(item.key.removeprefix(NODE_PORTS)) for item in page.items}
        first_users: dict[int, int] = {}
        for index, port in enumerate(spec.get("ports") or ()):
            number = port.get("nodePort")
            if not number or number in held:
                continue
            # In a new Service, only entries with the same port may share a node port.
            if first_users.setdefault(number, port["port"]) != port["port"] and is_new:
                taken.add(number)
            if problem := self._port_problem(number, taken):
                field_errors.append(errors.invalid_value(f"spec.ports[{index}].nodePort", number, problem))
        used = taken | requested | held
        if needs_node_ports:
            self._fill_ports(spec, used, share=is_new)
        if needs_health_check_port:
            spec["healthCheckNodePort"] = self._free_port(used)
        elif wants_health_check_port(spec):
            number = spec["healthCheckNodePort"]
            if number not in held and (problem := self._port_problem(number, taken | first_users.keys())):
                field_errors.append(errors.invalid_value("spec.healthCheckNodePort", number, problem))
        for number in sorted(_ports_of(spec) - held):
            extra_keys.take[f"{NODE_PORTS}{number}"] = owner

    def _fill_ports(self, spec: Object, used: set[int], *, share: bool) -> None:
        """Allocate the missing NodePorts, and add them to ``used``. With ``share``, entries with the same port and
        different protocols get the same one, as DNS on TCP and UDP does. Upstream shares only on creation.
        """
        ports = spec.get("ports") or []
        by_port: dict[int, int] = {p["port"]: p["nodePort"] for p in reversed(ports) if p.get("nodePort")}
        bound = {(p.get("protocol"), p.get("nodePort")) for p in ports if p.get("nodePort")}
        for port in ports:
            if port.get("nodePort"):
                continue
            node_port = by_port.get(port["port"]) if share else None
            if node_port is None or (port.get("protocol"), node_port) in bound:
                node_port = self._free_port(used)
                used.add(node_port)
                by_port[port["port"]] = node_port
            port["nodePort"] = node_port
            bound.add((port.get("protocol"), node_port))

    def _port_problem(self, number: int, taken: set[int]) -> str | None:
        """Return why a requested NodePort cannot be allocated, or None if it can."""
        low, high = self._ports
        if not low <= number <= high:
            return f"provided port is not in the valid range. The range of valid ports is {low}-{high}"
        return "provided port is already allocated" if number in taken else None

    def _free_port(self, used: set[int]) -> int:
        """Pick a random port that is not in ``used``. Raises 500 if there is none."""
        low, high = self._ports
        for _ in range(_RANDOM_ATTEMPTS):
            number = current_world().random.randint(low, high)
            if number not in used:
                return number
        free = [n for n in range(low, high + 1) if n not in used]
        if not free:
            raise errors.internal("failed to allocate a nodePort: range is full")
        return current_world().random.choice(free)


def _addresses_of(spec: Object) -> list[str]:
    if not has_cluster_ip(cast(v1.ServiceSpec, spec)) or spec.get("type") == "ExternalName":
        return []
    return list(spec.get("clusterIPs") or [spec["clusterIP"]])


def _ports_of(spec: Object) -> set[int]:
    numbers = {p["nodePort"] for p in spec.get("ports") or () if p.get("nodePort")}
    if spec.get("healthCheckNodePort"):
        numbers.add(spec["healthCheckNodePort"])
    return numbers
