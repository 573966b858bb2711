"""Computes the cluster domain's DNS records from the API's objects, on demand and without I/O.

Follows "Kubernetes DNS-Based Service Discovery" (github.com/kubernetes/dns, docs/specification.md), and CoreDNS
where that leaves things open. Names are lower case, without the trailing dot.
"""

import ipaddress
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.net.hostaddress import HOST_NAMES
from minik8s.proxy.tracker import service_key

SCHEMA_VERSION = "1.1.0"
TTL = 30
SCHEMA_TTL = 28800
_MAX_ALIASES = 11  # in one chain
_MAX_FOLLOWED = 64  # for one query, since each name may have many aliases
_ADDRESS_TYPES = {"IPv4": "A", "IPv6": "AAAA", "FQDN": "CNAME"}


class Record(NamedTuple):
    """A DNS record. ``value`` is text, or ``(priority, weight, port, target)`` for SRV."""

    name: str
    kind: str
    value: Any
    ttl: int = TTL


@dataclass(slots=True)
class LookupResult:
    """The records found for one name and type in the cluster's DNS zone.

    ``exists`` is False if the name does not exist at all (NXDOMAIN), as opposed to having no records of this type.
    ``elsewhere`` has the names outside the zone to which its CNAMEs lead. They remain to be resolved.
    """

    records: list[Record] = field(default_factory=list)
    additional: list[Record] = field(default_factory=list)
    exists: bool = True
    elsewhere: list[str] = field(default_factory=list)


class Objects(Protocol[ObjectT]):
    """The subset of an informer's interface that the zone uses."""

    @property
    def has_synced(self) -> bool: ...

    def get(self, key: str) -> ObjectT | None: ...

    def add_index(self, name: str, function: Callable[[ObjectT], Iterable[str]]) -> None: ...

    def by_index(self, name: str, value: str) -> list[ObjectT]: ...


class _Port(NamedTuple):
    name: str
    protocol: str
    #: 0 if a hand-written EndpointSlice gives none.
    number: int

    def matches(self, named_port: tuple[str, str]) -> bool:
        """Return whether this is the port with a query's name and protocol; an empty one matches any."""
        name, protocol = named_port
        return name in ("", self.name) and protocol in ("", self.protocol)


#: Stands for the ports of a Service or an EndpointSlice that has none.
_NO_PORTS = (_Port("", "", 0),)


class _Endpoint(NamedTuple):
    hostname: str
    kind: str
    address: str
    ports: tuple[_Port, ...]


# --- informer indexes ---

_BY_ADDRESS = "address"
_BY_HOSTNAME = "hostname"
_BY_SERVICE = "service"


def _service_addresses(service: v1.Service) -> Sequence[str]:
    spec = service["spec"]
    addresses = spec.get("clusterIPs") or [spec.get("clusterIP") or ""]
    return [a for a in addresses if a not in ("", "None")]


def _service_keys(endpoint_slice: v1.EndpointSlice) -> Sequence[str]:
    key = service_key(endpoint_slice)
    return [key] if key else []


def _hostname_keys(endpoint_slice: v1.EndpointSlice) -> Sequence[str]:
    """Return ``namespace/service/hostname`` for each of a slice's endpoints."""
    key = service_key(endpoint_slice)
    return [f"{key}/{hostname}" for hostname, _ in _ready_endpoints(endpoint_slice)] if key else []


def _endpoint_addresses(endpoint_slice: v1.EndpointSlice) -> Sequence[str]:
    return [address for _, address in _ready_endpoints(endpoint_slice)]


def _ready_endpoints(endpoint_slice: v1.EndpointSlice) -> Iterator[tuple[str, str]]:
    """Yield the hostname and address for each address of a slice's ready endpoints."""
    for entry in endpoint_slice.get("endpoints") or ():
        if (entry.get("conditions") or {}).get("ready") is not False:
            for address in entry["addresses"]:
                yield entry.get("hostname") or _label_of(address), address


# --- the zone ---


class Zone:
    """The cluster domain's DNS zone.

    ``address`` is the IP of this DNS server, and ``host`` that of the developer's machine, if known. Until
    ``namespaces`` has synced, a pod's name resolves in any namespace.
    """

    def __init__(
        self,
        domain: str,
        address: str,
        services: Objects[v1.Service],
        slices: Objects[v1.EndpointSlice],
        namespaces: Objects[v1.Namespace],
        *,
        host: str = "",
    ) -> None:
        self._host = host
        self.domain = domain.lower().strip(".")
        self._address = address
        self._services = services
        self._slices = slices
        self._namespaces = namespaces
        services.add_index(_BY_ADDRESS, _service_addresses)
        slices.add_index(_BY_SERVICE, _service_keys)
        slices.add_index(_BY_HOSTNAME, _hostname_keys)
        slices.add_index(_BY_ADDRESS, _endpoint_addresses)

    def find(self, name: str, kind: str) -> LookupResult | None:
        """Look up the records of a name and type; return None if the name is outside the zone."""
        answer = self._find(name, kind)
        if answer is None or kind == "CNAME" or all(record.kind != "CNAME" for record in answer.records):
            return answer
        if kind not in ("A", "AAAA"):  # as CoreDNS
            return LookupResult()
        followed: list[tuple[str, bool]] = []
        records = self._follow(answer.records, kind, followed, (name,))
        outside = list(dict.fromkeys(target for target, is_outside in followed if is_outside))
        return LookupResult(list(dict.fromkeys(records)), elsewhere=outside)

    def _follow(
        self, records: list[Record], kind: str, followed: list[tuple[str, bool]], chain: tuple[str, ...]
    ) -> list[Record]:
        """Return the records, each alias followed by its target's. One that loops, or leads to nothing, is left out.

        ``chain`` has the names that led here. ``followed`` gets each target, and whether it is outside the zone.
        """
        found = []
        for record in records:
            if record.kind != "CNAME":
                found.append(record)
                continue
            is_loop = record.value in chain or record.value.endswith(f".{record.name}")
            if is_loop or len(chain) > _MAX_ALIASES or len(followed) == _MAX_FOLLOWED:
                continue
            target = self._find(record.value, kind)
            followed.append((record.value, target is None))
            behind = self._follow(target.records, kind, followed, (*chain, record.value)) if target else []
            if target is None or behind:
                found += [record, *behind]
        return found

    def _find(self, name: str, kind: str) -> LookupResult | None:
        """Like :meth:`find`, but return an alias for any type, without following it."""
        if name.endswith((".in-addr.arpa", ".ip6.arpa")):
            return self._reverse(name, kind)
        if name == self.domain:
            return self._apex(kind)
        if self._host and name in HOST_NAMES:
            return LookupResult([Record(name, "A", self._host)] if kind == "A" else [])
        if not name.endswith("." + self.domain):
            return None
        match name.removesuffix("." + self.domain).split("."):
            case ["dns-version"]:
                records = [Record(name, "TXT", SCHEMA_VERSION, SCHEMA_TTL)]
            case ["ns", "dns"]:
                records = [Record(name, "A", self._address)]
            case ["dns"] | ["svc"] | ["pod"]:
                records = []
            case [namespace, "svc" | "pod"]:
                return LookupResult(exists=self._namespaces.get(namespace) is not None)
            case [*prefix, service, namespace, "svc"]:
                return self._service(name, kind, prefix, f"{namespace}/{service}")
            case [address, namespace, "pod"]:
                records = _pod(name, address)
                is_missing = self._namespaces.has_synced and self._namespaces.get(namespace) is None
                if not records or is_missing:
                    return LookupResult(exists=False)
            case _:
                return LookupResult(exists=False)
        return LookupResult([record for record in records if record.kind == kind])

    def _apex(self, kind: str) -> LookupResult:
        if kind == "SOA":
            return LookupResult([self.authority()])
        server = f"ns.dns.{self.domain}"
        if kind == "NS":
            return LookupResult([Record(self.domain, "NS", server)], [Record(server, "A", self._address)])
        return LookupResult()

    def authority(self) -> Record:
        """Return the zone's SOA record, which sets the negative-caching TTL."""
        return Record(self.domain, "SOA", (f"ns.dns.{self.domain}", f"hostmaster.{self.domain}"))

    # --- Services

    def _service(self, name: str, kind: str, prefix: list[str], key: str) -> LookupResult:
        """Look up a name of the Service ``key``. ``prefix`` has the labels before the Service's own name.

        These are none, an endpoint's hostname, or ``_port._protocol``.
        """
        service = self._services.get(key)
        if service is None or len(prefix) > 2:
            return LookupResult(exists=False)
        spec = service["spec"]
        if spec.get("type") == "ExternalName":
            target = _external_name(spec)
            is_alias = target and not prefix
            return LookupResult([Record(name, "CNAME", target)]) if is_alias else LookupResult(exists=False)
        named_port = (prefix[0].removeprefix("_"), prefix[1].removeprefix("_")) if len(prefix) == 2 else ("", "")
        base = ".".join(name.split(".")[len(prefix) :])
        hostname = prefix[0] if len(prefix) == 1 else ""
        if hostname or not _service_addresses(service):
            endpoints = list(self._endpoints(key, hostname))
            return _of_endpoints(name, kind, base, endpoints, named_port)
        return _of_cluster_ips(name, kind, base, service, named_port)

    def _endpoints(self, key: str, hostname: str) -> Iterator[_Endpoint]:
        """Yield a Service's ready endpoints: all, or those with ``hostname``. With publishNotReadyAddresses, all are
        listed as ready.
        """
        index = (_BY_HOSTNAME, f"{key}/{hostname}") if hostname else (_BY_SERVICE, key)
        for endpoint_slice in self._slices.by_index(*index):
            kind = _ADDRESS_TYPES[endpoint_slice["addressType"]]
            ports = tuple(map(_port, endpoint_slice.get("ports") or ())) or _NO_PORTS
            for label, address in _ready_endpoints(endpoint_slice):
                if hostname in ("", label):
                    yield _Endpoint(label, kind, address, ports)

    # --- reverse lookups

    def _reverse(self, name: str, kind: str) -> LookupResult | None:
        """Answer a reverse lookup; return None for an address that no Service or endpoint has."""
        address = _reversed_address(name)
        if address is None:
            return None
        services = [service["metadata"] for service in self._services.by_index(_BY_ADDRESS, address)]
        owners = [f"{meta['name']}.{meta['namespace']}" for meta in services] or list(self._endpoint_names(address))
        if not owners:
            return None
        records = [Record(name, "PTR", f"{owner}.svc.{self.domain}") for owner in dict.fromkeys(owners)]
        return LookupResult(records if kind == "PTR" else [])

    def _endpoint_names(self, address: str) -> Iterator[str]:
        """Yield ``hostname.service.namespace`` for each ready endpoint that has this address."""
        for endpoint_slice in self._slices.by_index(_BY_ADDRESS, address):
            if not (key := service_key(endpoint_slice)):
                continue
            namespace, _, service = key.partition("/")
            for hostname, other in _ready_endpoints(endpoint_slice):
                if other == address:
                    yield f"{hostname}.{service}.{namespace}"


def _of_cluster_ips(name: str, kind: str, base: str, service: v1.Service, named_port: tuple[str, str]) -> LookupResult:
    """Return the records of a Service with a cluster IP. ``base`` is the Service's own DNS name."""
    all_ports = tuple(map(_port, service["spec"].get("ports") or ())) or _NO_PORTS
    ports = [port for port in all_ports if port.matches(named_port)]
    if not ports:
        return LookupResult(exists=False)
    addresses = [Record(name, _kind_of(ip), ip) for ip in _service_addresses(service)]
    if kind != "SRV":
        return LookupResult([record for record in addresses if record.kind == kind])
    return _srv_records(name, [(record._replace(name=base), port) for port in ports for record in addresses])


def _of_endpoints(
    name: str, kind: str, base: str, endpoints: list[_Endpoint], named_port: tuple[str, str]
) -> LookupResult:
    """Return the records of a headless Service, or of one endpoint. ``base`` is the Service's own DNS name."""
    endpoints = [e for e in endpoints if any(port.matches(named_port) for port in e.ports)]
    if not endpoints:
        return LookupResult(exists=False)
    if kind != "SRV":
        # As in CoreDNS, a name may have several aliases, and addresses beside them. Asked for one, it gives the first.
        chosen = endpoints[:1] if kind == "CNAME" else endpoints
        records = (Record(name, e.kind, e.address.rstrip(".")) for e in chosen if e.kind in (kind, "CNAME"))
        return LookupResult(list(dict.fromkeys(records)))
    endpoints = [endpoint for endpoint in endpoints if endpoint.kind != "CNAME"]
    if not endpoints:
        return LookupResult()
    targets = [
        (Record(f"{endpoint.hostname}.{base}", endpoint.kind, endpoint.address), port)
        for endpoint in endpoints
        for port in endpoint.ports
        if port.matches(named_port)
    ]
    return _srv_records(name, targets)


def _srv_records(name: str, targets: list[tuple[Record, _Port]]) -> LookupResult:
    """Return an SRV record for each distinct name and port among address records, which share a weight of 100."""
    weight = max(1, 100 // len(targets))
    numbered = [(address, port.number) for address, port in targets if port.number]
    records = (Record(name, "SRV", (0, weight, number, address.name)) for address, number in numbered)
    return LookupResult(list(dict.fromkeys(records)), list(dict.fromkeys(address for address, _ in numbered)))


def _port(port: ReadOnlyObject) -> _Port:
    return _Port(port.get("name") or "", (port.get("protocol") or "TCP").lower(), port.get("port") or 0)


def _label_of(address: str) -> str:
    """Return the DNS label of an endpoint without a hostname. A label cannot end in a dash."""
    label = address.replace(".", "-").replace(":", "-")
    return f"{label}0" if address.endswith(":") else label


def _external_name(spec: v1.ServiceSpec) -> str:
    """Return a Service's ``externalName``; "" for other types, and for an IP address, which no CNAME can name."""
    name = str(spec["externalName"]).lower().rstrip(".") if spec.get("type") == "ExternalName" else ""
    return "" if _is_address(name) else name


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _kind_of(address: str) -> str:
    return "AAAA" if ":" in address else "A"


def _pod(name: str, label: str) -> list[Record]:
    """Return the A or AAAA record for a name under ``pod.<domain>``, whose ``label`` is an IP address with dashes, such
    as ``10-0-0-1``; no record if it is not.

    The pod need not exist. The DNS specification deprecates these names but still requires them.
    """
    address = label.replace("-", "." if label.count("-") == 3 and "--" not in label else ":")
    return [Record(name, _kind_of(address), address)] if _is_address(address) else []


def _reversed_address(name: str) -> str | None:
    """Return the IP address that a name under ``in-addr.arpa`` or ``ip6.arpa`` stands for, or None."""
    labels = name.split(".")[-3::-1]
    if name.endswith(".in-addr.arpa"):
        address = ".".join(labels)
    else:
        digits = "".join(labels)
        address = ":".join(digits[i : i + 4] for i in range(0, 32, 4)) if len(labels) == len(digits) == 32 else ""
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return None
