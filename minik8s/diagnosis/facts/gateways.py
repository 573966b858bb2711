"""The facts about what lets requests in: Ingresses, HTTPRoutes and Gateways, with their certificates and backends."""

from collections.abc import Iterator
from functools import cached_property
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import names, network, routing, status
from minik8s.diagnosis.facts.containers import Container
from minik8s.diagnosis.facts.graph import FAN_OUT, Edge, Link, Relation, Vertex
from minik8s.diagnosis.facts.policies import ANYBODY, Peer
from minik8s.diagnosis.facts.routing import Backend, Route
from minik8s.diagnosis.facts.store import Facts, ref_to
from minik8s.diagnosis.model import Hop, Ref
from minik8s.diagnosis.records import Record


class Certificate(Vertex):
    """The Secret with which ``obj`` serves TLS for some hosts, as named in ``field``."""

    is_on_path = True
    checked = "certificates"

    def __init__(self, facts: Facts, obj: Object, secret: Ref, hosts: tuple[str, ...], field: str, typed: bool) -> None:
        super().__init__(facts, obj)
        self.secret = secret
        self.hosts = hosts
        self.field = field
        self.typed = typed

    @override
    def links(self) -> list[Link]:
        return [Link(self.secret, "its certificate is", self.field, "certificate")]

    @override
    def hops(self) -> Iterator[Hop]:
        if self.facts.get(self.secret):
            hosts = wording.some(filter(None, self.hosts)) or "its names"
            yield Hop("certificate", self.secret, "ok", f"{self.secret} is valid for {hosts}")
        else:
            yield Hop("certificate", self.secret, "unchecked", f"the certificate in {self.secret}: it is unreadable")


class Forward(Vertex):
    """What one rule of the Ingress or HTTPRoute ``obj`` sends to one backend. ``path`` is that of a given request."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, route: Route, backend: Backend, client: Peer, path: str) -> None:
        super().__init__(facts, obj)
        self.route = route
        self.backend = backend
        self.client = client
        self.path = path

    @property
    def service(self) -> Object | None:
        """The backend's Service."""
        return self.facts.get(self.backend.service)

    @property
    def port(self) -> network.Port | None:
        """The Service's port that the rule names, if it has it."""
        ports = network.ports_of(self.service) if self.service else []
        fitting = [port for port in ports if self.backend.port in (port.number, port.name)]
        return min(fitting, key=lambda each: each.protocol != "TCP", default=None)

    @property
    def logged(self) -> list[Record]:
        """The requests below the rule's path that a ready pod has logged, if it gets their paths unchanged."""
        is_known = (self.path or (self.route.path != "/" and self.route.type == "Prefix")) and not self.route.rewritten
        pods = network.Backends.at(self.facts, self.service).serving if self.service and is_known else []
        records = (record for server in Container.of_first(self.facts, pods) for record in server.records)
        return [record for record in records if record.status and self.route.has_path(record.path)]

    @override
    def links(self) -> list[Link]:
        return [Link(self.backend.service, f"{self.route} goes to", self.route.field, "route")]

    @override
    def edges(self) -> list[Edge]:
        if not self.service:
            return []
        if self.port is None and self.service["spec"].get("type") != "ExternalName":
            return [Edge(network.Backends.at(self.facts, self.service))]
        number, protocol = self.port[:2] if self.port else (0, "")
        return network.connections(self.facts, self.service, number, self.client, protocol=protocol)

    @override
    def hops(self) -> Iterator[Hop]:
        goes = f"{self.route} goes to port {self.backend.port} of {self.backend.service}"
        yield Hop("route", self.ref, "ok", f"{self.ref}: {goes}")


class Router(Vertex):
    """An Ingress or HTTPRoute; for a request, only the ``route`` that it takes, with its ``host`` and ``path``."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, route: Route | None = None, host: str = "", path: str = "") -> None:
        super().__init__(facts, obj)
        self.routes = [route] if route else routing.routes_of(obj)
        self.is_request = route is not None
        #: The host that needs a certificate; empty for a request without TLS.
        self.tls_host = host
        self.path = path

    def built_in(self, name: str, address: str = "") -> Peer:
        """Return the built-in controller as the backends' policies see it."""
        namespaces = {backend.service.namespace for route in self.routes for backend in route.backends}
        has_policies = any(self.facts.all("NetworkPolicy", namespace) for namespace in sorted(namespaces))
        return Peer(name, address, stand_ins=network.stand_ins(self.facts) if has_policies else ())

    def forwards(self, client: Peer) -> Iterator[Edge]:
        """Yield an edge for each backend."""
        pairs = [(route, backend) for route in self.routes for backend in route.backends]
        if pairs[FAN_OUT:]:
            self.facts.skip(f"{len(pairs) - FAN_OUT} more backends of {self.ref}")
        if self.is_asked_about and pairs:
            host = pairs[0][0].host.replace("*", "www") or "ADDRESS"
            self.facts.skip(f"the application's answer: mk8s why http://{host}/PATH --request")
        yield from self.to_components("ingress")
        for route, backend in pairs[:FAN_OUT]:
            yield Edge(Forward.at(self.facts, self.obj, route, backend, client, self.path))


class Ingress(Router):
    """An Ingress."""

    kinds = "Ingress"
    checked = "the class, hosts and paths of Ingresses"

    @property
    def addresses(self) -> list[str]:
        """Where it is served."""
        return status.addresses(self.obj)

    @property
    def ports(self) -> list[int]:
        """The ports of its controller. It must have an address."""
        return [each["port"] for each in self.status["loadBalancer"]["ingress"][0].get("ports") or ()] or [80, 443]

    @property
    def controller(self) -> str:
        """The controller of its class, or an empty string."""
        classes = {meta.name(each): each["spec"].get("controller", "") for each in self.facts.all("IngressClass")}
        return classes.get(routing.class_name(self.obj), "")

    @cached_property
    def is_ours(self) -> bool:
        """Whether the built-in controller serves it."""
        is_unclaimed = self.facts.items("IngressClass") is not None and not self.controller
        stands_in = is_unclaimed and routing.class_name(self.obj) in routing.STAND_INS and bool(self.addresses)
        return stands_in or self.controller in routing.CONTROLLERS

    @override
    def edges(self) -> Iterator[Edge]:
        ruled = [rule.get("host", "") for rule in self.spec.get("rules") or ()]
        for index, entry in enumerate(self.spec.get("tls") or ()):
            wanted = [self.tls_host] if self.is_request else ruled
            hosts = tuple(h for h in wanted if h and any(names.covers(n, h) for n in entry.get("hosts") or ruled))
            if entry.get("secretName") and (hosts or not self.is_request):
                secret = Ref("Secret", entry["secretName"], self.namespace)
                field = f"spec.tls[{index}].secretName"
                yield Edge(Certificate.at(self.facts, self.obj, secret, hosts, field, self.is_ours))
        # A loopback address is not what the pods' policies see.
        address = next((each for each in self.addresses[:1] if names.is_ip(each) and not names.is_local(each)), "")
        yield from self.forwards(self.built_in("the ingress controller", address) if self.is_ours else ANYBODY)

    @override
    def summary(self) -> str:
        return f"is served at {', '.join(self.addresses)}" if self.addresses else "has no address"


class HTTPRoute(Router):
    """An HTTPRoute."""

    kinds = "HTTPRoute"
    checked = "the Gateways, conditions and backends of HTTPRoutes"

    @override
    def links(self) -> list[Link]:
        named = [each for each in self.spec.get("parentRefs") or () if each.get("kind", "Gateway") == "Gateway"]
        refs = [ref_to("Gateway", each["name"], each.get("namespace") or self.namespace) for each in named]
        return [Link(ref, "parentRefs names", "spec.parentRefs", "route") for ref in refs]

    @property
    def gateways(self) -> list[Gateway]:
        """The Gateways that it names."""
        return [Gateway.at(self.facts, each) for link in self.links() if (each := self.facts.get(link.ref))]

    @property
    def addresses(self) -> list[str]:
        """Where it is served."""
        return [each["value"] for gateway in self.gateways for each in gateway.status.get("addresses") or ()]

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to(gateway.obj for gateway in self.gateways)
        classes = [gateway.gateway_class for gateway in self.gateways]
        is_ours = any(each and each["spec"]["controllerName"] in routing.CONTROLLERS for each in classes)
        yield from self.forwards(self.built_in("the gateway's proxy") if is_ours else ANYBODY)


class Gateway(Vertex):
    """A Gateway."""

    kinds = "Gateway"
    is_on_path = True
    checked = "the class and conditions of Gateways"

    @property
    def gateway_class(self) -> Object | None:
        """Its class."""
        return self.facts.get(self.links()[0].ref)

    @override
    def links(self) -> list[Link]:
        ref = ref_to("GatewayClass", self.spec["gatewayClassName"])
        return [Link(ref, "gatewayClassName names", "spec.gatewayClassName", "route")]

    def certificates(self, index: int, host: str) -> Iterator[Edge]:
        """Yield an edge to each certificate of a listener, for a host."""
        for entry in (self.spec["listeners"][index].get("tls") or {}).get("certificateRefs") or ():
            if entry.get("kind", "Secret") == "Secret":
                secret = Ref("Secret", entry["name"], entry.get("namespace") or self.namespace)
                field = f"spec.listeners[{index}].tls.certificateRefs"
                yield Edge(Certificate.at(self.facts, self.obj, secret, (host,), field, True))

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_components("ingress")
        for index, listener in enumerate(self.spec.get("listeners") or ()):
            yield from self.certificates(index, listener.get("hostname", ""))
        routes = [HTTPRoute.at(self.facts, each) for each in self.facts.all("HTTPRoute")] if self.is_asked_about else []
        attached = [route.obj for route in routes if any(gateway is self for gateway in route.gateways)]
        yield from self.to(attached, Relation.BESIDE)
