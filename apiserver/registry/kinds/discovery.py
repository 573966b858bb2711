"""The strategy of EndpointSlices. Upstream: ``pkg/registry/discovery/endpointslice``."""

from collections.abc import Callable, Sequence

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, duplicate, invalid_value, required, too_many
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.kinds.containers import PROTOCOLS
from minik8s.apiserver.registry.kinds.core import summarize_list, validate_endpoint_ip
from minik8s.apiserver.registry.objectmeta import IMMUTABLE, validate_labels
from minik8s.apiserver.registry.rules import Field, Table
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_ADDRESS_TYPE = Table(Field("addressType", need=True, choices=("FQDN", "IPv4", "IPv6")))
_MAX_TOPOLOGY = 16
_MAX_HINTS = 8
_MAX_ENDPOINTS = 1000
_MAX_ADDRESSES = 100
_MAX_PORTS = 20000


def _ports_cell(ports: Sequence[Object]) -> str:
    return summarize_list([str(p.get("port") or p.get("name") or "*") for p in ports], "<unset>")


def _addresses_cell(endpoints: Sequence[Object]) -> str:
    return summarize_list([a for e in endpoints for a in e.get("addresses") or ()], "<unset>")


class EndpointSliceStrategy(Strategy):
    columns = (
        NAME,
        Column("AddressType", at("addressType"), description="IPv4, IPv6 or FQDN."),
        Column("Ports", at("ports", (), _ports_cell), description="The ports of the endpoints."),
        Column("Endpoints", at("endpoints", (), _addresses_cell), description="The addresses of the endpoints."),
        AGE,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        for port in obj.get("ports") or ():
            port.setdefault("name", "")
            port.setdefault("protocol", "TCP")

    def prepare_for_create(self, obj: Object) -> None:
        obj["metadata"]["generation"] = 1

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Increment the generation when anything that consumers read changes, since an EndpointSlice has no spec."""
        counted = ("endpoints", "ports", "addressType")
        relabelled = new["metadata"].get("labels") != old["metadata"].get("labels")
        if relabelled or any(new.get(f) != old.get(f) for f in counted):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    def rules(self, obj: Object) -> list[FieldError]:
        kind = obj.get("addressType", "")
        endpoints = obj.get("endpoints") or []
        ports = obj.get("ports") or []
        found = _ADDRESS_TYPE(obj)
        if len(endpoints) > _MAX_ENDPOINTS:
            return [*found, too_many("endpoints", len(endpoints), _MAX_ENDPOINTS)]
        for i, endpoint in enumerate(endpoints):
            found += _endpoint(endpoint, kind, f"endpoints[{i}]")
        if len(ports) > _MAX_PORTS:
            return [*found, too_many("ports", len(ports), _MAX_PORTS)]
        return found + _ports(ports)

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        if new.get("addressType") != old.get("addressType"):
            return [invalid_value("addressType", new.get("addressType", ""), IMMUTABLE)]
        return []


def _endpoint(endpoint: Object, kind: str, path: str) -> list[FieldError]:
    addresses = endpoint.get("addresses") or []
    found: list[FieldError] = []
    if not addresses:
        found.append(required(f"{path}.addresses", "must contain at least 1 address"))
    elif len(addresses) > _MAX_ADDRESSES:
        found.append(too_many(f"{path}.addresses", len(addresses), _MAX_ADDRESSES))
    for i, address in enumerate(addresses):
        where = f"{path}.addresses[{i}]"
        if kind == "FQDN":
            found += _full_domain(address, where)
        else:
            wrong = validate_endpoint_ip(address, where)
            if not wrong and (":" in address) != (kind == "IPv6"):
                wrong = [invalid_value(where, address, f"must be an {kind} address")]
            found += wrong
    if endpoint.get("nodeName"):
        problems = names.dns1123_subdomain(endpoint["nodeName"])
        found += [invalid_value(f"{path}.nodeName", endpoint["nodeName"], p) for p in problems]
    topology = endpoint.get("deprecatedTopology") or {}
    if len(topology) > _MAX_TOPOLOGY:
        found.append(too_many(f"{path}.deprecatedTopology", len(topology), _MAX_TOPOLOGY))
    found += validate_labels(topology, f"{path}.deprecatedTopology")
    if endpoint.get("hostname"):
        problems = names.dns1123_label(endpoint["hostname"])
        found += [invalid_value(f"{path}.hostname", endpoint["hostname"], p) for p in problems]
    for field, form in (("forZones", names.label_value), ("forNodes", names.dns1123_subdomain)):
        hinted = [hint.get("name", "") for hint in (endpoint.get("hints") or {}).get(field) or ()]
        found += _hints(hinted, f"{path}.hints.{field}", form)
    return found


def _full_domain(name: str, path: str) -> list[FieldError]:
    if not name:
        return [required(path)]
    name = name.removesuffix(".")
    if problems := names.dns1123_subdomain(name):
        return [invalid_value(path, name, ",".join(problems))]
    if "." not in name:
        return [invalid_value(path, name, "should be a domain with at least two segments separated by dots")]
    wrong = [(label, names.dns1123_label(label)) for label in name.split(".")]
    return next(([invalid_value(path, label, ",".join(p))] for label, p in wrong if p), [])


def _hints(hinted: list[str], path: str, form: Callable[[str], list[str]]) -> list[FieldError]:
    if len(hinted) > _MAX_HINTS:
        return [too_many(path, len(hinted), _MAX_HINTS)]
    found: list[FieldError] = []
    for i, (name, again) in enumerate(zip(hinted, repeated(hinted), strict=True)):
        if again:
            found.append(duplicate(f"{path}[{i}].name", name))
        found += [invalid_value(f"{path}[{i}].name", name, p) for p in form(name)]
    return found


_PORT = Table(
    Field("port", form=names.port_number),
    Field("protocol", choices=PROTOCOLS, unset=""),
    Field("appProtocol", form=names.qualified_name),
)


def _ports(ports: list[Object]) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, port in enumerate(ports):
        name = port.get("name", "")
        where = f"ports[{i}]"
        if name:
            found += [invalid_value(f"{where}.name", name, p) for p in names.dns1123_label(name)]
        if name in seen:
            found.append(duplicate(f"{where}.name", name))
        seen.add(name)
        found += _PORT(port, where)
    return found
