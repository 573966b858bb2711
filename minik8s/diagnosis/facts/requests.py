"""The facts about one request, given as a URL: what its host is, which way it takes, and what the answer is."""

import asyncio
import re
import socket
from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple, override
from urllib.parse import quote, unquote, urlsplit

from minik8s.api import standinports
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import calls, machine, names, network, podspec, routing, status
from minik8s.diagnosis.facts.calls import Call
from minik8s.diagnosis.facts.gateways import Forward, Gateway, HTTPRoute, Ingress
from minik8s.diagnosis.facts.graph import Edge, Relation, Vertex
from minik8s.diagnosis.facts.network import Direct, Port, connections
from minik8s.diagnosis.facts.policies import ANYBODY, Peer
from minik8s.diagnosis.facts.routing import Route
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Hop, Ref
from minik8s.diagnosis.reader import Reader
from minik8s.diagnosis.records import Record
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.net import httpstream, socketerror
from minik8s.net.tls import unverified
from minik8s.util import wait

_TIMEOUT = 10.0
_HOST = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*\.?")


class Url(NamedTuple):
    """A request's target. ``port`` is 0 for every port of a Service; ``path`` includes the query."""

    scheme: str
    host: str
    port: int
    path: str = "/"

    @classmethod
    def parse(cls, text: str) -> Url:
        """Parse ``SCHEME://HOST[:PORT][/PATH]``. Raises ValueError, saying what is wrong."""
        parts = urlsplit(text)
        if not parts.hostname or not (names.is_ip(parts.hostname) or _HOST.fullmatch(parts.hostname)):
            raise ValueError("its host must be an address, or a DNS name in ASCII")
        if not (port := parts.port or names.PORTS.get(parts.scheme, 0)):
            raise ValueError(f"the scheme {parts.scheme} has no default port, so add one")
        path = quote(parts.path or "/", safe="/%:@!$&'()*+,;=~") + (
            f"?{quote(parts.query, safe='%&=+')}" if parts.query else ""
        )
        return cls(parts.scheme, parts.hostname, port, path)

    @override
    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        port = "" if self.port in (0, names.PORTS.get(self.scheme)) else f":{self.port}"
        return f"{self.scheme}://{host}{port}{self.path}"

    @property
    def protocol(self) -> str:
        """The transport protocol; empty for whichever the port has."""
        return {"udp": "UDP", "": ""}.get(self.scheme, "TCP")


async def _resolve(host: str) -> list[str]:
    try:
        lookup = asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
        entries = await wait.within(lookup, _TIMEOUT)
    except OSError, TimeoutError, UnicodeError:
        return []
    return list(dict.fromkeys(str(address[0]) for *_, address in entries))


async def _connect(address: str, port: int) -> str:
    """Open a connection and close it without sending anything. Return why that failed, or an empty string."""
    try:
        _, writer = await wait.within(asyncio.open_connection(address, port), _TIMEOUT)
    except OSError as error:
        return socketerror.reason(error) if error.errno else "timed out"
    writer.close()
    return ""


async def _get(url: Url, address: str) -> tuple[int, dict[str, str]]:
    """Send a GET without credentials to an address, and return the status code and the headers. Raises HttpError."""
    context = None
    if url.scheme == "https":  # the certificate has been checked in its Secret, and may well be self-signed
        context = unverified.context()
    headers = [("Host", url.host), ("User-Agent", "mk8s"), ("Connection", "close")]
    response = await httpstream.send(
        httpstream.Location(address, url.port, context, url.host), "GET", url.path, headers
    )
    response.close()
    return response.status, response.headers


class Request(Vertex):
    """A request to ``url`` from the pod ``client``, or else from this machine. Names are looked up in ``home``."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, url: Url, home: str, client: Peer) -> None:
        super().__init__(facts, obj)
        self.url = url
        self.home = home
        self.client = client
        self.host = url.host.rstrip(".")
        self.ip = "127.0.0.1" if self.host == "localhost" else self.host
        self.path = unquote(url.path.partition("?")[0])
        self.is_address = names.is_ip(url.host) or url.host == "localhost"
        self.is_in_admin = machine.is_in_admin()

    @cached_property
    def known(self) -> list[Route]:
        """All routes of the cluster. An HTTPRoute without hosts has those of its listeners."""
        routes = [route for ingress in self.facts.widest("Ingress", self.home) for route in routing.routes_of(ingress)]
        for owner in self.facts.widest("HTTPRoute", self.home):
            gateways = HTTPRoute.at(self.facts, owner).gateways
            listeners = [listener for gateway in gateways for listener in gateway.spec["listeners"]]
            inherited = {listener.get("hostname", "") for listener in listeners} or {""}
            routes += [
                r._replace(host=host) for r in routing.routes_of(owner) for host in ({r.host} if r.host else inherited)
            ]
        return routes

    @property
    def similar_host(self) -> str:
        """The host of a route that was probably meant."""
        return wording.closest(self.host, [route.host for route in self.known if route.host])

    @cached_property
    def call(self) -> Call | None:
        """The call that it is, if it comes from a pod or names a Service."""
        is_service = calls.resolve(self.facts, self.url.host, self.home) is not None
        if not is_service and any(route.host and route.has_host(self.host) for route in self.known):
            return None
        is_inside = is_service or names.is_qualified(self.host) or not ("." in self.host or self.similar_host)
        if not self.client.pod and (self.is_address or not is_inside):
            return None
        caller = self.client.pod or {**self.obj, "metadata": {"name": self.name, "namespace": self.home}, "spec": {}}
        call = Call.at(self.facts, caller, names.Address(self.url.host, self.url.port), True, self.url.protocol)
        call.is_requested = True
        return call

    def router(self, owner: Object, route: Route | None = None) -> Ingress | HTTPRoute:
        """Return the vertex of an Ingress or HTTPRoute; with a route, only as far as this request goes."""
        kind: type[Ingress | HTTPRoute] = Ingress if owner["kind"] == "Ingress" else HTTPRoute
        tls_host = self.host if self.url.scheme == "https" else ""
        return kind.at(self.facts, owner, route, tls_host, self.path) if route else kind.at(self.facts, owner)

    @cached_property
    def offered(self) -> list[Route]:
        """The routes among which the request is matched: those at its address, or for its host."""
        if self.call or self.published:
            return []
        if self.is_address:
            routes = [route for route in self.known if self.ip in self.router(route.owner).addresses]
            if not names.is_local(self.ip):
                return routes
            # All that is published on loopback shares it. Another port that answers may be mapped to the ingress.
            on_port = [route for route in self.known if self.url.port in self._loopback_ports(route.owner)]
            return on_port or (routes if routes and not (self.is_in_admin or self._dial(self.ip)) else [])
        routes = [route for route in self.known if route.has_host(self.host)]
        return routes if any(route.host for route in routes) or not self.similar_host else []

    def _loopback_ports(self, owner: Object) -> list[int]:
        """Return a router's ports on this machine. Compose publishes those of a Gateway, whatever its address."""
        router = self.router(owner)
        if isinstance(router, HTTPRoute):
            return [listener["port"] for gateway in router.gateways for listener in gateway.spec["listeners"]]
        return router.ports if self.ip in router.addresses else []

    @property
    def for_host(self) -> list[Route]:
        """The routes for its host. Those that name it hide those for any host."""
        routes = [route for route in self.offered if route.has_host(self.host)]
        return [route for route in routes if route.host] or routes

    @cached_property
    def route(self) -> Route | None:
        """The route that it takes. Another Ingress's catch-all is hardly what was meant."""
        route = routing.match(self.offered, self.host, self.path)
        return route if route and any(each.owner is route.owner for each in self.for_host) else None

    @property
    def addresses(self) -> list[str]:
        """Where its route is served."""
        return self.router((self.route or self.for_host[0]).owner).addresses if self.for_host else []

    @property
    def lookup(self) -> list[str] | None:
        """What this machine resolves the host of a route to; None if that does not matter or cannot be compared."""
        if self.is_address or self.client.pod or not self.addresses or not all(map(names.is_ip, self.addresses)):
            return None
        if names.is_local(self.host):
            return ["127.0.0.1"]
        return None if self.is_in_admin else self.facts.read(("lookup", self.host), lambda _: _resolve(self.host), [])

    @cached_property
    def node(self) -> Object | None:
        """The node that has that address."""
        for node in self.facts.all("Node") if self.is_address else ():
            if any(entry["address"] == self.ip for entry in node["status"].get("addresses") or ()):
                return node
        return None

    @cached_property
    def published(self) -> list[Edge]:
        """The connection that an address which is no route's stands for: to a Service, a nodePort or a pod."""
        if self.call or not self.is_address:
            return []
        number = self.url.port
        protocol = self.url.protocol or "TCP"
        for service in self.facts.widest("Service", self.home):
            spec = service["spec"]
            addresses = [*(spec.get("clusterIPs") or ()), *(spec.get("externalIPs") or ()), *status.addresses(service)]
            for own, stand_in in standinports.of(service).items():
                if stand_in == number and self.ip in status.addresses(service):
                    return connections(self.facts, service, own, protocol=self.url.protocol)
            has_port = any(port.number == number for port in network.ports_of(service))
            if self.ip in addresses and (has_port or not names.is_local(self.ip)):
                return connections(self.facts, service, number, protocol=self.url.protocol)
            for port in network.ports_of(service) if self.node or names.is_local(self.ip) else ():
                if port.node_port == number:
                    outsider = Peer("a client outside the cluster")
                    return connections(self.facts, service, port.number, outsider, protocol=self.url.protocol)
        for pod in self.facts.widest("Pod", self.home):
            is_on_node = self.node and pod["spec"].get("nodeName") == meta.name(self.node)
            ports = [port for port in podspec.ports(pod) if port.get("protocol", "TCP") == protocol]
            held = [port["containerPort"] for port in ports if is_on_node and port.get("hostPort") == number]
            if held or (Peer.for_pod(pod).ip == self.ip and not pod["spec"].get("hostNetwork")):
                target = held[0] if held else number
                return [Edge(Direct.at(self.facts, pod, Port(target, protocol, target), ANYBODY))]
        return []

    @property
    def destination(self) -> str:
        """The address that this machine would connect to, if the cluster should serve it; else an empty string."""
        resolved = [ip for ip in self.lookup or () if ip in self.addresses or names.is_local(ip)]
        return self.ip if self.is_address else min(resolved, key=lambda ip: ":" in ip, default="")

    @property
    def connection_error(self) -> str:
        """Why this machine cannot connect to the URL, if the cluster should serve it. No object shows that."""
        is_served = self.destination and (self.published or self.route)
        return self._dial(self.destination) if is_served and self.url.protocol == "TCP" else ""

    @property
    def is_unrouted(self) -> bool:
        """Whether the connection fails because its address is inside the cluster, to which no route leads."""
        if not self.published or names.is_local(self.ip) or not self.connection_error:
            return False
        targets = [edge.target.obj for edge in self.published]
        is_inside = any(each["kind"] == "Pod" or self.ip in (each["spec"].get("clusterIPs") or ()) for each in targets)
        is_internal = is_inside or (self.node is not None and machine.runs_cluster(self.facts))
        return is_internal and machine.lacks_route(self.facts, self.ip)

    def _dial(self, ip: str) -> str:
        if self.is_in_admin:
            self.facts.skip("whether the port is open on your machine: this runs in a container")
            return ""
        return self.facts.read("connection", lambda _: _connect(ip, self.url.port), "")

    @property
    def listeners(self) -> list[tuple[Object, int, Object]]:
        """The Gateway, index and spec of each listener of its HTTPRoute."""
        router = self.router(self.route.owner) if self.route else None
        gateways = router.gateways if isinstance(router, HTTPRoute) else []
        return [(gateway.obj, *pair) for gateway in gateways for pair in enumerate(gateway.spec.get("listeners") or ())]

    @override
    def edges(self) -> Iterator[Edge]:
        yield from [Edge(self.call)] if self.call else self.published
        if self.route:
            yield Edge(self.router(self.route.owner, self.route))
        for gateway, index, listener in self.listeners if self.url.scheme == "https" else ():
            is_single = len((listener.get("tls") or {}).get("certificateRefs") or ()) == 1
            has_host = names.covers(listener.get("hostname") or self.host, self.host)
            if is_single and has_host and listener["port"] == self.url.port:
                yield from Gateway.at(self.facts, gateway).certificates(index, self.host)
        if self.addresses:  # a client may well have its own way to the address, such as curl's --resolve
            yield Edge(Lookup.at(self.facts, self.obj, self), Relation.BESIDE)


class Lookup(Vertex):
    """How the client of a request resolves the host of a route."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, request: Request) -> None:
        super().__init__(facts, obj)
        self.request = request

    @override
    def hops(self) -> Iterator[Hop]:
        host = self.request.host
        address = self.request.addresses[0]
        if address in (self.request.lookup or ()):
            yield Hop("dns", None, "ok", f"{host} is {address}")
        elif not self.request.is_address:
            yield Hop("dns", None, "unchecked", f"whether {host} leads to {address} for the client")


class PodRequest(Vertex):
    """Connections from ``client`` to each port of the pod ``obj``."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, client: Peer) -> None:
        super().__init__(facts, obj)
        self.client = client

    @override
    def edges(self) -> list[Edge]:
        sockets = self.facts.sockets(self.obj)
        listening = [] if isinstance(sockets, str) else [s.port for s in sockets.listening if s.protocol == "TCP"]
        numbers = dict.fromkeys(podspec.port_numbers(self.obj) or listening)
        return [Edge(Direct.at(self.facts, self.obj, Port(each, "TCP", each), self.client)) for each in numbers]


class Answer(Vertex):
    """The answer to one GET for ``url``: at the address of a ``route``, or from a pod through the API server."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, url: Url, target: str | Ref, route: Route | None) -> None:
        super().__init__(facts, obj)
        self.url = url
        self.target = target
        self.route = route
        self.path = unquote(url.path.partition("?")[0])
        self.headers: dict[str, str] = {}

    @property
    def logged(self) -> list[Record]:
        """What the first backend of its route has logged of earlier requests."""
        if not (self.route and self.route.backends):
            return []
        return Forward.at(self.facts, self.route.owner, self.route, self.route.backends[0], ANYBODY, self.path).logged

    @property
    def location(self) -> str:
        """Where the answer redirects to, or an empty string."""
        return self.headers.get("location", "")[:200] if self.outcome in (301, 302, 303, 307, 308) else ""

    @property
    def outcome(self) -> int | str:
        """The status code, or why there is none."""
        return self.facts.read("answer", self._send, "it was not sent")

    async def _send(self, reader: Reader) -> int | str:
        url = self.url
        if isinstance(self.target, str):
            try:
                code, self.headers = await wait.within(_get(url, self.target), _TIMEOUT)
                return code
            except (httpstream.HttpError, TimeoutError) as error:
                return str(error) or "timed out"
        if url.scheme not in ("", "http", "https") or ".." in unquote(url.path).partition("?")[0].split("/"):
            return "only HTTP to a plain path is sent"
        name = f"{'https:' if url.scheme == 'https' else ''}{self.target.name}:{url.port}"
        path = f"/api/v1/namespaces/{self.target.namespace}/pods/{name}/proxy{url.path}"
        try:
            return (await reader.client.request("GET", path, timeout=_TIMEOUT)).status_code
        except ApiError as error:
            is_from_pod = "pods/proxy" not in error.message and "error trying to reach" not in error.message
            return error.code if is_from_pod else error.message
        except TransportError as error:
            return str(error) or "none came"

    @override
    def hops(self) -> Iterator[Hop]:
        if isinstance(self.outcome, str):
            yield Hop("request", None, "unchecked", f"the application's answer: {self.outcome}")
        else:
            onward = self.location and f", a redirect to {self.location}"
            yield Hop("request", None, "ok", f"{self.target} answers GET {self.url.path} with {self.outcome}{onward}")
