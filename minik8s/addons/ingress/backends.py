"""Resolves Service ports to their endpoints, and balances over them round-robin."""

from collections import Counter
from collections.abc import Callable, Container, Iterable
from ipaddress import IPv4Address

from minik8s.addons.ingress.routes import Target
from minik8s.apimachinery.addresses import ipv4
from minik8s.apimachinery.meta import Object
from minik8s.net.hollowaddress import is_hollow_endpoint

SERVICE_LABEL = "kubernetes.io/service-name"
type Address = tuple[str, int]
_SERVICE_DOMAIN = ".svc.cluster.local"
_MAX_ALIASES = 8


class Backend:
    """The endpoints of one Service port. ``error`` is a message for the user if the port cannot be resolved."""

    __slots__ = ("_turn", "endpoints", "error")

    def __init__(self) -> None:
        self.endpoints: tuple[Address, ...] = ()
        self.error = ""
        self._turn = 0

    def pick(self, tried: Container[Address]) -> Address | None:
        """Return the next endpoint in round-robin order that is not in ``tried``, or None."""
        endpoints = self.endpoints
        for _ in endpoints:
            self._turn += 1
            endpoint = endpoints[self._turn % len(endpoints)]
            if endpoint not in tried:
                return endpoint
        return None


class Backends:
    """Caches the endpoints of each Service port that the proxy routes to.

    ``service_of`` and ``slices_of`` return the Service and its EndpointSlices for a ``namespace/name`` key. Call
    ``changed`` with that key when either is updated.

    ``local`` allows loopback endpoint addresses, for pods that share the host's network. They are otherwise ignored,
    since they would expose host-only services.

    ``addresses_of`` returns the known addresses of a name outside the cluster, for ExternalName Services. Call
    ``changed`` with the name when they change. ``own`` holds the proxy's listeners, to which no name may lead back.
    """

    def __init__(
        self,
        service_of: Callable[[str], Object | None],
        slices_of: Callable[[str], Iterable[Object]],
        *,
        local: bool = False,
        addresses_of: Callable[[str], Iterable[str]] = lambda name: (),
        own: Container[Address] = (),
    ) -> None:
        self._addresses_of = addresses_of
        self._own = own
        self._service_of = service_of
        self._slices_of = slices_of
        self._local = local
        self._backends: dict[Target, Backend] = {}
        self._users: Counter[Target] = Counter()
        #: The targets that depend on each *source*: a Service's key, or a name outside the cluster.
        self.by_source: dict[str, set[Target]] = {}
        self._sources: dict[Target, set[str]] = {}

    def get(self, target: Target) -> Backend:
        """Return the backend of a Service port. The same object is kept up to date from then on."""
        backend = self._backends.get(target)
        if backend is None:
            backend = Backend()
            self._backends[target] = backend
            self._refresh(target, backend)
        return backend

    def get_direct(self, target: Target) -> Backend:
        """Like ``get``, but refuse an ExternalName, by which an HTTPRoute could do without a ReferenceGrant."""
        if not _external_name(self._service_of(f"{target.namespace}/{target.service}")):
            return self.get(target)
        refused = Backend()
        refused.error = f"Service {target.service} is an ExternalName, which only an Ingress may use"
        return refused

    def changed(self, service: str) -> set[Address]:
        """Refresh the backends of a Service, and return the endpoints that were removed."""
        removed: set[Address] = set()
        for target in list(self.by_source.get(service, ())):
            backend = self._backends[target]
            before = backend.endpoints
            self._refresh(target, backend)
            removed.update(set(before) - set(backend.endpoints))
        return removed

    def hold(self, targets: Iterable[Target]) -> None:
        """Note one more user of each of these backends."""
        self._users.update(targets)

    def release(self, targets: Iterable[Target]) -> None:
        """Undo ``hold``, and drop the backends that then have no user."""
        for target in targets:
            self._users[target] -= 1
            if self._users[target] <= 0:
                del self._users[target]
                self._backends.pop(target, None)
                self._forget_sources(target)

    def _add_source(self, target: Target, source: str) -> None:
        self._sources.setdefault(target, set()).add(source)
        self.by_source.setdefault(source, set()).add(target)

    def _forget_sources(self, target: Target) -> None:
        for source in self._sources.pop(target, ()):
            self.by_source[source].discard(target)
            if not self.by_source[source]:
                del self.by_source[source]

    def _refresh(self, target: Target, backend: Backend) -> None:
        self._forget_sources(target)
        backend.endpoints, backend.error = self._resolve(target)

    def _resolve(self, target: Target) -> tuple[tuple[Address, ...], str]:
        """Return a target's endpoints, or an error. The proxy reaches neither cluster DNS nor ClusterIPs, so it follows
        an ExternalName to another Service by itself.
        """
        namespace, name, port = target
        for _alias in range(_MAX_ALIASES):
            key = f"{namespace}/{name}"
            self._add_source(target, key)
            service = self._service_of(key)
            host = _external_name(service)
            if service is None or not host:
                port_name, error = _find_port(service, port, name if namespace == target.namespace else key)
                return () if error else _endpoints(self._slices_of(key), port_name, self._is_allowed), error
            port = _external_port(service, port)
            if isinstance(port, str):
                return (), f"Service {name} has no TCP port {port}"
            if not host.endswith(_SERVICE_DOMAIN):
                self._add_source(target, host)
                return self._resolve_outside(host, port, name)
            name, _, namespace = host.removesuffix(_SERVICE_DOMAIN).rpartition(".")
        return (), f"the externalName of Service {target.service} leads in a circle"

    def _resolve_outside(self, host: str, port: int, service: str) -> tuple[tuple[Address, ...], str]:
        found = [(address, port) for address in self._addresses_of(host)]
        allowed = tuple(each for each in found if each not in self._own and self._is_allowed(IPv4Address(each[0])))
        if allowed:
            return allowed, ""
        problem = "is loopback, link-local or the ingress itself" if found else "has no known IPv4 address"
        return (), f"the externalName of Service {service} {problem}"

    def _is_allowed(self, address: IPv4Address) -> bool:
        if address.is_loopback:
            return self._local
        return not (address.is_link_local or address.is_multicast or address.is_unspecified)


def _external_name(service: Object | None) -> str:
    """Return the name that a Service of the type ExternalName points at; otherwise an empty string."""
    spec = (service and service.get("spec")) or {}
    return str(spec.get("externalName", "")).rstrip(".") if spec.get("type") == "ExternalName" else ""


def _external_port(service: Object, port: int | str) -> int | str:
    """Return the port to connect to for an ExternalName. As in ingress-nginx, the Service need not list it."""
    for listed in service["spec"].get("ports") or ():
        if port in (listed.get("name"), listed["port"]):
            target_port = listed.get("targetPort")
            return target_port if isinstance(target_port, int) and target_port else int(listed["port"])
    return port


def _find_port(service: Object | None, port: int | str, name: str) -> tuple[str, str]:
    """Find the TCP port with this number or name in the Service called ``name``.

    Return ``(port name, error)``: the name under which EndpointSlices list the port, and a user-facing error
    message, which is empty on success.
    """
    if not name:
        return "", "only Service backends are supported"
    if service is None:
        return "", f"there is no Service {name}"
    spec = service.get("spec") or {}
    for service_port in spec.get("ports") or ():
        if port in (service_port.get("name"), service_port["port"]) and service_port.get("protocol", "TCP") == "TCP":
            return service_port.get("name") or "", ""
    return "", f"Service {name} has no TCP port {port}"


def _port_numbers(endpoint_slice: Object, name: str) -> list[int]:
    ports = endpoint_slice.get("ports") or ()
    return [port["port"] for port in ports if (port.get("name") or "") == name and port.get("port")]


def _endpoints(slices: Iterable[Object], port_name: str, allowed: Callable[[IPv4Address], bool]) -> tuple[Address, ...]:
    """Return the port's ready endpoints or, if there are none, the terminating ones that still serve."""
    ready = set[Address]()
    terminating = set[Address]()
    for endpoint_slice in slices:
        if endpoint_slice.get("addressType") != "IPv4":
            continue
        numbers = _port_numbers(endpoint_slice, port_name)
        for endpoint in endpoint_slice.get("endpoints") or ():
            address = ipv4(next(iter(endpoint.get("addresses") or ()), None))
            if address is None or not allowed(address) or is_hollow_endpoint(endpoint, str(address)):
                continue
            conditions = endpoint.get("conditions") or {}
            if conditions.get("ready") is not False:
                ready.update((str(address), number) for number in numbers)
            elif conditions.get("serving") and conditions.get("terminating"):
                terminating.update((str(address), number) for number in numbers)
    return tuple(sorted(ready or terminating))
