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
    """The endpoints of one Service port. ``wrong`` is a user-facing error if the port cannot be resolved."""

    __slots__ = ("_turn", "endpoints", "wrong")

    def __init__(self) -> None:
        self.endpoints: tuple[Address, ...] = ()
        self.wrong = ""
        self._turn = 0

    def pick(self, tried: Container[Address]) -> Address | None:
        """Return the next endpoint in round-robin order that is not in ``tried``, or None."""
        endpoints = self.endpoints
        for _ in endpoints:
            self._turn += 1
            found = endpoints[self._turn % len(endpoints)]
            if found not in tried:
                return found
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
        self._known: dict[Target, Backend] = {}
        self._by_service: dict[str, set[Target]] = {}

    def get(self, target: Target) -> Backend:
        found = self._known.get(target)
        if found is None:
            found = Backend()
            self._known[target] = found
            self._by_service.setdefault(f"{target.namespace}/{target.service}", set()).add(target)
            self._fill(target, found)
        return found

    def changed(self, service: str) -> set[Address]:
        """Refresh the backends of a Service, and return the endpoints that were removed."""
        gone: set[Address] = set()
        for target in self._by_service.get(service, ()):
            backend = self._known[target]
            before = backend.endpoints
            self._fill(target, backend)
            gone.update(set(before) - set(backend.endpoints))
        return gone

    def keep(self, targets: Container[Target]) -> None:
        """Drop every cached backend that is not in ``targets``."""
        for target in [target for target in self._known if target not in targets]:
            del self._known[target]
            key = f"{target.namespace}/{target.service}"
            self._by_service[key].discard(target)
            if not self._by_service[key]:
                del self._by_service[key]

    def _fill(self, target: Target, backend: Backend) -> None:
        key = f"{target.namespace}/{target.service}"
        name, backend.wrong = _port_name(self._service_of(key), target.port, target.service)
        backend.endpoints = () if backend.wrong else _endpoints(self._slices_of(key), name, self._allowed)

    def _allowed(self, address: IPv4Address) -> bool:
        if address.is_loopback:
            return self._local
        return not (address.is_link_local or address.is_multicast or address.is_unspecified)


def _port_name(service: Object | None, port: int | str, name: str) -> tuple[str, str]:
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
    for found in spec.get("ports") or ():
        if port in (found.get("name"), found["port"]) and found.get("protocol", "TCP") == "TCP":
            return found.get("name") or "", ""
    return "", f"Service {name} has no TCP port {port}"


def _endpoints(slices: Iterable[Object], port_name: str, allowed: Callable[[IPv4Address], bool]) -> tuple[Address, ...]:
    """Return the port's ready endpoints or, if there are none, the terminating ones that still serve."""
    ready = set[Address]()
    leaving = set[Address]()
    for one in slices:
        ports = [p["port"] for p in one.get("ports") or () if (p.get("name") or "") == port_name and p.get("port")]
        for endpoint in one.get("endpoints") or () if one.get("addressType") == "IPv4" else ():
            conditions = endpoint.get("conditions") or {}
            address = ipv4(next(iter(endpoint.get("addresses") or ()), None))
            if address is None or not allowed(address) or is_hollow_endpoint(endpoint, str(address)):
                continue
            if conditions.get("ready") is not False:
                ready.update((str(address), port) for port in ports)
            elif conditions.get("serving") and conditions.get("terminating"):
                leaving.update((str(address), port) for port in ports)
    return tuple(sorted(ready or leaving))
