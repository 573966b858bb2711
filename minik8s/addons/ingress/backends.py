"""Resolves Service ports to their endpoints, and balances over them round-robin."""

from collections.abc import Callable, Container, Iterable
from ipaddress import IPv4Address

from minik8s.addons.ingress.routes import Target
from minik8s.apimachinery.addresses import ipv4
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.net.hollowaddress import is_hollow_endpoint

SERVICE_LABEL = "kubernetes.io/service-name"
Address = tuple[str, int]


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
    """

    def __init__(
        self,
        service_of: Callable[[str], Object | None],
        slices_of: Callable[[str], Iterable[Object]],
        *,
        local: bool = False,
    ) -> None:
        self._service_of = service_of
        self._slices_of = slices_of
        self._local = local
        self._backends: dict[Target, Backend] = {}
        self._by_service: dict[str, set[Target]] = {}

    def get(self, target: Target) -> Backend:
        """Return the backend of a Service port. The same object is kept up to date from then on."""
        backend = self._backends.get(target)
        if backend is None:
            backend = Backend()
            self._backends[target] = backend
            self._by_service.setdefault(f"{target.namespace}/{target.service}", set()).add(target)
            self._refresh(target, backend)
        return backend

    def changed(self, service: str) -> set[Address]:
        """Refresh the backends of a Service, and return the endpoints that were removed."""
        removed: set[Address] = set()
        for target in self._by_service.get(service, ()):
            backend = self._backends[target]
            before = backend.endpoints
            self._refresh(target, backend)
            removed.update(set(before) - set(backend.endpoints))
        return removed

    def keep(self, targets: Container[Target]) -> None:
        """Drop every cached backend that is not in ``targets``."""
        for target in [target for target in self._backends if target not in targets]:
            del self._backends[target]
            key = f"{target.namespace}/{target.service}"
            self._by_service[key].discard(target)
            if not self._by_service[key]:
                del self._by_service[key]

    def _refresh(self, target: Target, backend: Backend) -> None:
        key = f"{target.namespace}/{target.service}"
        name, backend.error = _find_port(self._service_of(key), target.port, target.service)
        backend.endpoints = () if backend.error else _endpoints(self._slices_of(key), name, self._is_allowed)

    def _is_allowed(self, address: IPv4Address) -> bool:
        if address.is_loopback:
            return self._local
        return not (address.is_link_local or address.is_multicast or address.is_unspecified)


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
    if spec.get("type") == "ExternalName":
        return "", f"Service {name} is an ExternalName, which is not supported"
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
