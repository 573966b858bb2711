"""The strategy of EndpointSlices. Upstream: ``pkg/registry/discovery/endpointslice``."""

import ipaddress
from collections.abc import Callable, Sequence
from typing import override

from minik8s.api.validation.containers import PROTOCOLS
from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import Field, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value, required, too_many
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.core.small_kinds import summarize_list, validate_endpoint_ip
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_ADDRESS_TYPE = Table(Field("addressType", need=True, choices=("FQDN", "IPv4", "IPv6")))
_MAX_HINTS = 8
_MAX_ENDPOINTS = 1000
_MAX_ADDRESSES = 100
_MAX_PORTS = 20000


def _ports_cell(ports: Sequence[v1.EndpointPort]) -> str:
    return summarize_list([str(p.get("port") or p.get("name") or "*") for p in ports], "<unset>")


def _addresses_cell(endpoints: Sequence[v1.Endpoint]) -> str:
    addresses = [address for endpoint in endpoints for address in endpoint.get("addresses") or ()]
    return summarize_list(addresses, "<unset>")


class EndpointSliceStrategy(Strategy[v1.EndpointSlice]):
    columns = (
        NAME,
        Column("AddressType", at("addressType"), description="IPv4, IPv6 or FQDN."),
        Column("Ports", at("ports", (), _ports_cell), description="The ports of the endpoints."),
        Column("Endpoints", at("endpoints", (), _addresses_cell), description="The addresses of the endpoints."),
        AGE,
    )

    @override
    def default(self, obj: v1.EndpointSlice) -> None:
        for port in obj.get("ports") or ():
            port.setdefault("name", "")
            port.setdefault("protocol", "TCP")

    @override
    def prepare_for_create(self, obj: v1.EndpointSlice) -> None:
        obj["metadata"]["generation"] = 1
        _drop_topology(obj)

    @override
    def warnings(self, obj: v1.EndpointSlice, old: v1.EndpointSlice | None = None) -> list[str]:
        is_new_fqdn = old is None and obj["addressType"] == "FQDN"
        return ["spec.addressType: FQDN endpoints are deprecated"] if is_new_fqdn else []

    @override
    def prepare_for_update(self, new: v1.EndpointSlice, old: v1.EndpointSlice) -> None:
        """Increment the generation when anything that consumers read changes, since an EndpointSlice has no spec."""
        fields = ("endpoints", "ports", "addressType")
        relabelled = new["metadata"].get("labels") != old["metadata"].get("labels")
        if relabelled or any(self.differs(new.get(f), old.get(f), f) for f in fields):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1
        if new.get("endpoints") != old.get("endpoints"):
            _drop_topology(new)

    @override
    def rules(self, obj: v1.EndpointSlice) -> list[FieldError]:
        address_type = obj.get("addressType", "")
        endpoints = obj.get("endpoints") or []
        ports = obj.get("ports") or []
        errors = _ADDRESS_TYPE(obj)
        if len(endpoints) > _MAX_ENDPOINTS:
            return [*errors, too_many("endpoints", len(endpoints), _MAX_ENDPOINTS)]
        for i, endpoint in enumerate(endpoints):
            errors += _validate_endpoint(endpoint, address_type, f"endpoints[{i}]")
        if len(ports) > _MAX_PORTS:
            return [*errors, too_many("ports", len(ports), _MAX_PORTS)]
        return errors + _validate_ports(ports)

    @override
    def update_rules(self, new: v1.EndpointSlice, old: v1.EndpointSlice) -> list[FieldError]:
        return self.immutable(new, old, "addressType")


def _drop_topology(endpoint_slice: v1.EndpointSlice) -> None:
    """Drop each ``deprecatedTopology``, which cannot be written through v1."""
    for endpoint in endpoint_slice.get("endpoints") or ():
        if "deprecatedTopology" in endpoint:
            del endpoint["deprecatedTopology"]


def _validate_endpoint(endpoint: v1.Endpoint, address_type: str, path: str) -> list[FieldError]:
    addresses = endpoint.get("addresses") or []
    errors: list[FieldError] = []
    if not addresses:
        errors.append(required(f"{path}.addresses", "must contain at least 1 address"))
    elif len(addresses) > _MAX_ADDRESSES:
        errors.append(too_many(f"{path}.addresses", len(addresses), _MAX_ADDRESSES))
    for i, address in enumerate(addresses):
        errors += _validate_address(address, address_type, f"{path}.addresses[{i}]")
    if "nodeName" in endpoint:
        problems = names.dns1123_subdomain(endpoint["nodeName"])
        errors += [invalid_value(f"{path}.nodeName", endpoint["nodeName"], problem) for problem in problems]

    if "hostname" in endpoint:
        problems = names.dns1123_label(endpoint["hostname"])
        errors += [invalid_value(f"{path}.hostname", endpoint["hostname"], problem) for problem in problems]
    for field, form in (("forZones", names.label_value), ("forNodes", names.dns1123_subdomain)):
        hint_names = [hint.get("name", "") for hint in (endpoint.get("hints") or {}).get(field) or ()]
        errors += _validate_hints(hint_names, f"{path}.hints.{field}", form)
    return errors


def _validate_address(address: str, address_type: str, path: str) -> list[FieldError]:
    if address_type == "FQDN":
        return _validate_fqdn(address, path)
    if errors := validate_endpoint_ip(address, path):
        return errors
    if (":" in address) != (address_type == "IPv6"):
        return [invalid_value(path, address, f"must be an {address_type} address")]
    if address_type == "IPv6" and address != (canonical := str(ipaddress.ip_address(address))):
        return [invalid_value(path, address, f'must be in canonical form ("{canonical}")')]
    return []


def _validate_fqdn(name: str, path: str) -> list[FieldError]:
    if not name:
        return [required(path)]
    name = name.removesuffix(".")
    if problems := names.dns1123_subdomain(name):
        return [invalid_value(path, name, ",".join(problems))]
    if "." not in name:
        return [invalid_value(path, name, "should be a domain with at least two segments separated by dots")]
    for label in name.split("."):
        if problems := names.dns1123_label(label):
            return [invalid_value(path, label, ",".join(problems))]
    return []


def _validate_hints(hint_names: list[str], path: str, form: Callable[[str], list[str]]) -> list[FieldError]:
    if len(hint_names) > _MAX_HINTS:
        return [too_many(path, len(hint_names), _MAX_HINTS)]
    errors: list[FieldError] = []
    for i, (name, is_duplicate) in enumerate(zip(hint_names, repeated(hint_names), strict=True)):
        if is_duplicate:
            errors.append(duplicate(f"{path}[{i}].name", name))
        errors += [invalid_value(f"{path}[{i}].name", name, p) for p in form(name)]
    return errors


_PORT = Table(
    Field("port", form=lambda number: names.port_number(number) if number else []),
    Field("protocol", choices=PROTOCOLS, unset=""),
    Field("appProtocol", form=names.qualified_name),
)


def _validate_ports(ports: list[v1.EndpointPort]) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, port in enumerate(ports):
        name = port.get("name", "")
        item_path = f"ports[{i}]"
        if name:
            errors += [invalid_value(f"{item_path}.name", name, problem) for problem in names.dns1123_label(name)]
        if name in seen:
            errors.append(duplicate(f"{item_path}.name", name))
        seen.add(name)
        errors += _PORT(port, item_path)
    return errors
